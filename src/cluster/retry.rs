//! Reaching an instance that cannot be started, and so has neither a monitor nor a reload.
//!
//! An order is left in the node's private attribute `pgbaton-<resource>-request`, in the words of the parameter
//! `request`. Then Pacemaker is made to try another start, which reads the attribute if it is about to fail.

use super::cib::Cib;
use super::table::REQUEST;
use super::{Cluster, ClusterError, attributes, complete};
use crate::sys::{Deadline, Program};
use crate::types::Element;
use crate::types::{NodeName, Order};

/// Leaves an order for a node's next failing start. `None` takes it back.
pub fn set_order(
    cluster: &Cluster,
    node: &NodeName,
    order: Option<&Order>,
    deadline: Deadline,
) -> Result<(), ClusterError> {
    complete(attributes::begin_setting(cluster, &REQUEST, order, Some(node)), deadline)
}

/// The order that was left for a node.
pub fn order(cluster: &Cluster, node: &NodeName, deadline: Deadline) -> Result<Option<Order>, ClusterError> {
    let orders = attributes::values(cluster, &REQUEST, deadline)?;
    Ok(orders.into_iter().find(|(holder, _)| holder == node).map(|(_, order)| order))
}

/// Makes Pacemaker forget the resource's failures on a node.
pub fn clean_up(cluster: &Cluster, node: &NodeName, deadline: Deadline) -> Result<(), ClusterError> {
    let arguments = ["--cleanup", "--resource", &cluster.resource, "--node", node.as_str()];
    Ok(Program::new("crm_resource").args(arguments).run(deadline).map(drop)?)
}

/// The CIB without those failures, for a simulation.
pub fn cleaned_up(cluster: &Cluster, node: &NodeName, mut cib: Cib) -> Cib {
    let (count, result) = (format!("fail-count-{}#", cluster.resource), format!("{}_last_failure_0", cluster.resource));
    let stays = |element: &Element| !element.get("name").starts_with(&count) && element.get("id") != result;
    cib.root.edit(&mut |state| {
        if state.tag == "node_state" && state.get("uname") == node.as_str() {
            state.edit(&mut |element| element.children.retain(stays));
        }
    });
    cib
}
