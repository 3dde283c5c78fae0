//! Corosync's timing, votes and links.

use std::time::Duration;

use super::facts::{Corosync, get};
use super::fencing::before_a_quorum_device;
use crate::policy::findings::cures::{set_meta, set_property};
use crate::policy::findings::facts::ClusterFacts;
use crate::policy::findings::finding::{Checked, FindingList, Skip, only_if};
use crate::policy::overview::definition::Pairs;
use crate::policy::setup::corosync::Machine;
use crate::types::{is_true, pacemaker_interval, span};

/// Corosync's default `token` from version 3.1 on, in milliseconds.
const DEFAULT_TOKEN: u32 = 3000;

/// A node is given up after the token timeout and the consensus timeout. Both grow with the number of nodes. So they are
/// what a lost node costs, and the longest stall that a healthy one survives.
pub fn token(facts: &ClusterFacts, findings: &mut FindingList) -> Checked {
    let Corosync { keys, statistics, .. } = facts.corosync.as_ref()?;
    let number = |name| get(keys, name).parse::<u32>().ok();
    let timeouts = number("runtime.config.totem.token").zip(number("runtime.config.totem.consensus"));
    let (token, consensus) = timeouts.ok_or_else(|| Skip::Unknown("Corosync does not show its token".to_owned()))?;
    let configured = number("totem.token").unwrap_or(DEFAULT_TOKEN.min(token));
    let cost = |token: u32, consensus: u32| span(Duration::from_millis(u64::from(token) + u64::from(consensus)));
    let cost_with = |other: u32| {
        let token = token.saturating_sub(configured).saturating_add(other);
        cost(token, (token / 5).saturating_mul(6))
    };
    let (now, stall) = (cost(token, consensus), statistics.as_ref().ok().and_then(longest_stall));
    let for_stall = stall.map_or(0, |ms| ms.saturating_mul(2).div_ceil(1000).saturating_mul(1000));
    let (finding, better) = match (stall, facts.systemd.as_ref().map(|systemd| systemd.machine)) {
        (Some(ms), _) if for_stall > configured => {
            let stall = span(Duration::from_millis(ms.into()));
            (format!("Corosync has stalled here for {stall}, and a node that is silent for {now} is fenced"), for_stall)
        }
        // Google prescribes less than the other clouds.
        (_, Ok(machine)) if configured < machine.token().min(20_000) => {
            (format!("token={configured} is short for {machine}: a stall of {now} has it fenced"), machine.token())
        }
        // A token that somebody has set may be the cure for another node's stall.
        (None, Ok(machine @ Machine::Physical))
            if get(keys, "totem.token").is_empty() && configured > machine.token() =>
        {
            (
                format!("with token={configured} a lost node costs {now}, and Corosync has not stalled here"),
                machine.token(),
            )
        }
        _ => return Ok(()),
    };
    // crmsh writes a fixed value, which would not follow the token.
    let reset = if keys.contains_key("totem.consensus") { " consensus=" } else { "" };
    let cure = format!("pcs cluster config update totem token={better}{reset}");
    let finding = format!("{finding}; with token={better} a node is given up after {}", cost_with(better));
    if is_true(facts.property("have-watchdog")) && better > configured {
        findings.note(format!("{finding}; first lengthen SBD's delays, as under \"Timeouts\" in pgbaton-fencing(7)"));
    } else {
        findings.note(finding).cure(cure);
    }
    Ok(())
}

/// In milliseconds. Corosync records the last ten times that it was not scheduled for most of the token timeout.
fn longest_stall(statistics: &Pairs) -> Option<u32> {
    let delays = statistics.iter().filter(|(key, _)| key.starts_with("stats.schedmiss.") && key.ends_with(".delay"));
    delays.filter_map(|(_, ms)| ms.split('.').next()?.parse().ok()).max()
}

pub fn two_nodes(facts: &ClusterFacts, findings: &mut FindingList) -> Checked {
    only_if(facts.overview.status.members.iter().filter(|member| !member.is_remote).count() == 2)?;
    let keys = &facts.corosync.as_ref()?.keys;
    if keys.contains_key("quorum.device.model") {
        return Ok(());
    }
    if get(keys, "runtime.votequorum.two_node") != "1" {
        findings.error(format!(
            "two nodes have neither a quorum device nor two_node, so losing one can stop the other; add a device with \
             pcs quorum device add{}",
            before_a_quorum_device(facts)
        ));
    } else if !has_fence_delay(facts) {
        let resource = facts.resource();
        findings
            .warn("two nodes have neither a quorum device nor a fencing delay: when cut apart, each fences the other")
            .cure(format!(
                "{} && {}",
                set_meta(resource, "priority", "1"),
                set_property("priority-fencing-delay", "15s")
            ));
    }
    Ok(())
}

fn has_fence_delay(facts: &ClusterFacts) -> bool {
    let is_set = |value: &str| !value.is_empty() && pacemaker_interval(value) != Some(Duration::ZERO);
    let mut values = facts.configuration.devices.iter().flat_map(|device| &device.values);
    values.any(|(name, value)| name.contains("delay") && is_set(value))
        || (is_set(facts.property("priority-fencing-delay")) && is_set(facts.meta("priority")))
}

pub fn quorum_device(facts: &ClusterFacts, findings: &mut FindingList) -> Checked {
    let corosync = facts.corosync.as_ref()?;
    let keys = &corosync.keys;
    only_if(keys.contains_key("quorum.device.model"))?;
    if get(keys, "quorum.device.net.algorithm") == "lms" && get(keys, "quorum.wait_for_all") != "1" {
        findings.error(
            "with algorithm=lms, nodes that know nothing of the last primary can get quorum; stop the cluster and run \
             pcs quorum update wait_for_all=1",
        );
    }
    let wants = facts.systemd.as_ref().ok().and_then(|systemd| systemd.pacemaker.as_ref().ok()?.get("Wants"));
    if wants.is_some_and(|units| !units.contains("corosync-qdevice")) {
        findings
            .note("a start of Pacemaker by systemctl leaves the quorum device's client down")
            .cure("systemctl add-wants pacemaker.service corosync-qdevice.service");
    }
    if !*corosync.device_votes.as_ref()? {
        findings.error(format!(
            "the quorum device gives no vote; check corosync-qdevice here, and corosync-qnetd on {}",
            get(keys, "quorum.device.net.host")
        ));
    }
    Ok(())
}

pub fn links(facts: &ClusterFacts, findings: &mut FindingList) -> Checked {
    let corosync = facts.corosync.as_ref()?;
    let keys = &corosync.keys;
    if keys.keys().filter(|key| key.starts_with("nodelist.node.0.ring")).count() < 2 {
        findings.note(
            "Corosync has one link, and a node that loses it is fenced; unless it is bonded, see pcs cluster link add",
        );
        return Ok(());
    }
    let down = corosync.statistics.as_ref()?.iter().filter(|(_, value)| *value == "0");
    let down = down
        .filter_map(|(key, _)| key.strip_prefix("stats.knet.node")?.strip_suffix(".connected")?.split_once(".link"));
    for (id, link) in down.filter(|(id, _)| *id != get(keys, "runtime.votequorum.this_node_id")) {
        if get(keys, &format!("runtime.members.{id}.status")) == "joined" {
            findings.warn(format!("link {link} to {} is down; check that network", name_of(keys, id).unwrap_or(id)));
        }
    }
    Ok(())
}

fn name_of<'a>(keys: &'a Pairs, id: &str) -> Option<&'a str> {
    let entry = keys.iter().find_map(|(key, value)| key.strip_suffix(".nodeid").filter(|_| value == id))?;
    keys.get(&format!("{entry}.name")).map(String::as_str)
}
