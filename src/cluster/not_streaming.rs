//! The heartbeat of a standby that has not streamed for long: the private attribute `pgbaton-<resource>-not-streaming`.
//! Only a change of its value means anything, so it is never withdrawn.

use std::collections::BTreeMap;

use super::{Cluster, ClusterError, attributes, complete};
use crate::sys::{Deadline, ms_since_boot};
use crate::types::NodeName;

/// The last heartbeat of each such standby.
///
/// # Errors
/// When the attribute daemon does not answer.
pub fn heartbeats(cluster: &Cluster, deadline: Deadline) -> Result<BTreeMap<NodeName, String>, ClusterError> {
    attributes::by_node(&name(cluster), deadline)
}

/// Publishes a new heartbeat of this node.
///
/// # Errors
/// When the attribute daemon does not accept it.
pub fn publish(cluster: &Cluster, deadline: Deadline) -> Result<(), ClusterError> {
    let beat = ms_since_boot().to_string();
    complete(attributes::begin_writing(cluster, &name(cluster), Some(&beat), None, true), deadline)
}

fn name(cluster: &Cluster) -> String {
    format!("pgbaton-{}-not-streaming", cluster.resource)
}
