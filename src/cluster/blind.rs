//! The heartbeat of a primary whose server refuses the agent's login: the private attribute `pgbaton-<resource>-blind`.

use std::collections::BTreeMap;

use super::{Cluster, ClusterError, attributes};
use crate::sys::{Deadline, Running};

/// The last heartbeat of each such primary, by node name. A value that has changed shows that the primary is alive.
///
/// # Errors
/// When the attribute daemon does not answer.
pub fn heartbeats(cluster: &Cluster, deadline: Deadline) -> Result<BTreeMap<String, String>, ClusterError> {
    let entries = attributes::by_node(&name(cluster), deadline)?;
    Ok(entries.into_iter().map(|(node, beat)| (node.to_string(), beat)).collect())
}

/// Starts publishing this node's heartbeat.
///
/// # Errors
/// When the tool cannot be started.
pub fn begin_publishing(cluster: &Cluster, beat: &str) -> Result<Running, ClusterError> {
    attributes::begin_writing(cluster, &name(cluster), Some(beat), None, true)
}

fn name(cluster: &Cluster) -> String {
    format!("pgbaton-{}-blind", cluster.resource)
}
