//! Whether logical slots survive a promotion.

use super::facts::{Facts, get, major};
use super::sheet::{Checked, Sheet, only_if};
use crate::policy::slots::failover::FIRST_VERSION;

pub(super) fn slot_sync(facts: &Facts, sheet: &mut Sheet) -> Checked {
    let (primary, answer) = facts.primary("failover_slots")?;
    let (lasting, others) = (get(answer, "failover_slots"), get(answer, "local_slots"));
    let is_wanted = facts.parameters.failover_slots() == Ok(true);
    let invalid = get(answer, "invalid_slots");
    only_if(is_wanted || [lasting, others, invalid] != [""; 3])?;
    if !invalid.is_empty() {
        sheet.warn(format!("{primary} has invalidated these failover slots: {invalid}; drop them, and subscribe anew"));
    }
    if !others.is_empty() {
        sheet.warn(format!(
            "a failover loses these logical slots of {primary}: {others}; from PostgreSQL 17 on, create them with \
             failover = true"
        ));
    }
    let version = major(get(answer, "version"));
    if is_wanted && version < FIRST_VERSION {
        sheet.warn(format!("failover_slots=on has no effect on PostgreSQL {version}; upgrade to {FIRST_VERSION}"));
    } else if is_wanted || !lasting.is_empty() {
        settings(facts, version, sheet);
        copies(facts, lasting, sheet);
        if get(answer, "synchronized_standby_slots").is_empty() {
            let text = format!(
                "synchronized_standby_slots is empty on {primary}, so a subscriber may be ahead of the next primary"
            );
            match is_wanted {
                true => _ = sheet.warn(format!("{text}; the agent needs slots, and a superuser as pguser")),
                false => _ = sheet.note(format!("{text}; set the parameter failover_slots=on")),
            }
        }
    }
    Ok(())
}

/// What `ValidateSlotSyncParams` in slotsync.c asks for. Version 19 raises `wal_level` by itself. That comes first: in
/// early releases of 17, a standby exits if it has `sync_replication_slots` without it.
fn settings(facts: &Facts, version: u32, sheet: &mut Sheet) {
    let too_low = facts.nodes_with("wal_level", "replica", sheet).filter(|_| version < 19);
    if let Some(nodes) = &too_low {
        let cure = format!("{} && {} restart --pending", facts.set("wal_level", "logical"), facts.program);
        sheet.warn(format!("wal_level is replica on {nodes}: failover slots are not copied there")).cure(cure);
    }
    for name in ["sync_replication_slots", "hot_standby_feedback"] {
        if let Some(nodes) = facts.nodes_with(name, "off", sheet).filter(|_| too_low.is_none()) {
            sheet
                .warn(format!("{name} is off on {nodes}: failover slots are not copied there"))
                .cure(facts.set(name, "on"));
        }
    }
    if facts.local.as_ref().is_ok_and(|local| local.lacks_database) {
        sheet.warn(
            "primary_conninfo has no dbname on this node: failover slots are not copied here; add dbname=postgres"
                .to_owned(),
        );
    }
}

fn copies(facts: &Facts, of_primary: &str, sheet: &mut Sheet) {
    let beyond = |these: &str, those: &str| {
        let is_extra = |name: &&str| !those.split(", ").any(|other| other == *name);
        these.split(", ").filter(is_extra).collect::<Vec<_>>().join(", ")
    };
    for (slots, nodes) in facts.grouped("failover_slots", sheet) {
        let (missing, left) = (beyond(of_primary, slots), beyond(slots, of_primary));
        if !missing.is_empty() {
            sheet.warn(format!(
                "these failover slots are not ready on {nodes}: {missing}; a copy needs a physical slot and a subscriber \
                 that goes on; run doctor there"
            ));
        }
        if !left.is_empty() {
            sheet.warn(format!("the primary lacks these failover slots of {nodes}: {left}; switch back, or drop them"));
        }
    }
}
