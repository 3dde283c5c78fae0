//! What a node has kept aside: its permanent attribute `pgbaton-<resource>-kept`, which only that node writes.
//!
//! Entries are separated by `;`, newest first, each as `<name> <bytes or -> commits|no-commits`.

use super::cib::Cib;
use super::formats::{self, free_text};
use super::ledger::write_permanent;
use super::{Cluster, ClusterError, complete};
use crate::sys::Deadline;
use crate::types::{KeptAside, NodeName};

/// `keep_aside` usually allows far fewer, but the system user can make any number of such directories.
const MAX_ENTRIES: usize = 20;

/// Replaces a node's list. An unchanged one starts no transition.
///
/// # Errors
/// When the write fails.
pub fn publish(cluster: &Cluster, node: &NodeName, kept: &[KeptAside], deadline: Deadline) -> Result<(), ClusterError> {
    let text = (!kept.is_empty()).then(|| text(kept));
    complete(write_permanent(&name(cluster), node, text.as_deref()), deadline)
}

/// The lists of the nodes that have one, present or not; `None` for one that is damaged or in a newer format.
#[must_use]
pub fn of_nodes(cluster: &Cluster, cib: &Cib) -> Vec<(NodeName, Option<Vec<KeptAside>>)> {
    let (name, nodes) = (name(cluster), cib.node_attributes().into_iter());
    nodes.filter_map(|(node, attributes)| Some((node.parse().ok()?, parse(attributes.get(&name)?)))).collect()
}

fn name(cluster: &Cluster) -> String {
    format!("pgbaton-{}-kept", cluster.resource)
}

fn text(kept: &[KeptAside]) -> String {
    let entry = |kept: &KeptAside| {
        let bytes = kept.bytes.map_or_else(|| "-".to_owned(), |bytes| bytes.to_string());
        let commits = if kept.has_commits { "commits" } else { "no-commits" };
        format!("{} {bytes} {commits}", free_text(&kept.name).replace(' ', "?"))
    };
    kept.iter().take(MAX_ENTRIES).map(entry).collect::<Vec<_>>().join("; ")
}

fn parse(text: &str) -> Option<Vec<KeptAside>> {
    let entry = |text: &str| {
        let mut words = text.split_whitespace();
        let (name, bytes) = (free_text(words.next()?), words.next()?.parse().ok());
        Some(KeptAside { name, bytes, has_commits: words.next()? != "no-commits" })
    };
    formats::newer_version(text).is_none().then(|| text.split(';').map(entry).collect())?
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_list_is_written_as_it_was_read() {
        let list = "20261121T224002Z-7-4F-3000148 16777216 commits; 20261002T080041Z-3-0-0 - no-commits";
        let kept = parse(list).unwrap();
        assert_eq!(text(&kept), list);
        assert_eq!(kept[0].since().unwrap().plain(), "2026-11-21 22:40:02");
        assert_eq!((kept[0].fork().unwrap().end, kept[1].fork()), ("4F/3000148".parse().unwrap(), None));
        assert_eq!((parse("a typo"), parse(&format!("v2 {list}"))), (None, None));
    }
}
