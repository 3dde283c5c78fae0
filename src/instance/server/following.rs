//! The replication state of a standby.

use super::error::SqlError;
use super::session::Session;
use super::upstream::{STREAMS, sends_to};
use crate::policy::rejoin::archive::Look;
use crate::sys::Deadline;
use crate::types::{Lsn, NodeName, Timeline};

/// Statistics are read only where an archiver runs: before version 15, that waits for a file to be written.
const COLUMNS: &str = "pg_is_wal_replay_paused() as paused, \
     pg_last_wal_receive_lsn() as received, pg_last_wal_replay_lsn() as replayed, \
     (select latest_end_lsn from pg_stat_wal_receiver) as primary_end, \
     (select received_tli from pg_stat_wal_receiver) as timeline, \
     (select last_failed_wal like '%.history' and last_failed_time > coalesce(last_archived_time, '-infinity') \
     from pg_stat_archiver where current_setting('archive_mode') = 'always') as fails_with_history";

/// `restore_command` is a setting since version 12.
const ARCHIVE_QUERY: &str = "select coalesce(current_setting('restore_command', true), '') <> '' as has_command, \
     pg_is_wal_replay_paused() as paused, pg_last_wal_replay_lsn() as replayed";

/// What a standby reports about receiving and replaying WAL.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Following {
    /// Its WAL receiver streams.
    pub streams: bool,
    /// It streams from its own server. That happens when pg_hba.conf allows it and the upstream address is still on
    /// this node; it appears to stream and receives nothing.
    pub from_itself: bool,
    /// Its replay is paused.
    pub paused: bool,
    /// What it has received, and flushed to disk.
    pub received: Option<Lsn>,
    /// What it has replayed.
    pub replayed: Option<Lsn>,
    /// The end of the primary's WAL, as of the primary's last message.
    pub primary_end: Option<Lsn>,
    /// The timeline that it receives.
    pub timeline: Option<Timeline>,
    /// Its archiver fails with a history file.
    pub fails_with_history: bool,
}

impl Following {
    /// The bytes of its upstream's WAL that it has not replayed. Only a standby that streams knows.
    #[must_use]
    pub fn lag(&self) -> Option<u64> {
        // An upstream that has had nothing to send has not reported its end yet.
        let end = self.primary_end.max(self.received).filter(|_| self.streams && !self.from_itself)?;
        Some(end.bytes_beyond(self.replayed?))
    }
}

/// Whether this standby has an archive, and how far it has replayed: 0/0 if it has replayed nothing yet.
///
/// # Errors
/// When the server does not answer.
pub fn recovery_from_archive(session: &Session, deadline: Deadline) -> Result<Look, SqlError> {
    let row = session.row(ARCHIVE_QUERY, deadline)?;
    let row = row.ok_or_else(|| SqlError::Broken("the standby did not report its archive recovery".to_owned()))?;
    Ok(Look {
        has_command: row.is_true("has_command"),
        is_paused: row.is_true("paused"),
        replayed: row.get("replayed").unwrap_or(Lsn(0)),
    })
}

/// Queries the standby's replication state. Without this node's name, streaming from itself is not detected.
///
/// # Errors
/// When the server does not answer.
pub fn status(session: &Session, own: Option<&NodeName>, deadline: Deadline) -> Result<Following, SqlError> {
    let sends_to_itself = own.map_or_else(|| "false".to_owned(), sends_to);
    let sql = format!(
        "select exists (select from pg_stat_wal_receiver where {STREAMS}) as streams, {COLUMNS}, \
         {sends_to_itself} as sends_to_itself"
    );
    let row = session.row(&sql, deadline)?;
    let row = row.ok_or_else(|| SqlError::Broken("the standby did not report its replication state".to_owned()))?;
    let streams = row.is_true("streams");
    Ok(Following {
        streams,
        from_itself: streams && row.is_true("sends_to_itself"),
        paused: row.is_true("paused"),
        received: row.get("received"),
        replayed: row.get("replayed"),
        primary_end: row.get("primary_end"),
        timeline: row.get("timeline"),
        fails_with_history: row.is_true("fails_with_history"),
    })
}
