//! The highest timeline number that a promotion was about to use: the private attribute `pgbaton-<resource>-reserved`.
//!
//! It is written on all voters, so it survives a primary that is lost before anybody has received its new timeline.

use std::collections::BTreeMap;

use super::formats::{self, unreadable_attribute};
use super::table::RESERVED;
use super::{Cluster, ClusterError, Entry, attributes};
use crate::sys::Deadline;
use crate::types::{NodeName, Timeline};

/// The highest reserved timeline on any node.
pub fn highest(cluster: &Cluster, deadline: Deadline) -> Result<Option<Timeline>, ClusterError> {
    let name = RESERVED.name(&cluster.resource);
    let mut highest = None;
    for Entry { node, value } in attributes::texts(cluster, &RESERVED, deadline)? {
        let timeline = formats::decode(cluster, &RESERVED, Some(&node), &value).transpose();
        highest = highest.max(timeline.map_err(|why| unreadable_attribute(&name, &node, why))?);
    }
    Ok(highest)
}

/// The timeline reserved on each node, which shows that the node took part in that promotion. Values that cannot be
/// read show nothing, and are left out.
pub fn by_node(cluster: &Cluster, deadline: Deadline) -> Result<BTreeMap<NodeName, Timeline>, ClusterError> {
    Ok(attributes::values(cluster, &RESERVED, deadline)?.into_iter().collect())
}

/// Reserves the timeline on these nodes, in parallel. One successful write is enough.
pub fn publish(
    cluster: &Cluster,
    timeline: Timeline,
    nodes: &[NodeName],
    deadline: Deadline,
) -> Result<(), ClusterError> {
    let results = attributes::set_on_each(cluster, &RESERVED, Some(&timeline), nodes, deadline);
    if results.iter().any(Result::is_ok) { Ok(()) } else { results.into_iter().collect() }
}
