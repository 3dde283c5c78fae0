//! Changes that have not taken effect: of parameters and settings, and those that were scheduled.

use std::collections::BTreeSet;

use super::facts::Facts;
use super::sheet::{Checked, Grade, Sheet};
use crate::policy::overview::pacemaker::{Member, Presence};
use crate::policy::overview::schedule::LATE;
use crate::policy::sync::target::Wish;
use crate::types::listed;

const READ_PARAMETERS: &str = "man ocf_pgbaton_postgresql";

/// A reload cannot refuse a wrong value.
pub(super) fn parameters(facts: &Facts, sheet: &mut Sheet) -> Checked {
    let parameters = &facts.parameters;
    let mut told = None;
    if let Err(failure) = parameters.sync() {
        sheet.error(format!("{failure}; until then commits may be asynchronous")).see(READ_PARAMETERS);
        told = Some(failure.to_string());
    } else if Wish::is_on(parameters) {
        if let Some(complaint) = Wish::complaint(parameters) {
            sheet.error(complaint).see(READ_PARAMETERS);
        }
    }
    for complaint in facts.overview.definition.complaints().into_iter().filter(|it| Some(it) != told.as_ref()) {
        sheet.warn(complaint).in_doctor(Grade::Error).see(READ_PARAMETERS);
    }
    let priorities = parameters.failover_priority().unwrap_or_default();
    for node in priorities.nodes().filter(|node| facts.overview.status.member(node.as_str()).is_none()) {
        let cause = format!("failover_priority names {node}, which is no node; correct or remove that");
        sheet.normal(cause).in_doctor(Grade::Warning);
    }
    Ok(())
}

pub(super) fn settings(facts: &Facts, sheet: &mut Sheet) -> Checked {
    facts.require_reports()?;
    for member in &facts.overview.status.members {
        if let Some(why) = facts.published.about(member).and_then(|about| about.refusal.as_ref()) {
            let cause = format!("the settings are not in effect on {}: {why}", member.name);
            sheet.warn(cause).about(&member.name).see(facts.own("settings diff"));
        }
    }
    Ok(())
}

pub(super) fn hba(facts: &Facts, sheet: &mut Sheet) -> Checked {
    for Member { name, .. } in facts.overview.status.members.iter().filter(|member| member.role.is_some()) {
        if let Some(why) = facts.hba.get(name).and_then(|report| report.refusal.as_ref()) {
            sheet
                .warn(format!("the parameter hba is not in effect on {name}: {why}"))
                .about(name)
                .see(facts.own("hba"));
        }
    }
    Ok(())
}

pub(super) fn pending_restart(facts: &Facts, sheet: &mut Sheet) -> Checked {
    facts.require_reports()?;
    let pending = |member| facts.published.pending(member);
    let waiting: Vec<_> = facts.overview.status.members.iter().filter(|member| !pending(member).is_empty()).collect();
    if waiting.is_empty() {
        return Ok(());
    }
    let settings: BTreeSet<_> = waiting.iter().copied().flat_map(pending).collect();
    let nodes = listed(waiting.iter().map(|member| &member.name), ", ");
    sheet
        .warn(format!("a restart is pending on {nodes} for {}", Vec::from_iter(settings).join(", ")))
        .cure(facts.own("restart --pending"));
    Ok(())
}

pub(super) fn scheduled(facts: &Facts, sheet: &mut Sheet) -> Checked {
    let overview = &facts.overview;
    let primary = overview.durable.record.as_ref().map(|record| &record.primary);
    for entry in &facts.scheduled {
        let is_away = overview.status.member(entry.node.as_str()).is_none_or(|it| it.presence == Presence::Offline);
        let why = match entry.outcome.clone().or_else(|| entry.objection(overview.at, primary)) {
            Some(why) => why,
            None if is_away => format!("its timer is on {}, which is away", entry.node),
            None => continue,
        };
        let finding = sheet.warn(format!("{}: {why}", entry.in_words()));
        if entry.has_begun() && !is_away && overview.at.since(entry.at) <= LATE {
            finding.on(&entry.node).see(format!("systemctl status pgbaton-scheduled@{}", entry.at.0));
        } else {
            finding.cure(facts.own(&format!("{} --cancel --at {}", entry.verb(), entry.at)));
        }
    }
    Ok(())
}
