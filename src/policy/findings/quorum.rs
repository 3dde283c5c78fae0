//! Quorum and fencing, without which Pacemaker promotes nobody. Where a machine is gone for good, only an administrator
//! can know that, so these findings have a last resort.

use super::facts::ClusterFacts;
use super::finding::{Checked, FindingList, Grade, only_if};
use crate::policy::overview::pacemaker::{Member, Presence};
use crate::policy::overview::votes::FailedFencing;
use crate::types::{NodeName, listed};

/// A part without quorum fences nobody, so there the node is merely away.
pub(super) fn unclean_nodes(facts: &ClusterFacts, findings: &mut FindingList) -> Checked {
    facts.require_status()?;
    only_if(facts.overview.status.has_quorum)?;
    for Member { name, .. } in facts.overview.status.members.iter().filter(|it| it.presence == Presence::Unclean) {
        let mut cause = format!("{name} is lost, and nothing is recovered until it is fenced");
        let failed = facts.failed_fencings.get(name);
        if let Some(FailedFencing { attempts, reason }) = failed {
            let times = if *attempts == 1 { "once".to_owned() } else { format!("{attempts} times") };
            let reason = reason.as_ref().map(|reason| format!(" ({reason})")).unwrap_or_default();
            cause += &format!("; that has failed {times}{reason}, so repair its fence device");
        }
        let finding = findings.error(cause).in_doctor(Grade::Warning).about(name);
        if failed.is_some() {
            finding.last_resort(is_off(&[name]), format!("stonith_admin --confirm {name}"));
            // Pacemaker gives up after `stonith-max-attempts`.
            finding.cure(format!("stonith_admin --reboot {name}"));
        } else {
            finding.see(format!("stonith_admin --history {name} --verbose"));
        }
    }
    Ok(())
}

/// Without that vote, two nodes need each other for quorum.
pub(super) fn device(facts: &ClusterFacts, findings: &mut FindingList) -> Checked {
    let (Some(device), Some(votes)) = (&facts.quorum_device, &facts.votes) else { return only_if(false) };
    let status = &facts.overview.status;
    let is_whole = status.members.iter().all(|it| it.is_remote || it.presence == Presence::Online);
    // The last resort of `no-quorum` leaves that behind. The device's client refuses to run beside such a node.
    if let Some((node, count)) = votes.of_heavy_nodes.iter().find(|(_, count)| *count > votes.spare) {
        let cause = format!("{node} has {count} votes, so no other node has quorum without it");
        if is_whole {
            findings.error(cause).cure("corosync-cfgtool -R");
        } else {
            findings.error(format!("{cause}; it needs them until the others are back")).see("man pgbaton-setup");
        }
        return Ok(());
    }
    let (grade, effect) = match votes.spare {
        0 => (Grade::Error, "the loss of any node costs the others their quorum"),
        _ => (Grade::Warning, "half of the nodes have no quorum"),
    };
    for node in &votes.without_client {
        let cause =
            format!("corosync-qdevice does not run on {node}, so the quorum device gives no vote, and {effect}");
        findings.add(grade, cause).on(node).cure("systemctl start corosync-qdevice");
    }
    if !votes.without_vote.is_empty() {
        let nodes = listed(&votes.without_vote, " and ");
        let finding = findings.add(grade, format!("the quorum device gives no vote to {nodes}, so {effect}"));
        finding.on.clone_from(&device.host);
        // A node that is away would miss the change.
        if is_whole {
            finding.last_resort("that machine is gone for good; then see pgbaton doctor", "pcs quorum device remove");
        }
        finding.cure("systemctl start corosync-qnetd");
    }
    Ok(())
}

pub(super) fn quorum(facts: &ClusterFacts, findings: &mut FindingList) -> Checked {
    facts.require_status()?;
    let status = &facts.overview.status;
    if status.has_quorum {
        return Ok(());
    }
    let finding = findings.error("this part of the cluster has no quorum; another part may have it, and a primary");
    let is_absent = |it: &&Member| !it.is_remote && matches!(it.presence, Presence::Offline | Presence::Unclean);
    let absent: Vec<_> = status.members.iter().filter(is_absent).map(|member| &member.name).collect();
    if let (Some(votes), false) = (&facts.votes, absent.is_empty()) {
        let command = if votes.waits_for_all {
            "corosync-cmapctl -s quorum.cancel_wait_for_all u8 1".to_owned()
        } else if facts.quorum_device.is_some() {
            // Corosync expects the device's vote whatever `-e` says, so this node gets more votes instead.
            format!("corosync-quorumtool -v {}", 1 + votes.missing)
        } else {
            format!("corosync-quorumtool -e {}", votes.present)
        };
        finding.last_resort(is_off(&absent), command);
    }
    finding.see("corosync-quorumtool -s");
    Ok(())
}

/// A node that runs after all would be a second primary.
fn is_off(nodes: &[&NodeName]) -> String {
    let verb = if nodes.len() == 1 { "is" } else { "are" };
    format!("you have made sure that {} {verb} powered off", listed(nodes.iter().copied(), " and "))
}
