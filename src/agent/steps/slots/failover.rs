//! What the parameter `failover_slots` adds to a round of slot upkeep.

use std::collections::BTreeSet;

use super::keeper::{Keeper, QUESTION, failed_lately, note_failure};
use crate::instance::SqlError;
use crate::instance::peer::{Route, SQL};
use crate::instance::server::{failover_slots, slot_copying, upstream};
use crate::policy::slots::copying::{self, Need, SETTINGS, Step};
use crate::types::Role;

const SET: &str = "set synchronized_standby_slots";
const REPLACE: &str = "replace the failover slots that this node had as the primary";
const COPY: &str = "have this node copy the failover slots";
const CONFIGURE: &str = "change hot_standby_feedback and sync_replication_slots";

/// Switches on what a standby needs to copy failover slots, or takes that back.
pub(super) fn keep_copying(keeper: &mut Keeper<'_>, role: Role, is_wanted: bool) -> Result<(), SqlError> {
    let facts = keeper.facts.logical;
    if !facts.may_configure || failed_lately(keeper, CONFIGURE) {
        return Ok(());
    }
    let need = if is_wanted && !facts.is_delayed { ability(keeper, role)? } else { Need::Nothing };
    let settings = slot_copying::read(keeper.session, keeper.deadline)?;
    let steps = copying::next(settings, need, facts.has_copies);
    log::debug!("verdict on {SETTINGS:?}: {steps:?}, from {settings:?}, {need:?} and {facts:?}");
    if steps == [Step::Keep; 2] {
        return Ok(());
    }
    match slot_copying::change(keeper.session, steps, keeper.deadline) {
        Err(SqlError::Refused(words)) => note_failure(&mut keeper.notes, CONFIGURE, &words),
        Err(error) => return Err(error),
        Ok(()) => SETTINGS.into_iter().zip(steps).for_each(|(name, step)| tell(keeper, name, step)),
    }
    Ok(())
}

fn tell(keeper: &mut Keeper<'_>, name: &str, step: Step) {
    match step {
        Step::Keep => {}
        Step::Write => log::info!("set {name} to on, so that standbys copy the failover slots"),
        Step::Remove => log::info!("removed the agent's {name}: no failover slot needs it, or your own values apply"),
        Step::Reload => note_failure(&mut keeper.notes, CONFIGURE, "the server has not taken them yet; see its log"),
    }
}

/// A standby that is told to copy, and cannot, fills the server's log. Without a list, a subscriber that is ahead would
/// go on with the copy and skip rows, which is worse than to miss its slot.
fn ability(keeper: &mut Keeper<'_>, role: Role) -> Result<Need, SqlError> {
    if !keeper.facts.names_are_kept && keeper.facts.named.is_empty() {
        return Ok(Need::Unable);
    }
    let conninfo = upstream::read(keeper.session, keeper.deadline)?.and_then(|upstream| upstream.conninfo.ok());
    if conninfo.is_none_or(|conninfo| conninfo.get("dbname").is_none()) {
        if role == Role::Standby {
            note_failure(&mut keeper.notes, COPY, "primary_conninfo has no dbname; add dbname=postgres");
        }
        return Ok(Need::Unable);
    }
    Ok(if role == Role::Standby && keeper.facts.primary_slot_name.is_empty() { Need::Unable } else { Need::Copies })
}

/// Makes this the list of the slots that logical subscribers wait for.
pub(super) fn keep_list(keeper: &mut Keeper<'_>, wanted: &BTreeSet<String>, is_kept: bool) -> Result<(), SqlError> {
    let is_done = *wanted == keeper.facts.named && is_kept == keeper.facts.names_are_kept;
    if is_done || failed_lately(keeper, SET) {
        return Ok(());
    }
    match failover_slots::wait_for(keeper.session, wanted, is_kept, keeper.deadline) {
        Ok(()) => {
            log::info!("{SET} to '{}'", Vec::from_iter(wanted.iter().cloned()).join(", "));
            keeper.facts.names_are_kept = is_kept;
        }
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
