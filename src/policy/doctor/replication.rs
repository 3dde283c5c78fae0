//! Replication after a promotion: the connections that this node then needs, tried for real, and whether logical slots
//! survive.

use super::facts::{REWIND_FUNCTIONS, get, major};
use crate::policy::findings::cures::{identifier, psql};
use crate::policy::findings::facts::ClusterFacts;
use crate::policy::findings::finding::{Checked, FindingList, Grade, only_if};
use crate::policy::silence::Silence;
use crate::policy::silence::SilenceKind;
use crate::types::{Follow, NodeName, Rejoin, quoted};

pub fn to_others(facts: &ClusterFacts, findings: &mut FindingList) -> Checked {
    for (node, answer) in facts.streaming.iter().filter(|(node, _)| !facts.is_here(node)) {
        match answer {
            Ok(_) => {}
            Err(Silence::NotAsked(why)) => findings.unchecked(&why.text),
            Err(silence) if facts.may_be_busy(node, silence) => {
                findings.add(Grade::Unchecked, silence.about(node).text).about(node);
            }
            Err(Silence::NoAnswer(why)) => {
                findings
                    .error(format!(
                        "this node cannot stream from {node}: {why}; check the server there, its pg_hba.conf, \
                     listen_addresses and firewall, and the password here"
                    ))
                    .about(node);
            }
        }
    }
    Ok(())
}

/// Only a refusal by `pg_hba.conf` proves anything. That name is in the message in every language.
pub fn to_itself(facts: &ClusterFacts, findings: &mut FindingList) -> Checked {
    only_if(facts.parameters.follow() != Ok(Follow::Promoted))?;
    let by_file = facts.local.as_ref()?.hba.as_ref()?;
    match (facts.streaming.iter().find(|(node, _)| facts.is_here(node)), by_file) {
        (Some((_, Err(silence @ Silence::NoAnswer(_)))), None) if silence.kind() == SilenceKind::NoHbaEntry => {}
        (_, Some(text)) => _ = findings.warn(text),
        (Some((node, Ok(_))), None) => {
            findings.warn(format!(
                "{node} can stream from itself, which looks healthy and delivers nothing; put 'host replication ROLE \
                 samehost reject' first in pg_hba.conf, and reload"
            ));
        }
        (Some((node, Err(silence))), None) => findings.unchecked(silence.about(node).text),
        (None, None) => return only_if(false),
    }
    Ok(())
}

pub fn encrypted(facts: &ClusterFacts, findings: &mut FindingList) -> Checked {
    let (primary, answer) = facts.primary("plain_standbys")?;
    let standbys = get(answer, "plain_standbys");
    if !standbys.is_empty() {
        findings.note(format!(
            "{primary} sends all data in plain text to {standbys}; unless the network is trusted, see pgbaton-tls(7)"
        ));
    }
    Ok(())
}

pub fn rewind_rights(facts: &ClusterFacts, findings: &mut FindingList) -> Checked {
    only_if(facts.parameters.rejoin() != Ok(Rejoin::None))?;
    for (node, answer) in facts.rewinding.iter().filter(|(node, _)| !facts.is_here(node)) {
        match answer {
            Ok(pairs) if !pairs.contains_key("denied") => {
                findings.unchecked(format!("{node} does not show the rights"))
            }
            Ok(pairs) if get(pairs, "denied").is_empty() => {}
            Ok(pairs) => denied(facts, get(pairs, "denied"), findings),
            Err(silence @ Silence::NoAnswer(why)) if facts.overview.server(node).is_some() && !silence.is_late() => {
                findings.warn(format!("pg_rewind cannot connect to {node}: {why}; see RIGHTS in pgbaton-rejoin(7)"));
            }
            Err(silence) => findings.unchecked(silence.about(node).text),
        }
    }
    Ok(())
}

/// Only the primary takes a `GRANT`. A superuser runs it, so the other server's answer merely selects among known rights.
fn denied(facts: &ClusterFacts, answer: &str, findings: &mut FindingList) {
    let it = &facts.parameters;
    let lacks = |name: &str| answer.split(' ').any(|denied| denied == name);
    let functions =
        REWIND_FUNCTIONS.iter().filter(|name| lacks(name)).map(|name| format!("EXECUTE ON FUNCTION {name}"));
    let temp = lacks("TEMP").then(|| format!("TEMP ON DATABASE {}", identifier(&it.pgdatabase)));
    let rights: Vec<_> = functions.chain(temp).collect();
    let found = format!("the replication role lacks {}, so an old primary cannot be rewound", rights.join(", "));
    let is_on_primary = facts.overview.primary().is_some_and(|primary| facts.is_here(&primary.name));
    let Some(role) = facts.local.as_ref().ok().and_then(|local| local.role.as_deref()).filter(|_| is_on_primary) else {
        findings.warn(found + "; grant that on the primary");
        return;
    };
    let grants: Vec<_> = rights.iter().map(|right| format!("GRANT {right} TO {}", identifier(role))).collect();
    findings.warn(found).cure(psql(facts, &grants));
}

pub fn slot_sync(facts: &ClusterFacts, findings: &mut FindingList) -> Checked {
    let (primary, answer) = facts.primary("failover_slots")?;
    let (lasting, others) = (get(answer, "failover_slots"), get(answer, "local_slots"));
    let invalid = get(answer, "invalid_slots");
    let is_on_a_standby =
        facts.servers.iter().any(|(_, it)| it.as_ref().is_ok_and(|it| !get(it, "failover_slots").is_empty()));
    only_if(is_on_a_standby || [lasting, others, invalid] != [""; 3])?;
    if !invalid.is_empty() {
        findings
            .warn(format!("{primary} has invalidated these logical slots: {invalid}; drop them, and subscribe anew"));
    }
    if !others.is_empty() {
        findings.warn(format!(
            "a failover loses these logical slots of {primary}: {others}; from PostgreSQL 17 on, create them with \
             failover = true"
        ));
    }
    frozen_copies(facts, primary, others, findings);
    if !lasting.is_empty() {
        slot_sync_settings(facts, major(get(answer, "version")), findings);
    }
    slot_copies(facts, lasting, findings);
    if !lasting.is_empty() && get(answer, "synchronized_standby_slots").is_empty() {
        let cure = match facts.parameters.failover_slots() {
            Ok(true) => "the agent needs slots, and a superuser as pguser",
            Ok(false) | Err(_) => "set the parameter failover_slots=on",
        };
        findings.note(format!(
            "synchronized_standby_slots is empty on {primary}, so a subscriber may be ahead of the next primary; {cure}"
        ));
    }
    Ok(())
}

/// With an archive, such a receiver can be given what it has missed.
pub fn receivers_slots(facts: &ClusterFacts, findings: &mut FindingList) -> Checked {
    let (primary, answer) = facts.primary("receivers_slots")?;
    let slots = get(answer, "receivers_slots");
    only_if(!slots.is_empty())?;
    let grade = if get(answer, "archive_mode") == "off" { Grade::Warning } else { Grade::Note };
    let cause = format!(
        "the physical slots {slots} of {primary} do not move with the primary role, so a WAL receiver such as Barman's \
         loses WAL if it is away during a failover, and its backups get a gap; have archive_command send the WAL to \
         that server too"
    );
    findings.add(grade, cause);
    Ok(())
}

/// Patroni has copied and advanced them, or a subscriber has made its slot again on a new primary.
fn frozen_copies(facts: &ClusterFacts, primary: &NodeName, of_primary: &str, findings: &mut FindingList) {
    for (node, answer) in facts.servers.iter().filter(|(node, _)| node != primary) {
        let idle = answer.as_ref().map_or("", |pairs| get(pairs, "idle_slots")).split(", ");
        for slot in idle.filter(|slot| !slot.is_empty() && of_primary.split(", ").any(|it| it == *slot)) {
            findings
                .warn(format!(
                    "nothing advances the copy of the logical slot {slot} on {node}: it holds back VACUUM, and would \
                     offer consumed changes again after a switchover"
                ))
                .on(node)
                .cure(psql(facts, &[format!("SELECT pg_drop_replication_slot({})", quoted(slot))]));
        }
    }
}

/// What `ValidateSlotSyncParams` in slotsync.c asks for. Version 19 raises `wal_level` by itself. That comes first: in
/// early releases of 17, a standby exits if it has `sync_replication_slots` without it.
fn slot_sync_settings(facts: &ClusterFacts, version: u32, findings: &mut FindingList) {
    let too_low = facts.nodes_with("wal_level", "replica", findings).filter(|_| version < 19);
    if let Some(nodes) = &too_low {
        let cure = format!("{} && {} restart --pending", facts.set("wal_level", "logical"), facts.program);
        findings.warn(format!("wal_level is replica on {nodes}: failover slots are not copied there")).cure(cure);
    }
    for name in ["sync_replication_slots", "hot_standby_feedback"] {
        if let Some(nodes) = facts.nodes_with(name, "off", findings).filter(|_| too_low.is_none()) {
            findings
                .warn(format!("{name} is off on {nodes}: failover slots are not copied there"))
                .cure(facts.set(name, "on"));
        }
    }
    if facts.local.as_ref().is_ok_and(|local| local.lacks_database) {
        findings.warn(
            "primary_conninfo has no dbname on this node: failover slots are not copied here; add dbname=postgres"
                .to_owned(),
        );
    }
}

fn slot_copies(facts: &ClusterFacts, of_primary: &str, findings: &mut FindingList) {
    let beyond = |these: &str, those: &str| {
        let is_extra = |name: &&str| !those.split(", ").any(|other| other == *name);
        these.split(", ").filter(is_extra).collect::<Vec<_>>().join(", ")
    };
    for (slots, nodes) in facts.grouped("failover_slots", findings) {
        let (missing, left) = (beyond(of_primary, slots), beyond(slots, of_primary));
        if !missing.is_empty() {
            findings.warn(format!(
                "these failover slots are not ready on {nodes}: {missing}; a copy needs a physical slot and a subscriber \
                 that goes on; run doctor there"
            ));
        }
        if !left.is_empty() {
            findings
                .warn(format!("the primary lacks these failover slots of {nodes}: {left}; switch back, or drop them"));
        }
    }
}
