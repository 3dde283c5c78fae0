//! What is done before a demotion, while the primary still serves.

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

/// What a checkpoint before a demotion leaves of the notification's time. The server goes on with it afterwards.
const REST: Duration = Duration::from_secs(10);

/// After one that takes longer much has to be written again, and there is another one.
const LONG_CHECKPOINT: Duration = Duration::from_secs(10);

/// How long the cluster may take to say whether it has quorum.
const LOOK: Duration = Duration::from_secs(1);

/// How long a recovery from the crash of a server process is waited for before a demotion.
const RECOVERY: Duration = Duration::from_secs(3);

/// How long a successor that does not stream is waited for: more than PostgreSQL's `wal_retrieve_retry_interval` of 5 s, after
/// which a standby that has lost its connection tries again.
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

    /// What is better done while the primary still serves: a checkpoint makes that of its shutdown short, and a clean shutdown
    /// hands its WAL over to those only who are connected then.
    pub(crate) fn prepare_demotion(&self) {
        let Ok(own) = self.node.name() else { return };
        if !self.request.notification.demote.contains(&own) {
            return;
        }
        let stop_planned = self.request.notification.stop.contains(&own);
        self.notes.change(|notes| notes.stop_planned = Some(stop_planned));
        let in_service = self.has_been_in_service();
        let serving = self.await_serving();
        // A server that refuses the agent serves as well.
        let serves = serving.is_some() || matches!(self.node.state(), State::Restricted { role: Role::Primary, .. });
        if serves
            && in_service
            && !stop_planned
            && self.transition.is_the_only_primary(&own)
            && self.scores.defend_own_score(&own)
        {
            return;
        }
        // Its checkpoint would remove WAL from before a promotion by hand, which a rewind needs.
        let Some(session) = serving else { return };
        if matches!(self.provenance.settle_origin(&session, self.deadline.at_most(QUESTIONS)), Ok(Origin::ByHand)) {
            return;
        }
        // A checkpoint would wait for the disk as well.
        if self.scores.hanging_wal().is_some() {
            return;
        }
        let successor = self.request.notification.promote.iter().find(|node| **node != own);
        // What this node acknowledges from now on nobody else may ever get.
        if successor.is_none() && !members::has_quorum(self.deadline.at_most(LOOK)).unwrap_or(true) {
            return log::warn!("the cluster has no quorum: the primary is stopped without a checkpoint before that");
        }
        let begin = Instant::now();
        match self.checkpoint_before_demotion() {
            Ok(()) if begin.elapsed() >= LONG_CHECKPOINT && self.deadline.remaining() > REST + begin.elapsed() => {
                let _ = self.checkpoint_before_demotion();
            }
            Ok(()) => {}
            Err(error) => log::warn!(
                "no checkpoint before the demotion: {error}; the shutdown may take longer; give the notify action a longer timeout if \
                 checkpoints take so long"
            ),
        }
        if let Some(successor) = successor.filter(|_| in_service) {
            self.await_connection_of(successor, &session);
        }
    }

    /// For as long as the notification may take: clients are served meanwhile, and not during that of the shutdown.
    fn checkpoint_before_demotion(&self) -> Result<(), SqlError> {
        let deadline = self.deadline.at_most(self.deadline.remaining().saturating_sub(REST));
        let mut watch = progress::watch_checkpointer(self.instance);
        connect::connect(self.instance, deadline)?.checkpoint_while(|| watch.idle_for() < STALLED, deadline)
    }

    /// Whether this primary's own monitor has looked after it since its promotion. After a promotion that failed Pacemaker
    /// demotes an instance to which the address never moved, and to which nobody can connect.
    fn has_been_in_service(&self) -> bool {
        // The first is forgotten by a probe, and the second by a start.
        let notes = self.notes.load();
        notes.published_timeline.is_some() || notes.flushed.is_some()
    }

    /// A primary that recovers from the crash of one of its processes serves again in a moment.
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

    /// Waits until the node that is to be promoted receives WAL, if it did not already.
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
            return log::warn!("what {successor} has not received may stay on this node: {problem}");
        }
    }
}
