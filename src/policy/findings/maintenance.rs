//! The ways in which Pacemaker is told to leave the instances alone.

use super::cures::{self, READ_OPERATIONS};
use super::facts::ClusterFacts;
use super::finding::{Checked, Finding, FindingList, Grade, only_if};
use crate::policy::doctor::facts::get;
use crate::policy::failover::outlook::{absent_unwatched_primary, interruption, unwatched_loss};
use crate::policy::overview::definition::Operation;
use crate::policy::overview::pacemaker::Member;
use crate::types::{Role, is_true};

pub(super) fn of_nodes(facts: &ClusterFacts, findings: &mut FindingList) -> Checked {
    for Member { name, .. } in facts.overview.status.members.iter().filter(|it| it.in_maintenance) {
        let cause = format!("{name} is in maintenance mode, so its server is not watched");
        let cure = format!("crm_attribute --type nodes --node {name} --name maintenance --delete");
        unless_harmful(facts, findings, Grade::Warning, cause, cure).about(name);
    }
    Ok(())
}

pub(super) fn of_cluster(facts: &ClusterFacts, findings: &mut FindingList) -> Checked {
    if facts.overview.status.in_maintenance {
        let cure = "crm_attribute --name maintenance-mode --delete".to_owned();
        no_failover(facts, findings, "the cluster is in maintenance mode", cure);
    }
    Ok(())
}

/// `resume` asks before it does harm, but the end of the pause's time does not.
pub(super) fn pause(facts: &ClusterFacts, findings: &mut FindingList) -> Checked {
    let overview = &facts.overview;
    let Some(pause) = overview.definition.pause.as_ref().filter(|it| it.holds(overview.at)) else { return Ok(()) };
    let mut cause = format!("PAUSED {pause}; there is no failover");
    let mut verb = "resume";
    if let Some(harm) = interruption(overview) {
        cause += &format!("; at its end: {harm}");
        // Pausing again removes the time limit.
        if pause.until.is_some() {
            verb = "pause";
        }
    }
    findings.error(cause).in_doctor(Grade::Warning).about_all_nodes().cure(facts.own(verb));
    Ok(())
}

pub(super) fn of_resource(facts: &ClusterFacts, findings: &mut FindingList) -> Checked {
    let (status, definition) = (&facts.overview.status, &facts.overview.definition);
    only_if(status.is_unmanaged)?;
    let cause = format!("{} is unmanaged", definition.clone);
    let is_against = |(name, managed): &(&str, bool)| {
        !matches!(facts.meta(name), "" | "default") && is_true(facts.meta(name)) != *managed
    };
    let is_paused = definition.pause.as_ref().is_some_and(|pause| pause.holds(facts.overview.at));
    // A pause works by the first of these.
    let attributes = [("maintenance", false), ("is-managed", true)].into_iter().skip(usize::from(is_paused));
    let cures: Vec<_> = attributes.filter(is_against).map(|(name, _)| cures::unset_meta(facts, name)).collect();
    if !cures.is_empty() {
        no_failover(facts, findings, &cause, cures.join(" && "));
    } else if status.in_maintenance || is_paused || status.members.iter().any(|member| member.in_maintenance) {
        // The rows above tell why.
        findings.normal(cause).about_all_nodes();
    } else {
        findings
            .error(format!("{cause}, by a rule or after a failed stop; there is no failover"))
            .in_doctor(Grade::Warning)
            .about_all_nodes()
            .see("cibadmin --query --xpath //rule");
    }
    Ok(())
}

/// `pcs resource unmanage --monitor` leaves that behind.
pub(super) fn of_monitor(facts: &ClusterFacts, findings: &mut FindingList) -> Checked {
    let definition = &facts.overview.definition;
    let is_primarys = |op: &&Operation| op.name == "monitor" && op.role == Some(Role::Primary);
    only_if(!facts.overview.status.is_unmanaged && !definition.monitors().any(|op| is_primarys(&op)))?;
    let finding = findings.error("the primary has no monitor, so a crash goes unnoticed");
    let is_disabled = |op: &&Operation| op.name == "monitor" && !op.interval.is_zero() && !op.is_monitor();
    if definition.operations.iter().filter(is_disabled).any(|op| is_primarys(&op)) {
        let enable = |op: &Operation| cures::modify("op", get(&op.options, "id"), "enabled", "true");
        finding.cure(definition.operations.iter().filter(is_disabled).map(enable).collect::<Vec<_>>().join(" && "));
    }
    Ok(())
}

fn no_failover(facts: &ClusterFacts, findings: &mut FindingList, cause: &str, cure: String) {
    let cause = format!("{cause}; there is no failover");
    unless_harmful(facts, findings, Grade::Error, cause, cure).in_doctor(Grade::Warning).about_all_nodes();
}

/// Withholds the command that ends a maintenance, if clients would lose their primary by it.
fn unless_harmful<'a>(
    facts: &ClusterFacts,
    findings: &'a mut FindingList,
    grade: Grade,
    cause: String,
    cure: String,
) -> &'a mut Finding {
    let Some(harm) = interruption(&facts.overview) else {
        let finding = findings.add(grade, cause);
        finding.cure(cure);
        return finding;
    };
    let finding = findings.add(grade, format!("{cause}; finish or undo the work before you end that: {harm}"));
    // Clients have no other way to a primary then, unless one was promoted by hand.
    let overview = &facts.overview;
    if let Some(last) = absent_unwatched_primary(overview)
        && overview.primaries().iter().all(|primary| primary.name == *last)
    {
        let loss = if unwatched_loss(overview).is_some() { ", and its last commits may be lost" } else { "" };
        finding.last_resort(format!("{last} is gone for good{loss}"), cure);
    }
    finding.see(READ_OPERATIONS);
    finding
}
