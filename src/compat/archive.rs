//! The single steps by which earlier releases archived a former primary's WAL, placeholders and partial segments.

use std::path::Path;
use std::time::Duration;
use std::{fs, io};

use super::placeholders::{HistoryFile, Last, Status};
use crate::instance::archive::unarchived::{self, ASIDE, FAILURE};
use crate::instance::files::as_owner::{self, AsOwnerError};
use crate::instance::files::io::create_new;
use crate::instance::server::archiver;
use crate::instance::wal::history_files::{is_placeholder, number_of};
use crate::instance::wal::segments::file_names;
use crate::instance::{Instance, Session, SqlError};
use crate::policy::archive::ArchiveMode;
use crate::sys::Deadline;
use crate::types::Timeline;

/// What is to be done with what is set aside.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum UnarchivedStep {
    /// Nothing now.
    Wait,
    /// Archive it.
    Archive,
    /// Give it back to the server's archiver.
    GiveBack,
}

/// Decides, with `archive_mode` as the server has it.
#[must_use]
pub fn unarchived_step(mode: &str, is_primary: bool, streams: bool) -> UnarchivedStep {
    match mode {
        "off" => UnarchivedStep::Wait,
        _ if is_primary || mode == "always" => UnarchivedStep::GiveBack,
        _ if streams => UnarchivedStep::Archive,
        _ => UnarchivedStep::Wait,
    }
}

/// Returns the WAL that was set aside to the server's archiver.
///
/// # Errors
/// When a file cannot be put in its place.
pub fn give_unarchived_back(instance: &Instance, deadline: Deadline) -> Result<(), AsOwnerError> {
    let pg_wal = instance.data_directory().join("pg_wal");
    as_owner::run(instance, move || unarchived::give_back(&pg_wal), deadline)
}

/// Whether it is time to retry after a failure.
#[must_use]
pub fn archiving_is_due(instance: &Instance) -> bool {
    let failed = fs::metadata(instance.data_directory().join("pg_wal").join(ASIDE).join(FAILURE));
    let written = failed.and_then(|file| file.modified());
    // A clock that was set back makes it due.
    written.ok().and_then(|written| written.elapsed().ok()).is_none_or(|age| age >= Duration::from_secs(60))
}

/// The state of the archiver.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Archiving {
    /// Whether it archives at all.
    pub is_on: bool,
    /// The outcome of its last attempt.
    pub last: Last,
    /// The last file that it failed to archive, even if it has succeeded since.
    pub last_failed_file: Option<String>,
}

/// Queries the archiver's statistics, which every role may read.
///
/// # Errors
/// When the server does not answer.
pub fn status(session: &Session, deadline: Deadline) -> Result<Archiving, SqlError> {
    let statistics = archiver::statistics(session, deadline)?;
    let last = match statistics.failing() {
        Some(file) => number_of(file).map_or(Last::Failed, Last::FailedWithHistory),
        None if statistics.last_archived.is_some() => Last::Archived,
        None => Last::Nothing,
    };
    Ok(Archiving { is_on: mode(session, deadline)? != "off", last, last_failed_file: statistics.last_failed })
}

/// The server's `archive_mode`.
///
/// # Errors
/// When the server does not answer.
pub fn mode(session: &Session, deadline: Deadline) -> Result<String, SqlError> {
    let word = match archiver::setup(session, deadline)?.0 {
        ArchiveMode::Off => "off",
        ArchiveMode::On => "on",
        ArchiveMode::Always => "always",
    };
    Ok(word.to_owned())
}

/// The names of the partial segments that wait to be archived.
#[must_use]
pub fn ready_partials(instance: &Instance) -> Vec<String> {
    let entries = fs::read_dir(instance.data_directory().join("pg_wal/archive_status")).into_iter().flatten().flatten();
    let names = entries.filter_map(|entry| Some(entry.file_name().to_str()?.strip_suffix(".ready")?.to_owned()));
    names.filter(|name| name.ends_with(".partial")).collect()
}

/// Marks a partial segment as archived, so that the archiver skips it.
///
/// # Errors
/// When that cannot be written.
pub fn leave_partial_to_archive(instance: &Instance, name: &str, deadline: Deadline) -> Result<(), AsOwnerError> {
    rename_status(instance, name, "ready", "done", deadline)
}

/// The history files in `pg_wal`.
///
/// # Errors
/// When the directory cannot be read.
pub fn list(instance: &Instance) -> io::Result<Vec<HistoryFile>> {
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
        Err(error) if error.kind() == io::ErrorKind::NotFound => create_new(&name("ready")).map(drop),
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

fn rename_status(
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

fn history_file(wal: &Path, name: &str, number: u32) -> HistoryFile {
    let has = |what: &str| wal.join("archive_status").join(format!("{name}.{what}")).exists();
    let known = [("done", Status::Done), ("ready", Status::Ready), ("aside", Status::Aside)];
    let status = known.into_iter().find(|(what, _)| has(what)).map_or(Status::Unknown, |(_, status)| status);
    HistoryFile { number, is_placeholder: is_placeholder(&wal.join(name)), status }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_row_of_the_table() {
        for (mode, primary, streams, does_not) in [
            ("on", UnarchivedStep::GiveBack, UnarchivedStep::Archive, UnarchivedStep::Wait),
            ("always", UnarchivedStep::GiveBack, UnarchivedStep::GiveBack, UnarchivedStep::GiveBack),
            ("off", UnarchivedStep::Wait, UnarchivedStep::Wait, UnarchivedStep::Wait),
        ] {
            let found =
                [(true, false), (false, true), (false, false)].map(|(is, streams)| unarchived_step(mode, is, streams));
            assert_eq!(found, [primary, streams, does_not], "{mode}");
        }
    }
}
