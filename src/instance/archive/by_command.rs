//! Runs `archive_command` for the files that are set aside, where no primary's archiver takes them over: at a standby
//! site, and at the end of a restore.

use std::io;
use std::path::Path;
use std::time::Duration;

use super::commands::{as_server_would, look_up_placeholder};
use super::status::read_extent;
use super::unarchived::{self, ASIDE, FAILURE};
use crate::instance::Instance;
use crate::instance::files::io::{mode_for, read_small, replace};
use crate::instance::files::layout::marker_path;
use crate::instance::files::{data_directory, settings, signal_file};
use crate::instance::process::left_behind;
use crate::policy::archive::command::archive_command_for;
use crate::policy::archive::placeholders::InArchive;
use crate::sys::{Deadline, ProgramError};

/// The time limit for archiving one file. No action waits for it.
const LONGEST: Duration = Duration::from_secs(600);

/// How many files may fail before archiving pauses, as in the server's archiver (`NUM_ARCHIVE_RETRIES` in pgarch.c).
const ATTEMPTS: usize = 3;

/// Archives the files one by one, as long as this is a standby that needs no rejoin. Runs in its own process.
pub(in crate::instance) fn archive_all(instance: &Instance) -> io::Result<()> {
    let pg_wal = instance.data_directory().join("pg_wal");
    let aside = pg_wal.join(ASIDE);
    if let Err(why) = archive_each(instance, &pg_wal) {
        return note_failure(&aside, &why);
    }
    if unarchived::remove_empty(&aside) {
        log::info!("the WAL from before this instance became a standby is in the archive now");
    }
    Ok(())
}

fn archive_each(instance: &Instance, pg_wal: &Path) -> Result<(), String> {
    unarchived::drop_shared(pg_wal).map_err(|e| e.to_string())?;
    let mut names = unarchived::aside(pg_wal).map_err(|e| e.to_string())?;
    if names.is_empty() {
        return Ok(());
    }
    // A placeholder must follow the history files above it.
    names.sort_by_key(|name| std::cmp::Reverse(name.ends_with(".history").then(|| name.clone())));
    let known = read_extent(pg_wal).map_err(|e| e.to_string())?;
    let is_sender = || {
        let is_standby = signal_file::has_standby_signal(instance) && !marker_path(instance.data_directory()).exists();
        // A primary that has begun to publish an extent fetches the rest.
        is_standby && read_extent(pg_wal).is_ok_and(|extent| extent == known)
    };
    let (command, mut failures, mut withheld) = (archive_command(instance)?, Vec::new(), None);
    for name in &names {
        if failures.len() >= ATTEMPTS || !is_sender() {
            break;
        }
        match look_up_placeholder(instance, name, &pg_wal.join(ASIDE).join(name)).map_err(|e| e.to_string())? {
            None | Some(InArchive::Absent) => failures.extend(archive(instance, &command, pg_wal, name).err()),
            Some(InArchive::Present) => unarchived::release(pg_wal, name).map_err(|e| e.to_string())?,
            Some(InArchive::Unknown) => {
                withheld =
                    Some(format!("restore_command does not tell whether the archive has {name}; set or mend it"));
            }
        }
    }
    failures.into_iter().next().or(withheld).map_or(Ok(()), Err)
}

fn archive(instance: &Instance, command: &str, pg_wal: &Path, name: &str) -> Result<(), String> {
    let owner = instance.owner().map_err(|e| e.to_string())?;
    let command = archive_command_for(command, &format!("pg_wal/{ASIDE}/{name}"), name);
    // pgBackRest prints its errors on standard output.
    let shell = as_server_would(instance, &owner, &format!("(\n{command}\n) >&2"), LONGEST);
    match left_behind::marked(instance, shell).run_leaving_children(Deadline::after(2 * LONGEST)) {
        Ok(_) => unarchived::release(pg_wal, name).map_err(|e| format!("{name} is archived, and cannot be moved: {e}")),
        Err(ProgramError::Failed { status, message, .. }) => {
            Err(format!("archive_command fails with {name} ({status}): {message}"))
        }
        Err(error) => Err(format!("archive_command fails with {name}: {error}")),
    }
}

fn archive_command(instance: &Instance) -> Result<String, String> {
    let by_library = data_directory::major_version(instance).is_some_and(|major| major >= 15);
    let names: &[_] = if by_library { &["archive_command", "archive_library"] } else { &["archive_command"] };
    let settings = settings::read(instance, names, Deadline::after(LONGEST)).map_err(|e| e.to_string())?;
    let get = |name: &str| settings.get(name).filter(|value| !value.is_empty());
    match (get("archive_library"), get("archive_command")) {
        (None, Some(command)) => Ok(command.clone()),
        _ => Err("there is no archive_command; it is archived when this site has a primary again".to_owned()),
    }
}

/// Records every failure, but logs it only when the reason changes.
fn note_failure(aside: &Path, why: &str) -> io::Result<()> {
    let file = aside.join(FAILURE);
    if read_small(&file).ok().as_deref() != Some(why) {
        log::warn!(
            "WAL from before this instance became a standby is not archived yet, and is kept in {}: {why}",
            aside.display()
        );
    }
    replace(&file, &aside.join("failure.new"), mode_for(&file), why.as_bytes())
}
