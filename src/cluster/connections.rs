//! The private attribute `pgbaton-<resource>-connections`: whom a node wakes when it gets a virtual address.
//!
//! It is set on the nodes that will read it, since the attributes of a lost node disappear.

use super::table::{CONNECTIONS, Codec};
use super::{Cluster, ClusterError, attributes};
use crate::policy::clients::connections::Connections;
use crate::sys::Deadline;
use crate::types::NodeName;

impl Codec for Connections {
    fn parse(text: &str) -> Option<Self> {
        Connections::from_text(text)
    }

    fn print(&self) -> String {
        self.to_string()
    }
}

/// Replaces the lists of these nodes.
pub fn give_to(
    cluster: &Cluster,
    nodes: &[NodeName],
    list: &Connections,
    deadline: Deadline,
) -> Result<(), ClusterError> {
    attributes::set_on_each(cluster, &CONNECTIONS, Some(list), nodes, deadline).into_iter().collect()
}

/// A node that has just booted has no list, and takes those of the others.
pub fn given_to(cluster: &Cluster, node: &NodeName, deadline: Deadline) -> Result<Connections, ClusterError> {
    if let Some(own) = attributes::value_of(cluster, &CONNECTIONS, node, deadline)? {
        return Ok(own);
    }
    given_to_any(cluster, deadline)
}

/// The lists of all nodes together, since nothing tells which is the newest. They may be too long for one answer.
pub fn given_to_any(cluster: &Cluster, deadline: Deadline) -> Result<Connections, ClusterError> {
    let lists = attributes::values(cluster, &CONNECTIONS, deadline)?;
    Ok(Connections::merged(lists.into_iter().map(|(_, list)| list)))
}
