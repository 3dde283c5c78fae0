//! Writes the record of synchronous commits again after a tool has replaced the configuration. Elections do not wait for
//! that, but only then is the record on disk again, and can an administrator remove it to accept a loss.

use crate::agent::context::Context;
use crate::cluster::{ClusterError, claim, safety_records};
use crate::policy::election::durable::Durable;
use crate::policy::sync::rollback::Found;
use crate::policy::sync::target::Wish;
use crate::sys::Deadline;
use crate::types::Role;

/// Reads what is on record, and restores the record of synchronous commits if needed. A primary also renews its copy.
pub(crate) fn read_and_restore(cx: &Context, role: Role, deadline: Deadline) -> Result<Durable, ClusterError> {
    let (durable, found) = safety_records::read_with_copy(cx.cluster(), deadline)?;
    let renews = role == Role::Primary && Wish::is_on(&cx.request.parameters) && found.recorded.claim().is_some();
    if renews || !found.is_intact() {
        let restored = restore(cx, &found, renews, deadline);
        restored.unwrap_or_else(|error| log::warn!("cannot renew the record of synchronous commits: {error}"));
    }
    Ok(durable)
}

fn restore(cx: &Context, found: &Found, renews: bool, deadline: Deadline) -> Result<(), ClusterError> {
    let epoch = claim::admin_epoch(deadline)?;
    if let Some((system, claim)) = found.replacement(epoch) {
        claim::write_at(cx.cluster(), epoch, system, &claim, deadline)?;
        log::warn!(
            "the record of synchronous commits may have been rolled back or erased with the configuration; restored it \
             as {claim}; see pgbaton-configuration-management(7)"
        );
    } else if let Some((system, claim)) = found.uncopied(epoch).filter(|_| renews) {
        claim::write_at(cx.cluster(), epoch, system, &claim, deadline)?;
    }
    Ok(())
}
