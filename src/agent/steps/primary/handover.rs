//! Preparations for a demotion, made while the primary still serves clients.

use std::time::{Duration, Instant};

use super::origin::Provenance;
use super::scores::Scoring;
use crate::agent::context::Context;
use crate::agent::notes::Notebook;
use crate::agent::steps::transition::Transition;
use crate::cluster::members;
use crate::instance::process::progress;
use crate::instance::server::{connect, observe, standbys};
use crate::instance::{Instance, Session, SqlError};
use crate::ocf::Request;
use crate::policy::election::origin::Origin;
use crate::policy::lifecycle::progress::STALLED;
use crate::survey::node::Node;
use crate::survey::timeline::QUESTIONS;
use crate::sys::{Deadline, Pace};
use crate::types::{NodeName, Role, State};

/// The part of the notification's time that is not spent waiting for the checkpoint. The server continues the
/// checkpoint afterwards.
const REST: Duration = Duration::from_secs(10);

/// A checkpoint that takes this long leaves many pages dirty again, so a second one follows.
const LONG_CHECKPOINT: Duration = Duration::from_secs(10);

/// The time limit for the quorum query.
const LOOK: Duration = Duration::from_secs(1);

/// How long to wait before a demotion for the server to recover from the crash of one of its processes.
const RECOVERY: Duration = Duration::from_secs(3);

/// How long to wait for a successor that is not streaming: longer than PostgreSQL's `wal_retrieve_retry_interval` of 5
/// s, after which a disconnected standby retries.
const RECONNECTION: Duration = Duration::from_secs(7);

/// Prepares the demotion of this primary.
pub(crate) struct Handover<'a> {
    request: &'a Request,
    node: &'a Node,
    instance: &'a Instance,
    notes: &'a Notebook,
    deadline: Deadline,
    provenance: Provenance<'a>,
    scores: Scoring<'a>,
    transition: Transition<'a>,
}

impl<'a> Handover<'a> {
    pub(crate) fn new(context: &'a Context) -> Self {
        Self {
            request: &context.request,
            node: &context.node,
            instance: &context.node.instance,
            notes: &context.notes,
            deadline: context.node.deadline,
            provenance: Provenance::new(context),
            scores: Scoring::new(context),
            transition: Transition::new(context),
        }
    }

    /// Runs a checkpoint and waits for the successor to connect, while the primary still serves clients. The checkpoint
    /// shortens the shutdown, and a clean shutdown sends its WAL only to standbys that are connected then.
    pub(crate) fn prepare_demotion(&self) {
        let Ok(own) = self.node.name() else { return };
        if !self.request.notification.demote.contains(&own) {
            return;
        }
        let stop_planned = self.request.notification.stop.contains(&own);
        self.notes.change(|notes| notes.stop_planned = Some(stop_planned));
        let in_service = self.has_been_in_service();
        let serving = self.await_serving();
        // A server that refuses the agent's login still serves clients.
        let serves = serving.is_some() || matches!(self.node.state(), State::Restricted { role: Role::Primary, .. });
        if serves
            && in_service
            && !stop_planned
            && self.transition.is_the_only_primary(&own)
            && self.scores.defend_own_score(&own)
        {
            return;
        }
        // A checkpoint would remove WAL from before a manual promotion, which a rewind needs.
        let Some(session) = serving else { return };
        if matches!(self.provenance.settle_origin(&session, self.deadline.at_most(QUESTIONS)), Ok(Origin::ByHand)) {
            return;
        }
        // A checkpoint would wait for the disk as well.
        if self.scores.hanging_wal().is_some() {
            return;
        }
        let successor = self.request.notification.promote.iter().find(|node| **node != own);
        // Commits that this node acknowledges from now on may never reach another node.
        if successor.is_none() && !members::has_quorum(self.deadline.at_most(LOOK)).unwrap_or(true) {
            return log::warn!("the cluster has no quorum: stopping the primary without a prior checkpoint");
        }
        let begin = Instant::now();
        match self.checkpoint_before_demotion() {
            Ok(()) if begin.elapsed() >= LONG_CHECKPOINT && self.deadline.remaining() > REST + begin.elapsed() => {
                let _ = self.checkpoint_before_demotion();
            }
            Ok(()) => {}
            Err(error) => log::warn!(
                "no checkpoint before the demotion: {error}; the shutdown may take longer; raise the timeout of the \
                 notify action if checkpoints take this long"
            ),
        }
        if let Some(successor) = successor.filter(|_| in_service) {
            self.await_connection_of(successor, &session);
        }
    }

    /// Runs a checkpoint for as long as the notification allows: clients are served during this one, but not during the
    /// shutdown checkpoint.
    fn checkpoint_before_demotion(&self) -> Result<(), SqlError> {
        let deadline = self.deadline.at_most(self.deadline.remaining().saturating_sub(REST));
        let mut watch = progress::watch_checkpointer(self.instance);
        connect::connect(self.instance, deadline)?.checkpoint_while(|| watch.idle_for() < STALLED, deadline)
    }

    /// Whether a monitor has seen this primary since its promotion. After a failed promotion Pacemaker demotes an
    /// instance that the service address never moved to, so no client can connect to it.
    fn has_been_in_service(&self) -> bool {
        // A probe clears the first note, and a start the second.
        let notes = self.notes.load();
        notes.published_timeline.is_some() || notes.flushed.is_some()
    }

    /// A session with the primary. Waits briefly for one that is recovering from the crash of one of its processes.
    fn await_serving(&self) -> Option<Session> {
        let deadline = self.deadline.at_most(RECOVERY);
        let mut pace = Pace::up_to(Duration::from_millis(50));
        loop {
            let found = observe::observe(self.instance, deadline);
            match (found.state, found.session) {
                (State::Running(Role::Primary), Some(session)) => return Some(session),
                (State::Starting, _) if pace.step(deadline) => {}
                _ => return None,
            }
        }
    }

    /// Waits until the node to be promoted is streaming.
    fn await_connection_of(&self, successor: &NodeName, session: &Session) {
        let deadline = self.deadline.at_most(RECONNECTION);
        let mut pace = Pace::up_to(Duration::from_millis(100));
        loop {
            let problem = match standbys::sending(session, deadline) {
                Ok(sending) if sending.receivers.iter().any(|receiver| receiver.is_fed(successor)) => return,
                Ok(_) if pace.step(deadline) => continue,
                Ok(_) => "it does not stream".to_owned(),
                Err(error) => error.to_string(),
            };
            return log::warn!("WAL that {successor} has not received may stay on this node: {problem}");
        }
    }
}
