//! Changes that have not taken effect: of parameters and settings, and those that were scheduled.

use std::collections::BTreeSet;

use super::cures;
use super::facts::ClusterFacts;
use super::finding::{Checked, FindingList, Grade, only_if};
use crate::policy::change::cure::{self, Cure};
use crate::policy::commands::schedule::LATE;
use crate::policy::next_start::{Harm, NextStart};
use crate::policy::overview::commits;
use crate::policy::overview::pacemaker::{Member, Presence};
use crate::policy::sync::target::Wish;
use crate::types::{NodeName, listed};

const READ_PARAMETERS: &str = "man ocf_pgbaton_postgresql";

/// A reload cannot refuse a wrong value.
pub(super) fn parameters(facts: &ClusterFacts, findings: &mut FindingList) -> Checked {
    let parameters = &facts.parameters;
    let mut told = None;
    if let Err(failure) = parameters.sync() {
        findings.error(format!("{failure}; until then commits may be asynchronous")).see(READ_PARAMETERS);
        told = Some(failure.to_string());
    } else if commits::are_managed(&facts.overview)
        && let Some(complaint) = Wish::complaint(parameters)
    {
        findings.error(complaint).see(READ_PARAMETERS);
    }
    for complaint in facts.overview.definition.complaints().into_iter().filter(|it| Some(it) != told.as_ref()) {
        findings.warn(complaint).in_doctor(Grade::Error).see(READ_PARAMETERS);
    }
    let priorities = parameters.failover_priority().unwrap_or_default();
    for node in priorities.nodes().filter(|node| facts.overview.status.member(node.as_str()).is_none()) {
        let cause = format!("failover_priority names {node}, which is no node; correct or remove that");
        findings.normal(cause).in_doctor(Grade::Warning);
    }
    Ok(())
}

pub(super) fn settings(facts: &ClusterFacts, findings: &mut FindingList) -> Checked {
    facts.require_reports()?;
    for member in &facts.overview.status.members {
        if let Some(why) = facts.published.about(member).and_then(|about| about.refusal.as_ref()) {
            let cause = format!("the settings are not in effect on {}: {why}", member.name);
            findings.warn(cause).about(&member.name).see(facts.own("settings diff"));
        }
    }
    Ok(())
}

pub(super) fn hba(facts: &ClusterFacts, findings: &mut FindingList) -> Checked {
    for Member { name, .. } in facts.overview.status.members.iter().filter(|member| member.role.is_some()) {
        if let Some(why) = facts.hba.get(name).and_then(|report| report.refusal.as_ref()) {
            findings
                .warn(format!("the parameter hba is not in effect on {name}: {why}"))
                .about(name)
                .see(facts.own("hba"));
        }
    }
    Ok(())
}

pub(super) fn next_start(facts: &ClusterFacts, findings: &mut FindingList) -> Checked {
    facts.require_reports()?;
    for (node, next) in next_starts(facts) {
        let running = facts.overview.server(node).and_then(|server| server.listens_on.as_deref());
        let Some(harm) = next.harm(node, running, &facts.addresses, facts.binds_nonlocal) else { continue };
        let finding = findings.warn(harm.to_string()).in_doctor(Grade::Error).about(node).on(node);
        match harm {
            Harm::Mistake { .. } => finding.see(facts.own("doctor")),
            Harm::Unreachable { .. } => finding.cure(cures::listen_everywhere(facts)),
        }
    }
    Ok(())
}

/// Unlike the check `replication`, this knows of all nodes, but only by the addresses of their names.
pub(super) fn shut_out_standbys(facts: &ClusterFacts, findings: &mut FindingList) -> Checked {
    facts.require_reports()?;
    let overview = &facts.overview;
    let Some(primary) = overview.leader() else { return only_if(false) };
    let member = |node: &NodeName| overview.status.member(node.as_str());
    let of_primary = facts.next_starts.get(&primary.name).filter(|next| next.upstream.is_some());
    let Some(NextStart { shuts_out: of_primary, .. }) = of_primary else { return only_if(false) };
    // A standby that streams although it seems shut out connects from another address, and so may the others.
    only_if(!of_primary.iter().filter_map(member).any(|it| overview.streams(it)))?;
    // Each node takes the others to have its own role, which is known to be right only while it streams.
    for (node, next) in next_starts(facts).filter(|(node, _)| member(node).is_some_and(|it| overview.streams(it))) {
        let shut_out = next.shuts_out.iter().filter(|it| member(it).is_some_and(|it| overview.is_expected(it)));
        let names = listed(shut_out, ", ");
        if !names.is_empty() {
            findings
                .warn(format!(
                    "pg_hba.conf on {node} admits no replication from {names}, which could not follow it; \
                 correct that file, or give all nodes the same with {} on the primary",
                    facts.own("hba edit")
                ))
                .in_doctor(Grade::Error)
                .about(node)
                .on(node)
                .see(facts.own("hba"));
        }
    }
    Ok(())
}

/// A report stays after its instance was stopped.
fn next_starts(facts: &ClusterFacts) -> impl Iterator<Item = (&NodeName, &NextStart)> {
    let runs = |node: &NodeName| facts.overview.status.member(node.as_str()).is_some_and(Member::holds_its_port);
    facts.next_starts.iter().filter(move |(node, _)| runs(node))
}

pub(super) fn pending_restart(facts: &ClusterFacts, findings: &mut FindingList) -> Checked {
    facts.require_reports()?;
    let members = &facts.overview.status.members;
    let shared = facts.parameters.settings.parse().unwrap_or_default();
    let Some(cure) = cure::of_pending(members, &facts.published.about, &shared) else { return Ok(()) };
    let pending = |member| facts.published.pending(member);
    let waiting: Vec<_> = members.iter().filter(|member| !pending(member).is_empty()).collect();
    let settings: BTreeSet<_> = waiting.iter().copied().flat_map(pending).collect();
    let nodes = listed(waiting.iter().map(|member| &member.name), ", ");
    let obstacle = cure.obstacle().map(|obstacle| format!("; {obstacle}")).unwrap_or_default();
    let finding =
        findings.warn(format!("a restart is pending on {nodes} for {}{obstacle}", Vec::from_iter(settings).join(", ")));
    match cure {
        Cure::RemoveOverride(_) => finding.see(cure.command(&facts.program)),
        Cure::Restart | Cure::RestartInPlace | Cure::Share { .. } => finding.cure(cure.command(&facts.program)),
    }
    Ok(())
}

pub(super) fn scheduled(facts: &ClusterFacts, findings: &mut FindingList) -> Checked {
    let overview = &facts.overview;
    let primary = overview.records.record.as_ref().map(|record| &record.primary);
    for entry in &facts.scheduled {
        let is_away = overview.status.member(entry.node.as_str()).is_none_or(|it| it.presence == Presence::Offline);
        let why = match entry.outcome.clone().or_else(|| entry.objection(overview.at, primary)) {
            Some(why) => why,
            None if is_away => format!("its timer is on {}, which is away", entry.node),
            None => continue,
        };
        let finding = findings.warn(format!("{}: {why}", entry.in_words()));
        if entry.has_begun() && !is_away && overview.at.since(entry.at) <= LATE {
            finding.on(&entry.node).see(format!("systemctl status pgbaton-scheduled@{}", entry.at.0));
        } else {
            finding.cure(facts.own(&format!("{} --cancel --at {}", entry.verb(), entry.at)));
        }
    }
    Ok(())
}
