//! The WAL that waits for the archive, by its status files. `pg_stat_archiver` shows no command that hangs.

use std::fs;
use std::io;
use std::path::{Path, PathBuf};
use std::time::UNIX_EPOCH;

use super::status::{Wal, parse};
use super::unarchived::{self, ASIDE, FAILURE, ready};
use crate::instance::Instance;
use crate::instance::files::as_owner::{self, AsOwnerError};
use crate::instance::files::io::read_small;
use crate::policy::archive::files::WalFile;
use crate::policy::archive::readings::{ArchiveCause, Backlog};
use crate::sys::Deadline;

/// The files that wait. `cause` is why the server's archiver would leave some, and `None` if it does not run.
pub fn read(
    instance: &Instance,
    cause: Option<ArchiveCause>,
    segment: u64,
    deadline: Deadline,
) -> Result<Option<Backlog>, AsOwnerError> {
    let (data, own_log) = (instance.data_directory().to_owned(), instance.log_file().to_owned());
    let wal = Wal::of(instance, segment);
    let work = move || {
        let (pg_wal, aside) = (data.join("pg_wal"), data.join("pg_wal").join(ASIDE));
        let set_aside = overdue_aside(&wal, cause.is_some())?;
        let waiting = if cause.is_some() { ready(&pg_wal)? } else { Vec::new() };
        let files = (waiting.len() + set_aside.len()) as u64;
        let backlog = |oldest: &String, since, cause, log: PathBuf| {
            let log = log.to_string_lossy().into_owned();
            Backlog { files, bytes: files * segment, oldest: oldest.clone(), since, cause, log }
        };
        // An archiver that is stuck explains why the files that are set aside wait too.
        let is_stuck = matches!(cause, Some(ArchiveCause::NoCommand | ArchiveCause::Fails | ArchiveCause::Hangs));
        let mut found = Vec::new();
        // If the status file is gone, the archiver has just finished it.
        let status_since = |name: &String| modified(&pg_wal.join(format!("archive_status/{name}.ready"))).ok();
        if let (Some(oldest), Some(cause)) = (waiting.first(), cause) {
            let log = collected_log(&data).unwrap_or(own_log);
            found.extend(status_since(oldest).map(|since| backlog(oldest, since, cause, log)));
        }
        // That directory changes whenever a file is offered or forgotten.
        if let (Some(oldest), Ok(since)) = (set_aside.first(), modified(&aside.join("archive_status"))) {
            let failure = Some(aside.join(FAILURE)).filter(|file| file.exists());
            found.push(backlog(oldest, since, ArchiveCause::SetAside, failure.unwrap_or_default()));
        }
        Ok(if is_stuck { found.into_iter().next() } else { found.into_iter().min_by_key(|backlog| backlog.since) })
    };
    as_owner::run(instance, work, deadline)
}

/// The files that are set aside, but for those that have a warning of their own, or that the primary answers for.
fn overdue_aside(wal: &Wal, has_archiver: bool) -> io::Result<Vec<String>> {
    let mut names = unarchived::aside(&wal.pg_wal)?;
    if has_archiver {
        let refused = wal.unsent().refused;
        names.retain(|name| !refused.contains_key(name));
    } else if let Some(extent) = wal.extent()? {
        // Until a successor publishes an extent, this node has its own.
        let is_taken_over = |file: WalFile| file.timeline() < extent.reached.timeline && extent.waiting.has(file);
        names.retain(|name| !parse(name, wal.segment).is_some_and(is_taken_over));
    }
    Ok(names)
}

fn modified(path: &Path) -> io::Result<u64> {
    Ok(fs::metadata(path)?.modified()?.duration_since(UNIX_EPOCH).unwrap_or_default().as_secs())
}

/// Where the logging collector puts what the archive command prints. The first line is that of `stderr`, if there is one.
fn collected_log(data: &Path) -> Option<PathBuf> {
    let files = read_small(&data.join("current_logfiles")).ok()?;
    Some(data.join(files.lines().next()?.split_once(' ')?.1))
}
