//! The WAL that waits for the archive, by its status files. `pg_stat_archiver` shows no command that hangs.

use std::fs;
use std::io;
use std::path::{Path, PathBuf};
use std::time::UNIX_EPOCH;

use super::unarchived::{ASIDE, ready};
use crate::instance::Instance;
use crate::instance::files::as_owner::{self, AsOwnerError};
use crate::instance::files::io::read_small;
use crate::policy::warnings::{ArchiveCause, Backlog};
use crate::sys::Deadline;

/// The files that wait. `cause` is why the server's archiver would leave some, and `None` if it does not run.
pub(crate) fn read(
    instance: &Instance,
    cause: Option<ArchiveCause>,
    segment: u64,
    deadline: Deadline,
) -> Result<Option<Backlog>, AsOwnerError> {
    let (data, own_log) = (instance.data_directory().to_owned(), instance.log_file().to_owned());
    let work = move || {
        let (pg_wal, aside) = (data.join("pg_wal"), data.join("pg_wal").join(ASIDE));
        let set_aside = ready(&aside).unwrap_or_default();
        let waiting = if cause.is_some() { ready(&pg_wal)? } else { Vec::new() };
        let files = (waiting.len() + set_aside.len()) as u64;
        let backlog = |oldest: &String, since, cause, log: PathBuf| {
            let log = log.to_string_lossy().into_owned();
            Backlog { files, bytes: files * segment, oldest: oldest.clone(), since, cause, log }
        };
        // The files that are set aside are older than any other. Their status files are written at each failure, but
        // their directory only when one is archived.
        if let (Some(oldest), Ok(since)) = (set_aside.iter().min(), modified(&aside.join("archive_status"))) {
            // There is none before the first attempt, for which the standby must stream.
            let failure = Some(aside.join("failure.txt")).filter(|file| file.exists());
            return Ok(Some(backlog(oldest, since, ArchiveCause::SetAside, failure.unwrap_or_default())));
        }
        let (Some(oldest), Some(cause)) = (waiting.iter().min(), cause) else { return Ok(None) };
        // If it is gone, the archiver has just finished it.
        let Ok(since) = modified(&pg_wal.join(format!("archive_status/{oldest}.ready"))) else { return Ok(None) };
        Ok(Some(backlog(oldest, since, cause, collected_log(&data).unwrap_or(own_log))))
    };
    as_owner::run(instance, work, deadline)
}

fn modified(path: &Path) -> io::Result<u64> {
    Ok(fs::metadata(path)?.modified()?.duration_since(UNIX_EPOCH).unwrap_or_default().as_secs())
}

/// Where the logging collector puts what the archive command prints. The first line is that of `stderr`, if there is one.
fn collected_log(data: &Path) -> Option<PathBuf> {
    let files = read_small(&data.join("current_logfiles")).ok()?;
    Some(data.join(files.lines().next()?.split_once(' ')?.1))
}
