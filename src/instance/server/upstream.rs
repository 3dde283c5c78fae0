//! The server that a standby streams from: which it is, how well the standby follows it, and how to change it.

use super::error::SqlError;
use super::row::Row;
use super::session::Session;
use crate::instance::Instance;
use crate::instance::files::settings::{self, SettingsError};
use crate::policy::rejoin::archive::Look;
use crate::sys::Deadline;
use crate::types::{Conninfo, ConninfoError, Lsn, NodeName, Timeline, quoted, start_option};

/// Turns off everything that would show a statement's text in the server's log or statistics. Setting these takes a
/// superuser or a grant.
pub const SILENCE: [&str; 7] = [
    "set log_statement = none",
    "set log_min_error_statement = panic",
    "set log_min_duration_statement = -1",
    "set log_min_duration_sample = -1",
    "set log_transaction_sample_rate = 0",
    "set pg_stat_statements.track_utility = off",
    "set pgaudit.log = none",
];

/// The server's `primary_conninfo`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Upstream {
    /// The setting.
    pub conninfo: Result<Conninfo, ConninfoError>,
    /// It was given on the server's command line, which overrides all files.
    pub fixed: bool,
}

/// The condition that the WAL receiver streams. `pg_stat_wal_receiver` shows the last state reported, so a receiver
/// that is suspended or waits for a disk appears to stream forever. A healthy one disconnects from a primary that is
/// silent for `wal_receiver_timeout`.
const STREAMS: &str = "status = 'streaming' and (current_setting('wal_receiver_timeout')::interval = '0' or \
     coalesce(now() - last_msg_receipt_time < current_setting('wal_receiver_timeout')::interval + interval '30s', true))";

/// The `primary_conninfo` of a server that cannot be asked.
pub fn read_from_files(instance: &Instance, deadline: Deadline) -> Result<Upstream, SettingsError> {
    const NAME: &str = "primary_conninfo";
    let text = settings::read(instance, &[NAME], deadline)?.remove(NAME).unwrap_or_default();
    Ok(Upstream { conninfo: text.parse(), fixed: start_option(&instance.parameters.start_opts, NAME).is_some() })
}

/// Whether the standby's WAL receiver streams. Streaming from its own server does not count; that shows as a WAL sender
/// under the node's own name.
pub fn streams(session: &Session, own: &NodeName, deadline: Deadline) -> Result<bool, SqlError> {
    let sends_to_itself = sends_to(own);
    let sql = format!("select exists (select from pg_stat_wal_receiver where {STREAMS}) and not {sends_to_itself}");
    session.is_true(&sql, deadline)
}

/// Whether the WAL receiver streams from this host of the connection string.
pub fn streams_from(session: &Session, host: &str, deadline: Deadline) -> Result<bool, SqlError> {
    let sql = format!(
        "select exists (select from pg_stat_wal_receiver where status = 'streaming' and sender_host = {})",
        literal(host)
    );
    session.is_true(&sql, deadline)
}

/// How far the WAL receiver has written (13 and newer). It begins each stream at the start of a segment, so this may be
/// less than the standby has.
pub fn written(session: &Session, deadline: Deadline) -> Option<Lsn> {
    session.value("select written_lsn from pg_stat_wal_receiver", deadline).ok()??.parse().ok()
}

/// The server's `primary_conninfo`; `None` when the role may not see it.
pub fn read(session: &Session, deadline: Deadline) -> Result<Option<Upstream>, SqlError> {
    let sql = "select setting, source = 'command line' as fixed from pg_settings where name = 'primary_conninfo'";
    let upstream = |row: Row| Some(Upstream { conninfo: row.text("setting")?.parse(), fixed: row.is_true("fixed") });
    Ok(session.row(sql, deadline)?.and_then(upstream))
}

/// Whether the role may do what [`set_primary_conninfo`] does. This is checked first because the server logs a refused
/// statement, which may hold a password.
pub fn may_set_primary_conninfo(session: &Session, deadline: Deadline) -> Result<bool, SqlError> {
    session.may_alter_system(&["primary_conninfo"], deadline)
}

/// Writes `primary_conninfo` to `postgresql.auto.conf` and has the server read it. The text may hold a password, so
/// the session is kept out of the server's log as far as the role may.
pub fn set_primary_conninfo(session: &Session, conninfo: &Conninfo, deadline: Deadline) -> Result<(), SqlError> {
    for statement in SILENCE {
        match session.query(statement, deadline) {
            Ok(_) => {}
            Err(SqlError::Refused(_)) => break,
            Err(error) => return Err(error),
        }
    }
    let statement = format!("alter system set primary_conninfo = {}", literal(conninfo.expose()));
    session.query(&statement, deadline)?;
    session.query("select pg_reload_conf()", deadline).map(drop)
}

/// The condition that this server has a WAL sender for the node.
fn sends_to(node: &NodeName) -> String {
    format!("exists (select from pg_stat_replication where application_name = {})", literal(node.application_name()))
}

/// A string constant that means the same whatever `standard_conforming_strings` is.
pub(super) fn literal(text: &str) -> String {
    format!("E{}", quoted(text))
}

/// Statistics are read only where an archiver runs: before version 15, that waits for a file to be written.
const FOLLOWING_COLUMNS: &str = "pg_is_wal_replay_paused() as paused, \
     pg_last_wal_receive_lsn() as received, pg_last_wal_replay_lsn() as replayed, \
     (select latest_end_lsn from pg_stat_wal_receiver) as primary_end, \
     (select received_tli from pg_stat_wal_receiver) as timeline, \
     (select last_failed_wal like '%.history' and last_failed_time > coalesce(last_archived_time, '-infinity') \
     from pg_stat_archiver where current_setting('archive_mode') = 'always') as fails_with_history";

const ARCHIVE_QUERY: &str = "select pg_is_wal_replay_paused() as paused, pg_last_wal_replay_lsn() as replayed";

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
    pub fn lag(&self) -> Option<u64> {
        // An upstream that has had nothing to send has not reported its end yet.
        let end = self.primary_end.max(self.received).filter(|_| self.streams && !self.from_itself)?;
        Some(end.bytes_beyond(self.replayed?))
    }
}

/// How far this standby has replayed: 0/0 if it has replayed nothing yet.
pub fn recovery_from_archive(session: &Session, has_command: bool, deadline: Deadline) -> Result<Look, SqlError> {
    let row = session.row(ARCHIVE_QUERY, deadline)?;
    let row = row.ok_or_else(|| SqlError::Broken("the standby did not report its archive recovery".to_owned()))?;
    Ok(Look { has_command, is_paused: row.is_true("paused"), replayed: row.get("replayed").unwrap_or(Lsn(0)) })
}

/// Queries the standby's replication state. Without this node's name, streaming from itself is not detected.
pub fn following(session: &Session, own: Option<&NodeName>, deadline: Deadline) -> Result<Following, SqlError> {
    let sends_to_itself = own.map_or_else(|| "false".to_owned(), sends_to);
    let sql = format!(
        "select exists (select from pg_stat_wal_receiver where {STREAMS}) as streams, {FOLLOWING_COLUMNS}, \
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

#[cfg(test)]
mod tests {

    use super::*;

    #[test]
    fn a_literal_cannot_be_left() {
        assert_eq!(literal("host=srv2"), "E'host=srv2'");
        assert_eq!(literal("password='it\\'s'"), "E'password=''it\\\\''s'''");
        assert_eq!(literal("\\"), "E'\\\\'");
    }
}
