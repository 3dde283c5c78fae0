//! Which votes a refusal has counted already: the private attribute `pgbaton-<resource>-tally` of every voter.
//!
//! A node writes `new` after its vote. A node that refuses the candidate changes every `new` to `counted`. So an agent
//! that does not know the attribute never has it, and its next vote is not waited for. In a switchover, a first
//! vote that cannot improve is not marked either, which spares each node a program. If an old `counted` then keeps a
//! refusal from being made, `promote` fetches the WAL from the former primary.

use super::table::{Mark, TALLY};
use super::{Cluster, ClusterError, attributes, complete};
use crate::policy::election::round::Tally;
use crate::sys::Deadline;
use crate::types::NodeName;

/// Any other value counts as none.
pub fn read(cluster: &Cluster, deadline: Deadline) -> Result<Tally, ClusterError> {
    let marks = attributes::values(cluster, &TALLY, deadline)?;
    let with = |wanted| marks.iter().filter(|(_, mark)| *mark == wanted).map(|(node, _)| node.clone()).collect();
    Ok(Tally { new: with(Mark::New), counted: with(Mark::Counted) })
}

/// Publishes that this node has voted.
pub fn mark_new(cluster: &Cluster, deadline: Deadline) -> Result<(), ClusterError> {
    complete(attributes::begin_setting(cluster, &TALLY, Some(&Mark::New), None), deadline)
}

/// Publishes that a refusal has counted the votes of these nodes.
pub fn mark_counted(cluster: &Cluster, nodes: &[NodeName], deadline: Deadline) -> Result<(), ClusterError> {
    attributes::set_on_each(cluster, &TALLY, Some(&Mark::Counted), nodes, deadline).into_iter().collect()
}

/// Stops waiting for new votes of these nodes. If Pacemaker notifies one node at a time, they may not be asked again.
pub fn forget(cluster: &Cluster, nodes: &[NodeName], deadline: Deadline) -> Result<(), ClusterError> {
    attributes::set_on_each(cluster, &TALLY, None, nodes, deadline).into_iter().collect()
}
