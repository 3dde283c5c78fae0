//! Whether a node's instance has run since the node joined the cluster: the private attribute `pgbaton-<resource>-here`.
//!
//! Like every private attribute, it disappears when the node leaves.

use super::{Cluster, ClusterError, attributes, complete};
use crate::sys::Deadline;
use crate::types::NodeName;

/// The nodes whose instance has been started, or has been seen streaming or promoted, since they joined the cluster.
///
/// # Errors
/// When the attribute daemon does not answer.
pub fn nodes(cluster: &Cluster, deadline: Deadline) -> Result<Vec<NodeName>, ClusterError> {
    Ok(attributes::read(&name(cluster), deadline)?.into_iter().map(|entry| entry.node).collect())
}

/// Adds this node to the [`nodes`].
///
/// # Errors
/// When the attribute daemon does not accept it.
pub fn publish(cluster: &Cluster, deadline: Deadline) -> Result<(), ClusterError> {
    complete(attributes::begin_writing(cluster, &name(cluster), Some("1"), None, true), deadline)
}

fn name(cluster: &Cluster) -> String {
    format!("pgbaton-{}-here", cluster.resource)
}
