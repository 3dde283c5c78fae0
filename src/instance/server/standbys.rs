//! What this primary writes, and who receives it.

use super::session::{Row, Session, SqlError};
use crate::instance::process::shutdown::Decoding;
use crate::instance::wal::timelines::parse_segment_name;
use crate::sys::Deadline;
use crate::types::{Lsn, NodeName, Timeline};

/// Has any role write a record that gets to disk, with a commit that waits for no standby.
pub(crate) const WRITE_A_RECORD: &str =
    "select set_config('synchronous_commit', 'local', true), pg_logical_emit_message(true, 'pgbaton', '')";

/// Who waits until WAL is on disk waits for the events `WALWrite` and `WALSync`, or that a new file is made, or for the lock of who
/// does. They are `WalWrite` and `WalSync` from version 17 on (wait_event_names.txt), the lock is `WALWriteLock` in version 12.
const QUERY: &str = "select pg_current_wal_flush_lsn(), application_name, state, flush_lsn, \
     left(pg_walfile_name(pg_current_wal_insert_lsn()), 8), pid, replay_lsn, \
     pg_current_wal_insert_lsn() > pg_current_wal_flush_lsn() and exists (select from pg_stat_activity \
     where lower(wait_event) in ('walwrite', 'walsync', 'walwritelock', 'walinitwrite', 'walinitsync')) \
     from (select 1) as one left join pg_stat_replication on true";

/// What a primary tells of its WAL.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Sending {
    /// The end of the WAL that is on disk.
    pub end: Lsn,
    /// The timeline that is written, from the name of the current WAL file: `pg_control_checkpoint()` lags behind a
    /// promotion.
    pub timeline: Timeline,
    /// More was written, and somebody waits until that is on disk.
    pub is_awaited: bool,
    /// Who receives it.
    pub receivers: Vec<Receiver>,
}

/// A connected WAL receiver. Its name is whatever its owner chose.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Receiver {
    /// `application_name`.
    pub name: String,
    /// `state`; empty when the agent's role may not see it.
    pub state: String,
    /// `flush_lsn`.
    pub flushed: Option<Lsn>,
    /// `replay_lsn`.
    pub replayed: Option<Lsn>,
    /// The process id of the server process that sends to it; empty when it is not told.
    pub sender: String,
}

impl Receiver {
    /// Whether this is that node's instance, and is sent WAL. The state that the agent's role may not see counts as good.
    #[must_use]
    pub fn is_fed(&self, node: &NodeName) -> bool {
        self.name == node.application_name() && matches!(self.state.as_str(), "streaming" | "catchup" | "")
    }
}

/// The end of the primary's WAL and its connected receivers.
///
/// # Errors
/// When the server does not answer.
pub fn sending(session: &Session, deadline: Deadline) -> Result<Sending, SqlError> {
    let rows = session.query(QUERY, deadline)?;
    let receivers = rows.iter().filter_map(receiver).collect();
    let sending = rows.first().and_then(|row| {
        Some(Sending { end: lsn(row, 0)?, timeline: timeline(row, 4)?, is_awaited: is_awaited(row), receivers })
    });
    sending.ok_or_else(|| SqlError::Broken("the primary did not tell the end of its WAL".to_owned()))
}

/// Where this primary began to write: at the end of its recovery. One that has had none since it was started began no later than
/// where it is now.
///
/// # Errors
/// When the server does not answer.
pub fn began_to_write(session: &Session, deadline: Deadline) -> Result<Lsn, SqlError> {
    let rows = session.query("select coalesce(pg_last_wal_replay_lsn(), pg_current_wal_flush_lsn())", deadline)?;
    let begin = rows.first().and_then(|row| lsn(row, 0));
    begin.ok_or_else(|| SqlError::Broken("the primary did not tell the end of its recovery".to_owned()))
}

/// Whether this primary's control file still has the timeline of before the promotion.
///
/// # Errors
/// When the server does not answer.
pub fn control_file_lags(session: &Session, deadline: Deadline) -> Result<bool, SqlError> {
    let rows = session.query(
        "select (select timeline_id from pg_control_checkpoint()) \
         <> ('x' || left(pg_walfile_name(pg_current_wal_insert_lsn()), 8))::bit(32)::int",
        deadline,
    )?;
    Ok(rows.first().and_then(|row| row.first()?.as_deref()) == Some("t"))
}

/// Fills the segment that has what follows this position, if WAL is written there, so that the next one begins. `pg_switch_wal` would need a
/// right of its own. There are many small ones: who decodes WAL gets them, too, and may take no message of a megabyte.
///
/// # Errors
/// When the server does not do it.
pub fn leave_segment_of(session: &Session, position: Lsn, deadline: Deadline) -> Result<(), SqlError> {
    let next = Lsn(position.0.saturating_add(1));
    let filled = session.query(
        &format!(
            "select pg_logical_emit_message(false, 'pgbaton', repeat(' ', 8000)) \
             from pg_walfile_name_offset(pg_current_wal_insert_lsn()), \
             (select setting::int as size from pg_settings where name = 'wal_segment_size') segment, \
             generate_series(0, (size - file_offset) / 8000) \
             where file_name = pg_walfile_name('{next}')"
        ),
        deadline,
    )?;
    if filled.is_empty() {
        return Ok(());
    }
    // This one gets to disk.
    session.query(WRITE_A_RECORD, deadline).map(drop)
}

/// The processes that decode WAL for logical replication.
///
/// # Errors
/// When the server does not answer.
pub fn decoding(session: &Session, deadline: Deadline) -> Result<Vec<Decoding>, SqlError> {
    let rows = session.query(
        "select pid, pg_wal_lsn_diff(pg_current_wal_flush_lsn(), sent_lsn) < 16 << 20 \
         from pg_stat_replication join pg_replication_slots on pid = active_pid where slot_type = 'logical'",
        deadline,
    )?;
    let sender = |row: &Row| {
        let is_near = row.get(1)?.as_deref() == Some("t");
        Some(Decoding { pid: row.first()?.as_deref()?.parse().ok()?, is_near })
    };
    Ok(rows.iter().filter_map(sender).collect())
}

/// The oldest WAL that is on this server, as the position at which its first file begins. Needs the rights of
/// pg_monitor.
///
/// # Errors
/// When the server does not answer.
pub fn oldest_wal(session: &Session, deadline: Deadline) -> Result<Option<Lsn>, SqlError> {
    let rows = session.query(
        "select min(substr(name, 9)), (select setting from pg_settings where name = 'wal_segment_size') \
         from pg_ls_waldir() where name ~ '^[0-9A-F]{24}$'",
        deadline,
    )?;
    let begin = |row: &Row| {
        let size = row.get(1)?.as_deref()?.parse().ok()?;
        let name = format!("00000001{}", row.first()?.as_deref()?);
        parse_segment_name(&name, size).map(|(_, number)| Lsn(number.saturating_mul(size)))
    };
    Ok(rows.first().and_then(begin))
}

fn is_awaited(row: &Row) -> bool {
    row.get(7).is_some_and(|is_awaited| is_awaited.as_deref() == Some("t"))
}

fn receiver(row: &Row) -> Option<Receiver> {
    let sender = row.get(5).cloned().flatten().unwrap_or_default();
    let (state, replayed) = (row.get(2)?.clone().unwrap_or_default(), lsn(row, 6));
    // What replays nothing is no standby: a pg_basebackup with a slot tells what it has flushed, too (receivelog.c).
    let flushed = lsn(row, 3).filter(|_| replayed.is_some());
    Some(Receiver { name: row.get(1)?.clone()?, state, flushed, replayed, sender })
}

fn timeline(row: &Row, column: usize) -> Option<Timeline> {
    u32::from_str_radix(row.get(column)?.as_deref()?, 16).ok().filter(|number| *number > 0).map(Timeline)
}

fn lsn(row: &Row, column: usize) -> Option<Lsn> {
    row.get(column)?.as_deref()?.parse().ok()
}
