//! What somebody has asked of Pacemaker for a while, and what an unfinished or killed command has left in the CIB.

use super::cures;
use super::facts::ClusterFacts;
use super::finding::{Checked, Finding, FindingList, Grade, only_if};
use crate::policy::change::orders::VALID_FOR;
use crate::policy::constraints::delete;
use crate::policy::overview::definition::{ACCEPTED_ON, Move, RESTORED_ON};
use crate::policy::overview::moves::{clear_command, is_spent, joining_ban_id};
use crate::policy::overview::pacemaker::Presence;
use crate::policy::upgrade::progress::UPGRADE;
use crate::types::{Role, for_shell, joined, span};

pub(super) fn restore_or_target_role(facts: &ClusterFacts, findings: &mut FindingList) -> Checked {
    // Its target-role is no administrator's.
    only_if(facts.meta(UPGRADE).is_empty())?;
    let role = facts.meta("target-role");
    if !facts.meta(RESTORED_ON).is_empty() {
        restore(facts, findings);
    } else if ["stopped", "unpromoted", "slave"].iter().any(|word| role.eq_ignore_ascii_case(word)) {
        findings
            .error(format!("target-role={role} allows no primary"))
            .about_all_nodes()
            .cure(cures::unset_meta(facts, "target-role"));
    }
    Ok(())
}

/// Until it is accepted, only cancelling gives up no data.
fn restore(facts: &ClusterFacts, findings: &mut FindingList) {
    let node = facts.meta(RESTORED_ON);
    let holder = facts.overview.status.member(node).filter(|it| it.presence != Presence::Offline);
    let (accept, cancel) = (facts.own("restore --accept"), facts.own("restore --cancel"));
    let is_accepted = facts.meta(ACCEPTED_ON) == node;
    let finding = findings.error(match holder {
        Some(_) if is_accepted => format!("a restore on {node} is accepted, but not finished"),
        None if is_accepted => {
            format!("a restore on {node} is accepted; start that node to finish it, or restore again")
        }
        Some(_) => format!(
            "a restore is unfinished on {node}, so the cluster takes no writes; once you have checked its data, keep \
             that with {accept}, or go back to the old data"
        ),
        None => {
            format!("a restore is unfinished on {node}, which is away; start that node, or go back to the old data")
        }
    });
    finding.about_all_nodes();
    match holder {
        Some(holder) => finding.on(&holder.name).cure(if is_accepted { accept } else { cancel }),
        None if is_accepted => finding.see("man pgbaton-backups"),
        None => finding.cure(cancel),
    }
}

pub(super) fn constraints(facts: &ClusterFacts, findings: &mut FindingList) -> Checked {
    let overview = &facts.overview;
    for constraint @ Move { id, node, .. } in &overview.definition.moves {
        let what = if constraint.is_for_primary { "the primary" } else { "an instance" };
        let until = constraint.until.map(|end| format!(" until {} UTC", end.plain())).unwrap_or_default();
        let finding = if constraint.has_expired(overview.at) {
            findings.warn(format!("{id} has expired")).in_doctor(Grade::Note)
        } else if constraint.is_switchover {
            let cause = format!("a switchover is under way, or its command was killed; {node} is preferred{until}");
            findings.warn(cause).in_doctor(Grade::Note)
        } else if *id == joining_ban_id(&overview.definition.clone, node) {
            findings
                .warn(format!("{node} is being added, or that command was interrupted; it is not promoted meanwhile"))
        } else if constraint.is_ban && constraint.is_for_primary && constraint.until.is_none() {
            findings
                .warn(format!("{id} keeps {what} off {node}; if that is to stay, see pgbaton-failures(7) for a rule"))
        } else if constraint.is_ban {
            findings.warn(format!("{id} keeps {what} off {node}{until}"))
        } else {
            findings.warn(format!("{id} binds {what} to {node}{until}"))
        };
        // A switchover would replace this preference, or work against it.
        if !constraint.is_ban && !is_spent(overview, constraint) {
            finding.about_all_nodes();
        }
        finding.cure(removal(facts, constraint));
    }
    Ok(())
}

/// The ban of a new node must stay until that has caught up, which `node add` waits for.
fn removal(facts: &ClusterFacts, constraint: &Move) -> String {
    let node = &constraint.node;
    if constraint.id != joining_ban_id(&facts.overview.definition.clone, node) {
        return clear_command(constraint);
    }
    let member = facts.overview.status.member(node.as_str());
    let zone = member.and_then(|member| member.attributes.get(&facts.parameters.sync_zone));
    let zone = zone.map(|zone| format!(" --zone {}", for_shell(zone))).unwrap_or_default();
    facts.own(&format!("node add {node}{zone}"))
}

pub(super) fn bans(facts: &ClusterFacts, findings: &mut FindingList) -> Checked {
    for member in &facts.overview.status.members {
        if let Some(id) = &member.banned_by {
            let finding = findings.normal(format!("{id} keeps the instance off {}", member.name)).about(&member.name);
            offer_removal(facts, id, finding);
        }
    }
    Ok(())
}

pub(super) fn bans_of_the_primary(facts: &ClusterFacts, findings: &mut FindingList) -> Checked {
    for member in &facts.overview.status.members {
        if let Some(id) = &member.unpromotable_by {
            let finding = findings.normal(format!("{id} keeps the primary off {}", member.name)).about(&member.name);
            offer_removal(facts, id, finding);
        }
    }
    Ok(())
}

/// A constraint of the administrator's own is meant to stay, so `status` has no issue for it.
fn offer_removal(facts: &ClusterFacts, id: &str, finding: &mut Finding) {
    match facts.overview.definition.moves.iter().find(|constraint| constraint.id == id) {
        Some(constraint) => finding.cure(removal(facts, constraint)),
        None => {
            finding.cause += "; choose another node, or remove that constraint if it is not meant";
            finding.in_doctor(Grade::Note).cure(delete("rsc_location", id));
        }
    }
}

/// Removing an order by hand is a change of the parameters, for which Pacemaker may restart an instance. Any further
/// request removes all of it safely, and a reload is the mildest.
pub(super) fn request(facts: &ClusterFacts, findings: &mut FindingList) -> Checked {
    let (overview, left) = (&facts.overview, &facts.unfinished_change);
    let cause = match &left.order {
        Some(order) if overview.at.0.abs_diff(order.time) > VALID_FOR => {
            format!("the request '{order}' is still being carried out, or its command was killed")
        }
        _ if left.has_marks => "a change is being prepared after a probe, or its command was killed".to_owned(),
        _ => return Ok(()),
    };
    let finding = findings.warn(cause);
    let running = overview.status.members.iter().filter(|member| member.holds_its_port());
    if let Some(member) = running.min_by_key(|member| member.role == Some(Role::Primary)) {
        finding.cure(facts.own(&format!("reload {}", member.name)));
    }
    Ok(())
}

/// The nodes end a pause by themselves, but only while the parameter names the PgBouncers.
pub(super) fn pgbouncer(facts: &ClusterFacts, findings: &mut FindingList) -> Checked {
    let held = &facts.held_clients;
    if let Some((pause, removal)) = &held.pause {
        let cause = format!("a switchover or restart has paused PgBouncer {}", joined(&pause.targets, ", "));
        if facts.parameters.has_pgbouncer() {
            let longest = span(facts.parameters.pgbouncer_timeout().unwrap_or_default());
            findings.warn(format!("{cause}; the nodes resume it within {longest}, if they can reach it"));
        } else {
            findings.warn(format!("{cause}, and no node will resume it; type RESUME there first")).cure(removal);
        }
    } else if let Some(removal) = &held.checkpoint {
        findings
            .warn("a switchover or restart waits for the primary's checkpoint, or its command was killed")
            .cure(removal);
    }
    Ok(())
}
