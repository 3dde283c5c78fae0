//! Which settings would a failover change?

use std::collections::{BTreeMap, BTreeSet};

use super::facts::{Answers, get};
use crate::policy::findings::facts::ClusterFacts;
use crate::policy::findings::finding::{Checked, FindingList};
use crate::policy::lifecycle::raised::SIZES;
use crate::types::{NodeName, SharedSettings, joined, listed};

/// Nodes may differ on purpose, as a standby for reports does. So this is only a note.
pub fn between_nodes(facts: &ClusterFacts, findings: &mut FindingList) -> Checked {
    for (name, groups) in differences(&facts.servers) {
        let groups = joined(groups.iter().map(|nodes| listed(nodes.iter().copied(), ", ")), " and on ");
        findings.note(format!(
            "{name} differs on {groups}, so a failover may change it; unless that is meant, undo the ALTER SYSTEM or \
             the edit, and use {}",
            facts.own("settings set")
        ));
    }
    facts.note_silent_servers(findings);
    Ok(())
}

/// For each setting, the nodes that agree. A server hides some settings from the replication role; they are compared
/// only among the nodes that tell them.
fn differences(servers: &Answers) -> Vec<(&str, Vec<Vec<&NodeName>>)> {
    let mut configured = BTreeSet::new();
    let mut nodes_by_value: BTreeMap<&str, BTreeMap<&str, Vec<&NodeName>>> = BTreeMap::new();
    for (node, answer) in servers {
        let Ok(answer) = answer else { continue };
        configured.extend(get(answer, "configured_settings").split(' '));
        for (name, hash) in get(answer, "hashed_settings").split(' ').filter_map(|pair| pair.split_once('=')) {
            nodes_by_value.entry(name).or_default().entry(hash).or_default().push(node);
        }
    }
    let mut differences = Vec::new();
    for (name, values) in nodes_by_value {
        if values.len() > 1 && configured.contains(name) && is_compared(name) {
            let mut groups: Vec<_> = values.into_values().collect();
            groups.sort();
            differences.push((name, groups));
        }
    }
    differences
}

/// The agent sets `wal_keep_size` by the node's role, and the check `standby-settings` has the sizes.
fn is_compared(name: &str) -> bool {
    !SharedSettings::is_left_to_nodes(name)
        && !SIZES.contains(&name)
        && !["wal_keep_size", "cluster_name"].contains(&name)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::policy::overview::sample::node;

    #[test]
    fn only_what_a_file_sets_and_all_could_share_is_a_difference() {
        let answer = |hashed: &str, configured: &str| {
            let columns = [("hashed_settings", hashed), ("configured_settings", configured)];
            Ok(columns.into_iter().map(|(name, value)| (name.to_owned(), value.to_owned())).collect())
        };
        let servers = vec![
            (node("srv1"), answer("work_mem=1 port=1 in_hot_standby=0 hidden=1 max_connections=1", "port hidden")),
            (node("srv2"), answer("work_mem=2 port=2 in_hot_standby=1 max_connections=2", "work_mem max_connections")),
            (node("srv3"), answer("work_mem=1 port=3 in_hot_standby=1 max_connections=1", "port")),
        ];
        let [one, two, three] = ["srv1", "srv2", "srv3"].map(node);
        assert_eq!(differences(&servers), [("work_mem", vec![vec![&one, &three], vec![&two]])]);
    }
}
