//! The steps that change the record or the setting, each with the proofs that it needs.

use std::time::Duration;

use crate::agent::context::Context;
use crate::agent::steps::follow::{Problem, problem};
use crate::cluster::sync_record;
use crate::instance::files::auto_conf;
use crate::instance::process::processes;
use crate::instance::process::progress;
use crate::instance::server::sync::{self, SetError};
use crate::instance::{Session, SqlError};
use crate::policy::sync::checks::PRIVILEGES;
use crate::policy::sync::guards::obstacle;
use crate::policy::sync::sending::{Look, Sender};
use crate::survey;
use crate::sys::{Deadline, Pace};
use crate::types::{NodeName, Nodes, Recorded, StandbyNames, SyncRecord, SystemId};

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

/// Writes the record.
pub(super) fn record(
    cx: &Context,
    system: SystemId,
    sync_record: &SyncRecord,
    deadline: Deadline,
) -> Result<(), Problem> {
    require_safe_partition(cx, deadline)?;
    sync_record::write(cx.cluster(), system, sync_record, deadline)
        .map_err(|e| format!("cannot write the record: {e}"))?;
    log::info!("the record of synchronous commits is now {sync_record}");
    Ok(())
}

/// Removes the record.
pub(super) fn remove_record(cx: &Context, deadline: Deadline) -> Result<(), Problem> {
    require_safe_partition(cx, deadline)?;
    sync_record::remove(cx.cluster(), deadline).map_err(|e| format!("cannot remove the record: {e}"))?;
    log::info!("removed the record of synchronous commits");
    Ok(())
}

/// Fails unless a primary may change its setting on the strength of this record. An earlier action may have written
/// it just as the node was cut off. It also gives Pacemaker a moment to save it, but no disk keeps commits waiting.
pub(super) fn require_lasting(cx: &Context, recorded: &Recorded, deadline: Deadline) -> Result<(), Problem> {
    if !sync_record::await_on_disk(cx.cluster(), recorded, deadline.at_most(SAVING)) {
        log::warn!(
            "Pacemaker has not saved the record of synchronous commits yet, and a loss of power on all nodes would undo it; check the disk of its CIB"
        );
    }
    require_safe_partition(cx, deadline)
}

/// The ring comes first: the membership is up to date only if that answers.
fn require_safe_partition(cx: &Context, deadline: Deadline) -> Result<(), Problem> {
    let own = cx.node.name().map_err(problem)?;
    if !sync_record::ring_answers(cx.cluster(), &own, deadline).map_err(problem)? {
        return Err("Corosync delivers no messages; a node may have been lost".to_owned());
    }
    obstacle(&survey::sync::membership(&cx.node, deadline).map_err(problem)?).map_or(Ok(()), |it| Err(problem(it)))
}

/// Changes the setting.
pub(super) fn set(cx: &Context, names: &StandbyNames, deadline: Deadline) -> Result<(), SetError> {
    set_after(cx, None, names, deadline)
}

/// Like `set`, with less work if a session has just looked at the server.
pub(super) fn set_after(
    cx: &Context,
    look: Option<(&Session, &Look)>,
    names: &StandbyNames,
    deadline: Deadline,
) -> Result<(), SetError> {
    if names.count == 0 {
        forget_checkpointer(cx);
    }
    match look {
        Some(look) => sync::update(cx.instance(), look, names, deadline)?,
        None => sync::set(cx.instance(), names, deadline)?,
    }
    log::info!("synchronous_standby_names is now '{names}'");
    Ok(())
}

/// Puts the administrator's own setting back.
pub(super) fn restore(cx: &Context, deadline: Deadline) -> Result<(), Problem> {
    forget_checkpointer(cx);
    match sync::restore(cx.instance(), deadline) {
        // The setting from before the launch is in the file even if the agent's role may not change it.
        Err(SetError::Sql(_)) => {
            auto_conf::restore_standby_names(cx.instance(), deadline).map_err(problem)?;
            processes::reload(cx.instance());
        }
        result => result.map_err(with_advice)?,
    }
    log::info!("sync is off: synchronous_standby_names is the administrator's again");
    Ok(())
}

/// Fails unless the checkpointer has read a setting that is not empty, which must be the present one. It cares for
/// nothing else in it, so the proof holds until the setting is emptied or the server restarts.
pub(super) fn require_waiting_commits(cx: &Context, deadline: Deadline) -> Result<(), Problem> {
    let server = progress::postmaster_identity(cx.instance());
    if server.is_some() && cx.notes.load().sync.commits_wait_on == server {
        return Ok(());
    }
    if !sync::await_checkpointer(cx.instance(), deadline).map_err(problem)? {
        return Err(UNREAD.to_owned());
    }
    cx.notes.change(|notes| notes.sync.commits_wait_on = server);
    Ok(())
}

/// Looks at the server. That proof is dropped unless the setting is the agent's, and not empty.
pub(super) fn look(cx: &Context, session: Option<&Session>, deadline: Deadline) -> Result<Look, SqlError> {
    let look = sync::look(cx.instance(), session, deadline)?;
    if !look.makes_commits_wait() {
        forget_checkpointer(cx);
    }
    Ok(look)
}

/// Ends the senders of these nodes' dead connections, and returns a later look. New WAL shows which of two is alive.
pub(super) fn end_dead_senders(cx: &Context, mut look: Look, nodes: &[NodeName], deadline: Deadline) -> Look {
    let (mut pace, mut time_limit) = (Pace::up_to(Duration::from_millis(200)), deadline.at_most(TELLING_APART));
    let mut ended = None;
    while look.has_twins(nodes) {
        for Sender { pid, name, .. } in look.superseded(nodes) {
            if ended.is_none() {
                time_limit = deadline.at_most(time_limit.remaining().max(EXITING));
            }
            if ended.replace(*pid) != Some(*pid) {
                log::info!("{name} has connected anew; terminating its former WAL sender, process {pid}");
            }
            processes::terminate(cx.instance(), *pid);
        }
        let later = pace.step(time_limit).then(|| sync::write_barrier(cx.instance(), time_limit).ok());
        let Some(later) = later.flatten() else { break };
        look = later;
    }
    look
}

/// Drops that proof, for a setting that may be or have been empty.
pub(super) fn forget_checkpointer(cx: &Context) {
    cx.notes.change(|notes| notes.sync.commits_wait_on = None);
}

/// The nodes that hold every commit acknowledged so far, with the proof that no other setting than this one
/// acknowledges any from now on.
pub(super) fn confirm(cx: &Context, setting: &StandbyNames, deadline: Deadline) -> Result<Nodes, Problem> {
    let (instance, time_limit) = (cx.instance(), deadline.at_most(CONFIRMING));
    require_waiting_commits(cx, time_limit)?;
    let barrier = sync::write_barrier(instance, deadline).map_err(problem)?;
    let mut pace = Pace::up_to(Duration::from_millis(100));
    loop {
        if let Some(mut nodes) = sync::look(instance, None, deadline).map_err(problem)?.confirmation(setting, &barrier)
        {
            sync::rewrite(instance, setting, deadline).map_err(|error| with_advice(error.into()))?;
            nodes.insert(cx.node.name().map_err(problem)?);
            return Ok(nodes);
        }
        if !pace.step(time_limit) {
            return Err("the standbys have yet to confirm the setting".to_owned());
        }
    }
}

/// The error, with the privileges that the agent's role may lack.
pub(super) fn with_advice(error: SetError) -> Problem {
    match error {
        SetError::Sql(SqlError::Refused(_)) => format!("{error}; if that is for lack of a privilege, {PRIVILEGES}"),
        SetError::Sql(_) | SetError::NoEffect => error.to_string(),
    }
}
