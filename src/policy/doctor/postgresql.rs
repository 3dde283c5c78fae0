//! The settings and statistics of all servers.

use std::time::Duration;

use super::facts::{get, major};
use crate::policy::clients::listening;
use crate::policy::findings::cures::{listen_everywhere_now, set_parameter};
use crate::policy::findings::facts::ClusterFacts;
use crate::policy::findings::finding::{Checked, FindingList, Grade, only_if};
use crate::policy::lifecycle::raised::SIZES;
use crate::policy::overview::commits;
use crate::policy::overview::definition::Pairs;
use crate::policy::slots::plan::{BOUNDED_FROM, advice};
use crate::policy::sync::checks::{advice_on_retry, advice_on_status, warning_of_commit};
use crate::types::{Follow, NodeName, Rank, Rejoin, Role, SlotName, UseSlots, excerpt, parse_span};

pub fn versions(facts: &ClusterFacts, findings: &mut FindingList) -> Checked {
    let groups = facts.grouped("version", findings);
    let all = in_words(&groups);
    if groups.windows(2).any(|pair| major(pair[0].0) != major(pair[1].0)) {
        findings.error(format!("PostgreSQL is {all}, which cannot replicate; install one major version everywhere"));
    } else if groups.len() > 1 {
        findings.warn(format!("PostgreSQL is {all}; upgrade the older packages and restart those instances"));
    }
    Ok(())
}

/// The running values count. A server keeps its addresses when it is promoted.
pub fn listen_addresses(facts: &ClusterFacts, findings: &mut FindingList) -> Checked {
    let (overview, addresses) = (&facts.overview, facts.addresses_of_database());
    for member in overview.status.members.iter().filter(|member| overview.is_expected(member)) {
        let node = &member.name;
        let Some(list) = overview.server(node).and_then(|server| server.listens_on.as_deref()) else { continue };
        let Some(lack) = listening::lack(list, &addresses, facts.binds_nonlocal) else { continue };
        let is_primary = overview.role(member) == Some(Role::Primary);
        // The issue not-listening tells of that.
        if is_primary && !facts.closed.is_empty() {
            continue;
        }
        let when = if is_primary { "after its next start" } else { "as the primary" };
        findings
            .error(format!("{when} nobody could reach {node}{lack}: its listen_addresses is '{}'", excerpt(list)))
            .about(node)
            .on(node)
            .cure(listen_everywhere_now(facts, node, overview.role(member)));
    }
    facts.note_silent_servers(findings);
    Ok(())
}

pub fn standby_settings(facts: &ClusterFacts, findings: &mut FindingList) -> Checked {
    for name in SIZES {
        let groups = facts.grouped(name, findings);
        let numbers = || groups.iter().filter_map(|(value, _)| value.parse::<u32>().ok());
        let Some(highest) = numbers().max().filter(|_| groups.len() > 1) else { continue };
        let of_primary = facts.primary(name).ok().and_then(|(_, answer)| get(answer, name).parse().ok());
        let (grade, when) =
            if numbers().min() < of_primary { (Grade::Error, "") } else { (Grade::Warning, "after a failover ") };
        let all = in_words(&groups);
        let values = facts.values(name, findings);
        let too_high = above_another_standby(facts, &values);
        let is_pending = |node: &NodeName| {
            facts.overview.status.member(node.as_str()).is_some_and(|it| facts.published.pending(it).contains(&name))
        };
        let is_being_lowered = values.iter().all(|(node, value)| value.parse() != Ok(highest) || is_pending(node));
        let finding =
            findings.add(grade, format!("{name} is {all}: {when}a standby with less than the primary stops replaying"));
        too_high.iter().for_each(|node| _ = finding.about(node));
        let restart = format!("{} restart --pending", facts.program);
        if is_being_lowered {
            finding.cure(restart);
        } else {
            finding.cure(format!("{} && {restart}", facts.set(name, &highest.to_string())));
        }
    }
    Ok(())
}

/// The nodes whose promotion would stop the replay on another. A demoted primary starts with the higher value anyway.
fn above_another_standby(facts: &ClusterFacts, values: &[(&NodeName, &str)]) -> Vec<NodeName> {
    let primary = facts.overview.primary().map(|member| &member.name);
    let standbys = values.iter().filter(|(node, _)| Some(*node) != primary);
    let numbers = standbys.filter_map(|(node, value)| Some((*node, value.parse::<u32>().ok()?)));
    let lowest = numbers.clone().map(|(_, number)| number).min();
    numbers.filter(|(_, number)| Some(*number) > lowest).map(|(node, _)| node.clone()).collect()
}

pub fn rewindable(facts: &ClusterFacts, findings: &mut FindingList) -> Checked {
    only_if(facts.parameters.rejoin() != Ok(Rejoin::None))?;
    let hints = facts.values("wal_log_hints", findings);
    for (node, checksums) in facts.values("data_checksums", findings) {
        if checksums == "off" && hints.contains(&(node, "off")) {
            let cause = format!("{node} has neither data checksums nor wal_log_hints, so it cannot be rewound");
            if facts.parameters.start_opts.replace('-', "_").contains("wal_log_hints") {
                findings.warn(format!("{cause}; remove wal_log_hints from start_opts, and let the cluster restart it"));
            } else {
                findings
                    .warn(format!("{cause} until the agent has started it"))
                    .cure(facts.own(&format!("restart {node}")));
            }
        }
    }
    if let groups @ [_, _] = &facts.grouped("data_checksums", findings)[..] {
        findings.warn(format!(
            "data_checksums is {}, and a node without cannot be rewound from one with them; stop it and run \
             pg_checksums --enable",
            in_words(groups)
        ));
    }
    if let Some(nodes) = facts.nodes_with("full_page_writes", "off", findings) {
        findings
            .warn(format!("full_page_writes is off on {nodes}: no node can be rewound from there"))
            .cure(facts.set("full_page_writes", "on"));
    }
    Ok(())
}

pub fn fsync(facts: &ClusterFacts, findings: &mut FindingList) -> Checked {
    if let Some(nodes) = facts.nodes_with("fsync", "off", findings) {
        findings.error(format!(
            "fsync is off on {nodes}: fencing cuts the power, which may corrupt the data there and lose commits; remove \
             that setting from the node's own files, and reload"
        ));
    }
    Ok(())
}

pub fn slot_bound(facts: &ClusterFacts, findings: &mut FindingList) -> Checked {
    const NAME: &str = "max_slot_wal_keep_size";
    let wish = facts.parameters.slots().unwrap_or(UseSlots::No);
    only_if(wish != UseSlots::No)?;
    let oldest = facts.values("version", findings).iter().map(|(_, version)| major(version)).min();
    let Some((version, text)) = oldest.and_then(|it| Some((it, advice(wish, it, false)?))) else { return Ok(()) };
    if version < BOUNDED_FROM {
        findings.note(text);
    } else if let Some(nodes) = facts.nodes_with(NAME, "-1", findings) {
        let slots = facts.values("slots", findings);
        let found = format!("on {nodes} {text}; the size must fit the WAL volume");
        match slots.iter().find(|(_, names)| !names.is_empty()) {
            None if slots.len() == facts.servers.len() => findings.warn(found).cure(facts.set(NAME, "10GB")),
            used => {
                let names = used.map(|(node, names)| format!(" ({node} has {names})")).unwrap_or_default();
                findings.warn(format!("{found}, and any slot that is further behind is lost for good{names}"));
            }
        }
    }
    Ok(())
}

/// The agent creates only its own slots on the other nodes.
pub fn slot_name(facts: &ClusterFacts, findings: &mut FindingList) -> Checked {
    let named = facts.values("primary_slot_name", findings).into_iter();
    for (node, name) in named.filter(|(_, name)| !name.is_empty() && SlotName::recognized(name).is_none()) {
        let lacks = |(other, slots): &(&NodeName, &str)| *other != node && slots.split(", ").all(|slot| slot != name);
        let others: Vec<_> =
            facts.values("slots", findings).into_iter().filter(lacks).map(|(other, _)| other).collect();
        if let Some(other) = others.first() {
            let finding = findings.error(format!(
                "{node} cannot stream from {other}, which lacks its slot {name}; clear primary_slot_name on {node}, \
                 and drop that slot where it exists"
            ));
            others.iter().for_each(|other| _ = finding.about(other));
        }
    }
    Ok(())
}

pub fn archiver(facts: &ClusterFacts, findings: &mut FindingList) -> Checked {
    let modes = facts.grouped("archive_mode", findings);
    if modes.len() > 1 && modes.iter().any(|(mode, _)| *mode == "off") {
        let all = in_words(&modes);
        let values = facts.values("archive_mode", findings);
        let finding = findings
            .warn(format!("archive_mode is {all}: a failover leaves a gap in the archive; configure all nodes alike"));
        values.iter().filter(|(_, mode)| *mode == "off").for_each(|(node, _)| _ = finding.about(node));
    }
    let has_command = |(_, answer): &(_, Result<Pairs, _>)| answer.as_ref().is_ok_and(|it| get(it, "restores") == "t");
    if facts.servers.iter().any(has_command)
        && let Some(nodes) = facts.nodes_with("restores", "f", findings)
    {
        findings.warn(format!(
            "restore_command is not set on {nodes}, unlike on the other nodes: no rewind, restore or standby there \
                 can use the archive; share the others' with pgbaton settings set"
        ));
    }
    for (node, file) in facts.values("unarchived", findings).into_iter().filter(|(_, file)| !file.is_empty()) {
        findings.error(format!(
            "{node} fails to archive {file}, so WAL piles up and backups lack it; see the server's log, and mend the \
             archive or archive_command"
        ));
    }
    Ok(())
}

pub fn sync_standbys(facts: &ClusterFacts, findings: &mut FindingList) -> Checked {
    let Some(wish) = commits::wish(&facts.overview) else { return only_if(false) };
    let may_confirm =
        facts.servers.iter().filter(|(node, _)| facts.overview.records.ranks.get(node) != Some(&Rank::Excluded));
    let (wanted, possible) = (wish.standbys, may_confirm.count().saturating_sub(1));
    if wanted > possible {
        let (grade, harm) =
            if wish.is_strict { (Grade::Error, "wait for ever") } else { (Grade::Warning, "have fewer copies") };
        let found = format!("sync_standbys is {wanted}, and only {possible} may confirm: commits {harm}");
        match possible {
            0 => _ = findings.add(grade, found + "; add a node"),
            _ => findings.add(grade, found).cure(set_parameter(facts, "sync_standbys", &possible.to_string())),
        }
    }
    Ok(())
}

pub fn sync_commit(facts: &ClusterFacts, findings: &mut FindingList) -> Checked {
    const NAME: &str = "synchronous_commit";
    only_if(commits::are_managed(&facts.overview))?;
    let of_primary = facts.primary(NAME).map(|(_, answer)| get(answer, NAME)).ok();
    let values = facts.values(NAME, findings);
    for (value, nodes) in facts.grouped(NAME, findings) {
        let Some(text) = warning_of_commit(value, &format!("on {nodes}")) else { continue };
        let finding = findings.error(text);
        // A switchover makes nothing worse if the primary has that value too.
        if of_primary != Some(value) {
            values.iter().filter(|(_, its)| *its == value).for_each(|(node, _)| _ = finding.about(node));
        }
        finding.cure(facts.set(NAME, "on"));
    }
    // That names the values of roles and databases, and would repeat the server's.
    let is_told = findings.0.iter().any(|finding| finding.grade == Grade::Error);
    if let Some(text) = facts.local.as_ref()?.commits.as_ref()?.as_ref().filter(|_| !is_told) {
        findings.warn(text);
    }
    Ok(())
}

pub fn sync_intervals(facts: &ClusterFacts, findings: &mut FindingList) -> Checked {
    only_if(commits::are_managed(&facts.overview) && facts.parameters.follow() == Ok(Follow::Conninfo))?;
    let mut check = |name: &str, wanted: &str, advice: fn(Duration) -> Option<String>| {
        for (value, nodes) in facts.grouped(name, findings) {
            if let Some(text) = parse_span(value).and_then(advice) {
                findings.warn(format!("on {nodes} {text}")).cure(facts.set(name, wanted));
            }
        }
    };
    check("wal_retrieve_retry_interval", "500ms", |time| advice_on_retry(time.as_millis().try_into().ok()?));
    check("wal_receiver_status_interval", "1s", |time| advice_on_status(time.as_secs()));
    Ok(())
}

/// Elsewhere PostgreSQL's own restart does no harm: only the gate makes a promotion safer than that.
pub fn restart_after_crash(facts: &ClusterFacts, findings: &mut FindingList) -> Checked {
    const NAME: &str = "restart_after_crash";
    only_if(commits::are_managed(&facts.overview) && facts.parameters.follow() == Ok(Follow::Promoted))?;
    if let Some(nodes) = facts.nodes_with(NAME, "on", findings) {
        findings
            .warn(format!("{NAME} is enabled on {nodes}: a backend's crash makes unreplicated commits visible"))
            .cure(facts.set(NAME, "off"));
    }
    Ok(())
}

/// `100 on srv1, srv2 and 200 on srv3`
fn in_words(groups: &[(&str, String)]) -> String {
    let phrase =
        |(value, nodes): &(&str, String)| format!("{} on {nodes}", if *value == "on" { "enabled" } else { value });
    groups.iter().map(phrase).collect::<Vec<_>>().join(" and ")
}
