//! Can the cluster do without any one of its zones?

use crate::policy::findings::facts::ClusterFacts;
use crate::policy::findings::finding::{Checked, FindingList, Grade, Skip, only_if};
use crate::policy::overview::commits;
use crate::policy::sync::target::Wish;
use crate::policy::sync::zones::Zones;
use crate::types::{NodeName, Rank, excerpt, listed};

pub fn sync_zone(facts: &ClusterFacts, findings: &mut FindingList) -> Checked {
    only_if(!facts.parameters.sync_zone.is_empty())?;
    let Some(wish) = commits::wish(&facts.overview) else {
        findings.warn("sync_zone has no effect without sync=on or sync=strict");
        return Ok(());
    };
    let zones = facts.zones.as_ref().ok_or_else(|| Skip::Unknown("the zones were not read".to_owned()))?;
    standbys(facts, zones, &wish, findings);
    quorum(facts, zones, findings)
}

fn standbys(facts: &ClusterFacts, zones: &Zones, wish: &Wish, findings: &mut FindingList) {
    let (grade, harm) = match wish.is_strict {
        true => (Grade::Error, "wait for ever"),
        false => (Grade::Warning, "have too few copies in other zones"),
    };
    let overview = &facts.overview;
    let hosts = overview.status.members.iter().filter(|member| overview.is_expected(member));
    let (placed, lacking): (Vec<_>, Vec<_>) = hosts.map(|it| &it.name).partition(|node| zones.of(node).is_some());
    if !lacking.is_empty() {
        let (name, nodes) = (excerpt(zones.attribute()), listed(lacking, ", "));
        let cure = "set it with pcs node attribute";
        findings.add(grade, format!("the node attribute '{name}' is missing on {nodes}: commits there {harm}; {cure}"));
    }
    let able = placed.iter().filter(|node| overview.records.ranks.get(**node) != Some(&Rank::Excluded));
    let has_too_few = |node: &&NodeName| able.clone().filter(|it| zones.are_apart(node, it)).count() < wish.standbys;
    let (nodes, wanted) = (listed(placed.iter().copied().filter(has_too_few), ", "), wish.standbys);
    if !nodes.is_empty() {
        let found = format!("sync_standbys is {wanted}, and fewer nodes of other zones may confirm for {nodes}");
        findings.add(grade, format!("{found}: commits there {harm}; add a node, or correct the zones"));
    }
}

/// Assumes one vote for each node.
fn quorum(facts: &ClusterFacts, zones: &Zones, findings: &mut FindingList) -> Checked {
    let voters = &facts.overview.records.nodes;
    let all = || voters.iter().filter_map(|node| zones.of(node));
    let sizes = all().map(|zone| (all().filter(|other| other.eq_ignore_ascii_case(zone)).count(), zone));
    let Some((size, zone)) = sizes.max().filter(|(size, _)| 2 * size >= voters.len()) else { return Ok(()) };
    let keys = &facts.corosync.as_ref()?.keys;
    let is_tied = 2 * size == voters.len();
    let has = |key: &str, value: &str| keys.get(key).is_some_and(|found| found == value);
    let breaks_ties = keys.contains_key("quorum.device.model") || has("quorum.two_node", "1");
    if !(is_tied && breaks_ties || has("quorum.device.net.algorithm", "lms")) {
        let (zone, count) = (excerpt(zone), voters.len());
        findings.warn(format!(
            "zone '{zone}' has {size} of {count} nodes, so the others have no quorum without it; add votes in a third \
             place"
        ));
    }
    Ok(())
}
