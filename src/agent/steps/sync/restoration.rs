//! Writes the record of synchronous commits again after a tool has replaced the configuration. Elections do not wait for
//! that, but only then is the record on disk again, and can an administrator remove it to accept a loss.

use super::mode;
use crate::agent::context::Context;
use crate::cluster::{ClusterError, members, safety_records, sync_record};
use crate::policy::election::records::Records;
use crate::policy::sync::rollback::Found;
use crate::sys::Deadline;
use crate::types::Role;

/// Reads what is on record, and restores the record of synchronous commits if needed. A primary also renews its copy, or
/// under `sync=off` removes a copy that has outlasted the record.
pub fn read_and_restore(cx: &Context, role: Role, deadline: Deadline) -> Result<Records, ClusterError> {
    let (records, found) = safety_records::read_with_copy(cx.cluster(), deadline)?;
    let maintained = match (role, mode::wish(cx)) {
        (Role::Primary, Ok(Some(_))) if records.sync_record.present().is_some() => restore(cx, &found, true, deadline),
        (Role::Primary, Ok(None)) if found.is_left_over() => sync_record::remove(cx.cluster(), deadline),
        _ if !found.is_intact() => restore(cx, &found, false, deadline),
        _ => Ok(()),
    };
    maintained.unwrap_or_else(|error| log::warn!("cannot renew the record of synchronous commits: {error}"));
    Ok(records)
}

fn restore(cx: &Context, found: &Found, renews: bool, deadline: Deadline) -> Result<(), ClusterError> {
    let epoch = sync_record::admin_epoch(deadline)?;
    let due = |found: &Found| found.replacement(epoch).or(found.uncopied(epoch).filter(|_| renews));
    // A write without quorum could make this copy of the configuration win against the majority's.
    if due(found).is_none() || !members::has_quorum(deadline)? {
        return Ok(());
    }
    // Read again after `admin_epoch`, so that a write in between has this one refused.
    let (_, found) = safety_records::read_with_copy(cx.cluster(), deadline)?;
    let Some((system, sync_record)) = due(&found) else { return Ok(()) };
    sync_record::write_at(cx.cluster(), epoch, system, &sync_record, deadline)?;
    if found.replacement(epoch).is_some() {
        log::warn!(
            "the record of synchronous commits may have been rolled back or erased with the configuration; restored it \
             as {sync_record}; see pgbaton-configuration-management(7)"
        );
    }
    Ok(())
}
