//! The last segment of a timeline, which a promotion has archived as `<segment>.partial` (`CleanupAfterArchiveRecovery` in xlog.c).
//!
//! When its primary is lost at once, the next one is promoted from the same segment, and has another file by the same name. An archive
//! that overwrites nothing refuses that for ever, and all later WAL waits for it. No recovery reads such a file: the first segment of
//! the new timeline has all of it.

use std::fs;

use super::as_owner::AsOwnerError;
use super::{Instance, Session, SqlError};
use crate::sys::Deadline;

impl Instance {
    /// The names of those that are to be archived.
    #[must_use]
    pub fn ready_partials(&self) -> Vec<String> {
        let entries = fs::read_dir(self.data_directory().join("pg_wal/archive_status")).into_iter().flatten().flatten();
        let names = entries.filter_map(|entry| Some(entry.file_name().to_str()?.strip_suffix(".ready")?.to_owned()));
        names.filter(|name| name.ends_with(".partial")).collect()
    }

    /// Tells the archiver that it need not archive one.
    ///
    /// # Errors
    /// When that cannot be written.
    pub fn leave_partial_to_archive(&self, name: &str, deadline: Deadline) -> Result<(), AsOwnerError> {
        self.rename_status(name, "ready", "done", deadline)
    }
}

impl Session {
    /// The file with which the archiver has failed last.
    ///
    /// # Errors
    /// When the server does not answer.
    pub fn refused_by_archive(&self, deadline: Deadline) -> Result<Option<String>, SqlError> {
        let rows = self.query("select last_failed_wal from pg_stat_archiver", deadline)?;
        Ok(rows.first().and_then(|row| row.first()?.clone()))
    }
}
