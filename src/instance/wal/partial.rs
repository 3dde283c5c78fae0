//! The last segment of a timeline, which a promotion has archived as `<segment>.partial` (`CleanupAfterArchiveRecovery` in xlog.c).
//!
//! If the new primary is lost at once, the next is promoted from the same segment and has a different file with the
//! same name. An archive that never overwrites refuses it forever, which blocks all later WAL. No recovery reads such a
//! file: the first segment of the new timeline has all its contents.

use std::fs;

use super::placeholder;
use crate::instance::Instance;
use crate::instance::files::as_owner::AsOwnerError;
use crate::sys::Deadline;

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
    placeholder::rename_status(instance, name, "ready", "done", deadline)
}
