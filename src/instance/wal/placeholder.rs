//! Placeholder history files, which keep PostgreSQL from reusing a timeline number.
//!
//! They stay on the new primary: a standby that follows it fetches the history of every number in between
//! (`WalRcvFetchTimeLineHistoryFiles` in walreceiver.c). Where the promotion did not happen they would keep the server
//! from starting, so a start removes them ([`super::misleading`]).
//!
//! A promotion archives only its own history file, so the agent has the placeholders archived:
//! [`crate::policy::election::placeholders`] decides when. An empty file in `archive_status` marks a file for archiving
//! (pgarch.c).

use std::fs::{self, OpenOptions};
use std::io::{self, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::Path;

use super::segments::file_names;
use crate::instance::Instance;
use crate::instance::files::as_owner::{self, AsOwnerError};
use crate::instance::files::io::read_small;
use crate::policy::election::placeholders::{HistoryFile, Status};
use crate::sys::Deadline;
use crate::types::Timeline;

/// The placeholder's only line. The fork that it names lies before all WAL, so no recovery follows it.
const TEXT: &str = "1\t0/1\tnumber kept free by pgbaton\n";

/// Writes placeholders, so that PostgreSQL considers these timelines used.
///
/// # Errors
/// When a file cannot be made.
pub fn write(instance: &Instance, timelines: &[Timeline], deadline: Deadline) -> Result<(), AsOwnerError> {
    if timelines.is_empty() {
        return Ok(());
    }
    let (wal, timelines) = (instance.data_directory().join("pg_wal"), timelines.to_vec());
    as_owner::run(instance, move || timelines.iter().try_for_each(|timeline| write_one(&wal, *timeline)), deadline)
}

/// The history files in `pg_wal`.
///
/// # Errors
/// When the directory cannot be read.
pub fn history_files(instance: &Instance) -> io::Result<Vec<HistoryFile>> {
    let wal = instance.data_directory().join("pg_wal");
    let names = file_names(&wal)?.into_iter();
    Ok(names.filter_map(|name| Some(history_file(&wal, &name, number_of(&name)?))).collect())
}

/// Marks a history file for archiving.
///
/// # Errors
/// When that cannot be written.
pub fn archive_history(instance: &Instance, number: u32, deadline: Deadline) -> Result<(), AsOwnerError> {
    let status = instance.data_directory().join("pg_wal/archive_status");
    let name = move |what: &str| status.join(format!("{number:08X}.history.{what}"));
    let make = move || match fs::rename(name("aside"), name("ready")) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => {
            OpenOptions::new().write(true).create_new(true).mode(0o600).open(name("ready")).map(drop)
        }
        renamed => renamed,
    };
    as_owner::run(instance, make, deadline)
}

/// Removes the mark that says this history file is archived.
///
/// # Errors
/// When that cannot be written.
pub fn remove_archived_mark(instance: &Instance, number: u32, deadline: Deadline) -> Result<(), AsOwnerError> {
    let status = instance.data_directory().join(format!("pg_wal/archive_status/{number:08X}.history.done"));
    as_owner::run(instance, move || fs::remove_file(status), deadline)
}

/// Hides a history file from the archiver for a while. The archiver looks only for names that end in `.ready`
/// (pgarch.c).
///
/// # Errors
/// When that cannot be written.
pub fn set_history_aside(instance: &Instance, number: u32, deadline: Deadline) -> Result<(), AsOwnerError> {
    rename_status(instance, &Timeline(number).history_file(), "ready", "aside", deadline)
}

/// Marks a hidden history file as archived, so that the archiver skips it.
///
/// # Errors
/// When that cannot be written.
pub fn leave_history_to_archive(instance: &Instance, number: u32, deadline: Deadline) -> Result<(), AsOwnerError> {
    rename_status(instance, &Timeline(number).history_file(), "aside", "done", deadline)
}

pub(super) fn rename_status(
    instance: &Instance,
    name: &str,
    from: &str,
    to: &str,
    deadline: Deadline,
) -> Result<(), AsOwnerError> {
    let status = instance.data_directory().join("pg_wal/archive_status");
    let [from, to] = [from, to].map(|what| status.join(format!("{name}.{what}")));
    as_owner::run(instance, move || fs::rename(&from, &to), deadline)
}

pub(in crate::instance) fn number_of(name: &str) -> Option<u32> {
    let number = name.strip_suffix(".history").filter(|number| number.len() == 8)?;
    u32::from_str_radix(number, 16).ok()
}

fn history_file(wal: &Path, name: &str, number: u32) -> HistoryFile {
    let has = |what: &str| wal.join("archive_status").join(format!("{name}.{what}")).exists();
    let known = [("done", Status::Done), ("ready", Status::Ready), ("aside", Status::Aside)];
    let status = known.into_iter().find(|(what, _)| has(what)).map_or(Status::Unknown, |(_, status)| status);
    HistoryFile { number, is_placeholder: is_placeholder(&wal.join(name)), status }
}

/// Whether a history file is a placeholder, possibly half-written.
pub(super) fn is_placeholder(path: &Path) -> bool {
    read_small(path).is_ok_and(|text| TEXT.starts_with(&text))
}

pub(super) fn write_one(wal: &Path, timeline: Timeline) -> io::Result<()> {
    let path = wal.join(timeline.history_file());
    match OpenOptions::new().write(true).create_new(true).mode(0o600).open(path) {
        Ok(mut file) => file.write_all(TEXT.as_bytes()),
        // A real history file serves as well.
        Err(error) if error.kind() == io::ErrorKind::AlreadyExists => Ok(()),
        Err(error) => Err(error),
    }
}
