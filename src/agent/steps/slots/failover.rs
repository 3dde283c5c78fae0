//! What the parameter `failover_slots` adds to a round of slot upkeep.

use std::collections::BTreeSet;

use super::keeper::{Keeper, QUESTION, failed_lately, note_failure};
use crate::instance::SqlError;
use crate::instance::peer::{Route, SQL};
use crate::instance::server::failover_slots;

const SET: &str = "set synchronized_standby_slots";
const REPLACE: &str = "replace the failover slots that this node had as the primary";

/// Makes this the list of the slots that logical subscribers wait for.
pub(super) fn keep_list(keeper: &mut Keeper<'_>, wanted: &BTreeSet<String>, is_kept: bool) -> Result<(), SqlError> {
    let is_done = *wanted == keeper.facts.named && is_kept == keeper.facts.names_are_kept;
    if is_done || failed_lately(keeper, SET) {
        return Ok(());
    }
    match failover_slots::wait_for(keeper.session, wanted, is_kept, keeper.deadline) {
        Ok(()) => log::info!("{SET} to '{}'", Vec::from_iter(wanted.iter().cloned()).join(", ")),
        Err(SqlError::Refused(words)) => {
            note_failure(
                &mut keeper.notes,
                SET,
                &format!("{words}; the agent's role (pguser) needs to be a superuser"),
            );
        }
        Err(error) => return Err(error),
    }
    Ok(())
}

/// On a standby that streams: drops its own failover slots, so that it gets copies of the primary's. One that the primary
/// lacks stays, because nothing else knows what its subscriber still needs.
pub(super) fn replace_originals(keeper: &mut Keeper<'_>) -> Result<(), SqlError> {
    let originals = failover_slots::originals(keeper.session, keeper.deadline)?;
    if originals.is_empty() || failed_lately(keeper, REPLACE) {
        return Ok(());
    }
    let of_primary = ready_on_the_primary(keeper);
    for name in originals {
        match &of_primary {
            Ok(ready) if ready.contains(&name) => {
                failover_slots::drop_original(keeper.session, &name, keeper.deadline)?;
                log::info!("dropped the failover slot {name}: the primary has it now, and this standby gets a copy");
            }
            Ok(_) => {
                let why = format!("the primary has no copy of {name}, which retains WAL here; switch back, or drop it");
                note_failure(&mut keeper.notes, REPLACE, &why);
            }
            Err(why) => note_failure(&mut keeper.notes, REPLACE, &format!("the primary cannot be asked: {why}")),
        }
    }
    Ok(())
}

/// The connection may lead to a standby, even to this one. A slot that never was a copy has only the name in common.
fn ready_on_the_primary(keeper: &Keeper<'_>) -> Result<Vec<String>, String> {
    let deadline = keeper.deadline.at_most(2 * QUESTION);
    let sql = format!("{} and synced and not pg_is_in_recovery()", failover_slots::READY);
    let answer = Route::upstream(keeper.instance, deadline)?.ask(keeper.instance, &[SQL], &[sql], deadline)?;
    Ok(answer.all("failover_slot").into_iter().map(str::to_owned).collect())
}
