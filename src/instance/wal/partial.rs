//! The last segment of a timeline, which a promotion has archived as `<segment>.partial` (`CleanupAfterArchiveRecovery` in xlog.c).
//!
//! When its primary is lost at once, the next one is promoted from the same segment, and has another file by the same name. An archive
//! that overwrites nothing refuses that for ever, and all later WAL waits for it. No recovery reads such a file: the first segment of
//! the new timeline has all of it.

use std::fs;

use super::planted;
use crate::instance::Instance;
use crate::instance::files::as_owner::AsOwnerError;
use crate::instance::server::session::{Session, SqlError};
use crate::sys::Deadline;

/// The names of those that are to be archived.
#[must_use]
pub fn ready_partials(instance: &Instance) -> Vec<String> {
    let entries = fs::read_dir(instance.data_directory().join("pg_wal/archive_status")).into_iter().flatten().flatten();
    let names = entries.filter_map(|entry| Some(entry.file_name().to_str()?.strip_suffix(".ready")?.to_owned()));
    names.filter(|name| name.ends_with(".partial")).collect()
}

/// Tells the archiver that it need not archive one.
///
/// # Errors
/// When that cannot be written.
pub fn leave_partial_to_archive(instance: &Instance, name: &str, deadline: Deadline) -> Result<(), AsOwnerError> {
    planted::rename_status(instance, name, "ready", "done", deadline)
}

/// The file with which the archiver has failed last.
///
/// # Errors
/// When the server does not answer.
pub fn refused_by_archive(session: &Session, deadline: Deadline) -> Result<Option<String>, SqlError> {
    let rows = session.query("select last_failed_wal from pg_stat_archiver", deadline)?;
    Ok(rows.first().and_then(|row| row.first()?.clone()))
}
