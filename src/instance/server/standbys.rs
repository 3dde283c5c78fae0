//! What this primary writes, and who receives it.

use std::time::Duration;

use super::connect::by_replication;
use super::error::SqlError;
use super::row::Row;
use super::session::Session;
use crate::instance::Instance;
use crate::instance::process::marks::{self, Mark};
use crate::instance::process::shutdown::Decoding;
use crate::instance::wal::segments::parse_segment_name;
use crate::policy::standby::lag::ReplayLags;
use crate::sys::Deadline;
use crate::types::{Lsn, NodeName, SenderState, Timeline};

/// Writes a record and flushes it, with a commit that waits for no standby. Every role may run it.
pub(in crate::instance) const WRITE_A_RECORD: &str =
    "select set_config('synchronous_commit', 'local', true), pg_logical_emit_message(true, 'pgbaton', '')";

/// A process that waits for a WAL flush shows the event `WALWrite` or `WALSync`, waits for a new file, or waits for the
/// write lock. The events are spelled `WalWrite` and `WalSync` from version 17 on (wait_event_names.txt); the lock is
/// `WALWriteLock` in version 12.
const QUERY: &str = "select pg_current_wal_flush_lsn() as wal_end, application_name, state, flush_lsn, \
     left(pg_walfile_name(pg_current_wal_insert_lsn()), 8) as timeline, pid, replay_lsn, sent_lsn, \
     pg_current_wal_insert_lsn() > pg_current_wal_flush_lsn() and exists (select from pg_stat_activity \
     where lower(wait_event) in ('walwrite', 'walsync', 'walwritelock', 'walinitwrite', 'walinitsync')) as is_awaited \
     from (select 1) as one left join pg_stat_replication on true";

/// `replay_lag` needs no common clock, and does not grow while the primary is idle. It keeps its last value for a while
/// after the standby has caught up. Of two receivers with one name, the one further behind counts.
pub(in crate::instance) const REPLAY_LAGS: &str = "select application_name as lagging, max(case \
     when replay_lsn >= pg_current_wal_flush_lsn() then 0 else date_part('epoch', replay_lag) * 1000 end)::bigint \
     as lag_ms from pg_stat_replication where replay_lsn is not null and not pg_is_in_recovery() group by 1";

/// What a primary reports about its WAL.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Sending {
    /// The end of the WAL that is on disk.
    pub end: Lsn,
    /// The timeline that is written, from the name of the current WAL file: `pg_control_checkpoint()` lags behind a
    /// promotion.
    pub timeline: Timeline,
    /// More WAL was written, and a process is waiting for its flush.
    pub is_awaited: bool,
    /// Who receives it.
    pub receivers: Vec<Receiver>,
}

/// A connected WAL receiver. It chooses its own name.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Receiver {
    /// `application_name`.
    pub name: String,
    /// `state`.
    pub state: SenderState,
    /// `flush_lsn`.
    pub flushed: Option<Lsn>,
    /// `replay_lsn`.
    pub replayed: Option<Lsn>,
    /// The process id of its WAL sender; empty if not reported.
    pub sender: String,
}

impl Receiver {
    /// Whether this receiver is that node's instance and is being sent WAL. A hidden state counts as streaming.
    pub fn is_streaming_to(&self, node: &NodeName) -> bool {
        self.name == node.application_name()
            && matches!(self.state, SenderState::Streaming | SenderState::Catchup | SenderState::Hidden)
    }
}

/// The end of the primary's WAL and its connected receivers.
pub fn sending(session: &Session, deadline: Deadline) -> Result<Sending, SqlError> {
    read_sending(&session.query(QUERY, deadline)?)
}

/// Like [`sending`], for a primary that has just refused a session. It tries no further one, which could take the rest of
/// a monitor's time, and nothing at all while logins wait for a lock.
pub fn sending_without_session(instance: &Instance, deadline: Deadline) -> Result<Sending, SqlError> {
    let is_worth_it = !deadline.has_passed() && !marks::is_on(Mark::Locked, instance);
    match is_worth_it.then(|| by_replication(instance, &[QUERY], deadline)).flatten() {
        Some(rows) => read_sending(&rows.map_err(|error| SqlError::Broken(error.to_string()))?),
        None => Err(SqlError::Broken("no replication connection was tried".to_owned())),
    }
}

/// Whether a clean shutdown proves that each receiver has all WAL. From PostgreSQL 19 on, a setting can end that wait.
pub fn shutdown_awaits_receivers(session: &Session, deadline: Deadline) -> bool {
    let sql = "select coalesce(current_setting('wal_sender_shutdown_timeout', true), '-1') = '-1'";
    session.is_true(sql, deadline).unwrap_or(false)
}

/// The lag of this primary's standbys in time.
pub fn replay_lags(session: &Session, deadline: Deadline) -> Result<ReplayLags, SqlError> {
    let lag = |row: &Row| Some((row.get("lagging")?, Duration::from_millis(row.get("lag_ms")?)));
    Ok(ReplayLags(session.query(REPLAY_LAGS, deadline)?.iter().filter_map(lag).collect()))
}

/// Like [`sending`], for a standby that feeds others, as far as it has replayed.
pub fn cascading(session: &Session, deadline: Deadline) -> Result<Sending, SqlError> {
    let sql = "select pg_last_wal_replay_lsn() as wal_end, application_name, state, flush_lsn, pid, replay_lsn, \
        sent_lsn, to_hex(greatest(timeline_id, (select received_tli from pg_stat_wal_receiver))) as timeline, \
        false as is_awaited from pg_control_checkpoint() left join pg_stat_replication on true";
    read_sending(&session.query(sql, deadline)?)
}

fn read_sending(rows: &[Row]) -> Result<Sending, SqlError> {
    // pgbaton's own questions come by replication connections, which receive nothing.
    let is_question = |it: &Receiver| it.name == "pgbaton" && !it.state.may_send_wal();
    let receivers = rows
        .iter()
        .filter(|row| !is_ahead_of_its_stream(row))
        .filter_map(receiver)
        .filter(|it| !is_question(it))
        .collect();
    let sending = rows.first().and_then(|row| {
        Some(Sending {
            end: row.get("wal_end")?,
            timeline: timeline(row)?,
            is_awaited: row.is_true("is_awaited"),
            receivers,
        })
    });
    sending.ok_or_else(|| SqlError::Broken("the primary did not report the end of its WAL".to_owned()))
}

/// Where this primary began to write: the end of its recovery. If it started without recovery, its current position
/// serves as an upper bound.
pub fn began_to_write(session: &Session, deadline: Deadline) -> Result<Lsn, SqlError> {
    let begin = session.value("select coalesce(pg_last_wal_replay_lsn(), pg_current_wal_flush_lsn())", deadline)?;
    let begin = begin.and_then(|lsn| lsn.parse().ok());
    begin.ok_or_else(|| SqlError::Broken("the primary did not report the end of its recovery".to_owned()))
}

/// Whether this primary's control file still has the timeline from before the promotion.
pub fn control_file_lags(session: &Session, deadline: Deadline) -> Result<bool, SqlError> {
    session.is_true(
        "select (select timeline_id from pg_control_checkpoint()) \
         <> ('x' || left(pg_walfile_name(pg_current_wal_insert_lsn()), 8))::bit(32)::int",
        deadline,
    )
}

/// If WAL is still written to the segment that follows this position, fills it so that the next one begins.
/// `pg_switch_wal` would need an extra privilege. The filler is many small messages, because logical replication
/// clients receive them too and may reject a message of a megabyte.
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
    // This record forces a flush.
    session.query(WRITE_A_RECORD, deadline).map(drop)
}

pub fn write_a_record(session: &Session, deadline: Deadline) -> Result<(), SqlError> {
    session.query(WRITE_A_RECORD, deadline).map(drop)
}

/// A standby that is connected over the network.
pub struct Client {
    pub node: NodeName,
    pub address: String,
    /// Where its own server listens: all nodes have the same port.
    pub port: u16,
    pub replied_at: String,
}

/// Those of these nodes, each by its newest connection. Needs the privileges of pg_monitor.
pub fn clients(session: &Session, nodes: &[NodeName], deadline: Deadline) -> Result<Vec<Client>, SqlError> {
    let sql = "select distinct on (application_name) application_name, host(client_addr) as address, reply_time, \
        current_setting('port') as port from pg_stat_replication where replay_lsn is not null \
        order by application_name, backend_start desc";
    let client = |row: &Row| {
        let node = NodeName::of_application(row.text("application_name")?, nodes)?.clone();
        Some(Client { node, address: row.get("address")?, port: row.get("port")?, replied_at: row.get("reply_time")? })
    };
    Ok(session.query(sql, deadline)?.iter().filter_map(client).collect())
}

/// The processes that decode WAL for logical replication.
pub fn decoding(session: &Session, deadline: Deadline) -> Result<Vec<Decoding>, SqlError> {
    let rows = session.query(
        "select pid, pg_wal_lsn_diff(pg_current_wal_flush_lsn(), sent_lsn) < 16 << 20 as is_near \
         from pg_stat_replication join pg_replication_slots on pid = active_pid where slot_type = 'logical'",
        deadline,
    )?;
    let sender = |row: &Row| Some(Decoding { pid: row.get("pid")?, is_near: row.is_true("is_near") });
    Ok(rows.iter().filter_map(sender).collect())
}

/// The start of the oldest WAL segment on this server. Needs the privileges of pg_monitor.
pub fn oldest_wal(session: &Session, deadline: Deadline) -> Result<Option<Lsn>, SqlError> {
    let rows = session.query(
        "select min(substr(name, 9)) as oldest, \
         (select setting from pg_settings where name = 'wal_segment_size') as segment_size \
         from pg_ls_waldir() where name ~ '^[0-9A-F]{24}$'",
        deadline,
    )?;
    let begin = |row: &Row| {
        let size = row.get("segment_size")?;
        let name = format!("00000001{}", row.text("oldest")?);
        parse_segment_name(&name, size).map(|(_, number)| Lsn(number.saturating_mul(size)))
    };
    Ok(rows.first().and_then(begin))
}

/// A stream begins with a segment, while its receiver reports the replay position at once (`WalReceiverMain` in
/// walreceiver.c). Until the stream gets there, that may be WAL of another timeline: a diverged standby is sent the
/// same piece up to the fork every few seconds. So it does not count as connected yet.
fn is_ahead_of_its_stream(row: &Row) -> bool {
    let positions = row.get::<Lsn>("flush_lsn").zip(row.get::<Lsn>("sent_lsn"));
    SenderState::of(row.text("state")).may_send_wal() && positions.is_some_and(|(flushed, sent)| flushed > sent)
}

fn receiver(row: &Row) -> Option<Receiver> {
    let (state, replayed) = (SenderState::of(row.text("state")), row.get("replay_lsn"));
    // A receiver that replays nothing is not a standby: pg_basebackup with a slot also reports a flush position (receivelog.c).
    let flushed = row.get("flush_lsn").filter(|_| replayed.is_some());
    let sender = row.get("pid").unwrap_or_default();
    Some(Receiver { name: row.get("application_name")?, state, flushed, replayed, sender })
}

fn timeline(row: &Row) -> Option<Timeline> {
    u32::from_str_radix(row.text("timeline")?, 16).ok().filter(|number| *number > 0).map(Timeline)
}
