//! The facts for [the health of the local standby](crate::policy::standby::standby_health). One that has caught up or
//! advances costs no further query.

use std::time::Duration;

use crate::instance::files::data_directory;
use crate::instance::process::marks::{self, Mark};
use crate::instance::process::progress;
use crate::instance::server::loaded;
use crate::instance::server::replay::{self, Startup};
use crate::instance::wal::{history_files, timelines};
use crate::instance::{Following, Instance, Session};
use crate::policy::lifecycle::progress::STALLED;
use crate::policy::standby::standby_health::{HealthFacts, Hold, Progress, TimelineRelation, judge};
use crate::sys::{Deadline, ms_since_boot};
use crate::types::{History, Position};

/// How long a process is watched whose position has not moved.
const GLANCE: Duration = Duration::from_secs(1);

/// The timeline that the standby receives, and the end of its replay.
pub fn position(following: &Following) -> Option<Position> {
    Some(Position { timeline: following.timeline?, end: following.replayed? })
}

/// The history of the newest timeline beyond the one that is received. A WAL receiver fetches its upstream's histories
/// whichever timeline it asks for (`WalRcvFetchTimeLineHistoryFiles` in walreceiver.c).
pub fn newer_history(instance: &Instance, at: Position) -> Option<History> {
    let newest = history_files::younger_timelines(instance, at.timeline).into_iter().map(|it| it.timeline).max()?;
    timelines::lineage_of(instance, newest).ok()
}

/// Whether the standby is stalled, by one look or by its last monitor, for those who may not ask the cluster.
pub fn is_stalled(instance: &Instance, following: &Following) -> bool {
    let hold = following.paused.then_some(Hold::Pause);
    judge(HealthFacts { relation: relation_by_files(instance, following), hold, idle: None }).is_stalled()
        || marks::is_on(Mark::Stalled, instance)
}

/// A timeline that forked off earlier proves nothing: an archive may hold the history of any server that was ever
/// promoted.
fn relation_by_files(instance: &Instance, following: &Following) -> TimelineRelation {
    let Some(at) = position(following) else { return TimelineRelation::Same };
    match newer_history(instance, at) {
        Some(history) if history.timeline_at(at.end) == at.timeline => TimelineRelation::of(at, &history),
        _ => TimelineRelation::Same,
    }
}

/// What holds replay back, and its progress since the look `before`.
pub fn replay(
    instance: &Instance,
    session: &Session,
    following: &Following,
    before: Option<Progress>,
    deadline: Deadline,
) -> (Option<Hold>, Option<Progress>) {
    if following.paused {
        let is_by_hand = loaded::pausing(instance, Some(session), deadline).is_empty();
        return (Some(if is_by_hand { Hold::Pause } else { Hold::LowerSettings }), None);
    }
    let end = following.received.max(following.primary_end).filter(|_| following.streams);
    let (Some(replayed), Some(end)) = (following.replayed, end) else { return (None, None) };
    let now = ms_since_boot();
    let progress = Progress::after(before, replayed, end, now);
    if progress.is_none_or(|progress| progress.idle(now) < STALLED) {
        return (None, progress);
    }
    // One record may take minutes to replay, as that of CREATE DATABASE, or to arrive.
    let watch = match replay::startup(session, deadline) {
        Ok(Startup::Held(hold)) => return (Some(hold), None),
        Ok(Startup::Replays) if may_wait_for_query(instance) => return (Some(Hold::Query), None),
        Ok(Startup::Replays) => progress::watch_startup(instance),
        // The primary has flushed only a part of its last record.
        Ok(Startup::WaitsForWal) if following.received >= Some(end) && !waits_at_fork(instance, following) => {
            return (None, None);
        }
        Ok(Startup::WaitsForWal) => progress::watch_receiver(instance),
        // Nothing is restarted on a guess.
        Err(_) => return (None, None),
    };
    if watch.sees_work_by(Deadline::after(GLANCE)) {
        return (None, Progress::after(None, replayed, end, now));
    }
    (None, progress)
}

/// Whether the standby has replayed nothing of the timeline that it receives, whose first record is always flushed whole.
fn waits_at_fork(instance: &Instance, following: &Following) -> bool {
    let Some(at) = position(following) else { return false };
    timelines::lineage_of(instance, at.timeline).is_ok_and(|history| at.end <= history.last().begin)
}

/// Before version 13 a conflict has no wait event, and shows only in a title, which may be switched off.
fn may_wait_for_query(instance: &Instance) -> bool {
    let is_hidden =
        data_directory::major_version(instance) == Some(12) && progress::streams_by_title(instance).is_none();
    is_hidden || replay::replay_waits_for_clients(instance)
}
