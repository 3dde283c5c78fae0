//! Logical slots that survive a failover (17 and newer): the standbys that they wait for, and a former primary's.

use std::collections::BTreeSet;

use super::error::SqlError;
use super::session::Session;
use crate::sys::Deadline;

/// The failover slots that a subscriber could use on this server. A standby's copy is temporary until then, and a former
/// primary's own slot has not followed its subscriber. No column is named that an older version lacks.
pub const READY: &str = "select slot_name as failover_slot from pg_replication_slots slot where not temporary \
     and to_jsonb(slot) @> '{\"failover\": true, \"invalidation_reason\": null}' \
     and (to_jsonb(slot) @> '{\"synced\": true}' or not pg_is_in_recovery())";

/// On a standby, the slots that were created here when it was the primary.
const ORIGINALS: &str =
    "from pg_replication_slots where failover and not synced and not active and pg_is_in_recovery()";

/// Sets `synchronized_standby_slots`. While the list `is_kept` by the agent, a setting beside it says so. That mark is
/// set first and removed last, so an interrupted change is always completed.
pub fn wait_for(
    session: &Session,
    slots: &BTreeSet<String>,
    is_kept: bool,
    deadline: Deadline,
) -> Result<(), SqlError> {
    let alter = |change: &str| session.query(&format!("alter system {change}"), deadline);
    let names = Vec::from_iter(slots.iter().cloned()).join(", ").replace('\'', "''");
    alter("set pgbaton.failover_slots = on")?;
    match names.is_empty() && !is_kept {
        true => alter("reset synchronized_standby_slots")?,
        false => alter(&format!("set synchronized_standby_slots = '{names}'"))?,
    };
    if !is_kept {
        alter("reset pgbaton.failover_slots")?;
    }
    session.query("select pg_reload_conf()", deadline).map(drop)
}

/// The failover slots of a standby that are no copies. While the primary has one of the same name, the standby copies
/// no slot at all (`synchronize_one_slot` in slotsync.c).
pub fn originals(session: &Session, deadline: Deadline) -> Result<Vec<String>, SqlError> {
    let rows = session.query(&format!("select slot_name {ORIGINALS}"), deadline)?;
    Ok(rows.iter().filter_map(|row| row.get("slot_name")).collect())
}

/// Drops one of the [`originals`]. The name of a slot needs no quoting.
pub fn drop_original(session: &Session, name: &str, deadline: Deadline) -> Result<(), SqlError> {
    let sql = format!("select pg_drop_replication_slot(slot_name) {ORIGINALS} and slot_name = '{name}'");
    session.query(&sql, deadline).map(drop)
}

/// A new copy is usable only once the primary's slot has passed the point where the copy began. A slot advances at
/// records of the running transactions (`SnapBuildProcessRunningXacts` in snapbuild.c), and an idle server writes none.
pub fn let_slots_advance(session: &Session, deadline: Deadline) -> Result<(), SqlError> {
    let sql =
        "select pg_log_standby_snapshot() where exists (select from pg_replication_slots where failover and active)";
    session.query(sql, deadline).map(drop)
}

/// Whether the agent's role may do what [`wait_for`] does.
pub fn may_set_list(session: &Session, deadline: Deadline) -> Result<bool, SqlError> {
    session.may_alter_system(&["synchronized_standby_slots", "pgbaton.failover_slots"], deadline)
}
