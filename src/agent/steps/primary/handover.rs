//! Preparations for a demotion, made while the primary still serves clients.

use std::time::{Duration, Instant};

use super::{origin, scoring};
use crate::agent::context::Context;
use crate::agent::steps::reachability;
use crate::agent::steps::slots::keep_size;
use crate::cluster::{members, scores};
use crate::instance::process::{processes, progress};
use crate::instance::server::{connect, observe, standbys};
use crate::instance::{Session, SqlError};
use crate::policy::election::origin::Origin;
use crate::policy::lifecycle::demote::{
    AFTER_CHECKPOINT, Checkpoint, CheckpointFacts, Demoted, checkpoint, defends_score, repeats_checkpoint,
};
use crate::policy::lifecycle::progress::STALLED;
use crate::survey::timeline::QUESTIONS;
use crate::sys::Pace;
use crate::types::{NodeName, Role, Score, State};

/// The time limit for the quorum query.
const LOOK: Duration = Duration::from_secs(1);

/// How long to wait before a demotion for the server to recover from the crash of one of its processes.
const RECOVERY: Duration = Duration::from_secs(3);

/// How long to wait for a successor that is not streaming: longer than PostgreSQL's `wal_retrieve_retry_interval` of 5
/// s, after which a disconnected standby retries.
const RECONNECTION: Duration = Duration::from_secs(7);

/// Runs a checkpoint and waits for the successor to connect, while the primary still serves clients. The checkpoint
/// shortens the shutdown, and a clean shutdown sends its WAL only to standbys that are connected then.
///
/// If this is a healthy primary that hands over, returns its successor, or this node if none is planned.
pub fn prepare_demotion(cx: &Context) -> Option<NodeName> {
    let own = cx.node.name().ok()?;
    if !cx.request.notification.demote.contains(&own) {
        return None;
    }
    let stop_planned = cx.request.notification.stop.contains(&own);
    cx.notes.change(|notes| notes.transition.note_stop_planned(stop_planned));
    let in_service = has_been_in_service(cx);
    let serving = await_serving(cx);
    // A server that refuses the agent's login still serves clients.
    let serves = serving.is_some() || matches!(cx.node.state(), State::Restricted { role: Role::Primary, .. });
    let demoted = Demoted { serves, in_service, stop_planned };
    if defends_score(demoted, || cx.is_the_only_primary(&own)) && scoring::defend_own_score(cx, &own) {
        return None;
    }
    let successor = cx.request.notification.promote.iter().find(|node| **node != own);
    let next = (serves && in_service).then(|| successor.unwrap_or(&own).clone());
    let Some(session) = serving else { return next };
    let origin = origin::settle(cx, &session, cx.deadline().at_most(QUESTIONS));
    let facts = CheckpointFacts {
        by_hand: matches!(origin, Ok(Origin::ByHand)),
        wal_hangs: scoring::hanging_wal(cx).is_some(),
        has_successor: successor.is_some(),
    };
    let verdict = checkpoint(facts, || members::has_quorum(cx.deadline().at_most(LOOK)).unwrap_or(true));
    log::debug!("verdict on the checkpoint before the demotion: {verdict:?}, from {facts:?}");
    match verdict {
        Checkpoint::Run => {
            keep_size::ensure(cx, &session);
            run_checkpoints(cx);
        }
        Checkpoint::Skip => return None,
        Checkpoint::NoQuorum => {
            log::warn!("the cluster has no quorum: stopping the primary without a prior checkpoint");
            return None;
        }
    }
    if let Some(successor) = successor.filter(|_| in_service) {
        await_connection_of(cx, successor, &session);
        let is_unreachable = reachability::examine_successor(cx, &session, successor);
        if is_unreachable {
            turn_down(cx, successor);
            return None;
        }
    }
    next
}

/// Whether this node is to be demoted, and its server is gone.
pub fn has_crashed(cx: &Context) -> bool {
    let is_demoted = cx.node.name().is_ok_and(|own| cx.request.notification.demote.contains(&own));
    is_demoted && processes::postmaster(cx.instance()).is_none()
}

/// A changed score makes Pacemaker plan again before it demotes this primary.
fn turn_down(cx: &Context, successor: &NodeName) {
    log::warn!("{successor} is not to take over, because this node could not follow it");
    cx.notes.change(|notes| notes.scoring.scores = None);
    match scores::write(cx.cluster(), &[(successor.clone(), Some(Score::NEVER))], cx.deadline()) {
        Ok(()) => _ = scores::let_pacemaker_notice(cx.cluster(), &[(successor.clone(), Score::NEVER)], cx.deadline()),
        Err(error) => log::warn!("cannot take the promotion score from {successor}: {error}"),
    }
}

/// Runs a checkpoint, and a second one after a long one. A failure is a warning.
fn run_checkpoints(cx: &Context) {
    let begin = Instant::now();
    match checkpoint_before_demotion(cx) {
        Ok(()) if repeats_checkpoint(begin.elapsed(), cx.deadline().remaining()) => {
            let _ = checkpoint_before_demotion(cx);
        }
        Ok(()) => {}
        Err(error) => log::warn!(
            "no checkpoint before the demotion: {error}; the shutdown may take longer; raise the timeout of the \
             notify action if checkpoints take this long"
        ),
    }
}

/// Runs a checkpoint for as long as the notification allows: clients are served during this one, but not during the
/// shutdown checkpoint.
fn checkpoint_before_demotion(cx: &Context) -> Result<(), SqlError> {
    let deadline = cx.deadline().at_most(cx.deadline().remaining().saturating_sub(AFTER_CHECKPOINT));
    let mut watch = progress::watch_checkpointer(cx.instance());
    connect::connect(cx.instance(), deadline)?.checkpoint_while(|| watch.idle_for() < STALLED, deadline)
}

/// Whether a monitor has seen this primary since its promotion. After a failed promotion Pacemaker demotes an
/// instance that the service address never moved to, so no client can connect to it.
fn has_been_in_service(cx: &Context) -> bool {
    // A probe clears the first note, and a start the second.
    let notes = cx.notes.load();
    notes.published.timeline.is_some() || notes.wal.flushed.is_some()
}

/// A session with the primary. Waits briefly for one that is recovering from the crash of one of its processes.
fn await_serving(cx: &Context) -> Option<Session> {
    let deadline = cx.deadline().at_most(RECOVERY);
    let mut pace = Pace::up_to(Duration::from_millis(50));
    loop {
        let found = observe::observe(cx.instance(), deadline);
        match (found.state, found.session) {
            (State::Running(Role::Primary), Some(session)) => return Some(session),
            (State::Starting, _) if pace.step(deadline) => {}
            _ => return None,
        }
    }
}

/// Waits until the node to be promoted is streaming.
fn await_connection_of(cx: &Context, successor: &NodeName, session: &Session) {
    let deadline = cx.deadline().at_most(RECONNECTION);
    let mut pace = Pace::up_to(Duration::from_millis(100));
    loop {
        let problem = match standbys::sending(session, deadline) {
            Ok(sending) if sending.receivers.iter().any(|receiver| receiver.is_streaming_to(successor)) => return,
            Ok(_) if pace.step(deadline) => continue,
            Ok(_) => "it does not stream".to_owned(),
            Err(error) => error.to_string(),
        };
        return log::warn!("WAL that {successor} has not received may stay on this node: {problem}");
    }
}
