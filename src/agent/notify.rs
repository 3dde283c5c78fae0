//! `notify`: what each node does when Pacemaker announces an operation, and when that has completed.
//!
//! No notification fails, since Pacemaker would ignore that: problems are logged, and `promote` is the guard. Most of
//! them run between two commits, so `docs/internals/architecture.md` lists what they may do.

use super::context::{Context, Outcome};
use super::event::Event;
use super::steps::election::conclusion::{self, Conclusion};
use super::steps::election::{lineage, poll};
use super::steps::primary::{handover, promotion_history, second_promotion};
use super::steps::server::deferred_start;
use super::steps::{archive, follow, remedy, site, slots, sync};
use crate::instance::files::signal_file;
use crate::instance::process::progress;
use crate::instance::reconnection;
use crate::ocf::{Moment, Operation};
use crate::policy::sync::plan::Occasion;
use crate::sys::concurrently;
use crate::types::{ExitCode, Timeline};

pub fn run(cx: &Context) -> Outcome {
    log::debug!("notified of {:?}", cx.request.notification);
    let Some((moment, operation)) = cx.request.notification.event else { return Ok(ExitCode::Success) };
    if moment == Moment::Post {
        cx.notes.change(|notes| {
            notes.forget_on(Event::Completed(operation));
            promotion_history::note_primaries(cx, operation, &mut notes.history);
        });
    }
    // In the order of a transition.
    match (moment, operation) {
        (Moment::Pre, Operation::Demote) => before_demotion(cx),
        (Moment::Post, Operation::Demote) => {}
        (Moment::Pre, Operation::Stop) => before_stop(cx),
        (Moment::Post, Operation::Stop) => sync::upkeep::on_notification(cx, Occasion::Notification),
        (Moment::Pre, Operation::Start) => before_start(cx),
        (Moment::Post, Operation::Start) => after_start(cx),
        (Moment::Pre, Operation::Promote) => before_promotion(cx),
        (Moment::Post, Operation::Promote) => after_promotion(cx),
    }
    Ok(ExitCode::Success)
}

/// The primary still serves clients, unless it has crashed.
fn before_demotion(cx: &Context) {
    let (departure, ()) = concurrently(|| deferred_start::planned_departure(cx), || prepare_handover(cx));
    cx.notes.change(|notes| notes.transition.note_departure(departure));
}

fn prepare_handover(cx: &Context) {
    sync::candidate::prepare_succession(cx);
    // The checkpoint may keep the checkpointer from reading a setting, so this comes before it.
    sync::upkeep::prepare_handover(cx);
    let successor = handover::prepare_demotion(cx);
    // Without a successor the demotion may have been cancelled.
    if successor.is_some() || handover::has_crashed(cx) {
        archive::await_last_file(cx);
    }
    // Again, because the successor may have connected only after the checkpoint.
    sync::upkeep::prepare_handover(cx);
    if let Some(successor) = successor {
        promotion_history::announce_handover(cx, &successor);
    }
}

fn before_stop(cx: &Context) {
    let Ok(own) = cx.node.name() else { return };
    let planned = &cx.request.notification;
    if planned.stop.contains(&own) {
        // `stop` itself is not told whether it is the first half of a restart.
        cx.notes.change(|notes| notes.transition.note_start_planned(planned.start.contains(&own)));
    } else {
        // A primary stops waiting for the standbys that are about to go.
        sync::upkeep::on_notification(cx, Occasion::BeforeStop);
    }
}

fn before_start(cx: &Context) {
    // A standby is spared the connection, because clients wait for this while a crashed primary is restarted.
    if !signal_file::has_standby_signal(cx.instance()) {
        slots::senders::end_those_of_starting_nodes(cx);
    }
}

fn after_start(cx: &Context) {
    cx.notes.change(|notes| notes.sync.note_started(&cx.request.notification.start));
    follow::after_start(cx);
}

/// The election.
fn before_promotion(cx: &Context) {
    let is_promoted_again = cx.is_candidate() && second_promotion::is_primary(cx);
    if is_promoted_again {
        return;
    }
    // A demoted server may have to run for its vote, and no more WAL may arrive after the vote.
    deferred_start::before_election(cx);
    site::upstream::leave_before_vote(cx);
    poll::hold(cx);
    // It compares this node's vote with the candidate's.
    sync::copies::attach_to_candidate(cx);
}

/// Pacemaker also sends this after a promotion that has failed.
fn after_promotion(cx: &Context) {
    if !cx.is_candidate() {
        follow_new_primary(cx);
    } else if !signal_file::has_standby_signal(cx.instance()) {
        cx.notes.change(|notes| notes.election.forget());
        sync::upkeep::after_promotion(cx);
    }
    // The last, because it may wait for an address to leave.
    deferred_start::after_promotion(cx);
}

fn follow_new_primary(cx: &Context) {
    let has_server = !deferred_start::is_pending(cx);
    // No WAL receiver starts while replay waits for a query.
    if has_server && progress::streams_by_title(cx.instance()) != Some(true) {
        sync::queries::end_if_commits_need_standby(cx, None);
    }
    let (reserved, ()) = concurrently(|| lineage::promise_what_is_reserved(cx), || follow::after_promotion(cx));
    let found = Conclusion::of(cx, reserved);
    if let (true, Some(timeline)) = (has_server, found.new_timeline()) {
        remedy::after_failover(cx, timeline);
        begin_reconnecting(cx, timeline);
    }
    if let (true, Some(timeline)) = (has_server, found.resumed_timeline()) {
        begin_reconnecting(cx, timeline);
    }
    conclusion::note(cx, found);
}

/// With `follow=promoted`, the new `primary_conninfo` has made the server connect already.
fn begin_reconnecting(cx: &Context, timeline: Timeline) {
    if follow::follows_promoted(cx) {
        return;
    }
    if let Err(error) = reconnection::begin(cx.instance(), &cx.request.resource, timeline) {
        log::warn!("{error}; this standby may take seconds to reconnect");
    }
}
