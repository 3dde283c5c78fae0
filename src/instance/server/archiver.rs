//! What the server reports about its archiver.

use super::error::SqlError;
use super::row::Row;
use super::session::Session;
use crate::policy::archive::ArchiveMode;
use crate::sys::Deadline;
use crate::types::Lsn;

/// `archive_mode`, and the bytes of a segment.
pub fn setup(session: &Session, deadline: Deadline) -> Result<(ArchiveMode, u64), SqlError> {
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

/// `pg_stat_archiver`, which every role may read.
#[derive(Clone, Debug)]
pub struct Statistics {
    pub is_standby: bool,
    /// How far the server has flushed or replayed its WAL.
    pub end_of_wal: Lsn,
    pub failures: u64,
    pub last_archived: Option<String>,
    pub last_failed: Option<String>,
    has_failed_last: bool,
}

impl Statistics {
    /// The file of the last attempt, if that has failed.
    pub fn failing(&self) -> Option<&str> {
        self.last_failed.as_deref().filter(|_| self.has_failed_last)
    }
}

pub fn statistics(session: &Session, deadline: Deadline) -> Result<Statistics, SqlError> {
    let sql = "select is_standby, case when is_standby then pg_last_wal_replay_lsn() else pg_current_wal_flush_lsn() end \
               as end_of_wal, failed_count, last_archived_wal, last_failed_wal, \
               last_failed_time > coalesce(last_archived_time, '-infinity') as has_failed_last \
               from pg_stat_archiver, pg_is_in_recovery() as is_standby";
    let read = |row: Row| {
        Some(Statistics {
            is_standby: row.is_true("is_standby"),
            end_of_wal: row.get("end_of_wal")?,
            failures: row.get("failed_count")?,
            last_archived: row.get("last_archived_wal"),
            last_failed: row.get("last_failed_wal"),
            has_failed_last: row.is_true("has_failed_last"),
        })
    };
    let unread = || SqlError::Broken("the server did not report on its archiver".to_owned());
    session.row(sql, deadline)?.and_then(read).ok_or_else(unread)
}

/// How far a primary has flushed its WAL. Each segment before that has its status file (`XLogWrite` in xlog.c).
pub fn flushed(session: &Session, deadline: Deadline) -> Result<Lsn, SqlError> {
    let end = session.value("select pg_current_wal_flush_lsn()", deadline)?.and_then(|end| end.parse().ok());
    end.ok_or_else(|| SqlError::Broken("the server did not report the end of its WAL".to_owned()))
}

/// A switch does nothing in a segment that is empty, so a message is written first.
pub fn complete_segment(session: &Session, deadline: Deadline) -> Result<(), SqlError> {
    if session.is_true("select has_function_privilege('pg_switch_wal()', 'execute')", deadline)? {
        session.query("select pg_logical_emit_message(false, 'pgbaton', ''), pg_switch_wal()", deadline).map(drop)
    } else {
        super::standbys::leave_segment_of(session, flushed(session, deadline)?, deadline)
    }
}
