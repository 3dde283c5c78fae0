//! The agent's side of a rejoin: planning it, starting and terminating the worker, and reading its progress.

use std::io;
use std::path::{Path, PathBuf};
use std::time::Duration;

use nix::sys::signal::Signal;

use super::marker::{Marker, Phase};
use super::{basebackup, worker};
use crate::instance::Instance;
use crate::instance::directories::{kept, lock};
use crate::instance::files::as_owner::{self, AsOwnerError};
use crate::instance::files::data_directory;
use crate::instance::files::layout::{self, identity};
use crate::instance::files::volume::free_space;
use crate::instance::process::launch::{self, LaunchError};
use crate::policy::rejoin::attempt::pause_after;
use crate::policy::rejoin::marker::Stage;
use crate::policy::rejoin::plan::Plan;
use crate::sys::{Deadline, Pace, ProcessHandle, since_boot};
use crate::types::Failure;

/// How long to wait for a holder of the lock that is not one of our workers.
const FOREIGN_HOLDER_WAIT: Duration = Duration::from_secs(2);

/// Whether the instance is being rewound or cloned.
///
/// Fails when the marker is damaged: the directory must not be started then.
pub fn rejoining(instance: &Instance) -> Result<Stage<Marker>, Failure> {
    let data = instance.data_directory();
    let path = layout::marker_path(data);
    let damaged = |error: io::Error| {
        Failure::generic(format!(
            "{} cannot be read: {error}; {data} may be half rewound: 'pgbaton abandon {data}' moves the file \
             away; then put a copy of the database there",
            path.display(),
            data = data.display()
        ))
    };
    // In this order: a worker writes the marker for the last time before it releases the lock.
    let is_at_work = lock::worker(data).is_some();
    Ok(match Marker::read(data).map_err(damaged)? {
        None => Stage::None,
        Some(marker) if is_at_work => Stage::UnderWay(marker),
        Some(marker) if marker.phase == Phase::Waiting => Stage::Waiting(marker),
        Some(marker) if marker.phase == Phase::Done => Stage::Done(marker),
        Some(marker) => Stage::Interrupted(marker),
    })
}

/// [`rejoining`] with the marker as a plan, for decisions.
pub fn stage(instance: &Instance) -> Result<Stage<Plan>, Failure> {
    Ok(rejoining(instance)?.map(|marker| Plan::from(&marker)))
}

/// Whether the instance was rewound or cloned, and has not answered since, whatever is planned for it now.
pub fn has_just_rejoined(instance: &Instance) -> bool {
    match rejoining(instance) {
        Ok(Stage::Done(_)) => true,
        Ok(Stage::UnderWay(marker) | Stage::Interrupted(marker)) => marker.done_before().is_some(),
        Ok(Stage::None | Stage::Waiting(_)) | Err(_) => false,
    }
}

/// Whether the pause after the last of so many failures has passed.
pub fn pause_is_over(instance: &Instance, failures: u32) -> bool {
    let pause = pause_after(failures);
    let written =
        std::fs::symlink_metadata(layout::marker_path(instance.data_directory())).and_then(|file| file.modified());
    // A clock that was set back makes it due.
    written.ok().and_then(|written| written.elapsed().ok()).is_none_or(|age| age >= pause)
}

/// Writes the marker: from now on the directory is not started.
pub fn plan_rejoin(instance: &Instance, marker: Marker, deadline: Deadline) -> Result<(), Failure> {
    let data = instance.data_directory().to_owned();
    let parent = data.parent().unwrap_or(&data).display().to_string();
    let is_full = free_space(Path::new(&parent)).is_ok_and(|free| free == 0);
    let plan = move || {
        let planned_for = marker.planned_for.clone().or_else(|| identity(&data));
        Marker { planned_for, ..marker }.write(&data)
    };
    let written = as_owner::run(instance, plan, deadline);
    written.map_err(|error| {
        if is_full {
            return Failure::generic(format!("{parent} is full: {error}; free a few MB, but delete nothing in pg_wal"));
        }
        Failure::generic(format!(
            "cannot write beside the data directory: {error}; a rejoin saves files there, and the system user may not \
             write in {parent}: move the data directory into a directory that this user owns"
        ))
    })
}

/// Forgets a rejoin that is done, or was only planned.
pub fn finish_rejoin(instance: &Instance, deadline: Deadline) -> Result<(), AsOwnerError> {
    let data = instance.data_directory().to_owned();
    as_owner::run(instance, move || Marker::end(&data), deadline)
}

/// Whether a worker of any kind is running.
pub fn is_at_work(instance: &Instance) -> bool {
    lock::worker(instance.data_directory()).is_some()
}

/// Starts a worker that runs `archive_command` for what is set aside.
pub fn start_archiving(instance: &Instance, resource: &str) -> Result<(), LaunchError> {
    start_worker(instance, resource, worker::ARCHIVE)
}

/// Whether somebody has put an instance in the target of a clone before any part of the copy was in place.
pub fn is_filled(instance: &Instance, plan: &Plan) -> bool {
    plan.work.expects_empty_directory() && instance.data_directory().join("PG_VERSION").exists()
}

/// Whether somebody has replaced a directory that was to be rewound or cloned and was still unchanged. The replacement
/// may be incomplete.
pub fn is_replaced(instance: &Instance, plan: &Plan) -> bool {
    if !plan.work.is_untouched() || plan.planned_for.is_none() || data_directory::is_empty(instance) {
        return false;
    }
    identity(instance.data_directory()) != plan.planned_for
}

/// Removes the staging directories. No worker may be running.
///
/// Fails when they cannot be removed in time; they may be partly removed then.
pub fn remove_copies(instance: &Instance, marker: &Marker, deadline: Deadline) -> Result<(), AsOwnerError> {
    let staging = basebackup::staging_of(instance.data_directory(), marker);
    as_owner::run(instance, move || staging.remove(), deadline)
}

/// Starts the worker, which outlives this action. Of two workers the second ends at once.
pub fn start_worker(instance: &Instance, resource: &str, ticket: u64) -> Result<(), LaunchError> {
    launch::spawn_itself(instance, resource, &["rejoin", &ticket.to_string()], &[])
}

/// Starts a worker that discards the old data instead of keeping it aside.
pub fn start_discarding_worker(instance: &Instance, resource: &str, ticket: u64) -> Result<(), LaunchError> {
    let ticket = ticket.to_string();
    launch::spawn_itself(instance, resource, &["rejoin", &ticket], &[(worker::DISCARD, &ticket)])
}

/// The kept directories that any user's process is using, for the marker of a worker that is about to start.
pub fn kept_and_worked_in(instance: &Instance) -> Vec<PathBuf> {
    kept::worked_in(instance.data_directory())
}

/// Issues a new ticket: workers with an older one that have not begun yet never will.
pub fn new_ticket(instance: &Instance, marker: &Marker, deadline: Deadline) -> Result<u64, Failure> {
    let now = u64::try_from(since_boot().as_nanos()).unwrap_or(u64::MAX);
    let ticket = now.max(marker.ticket.saturating_add(1));
    plan_rejoin(instance, Marker { ticket, ..marker.clone() }, deadline).map(|()| ticket)
}

/// Terminates the worker and the programs that it runs; their work is repeated later. A node that was only waiting for
/// a primary stops waiting.
pub fn end_worker(instance: &Instance, deadline: Deadline) -> Result<(), Failure> {
    end_working(instance, deadline)?;
    let ended = match rejoining(instance) {
        Ok(Stage::Interrupted(marker)) => new_ticket(instance, &marker, deadline).map(drop),
        Ok(Stage::Waiting(_)) => finish_rejoin(instance, deadline).map_err(Failure::of),
        _ => Ok(()),
    };
    if let Err(failure) = ended {
        log::warn!("cannot cancel a rejoin that was just started: {failure}");
    }
    end_working(instance, deadline)
}

fn end_working(instance: &Instance, deadline: Deadline) -> Result<(), Failure> {
    let data = instance.data_directory();
    let foreign_holder_wait = deadline.at_most(FOREIGN_HOLDER_WAIT.min(deadline.remaining() / 4));
    let mut pace = Pace::up_to(Duration::from_millis(50));
    let mut reported = false;
    // Another user may run these programs too; those processes are not terminated.
    let owner = instance.owner().ok();
    let is_worker = |pid: &i32| {
        let is_owners = owner.as_ref().is_none_or(|owner| owner.may_signal(*pid));
        is_owners && lock::is_ours(*pid, &instance.parameters.bindir)
    };
    while lock::worker(data).is_some() {
        if !reported {
            log::warn!("terminating the worker of {}; its work resumes later", data.display());
            reported = true;
        }
        let holders = lock::holders(data);
        kill_holders(instance, &holders, deadline);
        if holders.iter().any(is_worker) {
            if !pace.step(deadline) {
                return Err(Failure::generic(format!(
                    "the worker's processes {holders:?} do not exit, even after SIGKILL; they are probably \
                     waiting for the disk"
                )));
            }
        } else if !pace.step(foreign_holder_wait) {
            log::warn!(
                "the rejoin lock of {} is held by processes {holders:?}, which are not workers; not waiting for \
                 them",
                data.display()
            );
            return Ok(());
        }
    }
    Ok(())
}

/// Kills the holders of the lock, but only those that the system user could kill. That is checked explicitly, because
/// the thread's real user ID is root's.
fn kill_holders(instance: &Instance, holders: &[i32], deadline: Deadline) {
    let Ok(owner) = instance.owner() else { return };
    let (data, holders) = (instance.data_directory().to_owned(), holders.to_owned());
    let kill = move || {
        for pid in holders {
            // Get a handle first, then check: the PID may belong to another process by now.
            let is_theirs = |_: &ProcessHandle| owner.may_signal(pid) && lock::is_held_by(&data, pid);
            let process = ProcessHandle::of(pid).ok().filter(is_theirs);
            let _ = process.map(|process| process.send(Signal::SIGKILL));
        }
        Ok(())
    };
    if let Err(error) = as_owner::run(instance, kill, deadline) {
        log::warn!("cannot terminate the worker: {error}");
    }
}
