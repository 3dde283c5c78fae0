//! Whether every node can be fenced.

use std::time::Duration;

use super::facts::{Device, get};
use crate::policy::findings::cures::{add_operation, clean_up, set_parameter_of, set_property};
use crate::policy::findings::facts::ClusterFacts;
use crate::policy::findings::finding::{Checked, FindingList, Grade, Skip, only_if};
use crate::policy::overview::definition::DRILLED;
use crate::policy::overview::pacemaker::FailedAction;
use crate::policy::setup::fence_timeouts::{OF_PACEMAKER, REBOOT_TIMEOUT, reboot_timeout};
use crate::policy::setup::sbd::{LAST_REPORT, SBD_DEVICES, are_same_disks, wait_without_disks};
use crate::types::{is_true, listed, pacemaker_timeout, span};

/// The default of `SBD_WATCHDOG_TIMEOUT`.
const WATCHDOG: Duration = Duration::from_secs(5);

/// The default of `quorum.device.sync_timeout`.
const DEVICE_SYNC: Duration = Duration::from_secs(30);

pub const SOFTDOG: &str =
    "the watchdog is softdog, which resets nothing if the kernel hangs; prefer the hardware's or the hypervisor's";

pub fn enabled(facts: &ClusterFacts, findings: &mut FindingList) -> Checked {
    let name = name_in_use(facts, "fencing-enabled", "stonith-enabled");
    let found = format!("{name} is false: two primaries can take writes at once");
    match facts.overview.status.has_fencing {
        true => {}
        // Pacemaker would wait for ever for a node that it cannot fence.
        false if !facts.passes(devices) || !facts.passes(monitors) => {
            findings.error(format!("{found}; make sure that every node can be fenced, then set it to true"));
        }
        false => findings.error(found).cure(set_property(name, "true")),
    }
    Ok(())
}

pub fn devices(facts: &ClusterFacts, findings: &mut FindingList) -> Checked {
    for member in facts.overview.status.members.iter().filter(|it| !fences_by_watchdog(facts, it.name.as_str())) {
        let node = member.name.as_str();
        let real = facts.configuration.devices.iter().filter(|device| !device.is_watchdog);
        let answers: Vec<_> = real.map(|device| can_fence(device, node)).collect();
        if answers.contains(&Some(true)) {
            continue;
        }
        // A guest node is fenced by stopping its resource.
        if answers.contains(&None) || member.is_remote {
            findings.unchecked(format!("no device lists {node}; ask them with stonith_admin --list {node}"));
        } else {
            findings.error(format!(
                "no enabled device fences {node}, so nothing is recovered when it is lost; create or enable one with \
                 pcs stonith"
            ));
        }
    }
    Ok(())
}

/// `None` if only the device itself knows. See `target_list_type` in Pacemaker's fenced_commands.c.
fn can_fence(device: &Device, node: &str) -> Option<bool> {
    let lists = ["pcmk_host_list", "pcmk_host_map"].map(|name| get(&device.values, name));
    let mut names =
        lists.iter().flat_map(|list| list.split([' ', '\t', ',', ';'])).filter_map(|it| it.split([':', '=']).next());
    match get(&device.values, "pcmk_host_check") {
        "none" => Some(true),
        "" if lists == ["", ""] => None,
        "" | "static-list" => Some(names.any(|name| name.eq_ignore_ascii_case(node))),
        _ => None,
    }
}

/// SBD resets a node whose Pacemaker has ended. An administrator's own choice stays.
pub fn reaction(facts: &ClusterFacts, findings: &mut FindingList) -> Checked {
    let name = name_in_use(facts, "fencing-reaction", "fence-reaction");
    if facts.property(name).is_empty() && !is_true(facts.property("have-watchdog")) {
        findings
            .note(format!("{name} is not set: Pacemaker stays down on a fenced node that boots before it was missed"))
            .cure(set_property(name, "panic"));
    }
    Ok(())
}

pub fn monitors(facts: &ClusterFacts, findings: &mut FindingList) -> Checked {
    let (devices, status) = (&facts.configuration.devices, &facts.overview.status);
    only_if(!devices.is_empty())?;
    for Device { id, .. } in devices.iter().filter(|device| !device.is_monitored) {
        findings
            .warn(format!("{id} has no monitor: a defect shows only when the device is needed"))
            .cure(add_operation(id, "monitor", "60s", &[]));
    }
    facts.require_status()?;
    for Device { id, .. } in devices {
        for failure in status.failures.iter().filter(|it| it.resource == *id) {
            let FailedAction { action, node, reason, .. } = failure;
            let cause = format!("{action} of {id} failed on {node}: {reason}; remove the cause first");
            findings.error(cause).cure(clean_up(failure));
        }
        if !status.others.iter().any(|(other, node)| other == id && node.is_some()) {
            findings.unchecked(format!("{id} is not started anywhere"));
        }
    }
    Ok(())
}

/// An administrator's own `pcmk_reboot_timeout` stays.
pub fn timeouts(facts: &ClusterFacts, findings: &mut FindingList) -> Checked {
    let general = pacemaker_timeout(facts.property(name_in_use(facts, "fencing-timeout", "stonith-timeout")));
    let general = general.unwrap_or(Duration::from_secs(OF_PACEMAKER.into()));
    let ms = |name| facts.corosync.as_ref().ok().and_then(|it| get(&it.keys, name).parse::<u32>().ok()).unwrap_or(0);
    let [token, consensus] = ["runtime.config.totem.token", "runtime.config.totem.consensus"].map(ms).map(u64::from);
    let detection = Duration::from_millis(token + consensus);
    let is_sbd = |device: &Device| device.agent.ends_with("sbd") || device.is_watchdog;
    for device in facts.configuration.devices.iter().filter(|it| !it.values.contains_key(REBOOT_TIMEOUT) && !is_sbd(it))
    {
        let Device { id, agent, values, has_further_level, .. } = device;
        let Some(seconds) = reboot_timeout(agent, values, *has_further_level, detection) else { continue };
        let (needed, has) = (Duration::from_secs(seconds.into()), span(general));
        let finding = if *has_further_level && needed < general {
            findings.note(format!("if {id} does not answer, the next fencing level is tried only after {has}"))
        } else if needed > general {
            findings.warn(format!("{id} gets {has} to fence, and {agent} may need longer"))
        } else {
            continue;
        };
        finding.cure(set_parameter_of(id, REBOOT_TIMEOUT, &seconds.to_string()));
    }
    Ok(())
}

/// A device that answers its monitor may still be wired to another machine.
pub fn drills(facts: &ClusterFacts, findings: &mut FindingList) -> Checked {
    only_if(facts.overview.status.has_fencing)?;
    facts.require_status()?;
    let members = facts.overview.status.members.iter().filter(|it| it.role.is_some() && !it.is_remote);
    let never: Vec<_> = members.filter(|it| !it.attributes.contains_key(DRILLED)).map(|it| &it.name).collect();
    if !never.is_empty() {
        let (names, drill) = (listed(never, ", "), facts.own("drill NODE"));
        findings.note(format!("no drill has shown that fencing resets {names}; at a quiet time, run {drill} for each"));
    }
    Ok(())
}

/// Pacemaker takes a lost node for dead after `stonith-watchdog-timeout`, so its watchdog must have fired by then.
pub fn watchdog(facts: &ClusterFacts, findings: &mut FindingList) -> Checked {
    let (name, timeout) = (watchdog_property(facts), watchdog_timeout(facts));
    if !is_true(facts.property("have-watchdog")) {
        let value = timeout.ok_or(Skip::Inapplicable)?;
        findings
            .error(format!("{name} is {value} without SBD, and Pacemaker refuses to run so"))
            .cure(format!("crm_attribute --name {name} --delete"));
        return Ok(());
    }
    let sbd = facts.sbd.as_ref()?;
    if get(sbd, "SBD_WATCHDOG_DEV") == "/dev/null" {
        findings.error(
            "SBD_WATCHDOG_DEV=/dev/null turns the watchdog off, so a node that hangs counts as fenced and may go on; \
             name a watchdog, and restart the cluster on this node",
        );
    } else if facts.has_softdog {
        findings.note(SOFTDOG);
    }
    let is_elsewhere = |device: &&Device| {
        let disks = device.values.get("devices").filter(|_| device.id.starts_with(SBD_DEVICES));
        disks.is_some_and(|disks| !are_same_disks(disks, get(sbd, "SBD_DEVICE")))
    };
    for Device { id, .. } in facts.configuration.devices.iter().filter(is_elsewhere) {
        findings.error(format!(
            "{id} writes to other disks than SBD reads here, so it reports success and resets nothing; make its devices \
             and SBD_DEVICE the same"
        ));
    }
    if get(sbd, "SBD_DEVICE").is_empty() && get(&facts.corosync.as_ref()?.keys, "runtime.votequorum.two_node") == "1" {
        findings.add(
            if timeout.is_some() { Grade::Error } else { Grade::Warning },
            format!(
                "with two_node both halves of a split keep quorum, so SBD without a disk cannot fence; add a disk, or a \
                 quorum device{}",
                before_a_quorum_device(facts)
            ),
        );
        return Ok(());
    }
    let fires = pacemaker_timeout(get(sbd, "SBD_WATCHDOG_TIMEOUT")).unwrap_or(WATCHDOG);
    let (keys, has_disk) = (&facts.corosync.as_ref()?.keys, !get(sbd, "SBD_DEVICE").is_empty());
    let waits = get(keys, "quorum.device.sync_timeout").parse().map_or(DEVICE_SYNC, Duration::from_millis);
    if keys.contains_key("quorum.device.model") && fires <= waits {
        let harm = if has_disk {
            "all nodes are reset if the disks stall"
        } else {
            "a node may be reset for nothing or too late"
        };
        let (fires, waits, cure) = (span(fires), span(waits), outlast_device(facts, waits));
        findings.error(format!(
            "SBD_WATCHDOG_TIMEOUT is {fires}, but the quorum device may take {waits}, so {harm}; {cure}"
        ));
        return Ok(());
    }
    let (resets, enough) = (fires + Duration::from_secs(LAST_REPORT), wait_without_disks(fires.as_secs()));
    let (grade, harm) = match timeout.map(pacemaker_timeout) {
        None if has_disk => return Ok(()),
        None => (Grade::Warning, "SBD without a disk does not count as fencing"),
        Some(None) => (Grade::Warning, "that is safe only if all nodes have the same"),
        Some(Some(time)) if time <= resets => (Grade::Error, "a lost primary may still run when the next is promoted"),
        Some(Some(time)) if time.as_secs() < enough => (Grade::Warning, "that leaves little margin"),
        Some(Some(_)) => return Ok(()),
    };
    let value = timeout.unwrap_or("0");
    findings
        .add(grade, format!("{name} is {value} and SBD_WATCHDOG_TIMEOUT {}: {harm}", span(fires)))
        .cure(set_property(name, &enough.to_string()));
    Ok(())
}

/// The end of any advice to add a quorum device. Added under a short watchdog timeout, it can reset both nodes.
pub(super) fn before_a_quorum_device(facts: &ClusterFacts) -> String {
    if !is_true(facts.property("have-watchdog")) {
        return String::new();
    }
    format!(", but first {}", outlast_device(facts, DEVICE_SYNC))
}

/// The property comes first, so that Pacemaker never expects a reset before it happens. SBD reads its file and the disks'
/// headers only at a start.
fn outlast_device(facts: &ClusterFacts, waits: Duration) -> String {
    let (name, enough) = (watchdog_property(facts), waits.as_secs() + 5);
    if facts.sbd.as_ref().is_ok_and(|sbd| !get(sbd, "SBD_DEVICE").is_empty()) {
        return format!("give the disks a watchdog of {enough} s, as under \"Timeouts\" in pgbaton-fencing(7)");
    }
    format!("set {name} to {}, then SBD_WATCHDOG_TIMEOUT to {enough} on all nodes, and restart the cluster", 2 * enough)
}

/// Pacemaker 3.0.2 has renamed it.
fn watchdog_property(facts: &ClusterFacts) -> &'static str {
    name_in_use(facts, "fencing-watchdog-timeout", "stonith-watchdog-timeout")
}

/// A renamed property goes by its new name where that is set.
fn name_in_use(facts: &ClusterFacts, new: &'static str, old: &'static str) -> &'static str {
    if facts.property(new).is_empty() { old } else { new }
}

/// `None` if it is off.
fn watchdog_timeout(facts: &ClusterFacts) -> Option<&str> {
    Some(facts.property(watchdog_property(facts)))
        .filter(|it| !it.is_empty() && pacemaker_timeout(it) != Some(Duration::ZERO))
}

/// See `node_does_watchdog_fencing` in fenced_commands.c.
fn fences_by_watchdog(facts: &ClusterFacts, node: &str) -> bool {
    let excludes = |device: &Device| device.is_watchdog && can_fence(device, node) == Some(false);
    !facts.configuration.devices.iter().any(excludes)
        && is_true(facts.property("have-watchdog"))
        && watchdog_timeout(facts).is_some()
}
