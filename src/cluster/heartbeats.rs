//! Signs of life that an instance gives through the attribute daemon.
//!
//! # A primary
//!
//! The heartbeat of a primary whose server refuses the agent's login: the private attribute `pgbaton-<resource>-blind`.
//!
//! # A standby
//!
//! The heartbeat of a standby that has not streamed for long: the private attribute `pgbaton-<resource>-not-streaming`.
//! Only a change of its value means anything, so it is never withdrawn.
//!
//! # A started instance
//!
//! Whether a node's instance has run since the node joined the cluster: the private attribute `pgbaton-<resource>-here`.
//!
//! Like every private attribute, it disappears when the node leaves.

use std::collections::BTreeMap;

use super::table::{BLIND, HERE, NOT_STREAMING};
use super::{Cluster, ClusterError, attributes, complete};
use crate::sys::{Deadline, Running, ms_since_boot};
use crate::types::NodeName;

/// The last heartbeat of each such primary, by node name. A value that has changed shows that the primary is alive.
pub fn of_primaries(cluster: &Cluster, deadline: Deadline) -> Result<BTreeMap<String, String>, ClusterError> {
    let entries = attributes::values(cluster, &BLIND, deadline)?;
    Ok(entries.into_iter().map(|(node, beat)| (node.to_string(), beat)).collect())
}

/// Starts publishing this node's heartbeat.
pub fn begin_publishing_as_primary(cluster: &Cluster, beat: &str) -> Result<Running, ClusterError> {
    attributes::begin_setting_text(cluster, &BLIND, Some(beat), None)
}

/// The last heartbeat of each such standby.
pub fn of_standbys(cluster: &Cluster, deadline: Deadline) -> Result<BTreeMap<NodeName, String>, ClusterError> {
    Ok(attributes::values(cluster, &NOT_STREAMING, deadline)?.into_iter().collect())
}

/// Publishes a new heartbeat of this node.
pub fn publish_as_standby(cluster: &Cluster, deadline: Deadline) -> Result<(), ClusterError> {
    let beat = ms_since_boot().to_string();
    complete(attributes::begin_setting(cluster, &NOT_STREAMING, Some(&beat), None), deadline)
}

/// The nodes whose instance has been started, or has been seen streaming or promoted, since they joined the cluster.
pub fn started_nodes(cluster: &Cluster, deadline: Deadline) -> Result<Vec<NodeName>, ClusterError> {
    Ok(attributes::values(cluster, &HERE, deadline)?.into_iter().map(|(node, _)| node).collect())
}

/// Adds this node to the [`started_nodes`].
pub fn publish_started(cluster: &Cluster, deadline: Deadline) -> Result<(), ClusterError> {
    complete(attributes::begin_setting_text(cluster, &HERE, Some("1"), None), deadline)
}
