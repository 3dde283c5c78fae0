//! The primary's private attribute `pgbaton-<resource>-lag`: `<node> <behind> <unreplayed>` for each standby, with
//! commas between them. The numbers are the upper bounds of [`crate::policy::lag`].

use super::{Cluster, ClusterError, attributes, complete};
use crate::policy::lag::Lag;
use crate::sys::Deadline;
use crate::types::NodeName;

/// The attribute's value.
#[must_use]
pub fn text(lags: &[Lag]) -> String {
    let entry = |Lag { node, behind, unreplayed }: &Lag| format!("{node} {behind} {unreplayed}");
    lags.iter().map(entry).collect::<Vec<_>>().join(",")
}

/// Reads the attribute's value; empty unless all of it can be read.
#[must_use]
pub fn parse(text: &str) -> Vec<Lag> {
    let entry = |text: &str| {
        let [node, behind, unreplayed] = text.split(' ').collect::<Vec<_>>()[..] else { return None };
        Some(Lag { node: node.parse().ok()?, behind: behind.parse().ok()?, unreplayed: unreplayed.parse().ok()? })
    };
    text.split(',').map(entry).collect::<Option<_>>().unwrap_or_default()
}

/// Publishes this primary's [`text`].
///
/// # Errors
/// When the write fails.
pub fn publish(cluster: &Cluster, text: &str, deadline: Deadline) -> Result<(), ClusterError> {
    let value = Some(text).filter(|text| !text.is_empty());
    complete(attributes::begin_writing(cluster, &name(cluster), value, None, true), deadline)
}

/// What each node has published. A demotion leaves the attribute, so only the primary's means anything.
///
/// # Errors
/// When the attribute daemon does not answer.
pub fn read_all(cluster: &Cluster, deadline: Deadline) -> Result<Vec<(NodeName, Vec<Lag>)>, ClusterError> {
    Ok(attributes::read(&name(cluster), deadline)?.into_iter().map(|entry| (entry.node, parse(&entry.value))).collect())
}

fn name(cluster: &Cluster) -> String {
    format!("pgbaton-{}-lag", cluster.resource)
}
