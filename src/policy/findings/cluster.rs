//! The cluster as a whole: its nodes, its quorum, and whether clients have a primary.

use super::cures::{self, READ_OPERATIONS};
use super::facts::ClusterFacts;
use super::finding::{Checked, FindingList, Grade, only_if};
use super::instances::with_reason;
use crate::policy::commands::loss::{Loss, may_end_by_itself};
use crate::policy::failover::outlook;
use crate::policy::instance_state::Activity;
use crate::policy::overview::commits;
use crate::policy::overview::drain::Drain;
use crate::policy::overview::facts::Source;
use crate::policy::overview::pacemaker::{FailedAction, Member, Presence};
use crate::types::ReasonKind;
use crate::types::{NodeName, Recorded, SyncMode, for_shell, listed};

/// Pacemaker's unit requires Corosync's, but not the quorum device's.
fn start(facts: &ClusterFacts) -> &'static str {
    if facts.quorum_device.is_some() {
        "systemctl start pacemaker corosync-qdevice"
    } else {
        "systemctl start pacemaker"
    }
}

/// Only this node's file can be seen. Pacemaker reports the others as "not installed".
pub(super) fn entry(facts: &ClusterFacts, findings: &mut FindingList) -> Checked {
    facts.require_reports()?;
    let (Some(cure), Some(here)) = (&facts.cure_for_entry, &facts.overview.here) else { return Ok(()) };
    let cause = format!("Pacemaker cannot run the agent on {here}: its entry under resource.d is missing or stale");
    findings.error(cause).on(here).cure(format!("{cure} && crm_resource --refresh --node {here}"));
    Ok(())
}

/// From here nobody can tell whether the cluster runs on the other nodes.
pub(super) fn down(facts: &ClusterFacts, findings: &mut FindingList) -> Checked {
    const DOWN: &str = "the cluster does not run on this node";
    only_if(facts.overview.source == Source::Disk)?;
    let outsider = outlook::outsider(&facts.overview);
    let finding = findings.error(match outsider {
        Some(node) if facts.is_here(node) => {
            format!("{DOWN}, but {node} takes writes; starting it may stop that server")
        }
        Some(node) => {
            format!("{DOWN}; if {node} serves without the cluster, do NOT start it here: see pgbaton-operations(7)")
        }
        None => DOWN.to_owned(),
    });
    finding.on.clone_from(&facts.overview.here);
    if outsider.is_some_and(|node| facts.is_here(node)) {
        finding.see(READ_OPERATIONS);
    } else {
        finding.cure(start(facts));
    }
    Ok(())
}

pub(super) fn outsider(facts: &ClusterFacts, findings: &mut FindingList) -> Checked {
    if facts.overview.source == Source::Disk {
        return facts.require_status();
    }
    if let Some(node) = outlook::outsider(&facts.overview) {
        findings
            .error(format!(
                "{node} may take writes outside of this cluster's control; run status there. If it was started or \
                 promoted by hand, starting nodes or ending a maintenance stops it, and may discard its commits"
            ))
            .see(READ_OPERATIONS);
    }
    Ok(())
}

pub(super) fn two_primaries(facts: &ClusterFacts, findings: &mut FindingList) -> Checked {
    let primaries = facts.overview.primaries();
    // One outside of the cluster may have the clients' last commits, and must not simply be stopped.
    let has_outsider = facts.overview.source != Source::Disk && outlook::outsider(&facts.overview).is_some();
    if primaries.len() > 1 && !has_outsider {
        let names = listed(primaries.iter().map(|member| &member.name), " and ");
        findings
            .error(format!("{names} may take writes; stop the server that the cluster did not promote last"))
            .see(facts.own("history"));
    }
    Ok(())
}

pub(super) fn absent_nodes(facts: &ClusterFacts, findings: &mut FindingList) -> Checked {
    facts.require_status()?;
    for member in facts.overview.status.members.iter().filter(|it| it.presence != Presence::Online) {
        let name = &member.name;
        if member.presence == Presence::Unknown {
            findings.normal(format!("Pacemaker has no status of {name}")).about(name);
            continue;
        }
        let start = if member.is_remote { "systemctl start pacemaker_remote" } else { start(facts) };
        findings
            .warn(format!("{name} is not in the cluster; check its power and network"))
            .about(name)
            .on(name)
            .cure(start);
    }
    Ok(())
}

/// Pacemaker cannot stop what may run on such a node.
pub(super) fn pending_nodes(facts: &ClusterFacts, findings: &mut FindingList) -> Checked {
    let is_in_doubt = |it: &&Member| matches!(it.presence, Presence::Pending | Presence::Unknown | Presence::Unclean);
    for Member { name, .. } in facts.overview.status.members.iter().filter(is_in_doubt) {
        findings.normal(format!("{name} may still run a server; wait until it has joined or is fenced")).about(name);
    }
    Ok(())
}

/// It explains that the node is away, so this stands before that.
pub(super) fn drained_node(facts: &ClusterFacts, findings: &mut FindingList) -> Checked {
    let Some((drain, member)) = drained(facts) else { return Ok(()) };
    if member.in_standby_mode {
        let name = &member.name;
        findings.warn(format!("{name} is drained {drain}")).about(name).cure(facts.own(&format!("node return {name}")));
    }
    Ok(())
}

/// It explains nothing about the node, which still runs.
pub(super) fn unfinished_drain(facts: &ClusterFacts, findings: &mut FindingList) -> Checked {
    let Some((drain, member)) = drained(facts) else { return Ok(()) };
    if !member.in_standby_mode {
        let name = &member.name;
        findings
            .warn(format!("{name} is being drained {drain}, or that drain was left unfinished"))
            .about(name)
            .cure(facts.own(&format!("node return {name}")));
    }
    Ok(())
}

fn drained(facts: &ClusterFacts) -> Option<(&Drain, &Member)> {
    let drain = facts.drain.as_ref()?;
    Some((drain, facts.overview.status.member(drain.node.as_str())?))
}

pub(super) fn nodes_in_standby_mode(facts: &ClusterFacts, findings: &mut FindingList) -> Checked {
    for member in facts.overview.status.members.iter().filter(|it| it.in_standby_mode && !facts.is_drained(&it.name)) {
        let name = &member.name;
        let grade = if facts.overview.is_expected(member) { Grade::Warning } else { Grade::Ok };
        findings
            .add(grade, format!("{name} is in standby mode, so nothing runs there"))
            .about(name)
            .cure(format!("crm_standby --node {name} --delete"));
    }
    Ok(())
}

pub(super) fn no_primary(facts: &ClusterFacts, findings: &mut FindingList) -> Checked {
    facts.require_status()?;
    only_if(facts.standby_site().is_none())?;
    let overview = &facts.overview;
    // Pacemaker would notice by itself if it watched that server.
    let is_dead = |it: &Member| overview.is_silent(&it.name) && overview.status.is_unwatched(it.name.as_str());
    if overview.serving().is_none_or(is_dead) {
        let finding = findings.error("no promoted node is known to take writes");
        let is_stuck = overview.status.has_quorum && !may_end_by_itself(overview, &facts.published);
        // A server that exits in its promotion has the data. What it lacks is a cure for that.
        let has_exited = |(failure, kind): &(FailedAction, ReasonKind)| {
            *kind == ReasonKind::ServerExited && failure.action == "promote"
        };
        if is_stuck
            && !facts.reason_kinds.iter().any(has_exited)
            && Loss::plan(overview, &facts.published, &facts.reachability, None).is_ok()
        {
            let condition = "the missing data is gone for good (it shows the price, and asks)";
            finding.last_resort(condition, facts.own("accept-loss"));
        }
        finding.see(facts.own("explain"));
    }
    Ok(())
}

pub(super) fn stopped_dependent(facts: &ClusterFacts, findings: &mut FindingList) -> Checked {
    facts.require_status()?;
    only_if(facts.overview.leader().is_some())?;
    if let Some(id) = facts.overview.stopped_followers().pop() {
        explain_stop(facts, id, &format!("{id} does not run, so clients may not reach the database"), findings);
    }
    Ok(())
}

pub(super) fn broken_fence_device(facts: &ClusterFacts, findings: &mut FindingList) -> Checked {
    let status = &facts.overview.status;
    only_if(status.has_fencing)?;
    if let Some(id) = status.broken_devices.first() {
        let effect = format!("the fence device {id} is disabled or has failed, and a failover may need it");
        explain_stop(facts, id, &effect, findings);
    }
    Ok(())
}

/// Enters the error that another resource does not run, with the failure that has stopped it if one is listed.
pub(super) fn explain_stop(facts: &ClusterFacts, id: &str, effect: &str, findings: &mut FindingList) {
    match facts.overview.status.failures.iter().rfind(|failure| failure.resource == id) {
        Some(failure @ FailedAction { action, node, reason, .. }) => {
            findings.error(format!("{effect}: its {action} failed on {node}: {reason}")).cure(cures::clean_up(failure));
        }
        None => {
            let finding = findings.error(effect);
            finding.last_resort("it is disabled or banned, and nobody wants that any more", cures::enable(id));
            finding.see(format!("crm_resource --why -r {}", for_shell(id)));
        }
    }
}

pub(super) fn commits(facts: &ClusterFacts, findings: &mut FindingList) -> Checked {
    facts.require_status()?;
    let Some(primary) = facts.overview.leader() else { return only_if(false) };
    let (grade, what) = if facts.overview.commits_wait(primary) {
        (Grade::Error, "they wait for the standbys in synchronous_standby_names")
    } else if primary.shows(&Activity::NotInSync) {
        (Grade::Warning, "not in sync")
    } else if primary.shows(&Activity::SyncFails)
        && facts.parameters.sync() == Ok(None)
        && !commits::are_managed(&facts.overview)
    {
        return asynchronous_unasked(facts, primary, findings);
    } else if primary.shows(&Activity::SyncFails) {
        (Grade::Warning, "sync fails")
    } else {
        return Ok(());
    };
    let cause = with_reason(facts, primary, format!("synchronous commits on {}: {what}", primary.name));
    let finding = findings.add(grade, cause).on(&primary.name);
    let condition = "no standby can be brought back, and commits may be on one node alone";
    match (grade, commits::mode(&facts.overview)) {
        (Grade::Error, Ok(SyncMode::Strict)) => {
            finding.last_resort(condition, cures::set_parameter(facts, "sync", "on"));
        }
        (Grade::Error, Ok(SyncMode::Off)) => {
            let command = cures::alter_system(facts, "synchronous_standby_names", "");
            finding.last_resort_on(&primary.name, condition, command);
        }
        (Grade::Error, Ok(SyncMode::On)) => {
            if let Some(absent) = absent_majority(facts) {
                let command = facts.own(&format!("node remove {}", listed(absent.iter().copied(), " ")));
                finding.last_resort(format!("{} are gone for good", listed(absent, " and ")), command);
            }
        }
        _ => {}
    }
    finding.see(cures::agents_log(facts));
    Ok(())
}

/// PostgreSQL and the agent know a standby only by its `application_name`.
pub(super) fn shared_names(facts: &ClusterFacts, findings: &mut FindingList) -> Checked {
    const RECEIVERS: &str = "SELECT application_name, client_addr, usename, backend_start FROM pg_stat_replication";
    facts.require_status()?;
    let Some(primary) = facts.overview.leader().map(|it| &it.name) else { return only_if(false) };
    let names = facts.overview.server(primary).map_or(&[][..], |server| &server.shared_names);
    for Member { name, .. } in &facts.overview.status.members {
        if names.iter().any(|shared| name.is_named(shared)) {
            let cause = format!(
                "two WAL receivers of {primary} are named {name}, so the other one may be taken for that node; give it \
                 another application_name"
            );
            findings.warn(cause).on(primary).see(cures::psql(facts, &[RECEIVERS]));
        }
    }
    Ok(())
}

/// The default could not take effect, and nobody has chosen to do without it.
fn asynchronous_unasked(facts: &ClusterFacts, primary: &Member, findings: &mut FindingList) -> Checked {
    let cause = with_reason(facts, primary, format!("synchronous commits on {}: sync fails", primary.name));
    let finding = findings.error(cause).on(&primary.name);
    finding.last_resort("a failover may lose the last commits", cures::set_parameter(facts, "sync", "off"));
    finding.see(cures::agents_log(facts));
    Ok(())
}

/// Only these keep a primary with `sync=on` and a forced quorum from going on alone: they could elect without it.
fn absent_majority(facts: &ClusterFacts) -> Option<Vec<&NodeName>> {
    let members = facts.overview.status.members.iter().filter(|it| !it.is_remote);
    let absent: Vec<_> = members.clone().filter(|it| it.presence == Presence::Offline).map(|it| &it.name).collect();
    (absent.len() * 2 > members.count()).then_some(absent)
}

pub(super) fn zones(facts: &ClusterFacts, findings: &mut FindingList) -> Checked {
    let (Some(zones), Some(primary)) = (&facts.zones, facts.overview.leader()) else { return only_if(false) };
    if let Some(complaint) = zones.complaint(&primary.name, facts.overview.records.sync_record.present()) {
        findings.warn(complaint);
    }
    Ok(())
}

/// No cure is offered: removing an entry can allow a promotion that loses data.
pub(super) fn records(facts: &ClusterFacts, findings: &mut FindingList) -> Checked {
    let records = &facts.overview.records;
    for (entry, why) in &records.unreadable {
        findings
            .warn(format!("{entry} {why}, so this node is not promoted; upgrade pgbaton here"))
            .in_doctor(Grade::Error)
            .about_all_nodes()
            .see("man pgbaton-upgrades");
    }
    if let Recorded::Unreadable(text) = &records.sync_record {
        findings
            .warn(format!(
                "the record of synchronous commits cannot be read ('{text}'), so nobody is promoted; a running primary \
                 replaces it"
            ))
            .in_doctor(Grade::Error)
            .see("man pgbaton-sync");
    }
    for text in &facts.published.damaged {
        findings.warn(damage(text)).see("man pgbaton-troubleshooting");
    }
    // No election depends on the rest.
    for text in &facts.configuration.damaged {
        findings.normal(damage(text)).in_doctor(Grade::Warning);
    }
    Ok(())
}

fn damage(text: &str) -> String {
    format!("{text}; a primary rewrites its own entries, correct others with crm_attribute")
}
