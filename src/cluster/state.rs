//! What Pacemaker shows about a node's instance: the attribute `<resource>-state`, and the results of a degraded monitor.

use std::collections::BTreeMap;

use super::table::STATE;
use super::{Cluster, ClusterError, attributes, bounded, cib, complete};
use crate::policy::instance_state::InstanceState;
use crate::sys::{Deadline, Program, Running};
use crate::types::NodeName;

/// Shows in a few words what this node's instance is doing, as the public attribute `<resource>-state`. `None` removes
/// it.
pub fn show(cluster: &Cluster, words: Option<&str>, deadline: Deadline) -> Result<(), ClusterError> {
    complete(begin_showing(cluster, words), deadline)
}

/// The state that each node shows.
pub fn read_all(cluster: &Cluster, deadline: Deadline) -> Result<BTreeMap<NodeName, String>, ClusterError> {
    Ok(attributes::values(cluster, &STATE, deadline)?.into_iter().collect())
}

/// [`read_all`], for decisions.
pub fn of_all(cluster: &Cluster, deadline: Deadline) -> Result<BTreeMap<NodeName, InstanceState>, ClusterError> {
    Ok(read_all(cluster, deadline)?.into_iter().map(|(node, words)| (node, InstanceState::parse(&words))).collect())
}

/// Starts [`show`] without waiting for it.
pub fn begin_showing(cluster: &Cluster, words: Option<&str>) -> Result<Running, ClusterError> {
    attributes::begin_setting_text(cluster, &STATE, words, None)
}

pub fn state_name(cluster: &Cluster) -> String {
    STATE.name(&cluster.resource)
}

/// Makes Pacemaker forget what it knows about that node's instance, and probe it.
pub fn refresh(cluster: &Cluster, node: &NodeName, deadline: Deadline) -> Result<(), ClusterError> {
    let arguments = ["--refresh", "--resource", &cluster.resource, "--node", node.as_str()];
    Ok(Program::new("crm_resource").args(arguments).run(bounded(deadline)).map(drop)?)
}

/// Removes that node's monitor results 190 and 191 from the failed actions in `crm_mon`. Unlike `crm_resource
/// --cleanup`, this keeps real failures and causes no new probe.
pub fn unlist_degraded(cluster: &Cluster, node: &NodeName, deadline: Deadline) -> Result<(), ClusterError> {
    let resource = &cluster.resource;
    let path = format!(
        "//node_state[@uname='{node}']//lrm_resource[@id='{resource}']\
         /lrm_rsc_op[@id='{resource}_last_failure_0'][@rc-code='190' or @rc-code='191']"
    );
    cib::delete(&path, deadline)
}
