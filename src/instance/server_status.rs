//! What any node's server is asked for an overview.

use std::time::Duration;

use super::peer::Answer;
use crate::instance::server::{failover_slots, standbys};
use crate::policy::overview::facts::Server;
use crate::policy::standby::lag::ReplayLags;
use crate::types::{Position, Role};

/// The first query gives what `IDENTIFY_SYSTEM` does, for when no WAL sender can be had. A receiver's status is null to
/// a role without `pg_monitor`. `wal_status` exists from version 13 on.
///
/// A receiver says `streaming` before its upstream has granted or refused that, and a command that waits for a standby
/// would sooner or later look at that moment. A stream has begun once a message has come, which parts the two times, or
/// once the receiver waits for the first.
const STATEMENTS: [&str; 13] = [
    "IDENTIFY_SYSTEM",
    "SHOW server_version",
    "SHOW listen_addresses",
    "SHOW transaction_read_only",
    "SHOW recovery_min_apply_delay",
    "SHOW synchronous_standby_names",
    "select (pg_control_system()).system_identifier as systemid, \
     case when standby then greatest((select received_tli from pg_stat_wal_receiver), \
     (pg_control_recovery()).min_recovery_end_timeline, (pg_control_checkpoint()).timeline_id) \
     else ('x' || left(pg_walfile_name(pg_current_wal_insert_lsn()), 8))::bit(32)::int end as timeline, \
     case when standby then greatest(pg_last_wal_receive_lsn(), pg_last_wal_replay_lsn()) \
     else pg_current_wal_flush_lsn() end as xlogpos from pg_is_in_recovery() as standby",
    "select pg_last_wal_replay_lsn() as replayed, pg_is_wal_replay_paused() as paused, \
     exists (select from pg_stat_wal_receiver where status is null or status = 'streaming' and \
     (last_msg_send_time <> last_msg_receipt_time or \
     pid in (select pid from pg_stat_get_activity(null) where wait_event = 'WalReceiverMain'))) as streams \
     where pg_is_in_recovery()",
    "select application_name as sender, sync_state from pg_stat_replication",
    // The sender of a standby that has reconnected lingers too, but gets no more replies.
    "select distinct application_name as shared_name from pg_stat_replication older \
     join pg_stat_replication newer using (application_name) \
     where older.backend_start < newer.backend_start and newer.backend_start + '2 s' < older.reply_time",
    "select slot_name as lost_slot from pg_replication_slots slot where to_jsonb(slot) ->> 'wal_status' = 'lost'",
    failover_slots::READY,
    standbys::REPLAY_LAGS,
];

/// The statements for [`read`]. They need no privilege.
pub fn statements() -> Vec<String> {
    STATEMENTS.iter().map(|&statement| statement.to_owned()).collect()
}

/// Reads their answer; `None` if it lacks the essentials.
pub fn read(answer: &Answer) -> Option<Server> {
    let all = |column| answer.all(column).into_iter().map(str::to_owned);
    Some(Server {
        system: answer.get("systemid")?,
        version: answer.text("server_version")?.split(' ').next()?.to_owned(),
        role: if answer.text("transaction_read_only")? == "on" { Role::Standby } else { Role::Primary },
        position: Position { timeline: answer.get("timeline")?, end: answer.get("xlogpos")? },
        delay: answer.get("recovery_min_apply_delay").filter(|delay| delay != "0"),
        replayed: answer.get("replayed"),
        is_paused: answer.text("paused") == Some("t"),
        streams: answer.text("streams").map(|streams| streams == "t"),
        standby_names: answer.get("synchronous_standby_names"),
        senders: all("sender").zip(all("sync_state")).collect(),
        shared_names: all("shared_name").collect(),
        listens_on: answer.get("listen_addresses"),
        lost_slots: all("lost_slot").collect(),
        failover_slots: all("failover_slot").collect(),
    })
}

/// The lag of a primary's standbys, from the same answer. It takes `pg_monitor`.
pub fn replay_lags(answer: &Answer) -> ReplayLags {
    let lag = |(name, ms): (&str, &str)| Some((name.to_owned(), Duration::from_millis(ms.parse().ok()?)));
    ReplayLags(answer.all("lagging").into_iter().zip(answer.all("lag_ms")).filter_map(lag).collect())
}

/// Gives how far a standby has `replayed`.
pub const REPLAYED: &str = "select pg_last_wal_replay_lsn() as replayed";

/// Counts a standby's clients that are in a query or transaction, as `busy`. Without `pg_monitor` only their snapshots show.
pub const BUSY_CLIENTS: &str = "select count(*) as busy from pg_stat_activity where pid <> pg_backend_pid() \
    and datname is not null and (xact_start is not null or backend_xmin is not null)";

/// Gives a standby's `last_commit`. That is empty if it has replayed none since the `restartpoint` at which it started.
pub const LAST_COMMIT: &str = "select to_char(pg_last_xact_replay_timestamp() at time zone 'UTC', \
    'YYYY-MM-DD HH24:MI:SS.US') as last_commit, \
    to_char((pg_control_checkpoint()).checkpoint_time at time zone 'UTC', 'YYYY-MM-DD HH24:MI:SS') as restartpoint";

/// What a demotion would cut off, or wait for.
#[derive(Clone, Copy, Debug)]
pub struct Work {
    /// Base backups over the replication protocol.
    pub backups: u32,
    /// Clients' transactions that began more than a minute ago.
    pub old_transactions: u32,
    /// Files that are ready for the archiver.
    pub unarchived: u32,
}

/// The statements for [`work`]. They need `pg_monitor`.
pub fn work_statements() -> Vec<String> {
    let sql = "select (select count(*) from pg_stat_replication where state = 'backup') as backups, \
         (select count(*) from pg_stat_activity where backend_type = 'client backend' \
         and xact_start < now() - interval '60s') as old_transactions, \
         (select count(*) from pg_ls_archive_statusdir() where name like '%.ready') as unarchived";
    vec![sql.to_owned()]
}

/// Names each `logical_slot`.
pub const LOGICAL_SLOTS: &str = "select slot_name as logical_slot from pg_replication_slots where slot_type = 'logical' and not temporary order by 1";

/// Names each `receivers_slot`, a physical one of another program, whose receiver may be away just now.
pub const RECEIVERS_SLOTS: &str = "select slot_name as receivers_slot from pg_replication_slots \
     where slot_type = 'physical' and not temporary and slot_name !~ '^(pgbaton|joining|copying)_' order by 1";

/// Reads their answer.
pub fn work(answer: &Answer) -> Option<Work> {
    let count = |column| answer.get(column);
    Some(Work {
        backups: count("backups")?,
        old_transactions: count("old_transactions")?,
        unarchived: count("unarchived")?,
    })
}
