//! Keeps a cleanly stopped primary down until the election, because a start as a standby would empty its unlogged tables.
//! [`crate::policy::election::resumption`] has the rules, and [`super::deferred_start`] starts it if it is not elected.

use super::notes::DeferredStart;
use crate::agent::context::Context;
use crate::agent::timer::Timer;
use crate::cluster::{record, scores};
use crate::instance::ControlData;
use crate::instance::files::unlogged;
use crate::policy::election::resumption::{self, ATTEMPTS, LONGEST_WAIT, is_last_primary};
use crate::policy::lifecycle::progress::STALLED;
use crate::survey::timeline::QUESTIONS;
use crate::types::{Failure, UnloggedData};

/// Whether the server stays down for its unlogged tables.
pub fn is_waiting(cx: &Context) -> bool {
    cx.notes.load().transition.deferred_start.is_some_and(|deferred| deferred.awaits_election_since.is_some())
}

/// Whether the instance has unlogged relations, and the administrator wants their contents.
pub(super) fn is_wanted(cx: &Context) -> bool {
    if !cx.request.in_cluster() || cx.request.parameters.unlogged() == Ok(UnloggedData::Discard) {
        return false;
    }
    // In doubt the server waits: that does no harm to a database without them.
    unlogged::has_relations(cx.instance(), cx.deadline().at_most(STALLED)).unwrap_or(true)
}

/// For a start that is about to launch a standby. Returns whether the server waits for the election instead.
pub(super) fn wait_at_start(cx: &Context, control: &ControlData) -> bool {
    if control.shutdown_checkpoint().is_none() || !is_wanted(cx) {
        return false;
    }
    match obstacle_at_start(cx, control) {
        Ok(None) => begin_waiting(cx),
        Ok(Some(why)) => {
            warn_of_loss(&why);
            false
        }
        // The election asks again, and so does each monitor.
        Err(failure) => {
            log::warn!("cannot see whether this node is the last primary: {failure}");
            begin_waiting(cx)
        }
    }
}

fn obstacle_at_start(cx: &Context, control: &ControlData) -> Result<Option<String>, Failure> {
    if cx.notes.load().election.times_picked_itself(&cx.node.name()?) >= ATTEMPTS {
        return Ok(Some("the promotion of this node has failed".to_owned()));
    }
    let record = record::read(cx.cluster(), cx.deadline().at_most(QUESTIONS))?.and_then(Result::ok);
    if !is_last_primary(&cx.node.name()?, control.system, control.timeline, record.as_ref()) {
        return Ok(Some(resumption::Obstacle::NotLastPrimary.to_string()));
    }
    Ok(other_primary(cx))
}

/// Returns false if that could not be noted: a monitor would take the stopped server for a failure.
pub(super) fn begin_waiting(cx: &Context) -> bool {
    let deferred = DeferredStart { awaits_election_since: Some(Timer::now()), ..DeferredStart::default() };
    cx.notes.change(|notes| notes.transition.deferred_start = Some(deferred));
    log::info!("the server stays down until the election, so that it keeps its unlogged tables");
    is_waiting(cx)
}

/// Why a server that has waited since then has to become a standby now, if it has.
pub(super) fn reason_to_give_up(cx: &Context, since: Timer) -> Option<String> {
    if since.has_run(LONGEST_WAIT) {
        return Some(format!("no node was promoted within {} s", LONGEST_WAIT.as_secs()));
    }
    other_primary(cx)
}

fn other_primary(cx: &Context) -> Option<String> {
    if cx.standby_site().is_some() {
        return Some("this is a standby site".to_owned());
    }
    let own = cx.node.name().ok()?;
    let promoted = cx.primaries().promoted_nodes(cx.deadline().at_most(QUESTIONS)).ok()?;
    promoted.into_iter().find(|node| *node != own).map(|node| format!("{node} is the primary"))
}

pub fn warn_of_loss(why: &str) {
    log::warn!("{why}; starting the server as a standby, which empties its unlogged tables and resets their sequences");
}

/// Has Pacemaker pick this node. Once an election has begun, the scores are its business.
pub fn ask_to_be_picked(cx: &Context) {
    if is_waiting(cx) && !cx.notes.load().election.is_undecided() {
        raise_score(cx).unwrap_or_else(|why| log::warn!("another node may be promoted instead of this one: {why}"));
    }
}

fn raise_score(cx: &Context) -> Result<(), Failure> {
    let (own, deadline) = (cx.node.name()?, cx.deadline().at_most(QUESTIONS));
    let Some(score) = resumption::score(scores::read(cx.cluster(), deadline)?.remove(&own)) else { return Ok(()) };
    scores::write(cx.cluster(), &[(own.clone(), Some(score))], deadline)?;
    // The transition of this start may have planned the promotion of a standby.
    if scores::let_pacemaker_notice(cx.cluster(), &[(own, score)], deadline) {
        Ok(())
    } else {
        Err(Failure::generic("its score has not reached the configuration yet"))
    }
}
