//! The promotions that have lost no synchronous commit: the private attribute `pgbaton_covered-<resource>`.
//!
//! A primary whose election obeyed the record of synchronous commits publishes its history there. That stays true, so it is
//! never withdrawn. Without it, what a rewind keeps aside merely stays until somebody removes it.

use super::table::{COVERED, OVERRULED};
use super::{Cluster, ClusterError, attributes, complete, decisions, promotion_history, safety_records};
use crate::policy::rejoin::lost_commits::covered_forks;
use crate::sys::Deadline;
use crate::types::xml_document;
use crate::types::{History, Position};

pub fn publish(cluster: &Cluster, history: &History, deadline: Deadline) -> Result<(), ClusterError> {
    complete(attributes::begin_setting(cluster, &COVERED, Some(history), None), deadline)
}

/// The forks of those promotions, unless an administrator has overruled something for them.
pub fn read_forks(cluster: &Cluster, deadline: Deadline) -> Result<Vec<Position>, ClusterError> {
    let covered: Vec<_> = attributes::values(cluster, &COVERED, deadline)?.into_iter().map(|(_, it)| it).collect();
    if covered.is_empty() {
        return Ok(Vec::new());
    }
    // WAL that is given up by hand leaves no decision.
    if !safety_records::read(cluster, deadline)?.given_up.is_empty() {
        return Ok(Vec::new());
    }
    let [history, overruled] =
        properties([promotion_history::name(cluster), OVERRULED.name(&cluster.resource)], deadline)?;
    Ok(covered_forks(
        &covered,
        &promotion_history::parse(&history).unwrap_or_default().entries,
        &decisions::parse(&overruled),
    ))
}

/// Empty for one that is not set. The nodes are asked for too, so that a failure never means that.
fn properties(names: [String; 2], deadline: Deadline) -> Result<[String; 2], ClusterError> {
    let [first, second] = &names;
    let path =
        format!("/cib/configuration/nodes|/cib/configuration/crm_config//nvpair[@name='{first}' or @name='{second}']");
    let xml = super::query_cib(&path, deadline)?;
    let document = xml_document(&xml).map_err(|_| ClusterError::Output("cibadmin --query"))?;
    let value = |name: &str| document.descendants().find(|it| it.attribute("name") == Some(name))?.attribute("value");
    Ok(names.map(|name| value(&name).unwrap_or_default().to_owned()))
}
