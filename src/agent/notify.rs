//! `notify`: holds the election before a promotion, prepares a demotion, and follows the new primary.

use super::context::{Context, Outcome};
use super::notes::{Event, Notes};
use super::steps::election::{final_position, lineage, poll};
use super::steps::primary::{handover, promotion_history, second_promotion};
use super::steps::server::deferred_start;
use super::steps::{archive, follow, remedy, site, sync};
use crate::instance::files::signal_file;
use crate::instance::process::{processes, progress};
use crate::instance::reconnection;
use crate::ocf::{Moment, Operation};
use crate::policy::election::patience::is_decided;
use crate::policy::sync::plan::Occasion;
use crate::sys::concurrently;
use crate::types::ExitCode;

/// Drops the notes that the event makes obsolete, then acts on it: holds the election before a promotion and
/// follows the new primary after it, prepares a demotion or a stop, and rechecks the upstream after a start.
///
/// It never fails, since Pacemaker ignores a failed notification: problems are logged, and `promote` is the guard.
pub(crate) fn run(cx: &Context) -> Outcome {
    let event = cx.request.notification.event;
    log::debug!("notified of {:?}", cx.request.notification);
    if let Some((Moment::Post, operation)) = event {
        cx.notes.change(|notes| {
            notes.forget_on(Event::Completed(operation));
            note_promoted(cx, notes, operation);
        });
    }
    match event {
        Some((Moment::Pre, Operation::Promote)) if is_promoted_again(cx) => {}
        Some((Moment::Pre, Operation::Promote)) => {
            deferred_start::before_election(cx);
            site::upstream::leave_before_vote(cx);
            poll::hold(cx);
            sync::copies::attach_to_candidate(cx);
        }
        Some((Moment::Post, Operation::Promote)) => {
            after_promotion(cx);
            deferred_start::after_promotion(cx);
        }
        Some((Moment::Pre, Operation::Demote)) => {
            let (departure, ()) = concurrently(|| deferred_start::planned_departure(cx), || prepare_demotion(cx));
            cx.notes.change(|notes| notes.transition.note_departure(departure));
        }
        Some((Moment::Post, Operation::Start)) => {
            cx.notes.change(|notes| notes.sync.note_started(&cx.request.notification.start));
            follow::after_start(cx);
        }
        Some((Moment::Pre, Operation::Stop)) => prepare_stop(cx),
        Some((Moment::Post, Operation::Stop)) => sync::upkeep::on_notification(cx, Occasion::Notification),
        Some((Moment::Pre, Operation::Start) | (Moment::Post, Operation::Demote)) | None => {}
    }
    Ok(ExitCode::Success)
}

fn prepare_demotion(cx: &Context) {
    sync::candidate::prepare_succession(cx);
    // The checkpoint may keep the checkpointer from reading a setting; the successor may connect only after it.
    sync::upkeep::prepare_handover(cx);
    let successor = handover::prepare_demotion(cx);
    // Without a successor the demotion may have been cancelled.
    if successor.is_some() || has_crashed(cx) {
        archive::await_last_file(cx);
    }
    sync::upkeep::prepare_handover(cx);
    successor.iter().for_each(|node| promotion_history::announce_handover(cx, node));
}

fn has_crashed(cx: &Context) -> bool {
    let is_demoted = cx.node.name().is_ok_and(|own| cx.request.notification.demote.contains(&own));
    is_demoted && processes::postmaster(cx.instance()).is_none()
}

/// Notes the primaries that this instance has run beside, which tells a failover from a cold start.
fn note_promoted(cx: &Context, notes: &mut Notes, done: Operation) {
    let planned = &cx.request.notification;
    let is_new = done == Operation::Promote && !cx.is_candidate();
    for node in planned.promoted.iter().chain(planned.promote.iter().filter(|_| is_new)) {
        notes.history.note_seen_promoted(node);
    }
}

fn is_promoted_again(cx: &Context) -> bool {
    cx.is_candidate() && second_promotion::is_primary(cx)
}

/// Follows the promoted node and closes the election once it is decided. The promotion may have failed, and the
/// election's timeout spans all attempts.
fn after_promotion(cx: &Context) {
    if cx.is_candidate() {
        if !signal_file::has_standby_signal(cx.instance()) {
            cx.notes.change(|notes| notes.election.forget());
            sync::upkeep::after_promotion(cx);
        }
        return;
    }
    let has_server = !deferred_start::is_pending(cx);
    if has_server && progress::streams_by_title(cx.instance()) != Some(true) {
        sync::queries::end_if_commits_need_standby(cx, None);
    }
    let (reserved, ()) = concurrently(|| lineage::promise_what_is_reserved(cx).ok(), || follow::after_promotion(cx));
    // The second promotion of a reloaded primary reserves no timeline, and succeeds even if votes are left.
    let candidates = &cx.request.notification.promote;
    let was_reloaded = || candidates.iter().any(|node| cx.primaries().is_reloaded(node.as_str()));
    let (timeline, reserved) = (reserved.flatten(), reserved.map(|known| known.map(|timeline| timeline.0)));
    let before = cx.notes.load().election.reserved_timeline().map(|timeline| timeline.0);
    let is_decided = is_decided(reserved, before);
    log::debug!(
        "verdict on whether the election is over: {is_decided}, from the timeline {reserved:?} after {before:?}"
    );
    // A primary that is demoted and stays has sent whole records.
    let is_switchover = cx.request.notification.is_switchover();
    if let (Some(timeline), [primary], true) = (timeline, &candidates[..], is_decided && has_server && !is_switchover) {
        if let Err(failure) = remedy::after_failover(cx, primary, timeline) {
            log::warn!("this standby may be slow to follow {primary}: {failure}");
        }
    }
    if let Some(timeline) = timeline.filter(|_| is_decided && has_server && !follow::follows_promoted(cx)) {
        let begun = reconnection::begin(cx.instance(), &cx.request.resource, timeline);
        begun.unwrap_or_else(|error| log::warn!("{error}; this standby may take seconds to reconnect"));
    }
    let was_reloaded = !is_decided && was_reloaded();
    if was_reloaded {
        cx.node.name().iter().for_each(|own| final_position::withdraw_vote(cx, own));
    }
    cx.notes.change(|notes| {
        if is_decided || was_reloaded {
            notes.election.forget();
        }
        notes.election.note_reserved(timeline);
    });
}

/// Notes whether the coming stop is the first half of a recovery or restart, or is final. A primary stops
/// waiting for the standbys that it concerns.
fn prepare_stop(cx: &Context) {
    let Ok(own) = cx.node.name() else { return };
    let planned = &cx.request.notification;
    if planned.stop.contains(&own) {
        cx.notes.change(|notes| notes.transition.note_start_planned(planned.start.contains(&own)));
    } else {
        sync::upkeep::on_notification(cx, Occasion::BeforeStop);
    }
}
