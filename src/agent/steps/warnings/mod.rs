//! Samples what may lead to an outage, and publishes it for `status`. Nothing here fails a monitor.

pub mod notes;
mod password;

use std::time::Duration;

use crate::agent::context::Context;
use crate::agent::timer::Timer;
use crate::cluster::reports::warnings;
use crate::instance::Session;
use crate::policy::warnings::{Report, judge, with_other_collations};
use crate::survey::own_warnings;
use crate::sys::{Deadline, now};
use crate::types::Role;

/// The time between two samples while something is warned of: every other monitor of a primary.
const SOON: Duration = Duration::from_secs(3);

/// The time limit for a sample, and again for publishing it. An election may be waiting for this monitor to end.
const LIMIT: Duration = Duration::from_secs(1);

/// A reload makes a sample due at once. Between two samples this costs nothing.
pub fn sample(cx: &Context, role: Role, session: Option<&Session>, every: Duration) {
    let mut notes = cx.notes.load().warnings;
    let is_reloaded = session.is_some_and(|session| session.loaded_at() != notes.loaded_at);
    if !notes.due.is_due() && !is_reloaded {
        return;
    }
    if let Some(session) = session {
        session.loaded_at().clone_into(&mut notes.loaded_at);
    }
    let published = warnings::parse(&notes.text).unwrap_or_default();
    let deadline = time(cx);
    let report = match own_warnings::read(cx.instance(), session, &mut notes.certificates, deadline) {
        Ok(mut readings) => {
            if let Some((server, session)) = readings.server.as_mut().zip(session) {
                password::try_login(cx, (role, session), &mut notes.password, deadline);
                server.refused_role.clone_from(&notes.password.refused_role);
                server.archive = cx.notes.load().archiving.readings().clone();
            }
            judge(&readings, &published, now().into())
        }
        Err(why) => {
            log::warn!("the free space of the server's volumes is unknown: {why}");
            published.clone()
        }
    };
    // What was too slow once must not slow every monitor down.
    let mut is_due_soon = report.awaits_cure() && !deadline.has_passed();
    let text = warnings::text(&report);
    if is_news(&text, &published, notes.published) {
        let deadline = time(cx);
        if warnings::publish(cx.cluster(), &text, deadline).is_ok() {
            notes.text = text;
            notes.published = Some(Timer::now());
        } else {
            is_due_soon = !deadline.has_passed();
        }
    }
    notes.due = Timer::after(if is_due_soon { SOON } else { every });
    cx.notes.change(|all| all.warnings = notes);
}

/// Notes the nodes that may sort text differently, for the scores. With the locale `C` this costs nothing.
pub fn compare_collations(cx: &Context, every: Duration) {
    let notes = cx.notes.load().warnings;
    let own = warnings::parse(&notes.text).unwrap_or_default().collations;
    if !notes.comparison_due.is_due() || (own.is_empty() && notes.other_collations.is_empty()) {
        return;
    }
    let unlike = warnings::read(cx.cluster(), time(cx)).map(|reports| with_other_collations(&own, &reports));
    cx.notes.change(|notes| {
        notes.warnings.comparison_due = Timer::after(every);
        if let Ok(unlike) = &unlike {
            notes.warnings.other_collations = unlike.iter().map(ToString::to_string).collect();
        }
    });
}

fn time(cx: &Context) -> Deadline {
    cx.deadline().at_most(LIMIT.min(cx.deadline().remaining() / 4))
}

/// The text is read back, because a long report is cut short.
fn is_news(text: &str, published: &Report, published_at: Option<Timer>) -> bool {
    let report = warnings::parse(text).unwrap_or_default();
    match published_at {
        Some(at) => report.supersedes(published, at.elapsed()),
        None => report != Report::default() || *published != Report::default(),
    }
}
