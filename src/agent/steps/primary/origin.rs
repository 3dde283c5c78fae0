//! Whether Pacemaker promoted this instance, and what happens to one that an administrator promoted.
//!
//! Pacemaker treats exit code 8 from the monitor of an unpromoted instance as a failure: it demotes the instance, stops
//! it and starts it as a standby (`unpack_rsc_op` and `remap_operation` in its scheduler). That is the intended
//! outcome, as long as the scores still identify the real primary. The instance then rejoins like any other that has
//! diverged, and what it wrote is kept aside.

use crate::agent::context::Context;
use crate::agent::fallback::Fallback;
use crate::agent::steps::election::lineage;
use crate::cluster::{ClusterError, record};
use crate::instance::Session;
use crate::instance::files::promise;
use crate::instance::process::{marks, progress};
use crate::instance::server::standbys;
use crate::policy::condition::Condition;
use crate::policy::election::origin::{Origin, OriginFacts, made_by_hand, origin, writes_beside};
use crate::policy::instance_state::Activity;
use crate::survey::timeline::QUESTIONS;
use crate::sys::Deadline;
use crate::types::{Failure, History, NodeName, Position, Record, Role, Stored, Timeline};

/// Determines who promoted this server, and notes the result. Once the cluster is known to have done it, no further
/// queries are made.
pub fn settle(cx: &Context, session: &Session, deadline: Deadline) -> Result<Origin, Failure> {
    if cx.runs_promoted_server() {
        return Ok(Origin::Ours);
    }
    let server = progress::postmaster_identity(cx.instance());
    let own = cx.node.name()?;
    let timeline = standbys::sending(session, deadline)?.timeline;
    let record = record::read(cx.cluster(), deadline)?;
    let primaries = match cx.primaries().all_published_unless_newer_of(&own, deadline) {
        Err(ClusterError::Unreadable(_)) => None,
        primaries => Some(primaries?),
    };
    let primary_elsewhere = primaries.as_ref().is_none_or(|all| all.iter().any(|record| record.primary != own));
    let by_hand = promise::timeline_by_hand(cx.instance()).is_some_and(|noted| noted.timeline == timeline);
    let was_ordered = !by_hand && promise::own_timeline(cx.instance()) == Some(timeline);
    let record = match record.transpose() {
        Ok(record) => record,
        Err(_) if was_ordered && !primary_elsewhere => None,
        // Only what the promoted node publishes can stand in for the record. Without it there is no proof of a manual
        // promotion either, after which this instance's WAL would not count.
        Err(why) => {
            let published = primaries.as_deref().filter(|_| !was_ordered).unwrap_or_default();
            let other = confirmed_other(cx, &own, published, deadline);
            Some(other.ok_or_else(|| Failure::generic(format!("{} {why}", Stored::Record)))?)
        }
    };
    let last = record.as_ref().map(|record| (&record.primary, record.history.last().timeline));
    let facts = OriginFacts { own: &own, timeline, record: last, was_ordered, by_hand, primary_elsewhere };
    let found = origin(&facts, || cx.timelines().continues_from_stop(timeline, deadline));
    log::debug!("verdict on who promoted this instance: {found:?}, from {facts:?}");
    cx.notes.change(|notes| match found {
        Origin::Ours => (notes.origin.promoted_server, notes.origin.by_hand) = (server, false),
        Origin::ByHand => notes.origin.by_hand = true,
    });
    // An administrator has declared this instance the one to keep.
    if found == Origin::Ours && by_hand {
        lineage::forget_timeline_by_hand(cx);
    }
    match (found, record.as_ref().or(primaries.as_ref().and_then(|all| all.first()))) {
        (Origin::ByHand, Some(theirs)) => note_timeline_by_hand(cx, session, timeline, &theirs.history, deadline),
        (Origin::ByHand, None) => {}
        (Origin::Ours, _) => note_wrote_on(cx, None, deadline),
    }
    Ok(found)
}

/// What another node has published as primary, if Pacemaker confirms it and this node has published nothing.
fn confirmed_other(cx: &Context, own: &NodeName, published: &[Record], deadline: Deadline) -> Option<Record> {
    if published.iter().any(|record| record.primary == *own) {
        return None;
    }
    let promoted = cx.primaries().promoted_nodes(deadline).ok()?;
    published.iter().find(|record| promoted.contains(&record.primary)).cloned()
}

/// Notes a manually created timeline on disk. As a standby, this instance will be judged by its timeline number,
/// which the cluster may have used too.
fn note_timeline_by_hand(cx: &Context, session: &Session, timeline: Timeline, record: &History, deadline: Deadline) {
    let noted = promise::timeline_by_hand(cx.instance());
    let Some(history) = cx.timelines().identified(timeline, deadline).known() else { return };
    if writes_beside(&history, record) {
        let first = promise::wrote_on(cx.instance()).filter(|from| from.timeline == timeline);
        let end = || standbys::began_to_write(session, deadline).unwrap_or(history.last().begin);
        return note_wrote_on(cx, first.or_else(|| Some(Position { timeline, end: end() })), deadline);
    }
    let made = made_by_hand(&history, record);
    if made.is_none() || made == noted {
        return;
    }
    if let Err(error) = promise::note_timeline_by_hand(cx.instance(), made, deadline) {
        log::warn!("cannot note beside the data directory that timeline {timeline} was created manually: {error}");
    }
}

/// Notes where this instance began to write on its own, which its WAL will not show later.
fn note_wrote_on(cx: &Context, from: Option<Position>, deadline: Deadline) {
    if promise::wrote_on(cx.instance()) == from {
        return;
    }
    if let Err(error) = promise::note_wrote_on(cx.instance(), from, deadline) {
        log::warn!("cannot note beside the data directory where this instance began to write on its own: {error}");
    }
}

/// For a primary's monitor: the condition to report if the cluster did not promote this instance, or if that is
/// unknown. The monitor then publishes nothing else about this node or others.
pub fn settle_and_warn(cx: &Context, session: &Session) -> Option<Condition> {
    let why = match settle(cx, session, cx.deadline().at_most(QUESTIONS)) {
        Ok(Origin::Ours) => return None,
        Ok(Origin::ByHand) => by_hand_in_words(cx),
        Err(failure) => {
            let why = format!("cannot see whether the cluster has promoted this instance: {failure}");
            log::warn!("the promotion scores were not updated: {why}");
            return Some(Condition::new(Role::Primary, Activity::Primary, Some(why)));
        }
    };
    log::warn!("{why}");
    Some(Condition::new(Role::Primary, Activity::PromotedByHand, Some(why)))
}

/// The message for an instance that was promoted or started manually, with what to do.
pub fn by_hand_in_words(cx: &Context) -> String {
    let node = cx.node.name().map_or_else(|_| "NODE".to_owned(), |own| own.to_string());
    format!(
        "this instance accepts writes but Pacemaker has not promoted it: it was promoted or started manually; it sets \
         no promotion scores and is to be demoted, and the WAL that it wrote is saved when it is rewound; to keep it \
         instead, if no other node is the primary, run: pgbaton accept-loss {node}"
    )
}

/// Lets `pgbaton health` know the server that is the cluster's primary.
pub fn tell_health_checks(cx: &Context) {
    let Some(server) = cx.notes.load().origin.promoted_server else { return };
    if let Err(error) = marks::publish_promoted(&cx.request.resource, server) {
        log::warn!("cannot write to /run/pgbaton: {error}; pgbaton health will not accept this primary");
    }
}
