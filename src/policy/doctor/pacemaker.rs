//! The clone, the cluster's properties, and the constraints.

use std::collections::BTreeSet;

use super::corosync::two_nodes;
use super::facts::Address;
use crate::policy::constraints;
use crate::policy::findings::cures::{modify, set_meta, set_parameter_of, set_property};
use crate::policy::findings::facts::ClusterFacts;
use crate::policy::findings::finding::{Checked, FindingList, Grade, only_if};
use crate::policy::settings::{advice_on_order, complaints_of_clone};
use crate::policy::setup::speed::{FOR_SPEED, Property};
use crate::types::{Follow, joined};
use crate::types::{excerpt, for_shell, is_false, is_true, pacemaker_interval, pacemaker_score};

pub fn clone(facts: &ClusterFacts, findings: &mut FindingList) -> Checked {
    let (resource, clone) = (facts.resource(), facts.overview.definition.clone.as_str());
    if resource == clone {
        findings.error(format!("{resource} is not cloned, so it runs as one standby")).cure(format!(
            "pcs resource promotable {resource} && pcs resource meta {resource}-clone notify=true interleave=true"
        ));
        return Ok(());
    }
    let is_promotable = is_true(facts.meta("promotable")) || facts.configuration.is_master;
    if !is_promotable {
        findings.error("the clone is not promotable, so there is no primary").cure(set_meta(
            clone,
            "promotable",
            "true",
        ));
    }
    let promoted_max = ["promoted-max", "master-max"].iter().find_map(|name| facts.meta(name).parse().ok());
    for (complaints, cure) in [
        (complaints_of_clone(true, Some(is_true(facts.meta("notify"))), None), set_meta(clone, "notify", "true")),
        (complaints_of_clone(true, None, promoted_max), set_meta(clone, "promoted-max", "1")),
    ] {
        for text in complaints {
            let finding = findings.error(text);
            // The agent would refuse the promotion, and the old primary would be gone by then.
            if is_promotable {
                finding.about_all_nodes();
            }
            finding.cure(&cure);
        }
    }
    if let Some(other) = facts.configuration.earlier_clone.as_ref().filter(|_| !is_true(facts.meta("interleave"))) {
        findings
            .warn(format!("the clone follows {other} without interleave: a node's return restarts the primary"))
            .cure(set_meta(clone, "interleave", "true"));
    }
    Ok(())
}

pub fn start_failure(facts: &ClusterFacts, findings: &mut FindingList) -> Checked {
    if !is_false(facts.property("start-failure-is-fatal")) {
        findings
            .warn("start-failure-is-fatal is true: one failed start keeps a node and its WAL out of the cluster")
            .cure(set_property("start-failure-is-fatal", "false"));
    }
    Ok(())
}

/// An administrator's own choice stays.
pub fn speed(facts: &ClusterFacts, findings: &mut FindingList) -> Checked {
    for Property { name, value, cost } in FOR_SPEED.into_iter().filter(|it| facts.property(it.name).is_empty()) {
        findings.note(format!("{name} is not set: {cost}")).cure(set_property(name, value));
    }
    for Address { id, lacks_for_ipv6, .. } in facts.configuration.addresses.iter().filter(|it| it.is_colocated) {
        if !lacks_for_ipv6.is_empty() {
            let names = lacks_for_ipv6.join(" and ");
            findings
                .note(format!(
                    "the IPv6 address {id} lacks {names}, so each move takes 2 s longer; the cure restarts it"
                ))
                .cure(joined(lacks_for_ipv6.iter().map(|name| set_parameter_of(id, name, "true")), " && "));
        }
    }
    Ok(())
}

/// Before 2.1.7 the scheduler adds the promotion score when it places an instance.
pub fn stickiness(facts: &ClusterFacts, findings: &mut FindingList) -> Checked {
    let numbers = facts.property("dc-version").split(['.', '-']).map_while(|number| number.parse::<u32>().ok());
    let version: Vec<_> = numbers.take(3).collect();
    only_if(!version.is_empty() && version[..] < [2, 1, 7][..])?;
    // The default for the instances of a clone.
    let stickiness = Some(facts.meta("resource-stickiness")).filter(|it| !it.is_empty()).unwrap_or("1");
    if pacemaker_score(stickiness) <= 1001 {
        findings
            .warn(format!(
                "resource-stickiness is {}, below the promotion scores: this Pacemaker may restart a healthy standby \
                 when it recovers the primary",
                excerpt(stickiness)
            ))
            .cure(set_meta(facts.resource(), "resource-stickiness", "2000"));
    }
    Ok(())
}

/// The oldest node is elected DC, and a DC refuses a node that is older than itself (`feature_set_compatible`).
pub fn versions(facts: &ClusterFacts, findings: &mut FindingList) -> Checked {
    // The third number does not matter for that.
    let relevant = |set: &[u32]| (set.first().copied(), set.get(1).copied());
    let newest = facts.feature_sets.iter().map(|(_, set)| relevant(set)).max();
    let older = facts.feature_sets.iter().filter(|(_, set)| Some(relevant(set)) < newest);
    let older: Vec<_> = older.map(|(node, _)| excerpt(node)).collect();
    if !older.is_empty() {
        findings.note(format!(
            "Pacemaker is older on {} than on other nodes, and the last such node cannot rejoin without the update; \
             finish that soon",
            older.join(", ")
        ));
    }
    Ok(())
}

pub fn managed_address(facts: &ClusterFacts, findings: &mut FindingList) -> Checked {
    for part in &facts.address_parts {
        if let Some((id, name)) = &part.unmanaged_by {
            findings
                .warn(format!("{} is unmanaged, so it would not follow the primary", part.id))
                .cure(format!("crm_resource -r {} --meta --delete-parameter {name}", for_shell(id)));
        }
    }
    Ok(())
}

pub fn thresholds(facts: &ClusterFacts, findings: &mut FindingList) -> Checked {
    let harm = match pacemaker_score(facts.meta("migration-threshold")) {
        1 => Some("1: a crashed primary is not restarted, although it may have the most WAL"),
        2..1_000_000 => None,
        _ => Some("unlimited: an instance that keeps failing is restarted for ever"),
    };
    let has_failed = facts.overview.status.failures.iter().any(|it| it.resource == facts.overview.definition.resource);
    match harm.map(|harm| format!("migration-threshold is {harm}")) {
        Some(text) if has_failed => {
            _ = findings.warn(text + "; clean up first, since old failures count against a limit")
        }
        Some(text) => findings.warn(text).cure(set_meta(facts.resource(), "migration-threshold", "5")),
        None => {}
    }
    let timeout = facts.meta("failure-timeout");
    let lack = match pacemaker_interval(timeout) {
        None if !timeout.is_empty() => Some(format!("Pacemaker cannot read failure-timeout={}", excerpt(timeout))),
        time => time.is_none_or(|time| time.as_secs() == 0).then(|| "there is no failure-timeout".to_owned()),
    };
    if let Some(lack) = lack {
        findings
            .warn(format!("{lack}: failures add up for ever, and a node does not return by itself"))
            .cure(set_meta(facts.resource(), "failure-timeout", "60s"));
    }
    Ok(())
}

pub fn orders(facts: &ClusterFacts, findings: &mut FindingList) -> Checked {
    for id in &facts.configuration.symmetrical_orders {
        findings.warn(advice_on_order(id)).cure(modify("rsc_order", id, "symmetrical", "false"));
    }
    for (id, has_score) in &facts.configuration.mandatory_orders {
        let (name, value) = if *has_score { ("score", "0") } else { ("kind", "Optional") };
        findings
            .warn(format!(
                "the order constraint {id} is mandatory: when Pacemaker plans anew after a demotion, the address stays \
                 on the old node"
            ))
            .cure(modify("rsc_order", id, name, value));
    }
    let is_the_primarys = |it: &&Address| it.is_colocated || it.after_promotion || is_upstream(facts, it);
    let mut addresses: Vec<_> = facts.configuration.addresses.iter().filter(is_the_primarys).collect();
    // One part speaks for its group, and the standbys' address has the gravest findings.
    addresses.sort_by_key(|it| !is_upstream(facts, it));
    let mut judged = BTreeSet::new();
    for address in addresses {
        let part = facts.all_address_parts.iter().find(|part| part.id == address.id);
        let whole = part.map_or(&address.id, |part| &part.whole);
        if judged.insert(whole) {
            missing_constraints(facts, address, whole, findings);
        }
        if part.is_some_and(|part| part.lacks_interface(&facts.all_address_parts)) {
            let (id, ip) = (&address.id, excerpt(&address.ip));
            findings.warn(format!(
                "{id} assigns {ip} to the machine, but no resource puts it on an interface, so clients may get no \
                 answer; add an IPaddr2 with ip={ip} after it in a group"
            ));
        }
    }
    Ok(())
}

fn is_upstream(facts: &ClusterFacts, address: &Address) -> bool {
    !address.ip.is_empty() && facts.is_upstream(&address.ip)
}

/// `id` is the address or its group.
fn missing_constraints(facts: &ClusterFacts, address: &Address, id: &str, findings: &mut FindingList) {
    let clone = facts.overview.definition.clone.as_str();
    if !address.is_colocated {
        // A chain or a set of colocations may do the same.
        let grade = if facts.overview.definition.concerns(&address.id) { Grade::Warning } else { Grade::Error };
        let finding = findings.add(grade, format!("no colocation keeps {id} directly with the primary"));
        if grade == Grade::Error && is_upstream(facts, address) {
            // The standbys' address would stay behind on the old primary's node.
            finding.about_all_nodes();
        }
        finding.cure(constraints::with_primary(id, clone, "INFINITY"));
    }
    if !address.after_promotion {
        findings
            .warn(format!("no order starts {id} after the promotion: clients reach a standby"))
            .cure(constraints::order(("promote", clone), ("start", id), "Mandatory"));
    }
    if !address.after_demotion {
        let harm = if facts.parameters.follow() == Ok(Follow::Promoted) {
            "its clients are not told that their server stops"
        } else {
            "standbys that stream through it miss the last WAL"
        };
        findings.warn(format!("no order stops {id} after the demotion: {harm}")).cure(constraints::order(
            ("demote", clone),
            ("stop", id),
            "Optional",
        ));
    }
}

pub fn quorum_policy(facts: &ClusterFacts, findings: &mut FindingList) -> Checked {
    if let policy @ ("ignore" | "freeze") = facts.property("no-quorum-policy").to_ascii_lowercase().as_str() {
        let grade = if policy == "ignore" { Grade::Error } else { Grade::Warning };
        let found = format!("no-quorum-policy is {policy}: a primary that is cut off goes on taking writes");
        match facts.overview.status.has_quorum && facts.passes(two_nodes) {
            true => findings.add(grade, found).cure(set_property("no-quorum-policy", "stop")),
            false => {
                _ = findings.add(grade, found + "; secure quorum first, or setting it to stop may stop the primary")
            }
        }
    }
    Ok(())
}
