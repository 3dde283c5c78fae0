//! What the server reports about its archiver.

use super::error::SqlError;
use super::session::Session;
use crate::instance::wal::history_files::number_of;
use crate::policy::election::placeholders::Last;
use crate::sys::Deadline;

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
    let sql = "select current_setting('archive_mode') <> 'off' as is_on, last_archived_time is not null as has_archived, \
               last_failed_time > coalesce(last_archived_time, '-infinity') as is_failing, last_failed_wal \
               from pg_stat_archiver";
    let Some(row) = session.row(sql, deadline)? else {
        return Ok(Archiving { is_on: false, last: Last::Nothing, last_failed_file: None });
    };
    let last = match row.text("last_failed_wal").filter(|_| row.is_true("is_failing")) {
        Some(file) => number_of(file).map_or(Last::Failed, Last::FailedWithHistory),
        None if row.is_true("has_archived") => Last::Archived,
        None => Last::Nothing,
    };
    Ok(Archiving { is_on: row.is_true("is_on"), last, last_failed_file: row.get("last_failed_wal") })
}

/// The server's `archive_mode`.
///
/// # Errors
/// When the server does not answer.
pub fn mode(session: &Session, deadline: Deadline) -> Result<String, SqlError> {
    let mode = session.value("select current_setting('archive_mode')", deadline)?;
    mode.ok_or_else(|| SqlError::Broken("the server did not report its archive_mode".to_owned()))
}
