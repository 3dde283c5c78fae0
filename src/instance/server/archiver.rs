//! What the server reports about its archiver.

use super::error::SqlError;
use super::session::Session;
use crate::instance::archive::status;
use crate::instance::wal::history_files::number_of;
use crate::policy::archive::ArchiveMode;
use crate::policy::archive::duplicates::{Attempt, Outcome};
use crate::policy::election::placeholders::Last;
use crate::sys::Deadline;
use crate::types::Lsn;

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

/// `archive_mode`, and the bytes of a segment.
pub(crate) fn setup(session: &Session, deadline: Deadline) -> Result<(ArchiveMode, u64), SqlError> {
    let sql = "select current_setting('archive_mode') as mode, \
               pg_size_bytes(current_setting('wal_segment_size')) as segment";
    let row = session.row(sql, deadline)?;
    let mode = match row.as_ref().and_then(|row| row.text("mode")) {
        Some("on") => ArchiveMode::On,
        Some("always") => ArchiveMode::Always,
        _ => ArchiveMode::Off,
    };
    let segment = row.and_then(|row| row.get("segment")).filter(|bytes| *bytes > 0);
    Ok((mode, segment.ok_or_else(|| SqlError::Broken("the server did not report its wal_segment_size".to_owned()))?))
}

/// How far a primary has flushed its WAL. Each segment before that has its status file (`XLogWrite` in xlog.c).
pub(crate) fn flushed(session: &Session, deadline: Deadline) -> Result<Lsn, SqlError> {
    let end = session.value("select pg_current_wal_flush_lsn()", deadline)?.and_then(|end| end.parse().ok());
    end.ok_or_else(|| SqlError::Broken("the server did not report the end of its WAL".to_owned()))
}

pub(crate) fn last_attempt(session: &Session, segment: u64, deadline: Deadline) -> Result<Option<Attempt>, SqlError> {
    let sql = "select (extract(epoch from greatest(last_archived_time, last_failed_time)) * 1000)::bigint as at_ms, \
               case when last_failed_time > coalesce(last_archived_time, '-infinity') then last_failed_wal end as failed \
               from pg_stat_archiver";
    let Some(row) = session.row(sql, deadline)? else { return Ok(None) };
    let outcome = match row.text("failed") {
        Some(name) => status::parse(name, segment).map_or(Outcome::FailedOtherwise, Outcome::FailedWith),
        None => Outcome::Archived,
    };
    Ok(row.get("at_ms").map(|at_ms| Attempt { outcome, at_ms }))
}

/// A switch does nothing in a segment that is empty, so a message is written first.
pub(crate) fn complete_segment(session: &Session, deadline: Deadline) -> Result<(), SqlError> {
    if session.is_true("select has_function_privilege('pg_switch_wal()', 'execute')", deadline)? {
        session.query("select pg_logical_emit_message(false, 'pgbaton', ''), pg_switch_wal()", deadline).map(drop)
    } else {
        super::standbys::leave_segment_of(session, flushed(session, deadline)?, deadline)
    }
}
