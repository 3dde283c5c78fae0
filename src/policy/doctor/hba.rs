//! Whether all nodes admit the same clients.

use crate::policy::findings::facts::ClusterFacts;
use crate::policy::findings::finding::{Checked, FindingList};
use crate::types::{NodeName, listed};

pub fn alike(facts: &ClusterFacts, findings: &mut FindingList) -> Checked {
    facts.require_reports()?;
    let overview = &facts.overview;
    let mut groups: Vec<(u64, Vec<&NodeName>)> = Vec::new();
    for member in overview.status.members.iter().filter(|member| overview.is_expected(member)) {
        let node = &member.name;
        if member.role.is_none() {
            findings.unchecked(format!("{node} runs no server"));
            continue;
        }
        let Some(file) = facts.hba.get(node).and_then(|report| report.file) else {
            findings.unchecked(format!("the agent on {node} has not reported its pg_hba.conf"));
            continue;
        };
        match groups.iter_mut().find(|(other, _)| *other == file) {
            Some((_, nodes)) => nodes.push(node),
            None => groups.push((file, vec![node])),
        }
    }
    if groups.len() > 1 {
        let all: Vec<_> = groups.iter().map(|(_, nodes)| listed(nodes.iter().copied(), ", ")).collect();
        let finding = findings.warn(format!(
            "pg_hba.conf differs on {}, so a failover changes who is admitted; run {} where it is right",
            all.join(" and on "),
            facts.own("hba edit")
        ));
        let primary = overview.primary().map(|primary| &primary.name);
        let unlike_primary = groups.iter().filter(|(_, nodes)| primary.is_none_or(|it| !nodes.contains(&it)));
        for node in unlike_primary.flat_map(|(_, nodes)| nodes) {
            finding.about(node);
        }
    }
    Ok(())
}
