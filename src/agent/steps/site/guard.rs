//! The agent's own defence against two writers, for a ticket that was granted by mistake or binds nothing.
//!
//! It cannot see a site that does not answer. Only the ticket keeps that one from taking writes.

use std::time::Duration;

use super::adoption::note_problem;
use crate::agent::context::Context;
use crate::cluster;
use crate::policy::condition::Condition;
use crate::policy::instance_state::Activity;
use crate::policy::site::adoption::{Known, is_superseded};
use crate::policy::site::facts::{UNBOUND, constraint_command};
use crate::survey::node::ONE_LOOK;
use crate::survey::site::{self, Reading};
use crate::types::{Failure, Role, Timeline};

/// How long a promotion waits for the other site. One that is cut off adds this to every failover.
const GLANCE: Duration = Duration::from_secs(1);

/// The kind of promotion that this site may make.
#[derive(Clone, Copy, Debug)]
pub enum Allowed {
    /// The record does not name the other site as the last primary, or there is no other site.
    WithinSite,
    /// This site takes over from the other.
    Activation {
        /// The highest timeline ID that is the other site's.
        left_to_other_site: Timeline,
    },
}

/// Fails unless this site may promote.
pub fn allow_promotion(cx: &Context) -> Result<Allowed, Failure> {
    if !cx.has_other_site() {
        return Ok(Allowed::WithinSite);
    }
    let reading = site::read(&cx.node).map_err(Failure::of)?;
    // Pacemaker does not call off an action that has begun, and the other site may have the ticket by now.
    if reading.site.lacks_ticket() {
        return Err(Failure::generic("the site ticket was revoked during the election"));
    }
    if let Some(why) = refuse_or_give_way(cx, &reading, GLANCE) {
        return Err(Failure::generic(why));
    }
    let known = Known::of(&reading.records);
    let allowed = match known.left_to_other_site() {
        Some(left_to_other_site) => Allowed::Activation { left_to_other_site },
        None => Allowed::WithinSite,
    };
    log::debug!("verdict of the site's guard: {allowed:?}, from {known:?}");
    Ok(allowed)
}

/// Notes that the promotion was refused, for [`lasting_refusal`].
pub fn note_refusal(cx: &Context) {
    cx.notes.change(|notes| notes.site.promotion_refused = true);
}

/// Why a node whose promotion was refused does not stand again. Each attempt would cost a failure and a restart.
pub fn lasting_refusal(cx: &Context) -> Option<String> {
    // Asking the other site takes time, which an election spends only after a refusal.
    if !cx.has_other_site() || !cx.notes.load().site.promotion_refused {
        return None;
    }
    refusal(cx)
}

/// Like `lasting_refusal`, for a monitor that finds no primary and no score here, and so may never get as far as a
/// promotion.
pub fn refusal(cx: &Context) -> Option<String> {
    if !cx.has_other_site() {
        return None;
    }
    let why = match site::read(&cx.node) {
        // Without the ticket, Pacemaker promotes nobody anyway.
        Ok(reading) if reading.site.lacks_ticket() => None,
        Ok(reading) => refuse_or_give_way(cx, &reading, ONE_LOOK),
        // Standing is safe: `promote` reads the site again, and fails if it cannot.
        Err(_) => None,
    };
    cx.notes.change(|notes| notes.site.promotion_refused = why.is_some());
    why
}

/// Why nobody may be promoted. A site that the other has superseded also revokes its ticket, and so follows.
fn refuse_or_give_way(cx: &Context, reading: &Reading, time_limit: Duration) -> Option<String> {
    let Reading { definition, records, .. } = reading;
    // Without the constraint, Pacemaker would promote a node at each site.
    let Some(ticket) = &reading.site.ticket else {
        return Some(format!("{UNBOUND}; add it: {}", constraint_command(&definition.resource, &definition.clone)));
    };
    let writer = match site::second_writer(&cx.node, records, time_limit) {
        Ok(Some(writer)) => writer,
        Ok(None) => return None,
        // The loss of the other site is what an activation is for, so its silence refuses nothing.
        Err(unknown) => {
            note_problem(cx, Some(unknown.to_string()));
            return None;
        }
    };

    let known = Known::of(records);
    let gives_way = is_superseded(&known, &writer.server);
    log::debug!("verdict on a second writer: this site gives way: {gives_way}, from {known:?}, {writer:?}");
    let cause = format!("the other site takes writes, at {}", writer.endpoint);
    if gives_way {
        // With the ticket, this site would promote its older data at the other site's next switchover.
        let revoked = cluster::site::set_ticket(&ticket.name, false, cx.deadline());
        if revoked.is_ok() {
            return Some(format!("{cause}; this site has revoked its ticket"));
        }
    }
    Some(format!("{cause}; run pgbaton site release at one of the sites"))
}

/// For a primary's monitor: the condition to report while both sites take writes. Only a person can choose one.
pub fn two_writers(cx: &Context, every: Duration) -> Option<Condition> {
    if !cx.has_other_site() {
        return None;
    }
    let is_due = cx.notes.restart_if_due(|notes| &mut notes.site.asked, every);
    if !is_due {
        return None;
    }
    let Ok(records) = cx.record_reader().records() else { return None };
    let writer = match site::second_writer(&cx.node, &records, ONE_LOOK) {
        Ok(Some(writer)) => writer,
        Ok(None) => {
            // The problem is over, so its next occurrence is logged again.
            note_problem(cx, None);
            return None;
        }
        Err(unknown) => {
            note_problem(cx, Some(unknown.to_string()));
            return None;
        }
    };
    let why = format!(
        "the other site takes writes too: at {}; run pgbaton site release at one of the sites",
        writer.endpoint
    );
    note_problem(cx, Some(why.clone()));
    // The next monitor asks again, or it would report a healthy primary until the next question is due.
    cx.notes.change(|notes| notes.site.asked = None);
    Some(Condition::new(Role::Primary, Activity::BothSitesWrite, Some(why)))
}
