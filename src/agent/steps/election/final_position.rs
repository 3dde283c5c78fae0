//! The final position of a stopped instance. Nothing here may fail a stop or a demotion: each step has a time limit,
//! and a failure is a warning.

use std::time::Duration;

use super::lineage;
use crate::agent::context::Context;
use crate::agent::fallback::Fallback;
use crate::agent::steps::primary::disqualifications;
use crate::agent::steps::server::{stopping, takeover};
use crate::cluster::{ballots, finish, safety_records, scores};
use crate::instance::files::{control, data_directory};
use crate::instance::{ControlData, Ending, position};
use crate::policy::election::final_position::{
    FinalPosition, StopFacts, final_position, is_overtaken, is_permanent, last_before,
};
use crate::policy::election::records::Records;
use crate::policy::election::stopped::{Data, data, last_on_disk, lower_bound};
use crate::policy::lifecycle::progress::STALLED;
use crate::survey::records::STEP;
use crate::sys::{Running, concurrently};
use crate::types::{Ballot, Failure, NodeName, Position, Role, Score, Stored, SystemId, Timeline, Vote};

/// A final position, and the running command that publishes it.
pub(super) type Publishing = (Position, Running);

/// The minimum time allowed for finding the end of the WAL on disk. A disk that crashed the server may be slow, and WAL
/// that is not found is not put on record, so the search gets all remaining time except [`REST`].
const LOOK: Duration = Duration::from_secs(2);

/// The time kept for the steps after that search.
const REST: Duration = Duration::from_secs(6);

/// How a stop found the instance, and how it ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Ended {
    /// This stop shut it down cleanly.
    Fast,
    /// This stop shut it down by force.
    Forced,
    /// It was already down.
    Before,
    /// It is still running: its processes wait for a disk and ignore signals.
    Never,
}

impl From<Ending> for Ended {
    fn from(ending: Ending) -> Ended {
        match ending {
            Ending::Fast | Ending::CutShort => Ended::Fast,
            Ending::Forced => Ended::Forced,
        }
    }
}

/// Records the final position of this instance after a stop. `restarts` means that the same transition starts it
/// again and may promote it or another node, so nothing may make Pacemaker compute a new transition.
pub fn record(cx: &Context, ended: Ended, restarts: bool) {
    let control = control_of_stopped(cx, ended, true);
    if !cx.request.in_cluster() {
        return;
    }
    let Some(own) = cx.node.name().map_err(|e| log::warn!("{e}; no final position is recorded")).ok() else {
        return;
    };
    let left = find(cx, ended, control.as_ref(), &own, restarts);
    let excluding = if restarts { None } else { begin_lowering_score(cx, &own) };
    let system = control.map(|control| control.system);
    match left {
        Some((at, true)) => record_permanently(cx, &own, at, system, cx.notes.load().sync.confirmed()),
        Some((at, false)) => finish_publishing(cx, begin_publishing(cx, at, system)),
        None => withdraw_vote(cx, &own),
    }
    if let Some(Err(error)) = excluding.map(|running| running.finish(cx.deadline().at_most(STEP))) {
        log::warn!("this stopped node keeps its promotion score: {error}");
    }
}

/// Records the final position of a server that is down and gets no stop action. Its score stays, since it may be
/// restarted manually.
pub fn record_unstopped(cx: &Context) {
    let (Ok(own), control) = (cx.node.name(), control_of_stopped(cx, Ended::Before, true)) else { return };
    if let Some((at, _)) = find(cx, Ended::Before, control.as_ref(), &own, false) {
        record_permanently(cx, &own, at, control.map(|control| control.system), None);
    }
}

/// Publishes the final position when a probe has found the server down. On a node in standby mode or under a ban,
/// neither a start nor a stop follows, and the node is never asked to vote.
pub fn record_after_probe(cx: &Context) {
    let own = if cx.request.in_cluster() && data_directory::missing(cx.instance()).is_none() {
        cx.node.name().ok()
    } else {
        None
    };
    let Some(own) = own else { return };
    let control = match control::read(cx.instance(), cx.deadline().at_most(time_for_wal(cx))) {
        Ok(control) => control,
        Err(error) => return log::warn!("{error}; elections ignore this instance's WAL until it is started"),
    };
    if let Some((at, _)) = find(cx, Ended::Before, Some(&control), &own, true) {
        finish_publishing(cx, begin_publishing(cx, at, Some(control.system)));
    }
}

/// Withdraws this node's vote. Otherwise other nodes would wait for its next ballot, and try to fetch WAL from it.
pub fn withdraw_vote(cx: &Context, own: &NodeName) {
    let ballots = ballots::read_all(cx.cluster(), cx.deadline().at_most(STEP)).unwrap_or_default();
    if ballots.iter().any(|(node, ballot)| node == own && matches!(ballot, Ballot::Vote(..))) {
        let withdrawn = finish(ballots::begin_publishing(cx.cluster(), None), cx.deadline().at_most(STEP));
        withdrawn.unwrap_or_else(|error| log::warn!("cannot withdraw this node's reported WAL position: {error}"));
    }
}

/// Reads the control file. With `waits`, when no start is held up, it waits for the disk of a crashed primary, and
/// briefly for that of a busy standby.
fn control_of_stopped(cx: &Context, ended: Ended, waits: bool) -> Option<ControlData> {
    let was_primary = seen_as_primary(cx).is_some();
    let read = |time| control::read(cx.instance(), cx.deadline().at_most(time));
    let control = match read(STEP) {
        Err(_) if was_primary && waits => read(time_for_disk(cx)),
        Err(_) if waits => read(2 * LOOK),
        control => control,
    };
    let control = match control {
        Err(_) if ended == Ended::Before && !was_primary => return None,
        Err(error) => {
            log::warn!("{error}; the final position is not known");
            return None;
        }
        Ok(control) => control,
    };
    match ended {
        Ended::Fast => log::info!("stopped, the control file says '{}'", control.state),
        Ended::Forced => log::warn!(
            "stopped by force, not cleanly: the control file says '{}'; the next start recovers from the WAL",
            control.state
        ),
        Ended::Before | Ended::Never => {}
    }
    Some(control)
}

/// The position that this node had flushed as a primary, as of its last monitor.
pub fn seen_as_primary(cx: &Context) -> Option<Position> {
    cx.notes.load().wal.flushed().map(last_before)
}

fn time_for_wal(cx: &Context) -> Duration {
    cx.deadline().remaining().saturating_sub(REST).max(LOOK)
}

/// How long to wait for the disk: all remaining time, unless another node has this node's WAL.
fn time_for_disk(cx: &Context) -> Duration {
    let all = time_for_wal(cx);
    if takeover::find_successor(cx, None).is_some() { all.min(STALLED) } else { all }
}

/// The final position, and whether it is to be recorded permanently.
fn find(
    cx: &Context,
    ended: Ended,
    control: Option<&ControlData>,
    own: &NodeName,
    restarts: bool,
) -> Option<(Position, bool)> {
    let seen = seen_as_primary(cx);
    let role = control.map_or(if seen.is_some() { Role::Primary } else { Role::Standby }, ControlData::role);
    let checkpoint = control.and_then(ControlData::shutdown_checkpoint);
    // WAL written by a manually promoted primary binds no election.
    if role == Role::Primary && stopping::was_promoted_by_hand(cx) {
        return None;
    }
    // Clients are waiting during a switchover, so it makes no queries. An instance that no monitor saw as a primary
    // may not be the cluster's.
    let asks = ended != Ended::Fast || checkpoint.is_none() || seen.is_none();
    let (reported, records) =
        if asks { cx.record_reader().published_and_on_record(own) } else { (Ok(None), Ok(Records::default())) };
    let (reported, records) = (reported.or_warn(None), records.unwrap_or_default());
    let fork = checkpoint.and_then(|checkpoint| lineage::fork_of(cx, checkpoint.timeline, &records));
    let checkpoint = fork.map(last_before).or(checkpoint);
    let system = control.map(|control| control.system);
    let data = data(system, &records, || ended == Ended::Before && cx.directory().holds_nothing());
    let reported = lower_bound((own, system), reported, data, &records);
    // If that is unknown, the position is recorded permanently. That blocks nothing, since a primary has more WAL.
    let primary_elsewhere = role == Role::Standby && !restarts && cx.primaries().is_elsewhere(own).unwrap_or(false);
    let facts = StopFacts { role, checkpoint, reported, primary_elsewhere, is_void: data != Data::Counts };
    let verdict = final_position(&facts);
    log::debug!("verdict on the final position: {verdict:?}, from {facts:?}");
    let position = match verdict {
        FinalPosition::Nothing => return None,
        FinalPosition::At(position) => position,
        FinalPosition::EndOfWal(at_least) => {
            let end = control.map_or(seen, |control| Some(end_of_stopped(cx, control, seen, &records)));
            at_least.max(end)?
        }
    };
    if records.is_given_up(own, position) {
        log::info!("no final position is recorded: this node's WAL up to {position} was given up");
        return None;
    }
    let is_permanent = is_permanent(&facts, restarts);
    if is_permanent {
        warn_if_unreadable(own, &records);
    }
    Some((position, is_permanent))
}

/// The end of the WAL. If that cannot be found in time, the later of the last checkpoint and the last position
/// seen.
fn end_of_stopped(cx: &Context, control: &ControlData, seen: Option<Position>, records: &Records) -> Position {
    let found = position::vote_by_files(cx.instance(), cx.deadline().at_most(time_for_wal(cx)));
    let found = lineage::limit_to_cluster_history(cx, found, records);
    if let Vote::Unknown { why, .. } | Vote::Incomplete { why, .. } = &found {
        log::warn!("the end of this instance's WAL is not known: {why}; recording a lower bound as the final position");
    }
    last_on_disk(&found, Position { timeline: control.timeline, end: control.checkpoint }, seen)
}

/// For a demotion: starts publishing the last position written by a primary that was stopped cleanly.
pub fn record_checkpoint(cx: &Context, ending: Ending) -> Option<Publishing> {
    let control = control_of_stopped(cx, ending.into(), false)?;
    let position =
        control.shutdown_checkpoint().filter(|_| cx.request.in_cluster() && !stopping::was_promoted_by_hand(cx))?;
    begin_publishing(cx, position, Some(control.system))
}

fn begin_publishing(cx: &Context, position: Position, system: Option<SystemId>) -> Option<Publishing> {
    let publishing = ballots::begin_publishing(cx.cluster(), Some(&Ballot::Final(position, system)));
    let publishing = publishing.map_err(|e| log::warn!("cannot publish the final position {position}: {e}")).ok()?;
    Some((position, publishing))
}

/// Puts the position on record. The permanent attribute replaces the private one, so that a single command can
/// discard it.
fn record_permanently(
    cx: &Context,
    own: &NodeName,
    at: Position,
    system: Option<SystemId>,
    confirmed: Option<Position>,
) {
    match finish(
        safety_records::begin_writing_final_position(cx.cluster(), own, Some((at, system, confirmed))),
        cx.deadline().at_most(2 * STEP),
    ) {
        Ok(()) => {
            log::info!("final position recorded: this node has WAL up to {at}");
            disqualifications::reinstate_after_handover(cx, cx.deadline());
            let _ = finish(ballots::begin_publishing(cx.cluster(), None), cx.deadline().at_most(STEP));
        }
        Err(error) => {
            log::warn!("cannot record that this node has WAL up to {at}: {error}");
            finish_publishing(cx, begin_publishing(cx, at, system));
        }
    }
}

/// Puts the published position on record when the data directory is gone. The node's next ballot will say that it
/// has no data, and would overwrite that position.
pub fn record_published_position(cx: &Context) {
    let Ok(own) = cx.node.name() else { return };
    if let Some((at, system)) = cx.record_reader().reported(&own).or_warn(None) {
        record_permanently(cx, &own, at, system, None);
    }
}

/// Starts lowering the score of a primary that stays stopped, which other nodes would otherwise take for a running
/// primary. The score is not removed, because it shows that the node has an instance.
fn begin_lowering_score(cx: &Context, own: &NodeName) -> Option<Running> {
    let scores = scores::read(cx.cluster(), cx.deadline().at_most(STEP)).ok()?;
    scores.get(own).filter(|score| **score >= Score::PRIMARY)?;
    let writing = scores::begin_writing(cx.cluster(), own, Score::NEVER);
    writing.map_err(|e| log::warn!("this stopped node keeps its promotion score: {e}")).ok()
}

/// Withdraws this node's final position once it is superseded; for the monitor of a streaming standby or of the
/// cluster's primary. Returns whether no final position remains.
pub fn withdraw(cx: &Context, role: Role, timeline: Option<Timeline>) -> Result<bool, Failure> {
    let (own, shortly) = (cx.node.name()?, cx.deadline().at_most(3 * STEP));
    let (records, ballots) =
        concurrently(|| safety_records::read(cx.cluster(), shortly), || ballots::read_all(cx.cluster(), shortly));
    let (ballots, records) = (ballots?, records?);
    let is_private = ballots.iter().any(|(node, ballot)| *node == own && matches!(ballot, Ballot::Final(..)));
    if !is_private && !records.has_final_position(&own) {
        return Ok(true);
    }
    let there = cx.primaries().all_published(shortly)?;
    let there: Vec<_> = there
        .iter()
        .chain(cx.primaries().other_site())
        .map(|record| (record.primary.clone(), record.history.last().timeline))
        .collect();
    let on_record = records.record.as_ref().map(|record| (&record.primary, record.history.last().timeline));
    if !timeline.is_some_and(|timeline| is_overtaken((&own, role, timeline), on_record, &there)) {
        return Ok(false);
    }
    if is_private {
        finish(ballots::begin_publishing(cx.cluster(), None), shortly)?;
    }
    if records.has_final_position(&own) {
        warn_if_unreadable(&own, &records);
        finish(safety_records::begin_writing_final_position(cx.cluster(), &own, None), shortly)?;
    }
    Ok(true)
}

/// Waits briefly until the position is published. A failure is a warning.
pub fn finish_publishing(cx: &Context, leaving: Option<Publishing>) {
    let Some((position, publishing)) = leaving else { return };
    if let Err(error) = publishing.finish(cx.deadline().at_most(STEP)) {
        log::warn!("cannot publish the final position {position} as an attribute: {error}");
    }
}

/// For a node that is about to replace or remove its own final position.
fn warn_if_unreadable(own: &NodeName, records: &Records) {
    let entry = Stored::FinalPosition(own.clone());
    if let Some(why) = records.why_unreadable(&entry) {
        log::warn!("{entry} {why}; this node's present position supersedes it");
    }
}
