//! The highest timeline number that a promotion was about to use: the private attribute `pgbaton-<resource>-reserved`.
//!
//! It is written on all voters, so it survives a primary that is lost before anybody has received its new timeline.

use std::collections::BTreeMap;

use super::formats::{self, unreadable_attribute};
use super::{Cluster, ClusterError, Entry, attributes};
use crate::sys::Deadline;
use crate::types::{NodeName, Timeline};

/// The highest reserved timeline on any node.
///
/// # Errors
/// When the attribute daemon does not answer, or one of the attributes is newer.
pub fn highest(cluster: &Cluster, deadline: Deadline) -> Result<Option<Timeline>, ClusterError> {
    let (name, mut highest) = (name(cluster), None);
    for entry in attributes::read(&name, deadline)? {
        let timeline = formats::read(cluster, &name, Some(&entry.node), &entry.value, parse).transpose();
        highest = highest.max(timeline.map_err(|why| unreadable_attribute(&name, &entry.node, why))?);
    }
    Ok(highest)
}

/// The timeline reserved on each node, which shows that the node took part in that promotion. Values that cannot be
/// read show nothing, and are left out.
///
/// # Errors
/// When the attribute daemon does not answer.
pub fn by_node(cluster: &Cluster, deadline: Deadline) -> Result<BTreeMap<NodeName, Timeline>, ClusterError> {
    let name = name(cluster);
    let reserved = |Entry { node, value }| {
        let timeline = formats::read_current(cluster, &name, Some(&node), &value, parse)?;
        Some((node, timeline))
    };
    Ok(attributes::read(&name, deadline)?.into_iter().filter_map(reserved).collect())
}

fn parse(text: &str) -> Option<Timeline> {
    text.parse().ok()
}

/// Reserves the timeline on these nodes, in parallel. One successful write is enough.
///
/// # Errors
/// When every write fails.
pub fn publish(
    cluster: &Cluster,
    timeline: Timeline,
    nodes: &[NodeName],
    deadline: Deadline,
) -> Result<(), ClusterError> {
    let results = attributes::write_private(cluster, &name(cluster), Some(&timeline.to_string()), nodes, deadline);
    if results.iter().any(Result::is_ok) { Ok(()) } else { results.into_iter().collect() }
}

fn name(cluster: &Cluster) -> String {
    format!("pgbaton-{}-reserved", cluster.resource)
}
