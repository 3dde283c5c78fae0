//! The server's replication slots, and the orders given about them.
//!
//! Slot names are [`SlotName`]s: letters, digits and underscores, so they need no quoting. Every statement that drops
//! or advances a slot checks its kind again, so a slot that was replaced in the meantime is left alone.

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::time::Duration;

use super::error::SqlError;
use super::row::Row;
use super::session::Session;
use super::upstream::literal;
use crate::policy::slots::plan::BOUNDED_FROM;
use crate::policy::slots::view::Checkpoint;
use crate::sys::{Deadline, Pace};
use crate::types::{Lsn, Slot, SlotName};

/// One query for all facts, including those that version 12 lacks: `max_slot_wal_keep_size` and `wal_status` came with
/// 13, `synchronized_standby_slots` and `invalidation_reason` with 17, the reason `idle_timeout` with 18. Every role
/// may read the checkpoint. A role without pg_monitor cannot see the receiver's status; that counts as streaming.
const QUERY: &str = "select current_setting('server_version_num') as version, \
     pg_size_bytes(nullif(current_setting('max_slot_wal_keep_size', true), '-1')) as bound, \
     current_setting('primary_slot_name', true) as primary_slot_name, \
     pg_size_bytes(current_setting('wal_segment_size')) as segment_size, \
     case when pg_is_in_recovery() then pg_last_wal_replay_lsn() else pg_current_wal_flush_lsn() end as wal_end, \
     exists (select from pg_stat_wal_receiver where status is null or status = 'streaming') as streaming, \
     slot.slot_name, slot.slot_type = 'physical' and not slot.temporary as lasting_physical, \
     slot.active_pid, slot.restart_lsn, to_jsonb(slot) ->> 'wal_status' = 'lost' as lost, \
     to_jsonb(slot) ->> 'wal_status' in ('unreserved', 'lost') and exists (select from pg_stat_activity \
     where backend_type = 'checkpointer' and wait_event = 'ReplicationSlotDrop') as revoked, \
     to_jsonb(slot) ->> 'invalidation_reason' = 'idle_timeout' as idled_out, \
     current_setting('synchronized_standby_slots', true) as synchronized, checkpoint_lsn, redo_lsn, \
     current_setting('pgbaton.failover_slots', true) = 'on' as names_are_kept, \
     coalesce(current_setting('effective_wal_level', true), current_setting('wal_level')) = 'logical' as decodes, \
     current_setting('sync_replication_slots', true) = 'on' as is_copying, \
     current_setting('recovery_min_apply_delay') <> '0' as is_delayed, \
     current_setting('is_superuser') = 'on' and current_setting('allow_alter_system', true) = 'on' as may_configure, \
     to_jsonb(slot) ->> 'failover' = 'true' as is_failover, \
     to_jsonb(slot) ->> 'synced' = 'true' and pg_is_in_recovery() as is_copy, \
     not slot.temporary and to_jsonb(slot) ->> 'invalidation_reason' is null \
     and (to_jsonb(slot) ->> 'synced' = 'true' or not pg_is_in_recovery()) as is_usable, \
     coalesce(slot.xmin, slot.catalog_xmin) is not null as holds_rows \
     from pg_control_checkpoint() left join pg_replication_slots as slot on true";

/// How long to wait for a slot whose process was just terminated.
const RELEASE: Duration = Duration::from_secs(2);

/// What the server reports about slots.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SlotFacts {
    /// The server's major version.
    pub version: u32,
    /// `max_slot_wal_keep_size` in bytes, if it bounds what a slot retains.
    pub bound: Option<u64>,
    /// `primary_slot_name`.
    pub primary_slot_name: String,
    /// Bytes of a WAL segment.
    pub segment: u64,
    /// The last checkpoint.
    pub checkpoint: Option<Checkpoint>,
    /// The end of a primary's WAL, or what a standby has replayed.
    pub end: Lsn,
    /// Whether a WAL receiver is streaming.
    pub streaming: bool,
    /// All slots.
    pub slots: Vec<Slot>,
    /// What `synchronized_standby_slots` names.
    pub named: BTreeSet<String>,
    /// Whether the agent has taken that setting over.
    pub names_are_kept: bool,
    pub logical: LogicalFacts,
}

/// What the server reports about failover slots. Before version 17 it has none.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[allow(clippy::struct_excessive_bools, reason = "independent facts")]
pub struct LogicalFacts {
    /// Its WAL allows logical decoding, or it has `sync_replication_slots` on.
    pub is_concerned: bool,
    /// It has `recovery_min_apply_delay`.
    pub is_delayed: bool,
    /// The agent's role is a superuser, and `ALTER SYSTEM` is allowed.
    pub may_configure: bool,
    /// It has a failover slot in any state.
    pub has_failover_slot: bool,
    /// It is a standby, and has a copy of one.
    pub has_copies: bool,
    /// The number of those that a subscriber could use here.
    pub usable: u32,
}

/// Asks for the slots. `None` while a standby has replayed nothing.
pub fn read(session: &Session, deadline: Deadline) -> Result<Option<SlotFacts>, SqlError> {
    Ok(facts(&session.query(QUERY, deadline)?))
}

/// Creates a slot that retains WAL from the last checkpoint on. The role needs `REPLICATION`.
pub fn create_slot(session: &Session, name: &SlotName, deadline: Deadline) -> Result<(), SqlError> {
    session.query(&format!("select pg_create_physical_replication_slot('{name}', true)"), deadline).map(drop)
}

/// Drops an unused slot. False if it does not exist or is in use.
pub fn drop_slot(session: &Session, name: &SlotName, deadline: Deadline) -> Result<bool, SqlError> {
    let sql = format!("select pg_drop_replication_slot(slot_name) {} and not active", from_slot(name));
    Ok(!session.query(&sql, deadline)?.is_empty())
}

/// Advances a slot so that it retains less. On a standby that works for physical slots, up to the replay position
/// (`pg_replication_slot_advance` in slotfuncs.c).
pub fn advance_slot(session: &Session, name: &SlotName, to: Lsn, deadline: Deadline) -> Result<(), SqlError> {
    let sql = format!(
        "select pg_replication_slot_advance(slot_name, '{to}') {} and not active and restart_lsn < '{to}'",
        from_slot(name)
    );
    session.query(&sql, deadline).map(drop)
}

/// Restarts the clock of `idle_replication_slot_timeout` (18 and newer), as acquiring a slot does, without moving it.
pub fn keep_from_idling(session: &Session, name: &SlotName, deadline: Deadline) -> Result<(), SqlError> {
    let sql = format!(
        "select pg_replication_slot_advance(slot_name, restart_lsn) {} and not active and restart_lsn is not null \
         and invalidation_reason is null and current_setting('idle_replication_slot_timeout') <> '0'",
        from_slot(name)
    );
    session.query(&sql, deadline).map(drop)
}

/// A WAL sender that holds one of the agent's slots.
#[derive(Clone, Debug)]
pub struct SlotSender {
    pub pid: i32,
    pub slot: SlotName,
    pub client: SocketAddr,
    /// The server's port.
    pub port: u16,
    /// It has sent WAL to which no reply has come for seconds, as far as the two clocks agree.
    pub is_unanswered: bool,
}

/// Those with a TCP connection. A role without `pg_monitor` sees none.
pub fn senders(session: &Session, deadline: Deadline) -> Result<Vec<SlotSender>, SqlError> {
    let rows = session.query(
        "select pid, slot_name, host(client_addr) as host, client_port, current_setting('port') as port, \
         coalesce(sent_lsn > flush_lsn and abs(date_part('epoch', now() - reply_time)) > 3, true) as is_unanswered \
         from pg_stat_replication join pg_replication_slots on pid = active_pid",
        deadline,
    )?;
    let sender = |row: &Row| {
        Some(SlotSender {
            pid: row.get("pid")?,
            slot: SlotName::recognized(row.text("slot_name")?)?,
            client: SocketAddr::new(row.get("host")?, row.get("client_port")?),
            port: row.get("port")?,
            is_unanswered: row.is_true("is_unanswered"),
        })
    };
    Ok(rows.iter().filter_map(sender).collect())
}

/// Terminates the process that uses a slot.
pub fn terminate_user(session: &Session, user: i32, name: &SlotName, deadline: Deadline) -> Result<(), SqlError> {
    let sql = format!("select pg_terminate_backend(active_pid) {} and active_pid = {user}", from_slot(name));
    session.query(&sql, deadline).map(drop)
}

/// Terminates the process that uses a slot, then drops the slot. False if it is still, or again, in use.
///
/// A sender whose standby is frozen or cut off must be signalled more than once: after the first signal it blocks while
/// sending its final message (seen with 15).
pub fn take_slot_from(session: &Session, user: i32, name: &SlotName, deadline: Deadline) -> Result<bool, SqlError> {
    let (time_limit, mut pace) = (deadline.at_most(RELEASE), Pace::up_to(Duration::from_millis(200)));
    loop {
        terminate_user(session, user, name, deadline)?;
        match drop_slot(session, name, deadline) {
            Ok(true) => return Ok(true),
            // Still or again in use. If that happens between the check and the drop, the server raises an error.
            Ok(false) | Err(SqlError::Refused(_)) => {}
            Err(error) => return Err(error),
        }
        if !pace.step(time_limit) {
            return Ok(false);
        }
    }
}

/// Sets or resets `primary_slot_name` in `postgresql.auto.conf`. From version 13 on it takes effect at once, in 12 at
/// the next start. The role must be a superuser.
pub fn set_primary_slot(
    session: &Session,
    name: Option<&SlotName>,
    version: u32,
    deadline: Deadline,
) -> Result<(), SqlError> {
    let sql = match name {
        Some(name) => format!("alter system set primary_slot_name = '{name}'"),
        None => "alter system reset primary_slot_name".to_owned(),
    };
    session.query(&sql, deadline)?;
    if version >= BOUNDED_FROM {
        session.query("select pg_reload_conf()", deadline)?;
    }
    Ok(())
}

/// Gives `primary_slot_name` this value, which may be empty or name a slot that is not the agent's, unless it has it.
pub fn ensure_primary_slot(session: &Session, name: &str, deadline: Deadline) -> Result<(), SqlError> {
    let name = literal(name);
    if session.is_true(&format!("select current_setting('primary_slot_name') = {name}"), deadline)? {
        return Ok(());
    }
    session.query(&format!("alter system set primary_slot_name = {name}"), deadline)?;
    session.query("select pg_reload_conf()", deadline).map(drop)
}

fn from_slot(name: &SlotName) -> String {
    format!("from pg_replication_slots where slot_name = '{name}' and slot_type = 'physical' and not temporary")
}

fn facts(rows: &[Row]) -> Option<SlotFacts> {
    let first = rows.first()?;
    Some(SlotFacts {
        version: first.get::<u32>("version")? / 10_000,
        bound: first.get("bound"),
        primary_slot_name: first.get("primary_slot_name").unwrap_or_default(),
        segment: first.get("segment_size").filter(|size: &u64| size.is_power_of_two())?,
        checkpoint: checkpoint(first),
        end: first.get("wal_end")?,
        streaming: first.boolean("streaming")?,
        slots: rows.iter().filter_map(slot).collect(),
        named: first.text("synchronized").map(listed).unwrap_or_default(),
        names_are_kept: first.is_true("names_are_kept"),
        logical: logical(first, rows),
    })
}

fn logical(server: &Row, slots: &[Row]) -> LogicalFacts {
    let failover: Vec<_> = slots.iter().filter(|row| row.is_true("is_failover")).collect();
    LogicalFacts {
        is_concerned: server.is_true("decodes") || server.is_true("is_copying"),
        is_delayed: server.is_true("is_delayed"),
        may_configure: server.is_true("may_configure"),
        has_failover_slot: !failover.is_empty(),
        has_copies: failover.iter().any(|row| row.is_true("is_copy")),
        usable: failover.iter().map(|row| u32::from(row.is_true("is_usable"))).sum(),
    }
}

fn checkpoint(row: &Row) -> Option<Checkpoint> {
    Some(Checkpoint { record: row.get("checkpoint_lsn")?, redo: row.get("redo_lsn")? })
}

/// Parses a list of slot names, which may be quoted.
fn listed(text: &str) -> BTreeSet<String> {
    let names = text.split(',').map(|name| name.trim().trim_matches('"'));
    names.filter(|name| !name.is_empty()).map(str::to_owned).collect()
}

fn slot(row: &Row) -> Option<Slot> {
    Some(Slot {
        name: row.get("slot_name")?,
        lasting_physical: row.boolean("lasting_physical")?,
        user: row.get("active_pid"),
        restart: row.get("restart_lsn"),
        lost: row.is_true("lost"),
        revoked: row.is_true("revoked"),
        idled_out: row.is_true("idled_out"),
        holds_rows: row.is_true("holds_rows"),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn row(values: &[(&str, &str)]) -> Row {
        let server = [
            ("version", "150008"),
            ("primary_slot_name", ""),
            ("segment_size", "16777216"),
            ("wal_end", "0/5000000"),
            ("streaming", "f"),
            ("synchronized", "pgbaton_srv3, \"mine\","),
            ("checkpoint_lsn", "0/4000100"),
            ("redo_lsn", "0/4000028"),
            ("lasting_physical", "t"),
            ("holds_rows", "t"),
        ];
        Row::with(
            &[&server, values].concat(),
            "bound slot_name active_pid restart_lsn lost revoked idled_out names_are_kept decodes is_copying is_delayed \
             may_configure is_failover is_copy is_usable",
        )
    }

    #[test]
    fn a_server_without_slots_has_one_row() {
        let facts = facts(&[row(&[])]).unwrap();
        assert_eq!(facts.named, ["pgbaton_srv3", "mine"].map(str::to_owned).into());
        assert_eq!(facts.checkpoint, Some(Checkpoint { record: Lsn(0x400_0100), redo: Lsn(0x400_0028) }));
        assert_eq!((facts.version, facts.bound, facts.end, facts.slots.len()), (15, None, Lsn(0x500_0000), 0));
    }

    #[test]
    fn the_bound_is_any_size_and_version_12_has_none() {
        let bound = |bound: Option<&str>| facts(&[row(bound.map(|bound| ("bound", bound)).as_slice())]).unwrap().bound;
        assert_eq!([Some("1073741824"), Some("0"), None].map(bound), [Some(1 << 30), Some(0), None]);
    }

    #[test]
    fn slots_as_the_server_tells_them() {
        let lost = [("slot_name", "pgbaton_srv2"), ("lost", "t"), ("idled_out", "t")];
        let used = [("slot_name", "pgbaton_srv3"), ("active_pid", "77"), ("restart_lsn", "0/4000000"), ("lost", "f")];
        let slots = facts(&[row(&lost), row(&used)]).unwrap().slots;
        assert_eq!((slots[0].idled_out, slots[1].idled_out, slots[1].holds_rows), (true, false, true));
        assert_eq!((slots[0].lost, slots[0].user, slots[0].restart), (true, None, None));
        assert_eq!((slots[1].lost, slots[1].user, slots[1].restart), (false, Some(77), Some(Lsn(0x400_0000))));
    }
}
