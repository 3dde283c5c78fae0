//! Corosync's timing, votes and links.

use std::time::Duration;

use super::facts::get;
use super::fencing::before_a_quorum_device;
use crate::policy::findings::cures::{set_meta, set_property};
use crate::policy::findings::facts::ClusterFacts;
use crate::policy::findings::finding::{Checked, FindingList, Skip, only_if};
use crate::policy::overview::definition::Pairs;
use crate::types::{pacemaker_interval, span};

/// Corosync's default `token` from version 3.1 on, and the shortest that was tried, in milliseconds.
const DEFAULT_TOKEN: u32 = 3000;
const SHORT_TOKEN: u32 = 1000;

/// A node is given up after the token timeout and the consensus timeout. Both grow with the number of nodes.
pub fn token(facts: &ClusterFacts, findings: &mut FindingList) -> Checked {
    let keys = &facts.corosync.as_ref()?.keys;
    let number = |name| get(keys, name).parse::<u32>().ok();
    let timeouts = number("runtime.config.totem.token").zip(number("runtime.config.totem.consensus"));
    let (token, consensus) = timeouts.ok_or_else(|| Skip::Unknown("Corosync does not show its token".to_owned()))?;
    let configured = number("totem.token").unwrap_or(DEFAULT_TOKEN.min(token));
    if configured > SHORT_TOKEN {
        let short = token.saturating_sub(configured) + SHORT_TOKEN;
        let cost = |token: u32, consensus: u32| span(Duration::from_millis(u64::from(token) + u64::from(consensus)));
        let (now, then) = (cost(token, consensus), cost(short, short / 5 * 6));
        // crmsh writes a fixed value, which would not follow the token.
        let reset = if keys.contains_key("totem.consensus") { " consensus=" } else { "" };
        findings
            .note(format!(
                "with token={configured} a lost node costs {now} before it is even fenced; with token={SHORT_TOKEN} \
                 that is {then}, but a node that stalls for so long is fenced too"
            ))
            .cure(format!("pcs cluster config update totem token={SHORT_TOKEN}{reset}"));
    }
    Ok(())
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
