//! The worker: the process that rewinds or clones, as the instance's system user, for as long as it takes.

use std::path::Path;
use std::time::Duration;

use super::basebackup::Clone;
use super::hold::Hold;
use super::marker::{Marker, Phase, Task};
use super::rewind::{self, Rewind};
use super::source::Source;
use super::target_archive;
use crate::instance::Instance;
use crate::instance::archive::by_command;
use crate::instance::directories::keep_aside::{keep_own_files_again, restore_own_files};
use crate::instance::directories::lock::{Lock, take_lock};
use crate::instance::directories::obstacles::refuse_shared_volume;
use crate::instance::files::data_directory;
use crate::instance::process::processes;
use crate::instance::upgrade::marker::Upgrade;
use crate::parameters::Parameters;
use crate::policy::rejoin::attempt::RewindError;
use crate::policy::rejoin::discard::Disposal;
use crate::sys::{Deadline, Pace, flush_log};
use crate::types::Failure;

/// How long the stopping server and its WAL senders may take to exit.
const SERVER_ENDS: Duration = Duration::from_secs(120);

/// The ticket of a worker that archives what is set aside. A rejoin has a higher one.
pub(super) const ARCHIVE: u64 = 0;

/// The variable that has the worker's own ticket if it is to discard the old data.
pub const DISCARD: &str = "PGBATON_DISCARD";

/// Makes one attempt at the rejoin in the marker, if the ticket matches. The agent decides whether there is another.
/// The marker gets the reason of a failure too.
pub fn work(parameters: &Parameters, resource: &str, ticket: u64, wish: Disposal) -> Result<(), Failure> {
    let instance = Instance::new(parameters, resource);
    instance.remarks.pass_to(|remark| log::warn!("{remark}"));
    let data = instance.data_directory();
    let failed = |error: std::io::Error| Failure::generic(format!("rejoin of {}: {error}", data.display()));
    let Some(lock) = take_lock(data).map_err(failed)? else { return Ok(()) };
    if ticket == ARCHIVE {
        // An archive command that hangs must not look like a worker that does not exit.
        return lock.without(|| by_command::archive_all(&instance)).map_err(failed);
    }
    let has_work = |phase| matches!(phase, Phase::Planned | Phase::Saved | Phase::Kept);
    let is_for_us = |marker: &Marker| has_work(marker.phase) && marker.ticket == ticket;
    let Some(mut marker) = Marker::read(data).map_err(failed)?.filter(is_for_us) else { return Ok(()) };
    (marker.crowded, marker.damaged_source) = (false, None);
    let result = await_end_of_server(&instance).and_then(|()| attempt(&instance, &mut marker, &lock, wish));
    match &result {
        Ok(_) => marker.phase = Phase::Done,
        Err(reason) => {
            marker.failures += 1;
            marker.last_failure = Some(reason.clone());
        }
    }
    marker.write(data).map_err(failed)?;
    // The directory may be started from here on.
    drop(lock);
    if let Some(hold) = result.map_err(Failure::generic)? {
        flush_log();
        hold.outlast_recovery(&instance, ticket);
    }
    Ok(())
}

fn await_end_of_server(instance: &Instance) -> Result<(), String> {
    let deadline = Deadline::after(SERVER_ENDS);
    let mut pace = Pace::up_to(Duration::from_millis(100));
    while processes::is_running(instance) {
        if !pace.step(deadline) {
            return Err("the server does not shut down".to_owned());
        }
    }
    Ok(())
}

/// Rewinds, or clones if that is planned or replaces the rewind. Returns the hold on the source's WAL, which the
/// instance still needs.
fn attempt(instance: &Instance, marker: &mut Marker, lock: &Lock, wish: Disposal) -> Result<Option<Hold>, String> {
    marker.refuse_another(instance.data_directory())?;
    refuse_shared_volume(instance.data_directory())?;
    // Later on, the configuration may be the source's.
    if marker.is_untouched() || marker.was_empty {
        data_directory::refuse_another(instance, Deadline::after(Duration::from_secs(30)))?;
    }
    target_archive::remove_config(instance.data_directory());
    if marker.task == Task::Rewind {
        let error = match try_rewind(instance, marker, lock) {
            Ok(hold) => return Ok(hold),
            Err(error) => error,
        };
        if let RewindError::Permanent(reason) = &error {
            marker.hopeless = Some(reason.clone());
        }
        if !error.leads_to_clone(marker.may_clone) {
            return Err(error.reason().to_owned());
        }
        log::warn!("{}; cloning instead", error.reason());
        *marker = marker.clone().clone_instead();
        marker.save(instance.data_directory())?;
    }
    put_configuration_back(instance, marker)?;
    take_over_from_upgrade(instance.data_directory(), marker)?;
    let (owner, source) = tools(instance, marker)?;
    Clone { instance, owner, source, lock }.run(marker, wish)
}

/// The directory that an upgrade has left empty gets the node's own files and places, as if those had just been kept aside.
fn take_over_from_upgrade(data: &Path, marker: &mut Marker) -> Result<(), String> {
    if marker.phase != Phase::Planned || !marker.was_empty {
        return Ok(());
    }
    let Some(upgrade) = Upgrade::that_has_emptied(data)? else { return Ok(()) };
    // A rollback has none if the old directory was removed. The node then gets the primary's, like any empty one.
    marker.kept = Some(upgrade.own_files()).filter(|own_files| own_files.is_dir());
    marker.outside = upgrade.places_to_fill();
    marker.phase = Phase::Kept;
    marker.save(data)
}

fn try_rewind(instance: &Instance, marker: &mut Marker, lock: &Lock) -> Result<Option<Hold>, RewindError> {
    put_configuration_back(instance, marker)?;
    let (owner, source) = tools(instance, marker)?;
    rewind::run(&Rewind { instance, owner, source, lock }, marker)
}

/// Restores the node's configuration: an interrupted rewind may have left the source's, and a clone that replaces it
/// would take that for the node's. This happens once; an administrator's later corrections are kept, and the next
/// rewind restores those.
fn put_configuration_back(instance: &Instance, marker: &mut Marker) -> Result<(), String> {
    let data = instance.data_directory();
    let kept = match (marker.task, marker.phase) {
        (Task::Rewind, Phase::Kept) => marker.kept.as_deref(),
        // As long as it has not been moved aside.
        (Task::Clone, Phase::Planned) if data.join("PG_VERSION").exists() => marker.kept_before.as_deref(),
        _ => None,
    };
    let Some(kept) = kept.filter(|kept| kept.is_dir()) else { return Ok(()) };
    if marker.restored && marker.task == Task::Clone {
        return Ok(());
    }
    if marker.restored {
        let again = keep_own_files_again(data, kept);
        return again.map_err(|e| format!("cannot save the configuration again in {}: {e}", kept.display()));
    }
    let restored = restore_own_files(kept, data);
    restored.map_err(|e| format!("cannot restore the configuration from {}: {e}", kept.display()))?;
    marker.restored = true;
    marker.save(data)
}

fn tools(instance: &Instance, marker: &Marker) -> Result<(crate::sys::Owner, Source), String> {
    let owner = instance.owner().map_err(|e| e.to_string())?;
    let source = Source::of(instance, marker, Deadline::after(Duration::from_secs(30)))?;
    Ok((owner, source))
}
