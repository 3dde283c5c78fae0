//! History files that keep PostgreSQL from using a number twice.
//!
//! They stay on the new primary: a standby that follows it fetches the history of every number in between
//! (`WalRcvFetchTimeLineHistoryFiles` in walreceiver.c). Where the promotion did not happen they would keep the server
//! from starting, so a start removes them ([`super::misleading`]).
//!
//! A promotion archives its own history file only, so the agent has the planted ones archived: [`crate::policy::election::planted`] says
//! when. What is to be archived is told by an empty file in `archive_status` (pgarch.c).

use std::fs::{self, OpenOptions};
use std::io::{self, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::Path;

use crate::instance::Instance;
use crate::instance::files::as_owner::{self, AsOwnerError};
use crate::instance::files::io::read_small;
use crate::instance::server::session::{Session, SqlError};
use crate::policy::election::planted::{HistoryFile, Last, Status};
use crate::sys::Deadline;
use crate::types::Timeline;

/// The reason in the file's only line. The fork that it names is before all WAL, so that no recovery follows it.
const TEXT: &str = "1\t0/1\tnumber kept free by pgbaton\n";

/// Makes PostgreSQL take these numbers for used.
///
/// # Errors
/// When a file cannot be made.
pub fn plant_histories(instance: &Instance, timelines: &[Timeline], deadline: Deadline) -> Result<(), AsOwnerError> {
    if timelines.is_empty() {
        return Ok(());
    }
    let (wal, timelines) = (instance.data_directory().join("pg_wal"), timelines.to_vec());
    as_owner::as_owner(instance, move || timelines.iter().try_for_each(|timeline| plant(&wal, *timeline)), deadline)
}

/// What the server tells of its archiver.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Archiving {
    /// Whether it archives at all.
    pub is_on: bool,
    /// What it has done last.
    pub last: Last,
}

/// Asks for the archiver. The statistics are there for every role.
///
/// # Errors
/// When the server does not answer.
pub fn archiving(session: &Session, deadline: Deadline) -> Result<Archiving, SqlError> {
    let rows = session.query(
        "select current_setting('archive_mode'), last_archived_time is not null, \
         case when last_failed_time > coalesce(last_archived_time, '-infinity') then last_failed_wal end \
         from pg_stat_archiver",
        deadline,
    )?;
    let text = |column: usize| rows.first()?.get(column)?.as_deref();
    let last = match (text(2), text(1)) {
        (Some(file), _) => number_of(file).map_or(Last::Failed, Last::FailedWithHistory),
        (None, Some("t")) => Last::Archived,
        (None, _) => Last::Nothing,
    };
    Ok(Archiving { is_on: text(0).is_some_and(|mode| mode != "off"), last })
}

/// The history files in `pg_wal`.
///
/// # Errors
/// When the directory cannot be read.
pub fn history_files(instance: &Instance) -> io::Result<Vec<HistoryFile>> {
    let wal = instance.data_directory().join("pg_wal");
    let names = fs::read_dir(&wal)?.flatten().filter_map(|entry| entry.file_name().into_string().ok());
    Ok(names.filter_map(|name| Some(history_file(&wal, &name, number_of(&name)?))).collect())
}

/// Tells the archiver of a history file.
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
    as_owner::as_owner(instance, make, deadline)
}

/// Has nobody believe that this history file is in the archive.
///
/// # Errors
/// When that cannot be written.
pub fn doubt_history(instance: &Instance, number: u32, deadline: Deadline) -> Result<(), AsOwnerError> {
    let status = instance.data_directory().join(format!("pg_wal/archive_status/{number:08X}.history.done"));
    as_owner::as_owner(instance, move || fs::remove_file(status), deadline)
}

/// Hides a history file from the archiver for a while, which looks for names that end in `.ready` only (pgarch.c).
///
/// # Errors
/// When that cannot be written.
pub fn set_history_aside(instance: &Instance, number: u32, deadline: Deadline) -> Result<(), AsOwnerError> {
    rename_status(instance, &format!("{number:08X}.history"), "ready", "aside", deadline)
}

/// Tells the archiver that it need not archive a history file.
///
/// # Errors
/// When that cannot be written.
pub fn leave_history_to_archive(instance: &Instance, number: u32, deadline: Deadline) -> Result<(), AsOwnerError> {
    rename_status(instance, &format!("{number:08X}.history"), "aside", "done", deadline)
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
    as_owner::as_owner(instance, move || fs::rename(&from, &to), deadline)
}

pub(super) fn number_of(name: &str) -> Option<u32> {
    let number = name.strip_suffix(".history").filter(|number| number.len() == 8)?;
    u32::from_str_radix(number, 16).ok()
}

fn history_file(wal: &Path, name: &str, number: u32) -> HistoryFile {
    let has = |what: &str| wal.join("archive_status").join(format!("{name}.{what}")).exists();
    let known = [("done", Status::Done), ("ready", Status::Ready), ("aside", Status::Aside)];
    let status = known.into_iter().find(|(what, _)| has(what)).map_or(Status::Unknown, |(_, status)| status);
    HistoryFile { number, is_planted: is_planted(&wal.join(name)), status }
}

/// The file may have been planted by half.
pub(super) fn is_planted(path: &Path) -> bool {
    read_small(path).is_ok_and(|text| TEXT.starts_with(&text))
}

pub(super) fn plant(wal: &Path, timeline: Timeline) -> io::Result<()> {
    let path = wal.join(format!("{:08X}.history", timeline.0));
    match OpenOptions::new().write(true).create_new(true).mode(0o600).open(path) {
        Ok(mut file) => file.write_all(TEXT.as_bytes()),
        // The real one is as good.
        Err(error) if error.kind() == io::ErrorKind::AlreadyExists => Ok(()),
        Err(error) => Err(error),
    }
}
