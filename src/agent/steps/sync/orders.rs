//! The steps that change the record or the setting, each with the proofs that it needs.

use std::time::Duration;

use crate::agent::context::Context;
use crate::agent::notes::Notebook;
use crate::agent::steps::follow::{Problem, problem};
use crate::cluster::claim;
use crate::instance::process::{processes, progress};
use crate::instance::server::sync::{self, SetError};
use crate::instance::{Session, SqlError};
use crate::policy::sync::checks::PRIVILEGES;
use crate::policy::sync::membership::obstacle;
use crate::policy::sync::sending::{Look, Sender};
use crate::survey;
use crate::survey::node::Node;
use crate::sys::{Deadline, Pace};
use crate::types::{Claim, NodeName, Nodes, Recorded, StandbyNames, SystemId};

/// How long one attempt at a confirmation may take.
const CONFIRMING: Duration = Duration::from_secs(2);

/// How long a dead connection may take to stand out by its silence.
const TELLING_APART: Duration = Duration::from_millis(1500);

/// How long its sender may then take to exit.
const EXITING: Duration = Duration::from_secs(1);

/// How long Pacemaker may take to write its configuration to disk.
const SAVING: Duration = Duration::from_secs(1);

/// Why a setting does not make commits wait yet.
pub(super) const UNREAD: &str = "the checkpointer has not read synchronous_standby_names, as far as can be seen, so commits might not wait; it is \
    busy with a checkpoint, or suspended";

/// Changes the record and the setting.
pub(super) struct Orders<'a> {
    node: &'a Node,
    notes: &'a Notebook,
}

impl<'a> Orders<'a> {
    pub(super) fn new(context: &'a Context) -> Self {
        Self { node: &context.node, notes: &context.notes }
    }

    /// Writes the record.
    pub(super) fn record(&self, system: SystemId, claim: &Claim, deadline: Deadline) -> Result<(), Problem> {
        self.require_safe_partition(deadline)?;
        claim::write(&self.node.cluster, system, claim, deadline)
            .map_err(|e| format!("cannot write the record: {e}"))?;
        log::info!("the record of synchronous commits is now {claim}");
        Ok(())
    }

    /// Removes the record.
    pub(super) fn remove_record(&self, deadline: Deadline) -> Result<(), Problem> {
        self.require_safe_partition(deadline)?;
        claim::remove(&self.node.cluster, deadline).map_err(|e| format!("cannot remove the record: {e}"))?;
        log::info!("removed the record of synchronous commits");
        Ok(())
    }

    /// Fails unless a primary may change its setting on the strength of this record. An earlier action may have written
    /// it just as the node was cut off. It also gives Pacemaker a moment to save it, but no disk keeps commits waiting.
    pub(super) fn require_lasting(&self, recorded: &Recorded, deadline: Deadline) -> Result<(), Problem> {
        if !claim::await_on_disk(&self.node.cluster, recorded, deadline.at_most(SAVING)) {
            log::warn!(
                "Pacemaker has not saved the record of synchronous commits yet, and a loss of power on all nodes would undo it; check the disk of its CIB"
            );
        }
        self.require_safe_partition(deadline)
    }

    /// The ring comes first: the membership is up to date only if that answers.
    fn require_safe_partition(&self, deadline: Deadline) -> Result<(), Problem> {
        let own = self.node.name().map_err(problem)?;
        if !claim::ring_answers(&self.node.cluster, &own, deadline).map_err(problem)? {
            return Err("Corosync delivers no messages; a node may have been lost".to_owned());
        }
        obstacle(&survey::sync::membership(self.node, deadline).map_err(problem)?).map_or(Ok(()), |it| Err(problem(it)))
    }

    /// Changes the setting.
    pub(super) fn set(&self, names: &StandbyNames, deadline: Deadline) -> Result<(), SetError> {
        if names.count == 0 {
            self.forget_checkpointer();
        }
        sync::set(&self.node.instance, names, deadline)?;
        log::info!("synchronous_standby_names is now '{names}'");
        Ok(())
    }

    /// Puts the administrator's own setting back.
    pub(super) fn restore(&self, deadline: Deadline) -> Result<(), Problem> {
        self.forget_checkpointer();
        sync::restore(&self.node.instance, deadline).map_err(with_cure)?;
        log::info!("sync is off: synchronous_standby_names is the administrator's again");
        Ok(())
    }

    /// Fails unless the checkpointer has read a setting that is not empty, which must be the present one. It cares for
    /// nothing else in it, so the proof holds until the setting is emptied or the server restarts.
    pub(super) fn require_waiting_commits(&self, deadline: Deadline) -> Result<(), Problem> {
        let server = progress::postmaster_identity(&self.node.instance);
        if server.is_some() && self.notes.load().commits_wait_on == server {
            return Ok(());
        }
        if !sync::await_checkpointer(&self.node.instance, deadline).map_err(problem)? {
            return Err(UNREAD.to_owned());
        }
        self.notes.change(|notes| notes.commits_wait_on = server);
        Ok(())
    }

    /// Looks at the server. That proof is dropped unless the setting is the agent's, and not empty.
    pub(super) fn look(&self, session: Option<&Session>, deadline: Deadline) -> Result<Look, SqlError> {
        let look = sync::look(&self.node.instance, session, deadline)?;
        if !look.makes_commits_wait() {
            self.forget_checkpointer();
        }
        Ok(look)
    }

    /// Ends the senders of these nodes' dead connections, and returns a later look. New WAL shows which of two is alive.
    pub(super) fn end_dead_senders(&self, mut look: Look, nodes: &[NodeName], deadline: Deadline) -> Look {
        let (mut pace, mut patience) = (Pace::up_to(Duration::from_millis(200)), deadline.at_most(TELLING_APART));
        let mut ended = None;
        while look.has_twins(nodes) {
            for Sender { pid, name, .. } in look.superseded(nodes) {
                if ended.is_none() {
                    patience = deadline.at_most(patience.remaining().max(EXITING));
                }
                if ended.replace(*pid) != Some(*pid) {
                    log::info!("{name} has connected anew; terminating its former WAL sender, process {pid}");
                }
                processes::terminate(&self.node.instance, *pid);
            }
            let later = pace.step(patience).then(|| sync::write_barrier(&self.node.instance, patience).ok());
            let Some(later) = later.flatten() else { break };
            look = later;
        }
        look
    }

    /// Drops that proof, for a setting that may be or have been empty.
    pub(super) fn forget_checkpointer(&self) {
        self.notes.change(|notes| notes.commits_wait_on = None);
    }

    /// The nodes that hold every commit acknowledged so far, with the proof that no other setting than this one
    /// acknowledges any from now on.
    pub(super) fn confirm(&self, setting: &StandbyNames, deadline: Deadline) -> Result<Nodes, Problem> {
        let (instance, patience) = (&self.node.instance, deadline.at_most(CONFIRMING));
        self.require_waiting_commits(patience)?;
        let barrier = sync::write_barrier(instance, deadline).map_err(problem)?;
        let mut pace = Pace::up_to(Duration::from_millis(100));
        loop {
            if let Some(mut nodes) =
                sync::look(instance, None, deadline).map_err(problem)?.confirmation(setting, &barrier)
            {
                sync::rewrite(instance, setting, deadline).map_err(|error| with_cure(error.into()))?;
                nodes.insert(self.node.name().map_err(problem)?);
                return Ok(nodes);
            }
            if !pace.step(patience) {
                return Err("the standbys have yet to confirm the setting".to_owned());
            }
        }
    }
}

/// The error, with the privileges that the agent's role may lack.
pub(super) fn with_cure(error: SetError) -> Problem {
    match error {
        SetError::Sql(SqlError::Refused(_)) => format!("{error}; if that is for lack of a privilege, {PRIVILEGES}"),
        SetError::Sql(_) | SetError::NoEffect => error.to_string(),
    }
}
