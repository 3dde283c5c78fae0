//! The clone, the cluster's properties, the constraints, and what was left behind.

use super::facts::Facts;
use super::sheet::{Checked, Grade, Sheet, modify};
use crate::policy::overview::pacemaker::FailedAction;
use crate::policy::settings::{advice_on_order, complaints_of_clone};
use crate::types::{Recorded, for_shell, is_true, parse_span};

pub(super) fn clone(facts: &Facts, sheet: &mut Sheet) -> Checked {
    let (resource, clone) = (facts.resource(), for_shell(&facts.overview.definition.clone));
    let meta = |pair: &str| format!("pcs resource meta {clone} {pair}");
    if resource == clone {
        sheet
            .error(format!("{resource} is not cloned, so it runs as one standby"))
            .cure(format!("pcs resource promotable {resource} notify=true interleave=true"));
        return Ok(());
    }
    if !is_true(facts.meta("promotable")) && !facts.configuration.is_master {
        sheet.error("the clone is not promotable, so there is no primary").cure(meta("promotable=true"));
    }
    for text in complaints_of_clone(true, Some(is_true(facts.meta("notify"))), None) {
        sheet.error(text).cure(meta("notify=true"));
    }
    let promoted_max = ["promoted-max", "master-max"].iter().find_map(|name| facts.meta(name).parse().ok());
    for text in complaints_of_clone(true, None, promoted_max) {
        sheet.error(text).cure(meta("promoted-max=1"));
    }
    Ok(())
}

pub(super) fn start_failure(facts: &Facts, sheet: &mut Sheet) -> Checked {
    let value = facts.property("start-failure-is-fatal");
    if value.is_empty() || is_true(value) {
        sheet
            .warn("start-failure-is-fatal is true: one failed start keeps a node and its WAL out of the cluster")
            .cure("pcs property set start-failure-is-fatal=false");
    }
    Ok(())
}

pub(super) fn thresholds(facts: &Facts, sheet: &mut Sheet) -> Checked {
    let meta = |pair: &str| format!("pcs resource meta {} {pair}", facts.resource());
    let harm = match facts.meta("migration-threshold").parse::<u32>() {
        Ok(1) => Some("1: a crashed primary is not restarted, although it may have the most WAL"),
        Ok(2..1_000_000) => None,
        _ => Some("unlimited: an instance that keeps failing is restarted for ever"),
    };
    if let Some(harm) = harm {
        sheet.warn(format!("migration-threshold is {harm}")).cure(meta("migration-threshold=5"));
    }
    let timeout = facts.meta("failure-timeout");
    if timeout.is_empty() || parse_span(timeout).is_some_and(|time| time.is_zero()) {
        sheet
            .warn("there is no failure-timeout: failures add up for ever, and a node does not return by itself")
            .cure(meta("failure-timeout=60s"));
    }
    Ok(())
}

pub(super) fn leftovers(facts: &Facts, sheet: &mut Sheet) -> Checked {
    for it in &facts.overview.definition.moves {
        let (id, node, what) = (&it.id, &it.node, if it.is_for_primary { "the primary" } else { "the resource" });
        let finding = match (it.has_expired(facts.overview.at), it.is_ban) {
            (true, _) => sheet.note(format!("{id} has expired and has no effect")),
            (false, _) if it.is_switchover => {
                sheet.note(format!("{id} belongs to a switchover to {node}, and ends by itself"));
                continue;
            }
            (false, true) => sheet.warn(format!("{id} keeps {what} away from {node}")),
            (false, false) => sheet.warn(format!("{id} binds {what} to {node}")),
        };
        finding.cure(format!("pcs constraint delete {}", for_shell(id)));
    }
    Ok(())
}

pub(super) fn orders(facts: &Facts, sheet: &mut Sheet) -> Checked {
    for id in &facts.configuration.symmetrical_orders {
        sheet.warn(advice_on_order(id)).cure(modify("rsc_order", id, "symmetrical", "false"));
    }
    for (id, has_score) in &facts.configuration.mandatory_orders {
        let (name, value) = if *has_score { ("score", "0") } else { ("kind", "Optional") };
        sheet
            .warn(format!(
                "the order constraint {id} is mandatory: when Pacemaker plans anew after a demotion, the address stays \
                 on the old node"
            ))
            .cure(modify("rsc_order", id, name, value));
    }
    Ok(())
}

pub(super) fn failed_actions(facts: &Facts, sheet: &mut Sheet) -> Checked {
    facts.require_status()?;
    let failures =
        facts.overview.status.failures.iter().filter(|failure| facts.overview.definition.concerns(&failure.resource));
    failures.for_each(|failure| enter(Grade::Warning, failure, sheet));
    Ok(())
}

pub(super) fn enter(grade: Grade, failure: &FailedAction, sheet: &mut Sheet) {
    let FailedAction { resource, action, node, reason, is_degraded, .. } = failure;
    let verb = if *is_degraded { "was degraded" } else { "failed" };
    sheet
        .add(grade, format!("{action} of {resource} {verb} on {node}: {reason}; remove the cause first"))
        .cure(format!("crm_resource --cleanup --resource {} --node {}", for_shell(resource), for_shell(node)));
}

pub(super) fn maintenance(facts: &Facts, sheet: &mut Sheet) -> Checked {
    let (status, resource, clone) =
        (&facts.overview.status, facts.resource(), for_shell(&facts.overview.definition.clone));
    let mut warn =
        |what: &str, cure: String| sheet.warn(format!("{what}: a server that fails is not recovered")).cure(cure);
    if status.in_maintenance {
        warn("the cluster is in maintenance mode", "pcs property set maintenance-mode=false".to_owned());
    }
    for node in status.members.iter().filter(|it| it.in_maintenance).map(|it| &it.name) {
        warn(&format!("{node} is in maintenance mode"), format!("pcs node unmaintenance {}", for_shell(node.as_str())));
    }
    if is_true(facts.meta("maintenance")) {
        let cure = format!("pcs resource meta {clone} maintenance=false && pcs resource meta {resource} maintenance=");
        warn(&format!("{resource} is in maintenance mode"), cure);
    }
    if !facts.meta("is-managed").is_empty() && !is_true(facts.meta("is-managed")) {
        warn(&format!("{resource} is unmanaged"), format!("pcs resource manage {clone} --monitor"));
    }
    if let Some(pause) = facts.overview.definition.pause.as_ref().filter(|pause| pause.holds(facts.overview.at)) {
        warn(&format!("{resource} is paused {pause}"), format!("{} resume", facts.program));
    }
    if status.is_unmanaged && sheet.0.is_empty() {
        sheet.warn(format!("Pacemaker leaves {resource} alone; look for a rule or a failure in pcs status --full"));
    }
    Ok(())
}

pub(super) fn quorum(facts: &Facts, sheet: &mut Sheet) -> Checked {
    if let policy @ ("ignore" | "freeze") = facts.property("no-quorum-policy") {
        sheet
            .add(
                if policy == "ignore" { Grade::Error } else { Grade::Warning },
                format!("no-quorum-policy is {policy}: a primary that is cut off goes on taking writes"),
            )
            .cure("pcs property set no-quorum-policy=stop");
    }
    facts.require_status()?;
    if !facts.overview.status.has_quorum {
        sheet.error("this partition has no quorum; start or reconnect the nodes that pgbaton status shows as missing");
    }
    Ok(())
}

/// No command is offered: removing an entry can allow a promotion that loses data.
pub(super) fn record(facts: &Facts, sheet: &mut Sheet) -> Checked {
    let durable = &facts.overview.durable;
    for (entry, why) in &durable.unreadable {
        sheet.error(format!("{entry} {why}, so this node is not promoted; upgrade pgbaton here"));
    }
    if let Recorded::Unreadable(text) = &durable.claim {
        sheet.error(format!(
            "the record of synchronous commits cannot be read ('{text}'), so nobody is promoted; a running primary \
             replaces it, otherwise see pgbaton-sync(7)"
        ));
    }
    for text in &facts.configuration.damaged {
        sheet.warn(format!("{text}; a primary rewrites its own entries, correct others with crm_attribute"));
    }
    Ok(())
}
