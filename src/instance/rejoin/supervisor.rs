//! The agent's side of a rejoin: it plans it, starts and ends the worker, and sees how far that is.

use std::io;
use std::path::PathBuf;
use std::process::Stdio;
use std::time::Duration;

use nix::sys::signal::Signal;

use super::marker::{self, Marker, Phase, identity};
use super::{basebackup, keep_aside, lock, worker};
use crate::instance::Instance;
use crate::instance::files::as_owner::{self, AsOwnerError};
use crate::instance::process::launch::{self, LaunchError};
use crate::sys::{Deadline, Pace, ProcessHandle, Program, detach, since_boot};
use crate::types::Failure;

/// The longest time between two attempts.
const LONGEST_PAUSE: Duration = Duration::from_secs(120);

/// How long a holder of the lock is waited for that is no worker of ours.
const STRANGERS_HAVE: Duration = Duration::from_secs(2);

/// What is known of a rejoin of this data directory.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Rejoining {
    /// None was begun, or it is over.
    No,
    /// The directory is to be made from a primary, when one is there. Nobody is at work.
    Waiting(Marker),
    /// A worker is at work.
    UnderWay(Marker),
    /// It was begun and nobody is at work: the worker failed, or was killed.
    Interrupted(Marker),
    /// The directory is an instance again.
    Done(Marker),
}

impl Rejoining {
    /// Whether the instance was rewound or cloned, and has not answered since, whatever is planned for it now.
    #[must_use]
    pub fn is_done(&self) -> bool {
        match self {
            Rejoining::Done(_) => true,
            Rejoining::UnderWay(marker) | Rejoining::Interrupted(marker) => marker.done_before().is_some(),
            Rejoining::No | Rejoining::Waiting(_) => false,
        }
    }
}

/// Whether the instance is being rewound or cloned.
///
/// # Errors
/// When the marker is damaged: the directory must not be started then.
pub fn rejoining(instance: &Instance) -> Result<Rejoining, Failure> {
    let data = instance.data_directory();
    let path = marker::marker_path(data);
    let damaged = |error: io::Error| {
        Failure::generic(format!(
            "{} cannot be read: {error}; {data} may be half rewound: 'pgbaton abandon {data}' takes the file away, then put a \
             copy of the database there",
            path.display(),
            data = data.display()
        ))
    };
    // In this order: a worker writes its last word before it gives up the lock.
    let is_at_work = lock::worker(data).is_some();
    Ok(match Marker::read(data).map_err(damaged)? {
        None => Rejoining::No,
        Some(marker) if is_at_work => Rejoining::UnderWay(marker),
        Some(marker) if marker.phase == Phase::Waiting => Rejoining::Waiting(marker),
        Some(marker) if marker.phase == Phase::Done => Rejoining::Done(marker),
        Some(marker) => Rejoining::Interrupted(marker),
    })
}

/// Whether it is time to try again what has failed: the first time at once, then the later the more often it has.
#[must_use]
pub fn rejoin_is_due(instance: &Instance, marker: &Marker) -> bool {
    let pause = Duration::from_secs(u64::from(marker.failures.saturating_sub(1)) * 10).min(LONGEST_PAUSE);
    let written =
        std::fs::symlink_metadata(marker::marker_path(instance.data_directory())).and_then(|file| file.modified());
    // A clock that was set back makes it due.
    written.ok().and_then(|written| written.elapsed().ok()).is_none_or(|age| age >= pause)
}

/// Writes the marker: from now on the directory is not started.
///
/// # Errors
/// When it cannot be written, with the cure.
pub fn plan_rejoin(instance: &Instance, marker: Marker, deadline: Deadline) -> Result<(), Failure> {
    let data = instance.data_directory().to_owned();
    let parent = data.parent().unwrap_or(&data).display().to_string();
    let plan = move || {
        let planned_for = marker.planned_for.clone().or_else(|| identity(&data));
        Marker { planned_for, ..marker }.write(&data)
    };
    let written = as_owner::as_owner(instance, plan, deadline);
    written.map_err(|error| {
        Failure::generic(format!(
            "cannot write beside the data directory: {error}; what is kept aside goes there, and the owner may not \
             write in {parent}: move the data directory into a directory of the owner's"
        ))
    })
}

/// Forgets a rejoin that is done, or was only planned.
///
/// # Errors
/// When the marker cannot be removed.
pub fn finish_rejoin(instance: &Instance, deadline: Deadline) -> Result<(), AsOwnerError> {
    let data = instance.data_directory().to_owned();
    as_owner::as_owner(instance, move || Marker::end(&data), deadline)
}

/// Whether a worker is at work, of whatever kind.
#[must_use]
pub fn is_at_work(instance: &Instance) -> bool {
    lock::worker(instance.data_directory()).is_some()
}

/// Starts a worker that archives what is set aside.
///
/// # Errors
/// When it cannot be started.
pub fn start_archiving(instance: &Instance, resource: &str) -> Result<(), LaunchError> {
    start_worker(instance, resource, worker::ARCHIVE)
}

/// Whether somebody has put an instance where one was to be cloned to, before anything of the copy was there.
#[must_use]
pub fn was_put_back(instance: &Instance, marker: &Marker) -> bool {
    marker.apart && instance.data_directory().join("PG_VERSION").exists()
}

/// Whether somebody has put another directory in the place of one that was to be rewound or cloned, and was not changed yet. It may
/// not be complete.
#[must_use]
pub fn was_replaced(instance: &Instance, marker: &Marker) -> bool {
    let is_another = || identity(instance.data_directory()) != marker.planned_for;
    marker.is_untouched() && marker.planned_for.is_some() && !instance.has_empty_directory() && is_another()
}

/// Removes what was copied so far, and is in no place yet. Nobody must be at work.
///
/// # Errors
/// When it cannot be removed in time; what is gone is gone.
pub fn remove_copies(instance: &Instance, marker: &Marker, deadline: Deadline) -> Result<(), AsOwnerError> {
    let nursery = basebackup::nursery_of(instance.data_directory(), marker);
    as_owner::as_owner(instance, move || nursery.remove(), deadline)
}

/// Starts the worker, which outlives this action. Of two workers the second ends at once.
///
/// # Errors
/// When it cannot be started.
pub fn start_worker(instance: &Instance, resource: &str, ticket: u64) -> Result<(), LaunchError> {
    let owner = instance.owner()?;
    let log = launch::open_log(instance).map_err(|cause| launch::log_error(instance, cause))?;
    let itself = std::env::current_exe().map_err(|cause| launch::log_error(instance, cause))?;
    let program = Program::new(itself).owned_by(&owner).arg("rejoin").variable("OCF_RESOURCE_INSTANCE", resource);
    let program = program.arg(ticket.to_string());
    let parameters = instance.parameters.variables();
    let program = parameters.into_iter().fold(program, |program, (name, value)| program.variable(name, value));
    let mut command = program.command();
    command.stdin(Stdio::null());
    command.stdout(log.try_clone().map_err(|cause| launch::log_error(instance, cause))?).stderr(log);
    detach(&mut command, None);
    let mut child = command.spawn().map_err(|cause| program.not_started(cause))?;
    // Reaped if it ends before this action does; init reaps it otherwise.
    std::thread::spawn(move || child.wait());
    Ok(())
}

/// The kept directories that some process works in, whosever it is, for the marker of a worker that is to be started.
#[must_use]
pub fn kept_and_worked_in(instance: &Instance) -> Vec<PathBuf> {
    keep_aside::worked_in(instance.data_directory())
}

/// Gives out a new ticket: workers that have an older one and have not begun yet never will.
///
/// # Errors
/// When the marker cannot be written.
pub fn new_ticket(instance: &Instance, marker: &Marker, deadline: Deadline) -> Result<u64, Failure> {
    let now = u64::try_from(since_boot().as_nanos()).unwrap_or(u64::MAX);
    let ticket = now.max(marker.ticket.saturating_add(1));
    plan_rejoin(instance, Marker { ticket, ..marker.clone() }, deadline).map(|()| ticket)
}

/// Ends the worker and the programs that it runs. What they were doing is done again later. A node that only waits
/// does so no longer.
///
/// # Errors
/// When they do not end in time.
pub fn end_worker(instance: &Instance, deadline: Deadline) -> Result<(), Failure> {
    end_working(instance, deadline)?;
    let ended = match rejoining(instance) {
        Ok(Rejoining::Interrupted(marker)) => new_ticket(instance, &marker, deadline).map(drop),
        Ok(Rejoining::Waiting(_)) => finish_rejoin(instance, deadline).map_err(Failure::of),
        _ => Ok(()),
    };
    if let Err(failure) = ended {
        log::warn!("a rejoin that was just begun cannot be told to end: {failure}");
    }
    end_working(instance, deadline)
}

fn end_working(instance: &Instance, deadline: Deadline) -> Result<(), Failure> {
    let data = instance.data_directory();
    let strangers_have = deadline.at_most(STRANGERS_HAVE.min(deadline.remaining() / 4));
    let mut pace = Pace::up_to(Duration::from_millis(50));
    let mut told = false;
    // Another user may run these programs, too, and is not ended.
    let owner = instance.owner().ok();
    let is_worker = |pid: &i32| {
        let is_owners = owner.as_ref().is_none_or(|owner| owner.may_signal(*pid));
        is_owners && lock::is_ours(*pid, &instance.parameters.bindir)
    };
    while lock::worker(data).is_some() {
        if !told {
            log::warn!("ending the worker of {}; what it does is gone on with later", data.display());
            told = true;
        }
        let holders = lock::holders(data);
        kill_holders(instance, &holders, deadline);
        if holders.iter().any(is_worker) {
            if !pace.step(deadline) {
                return Err(Failure::generic(format!(
                    "the worker, processes {holders:?}, does not end, not even by SIGKILL; they probably wait for the disk"
                )));
            }
        } else if !pace.step(strangers_have) {
            log::warn!(
                "the lock of the rejoin of {} is held by processes {holders:?}, which are no rejoin; not waiting for them",
                data.display()
            );
            return Ok(());
        }
    }
    Ok(())
}

/// As the owner: whoever holds the owner's lock is ended only if the owner could do that, too. The thread would be let by its
/// real id, which is root's.
fn kill_holders(instance: &Instance, holders: &[i32], deadline: Deadline) {
    let Ok(owner) = instance.owner() else { return };
    let (data, holders) = (instance.data_directory().to_owned(), holders.to_owned());
    let kill = move || {
        for pid in holders {
            // Held first, then looked at: the number may be another process's by now.
            let is_theirs = |_: &ProcessHandle| owner.may_signal(pid) && lock::is_held_by(&data, pid);
            let process = ProcessHandle::of(pid).ok().filter(is_theirs);
            let _ = process.map(|process| process.send(Signal::SIGKILL));
        }
        Ok(())
    };
    if let Err(error) = as_owner::as_owner(instance, kill, deadline) {
        log::warn!("cannot end a rejoin: {error}");
    }
}
