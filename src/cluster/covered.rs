//! The promotions that have lost no synchronous commit: the private attribute `pgbaton_covered-<resource>`.
//!
//! A primary whose election obeyed the record of synchronous commits publishes its history there. That stays true, so it is
//! never withdrawn. Without it, what a rewind keeps aside merely stays until somebody removes it.

use super::cib::Cib;
use super::table::COVERED;
use super::{Cluster, ClusterError, attributes, complete, decisions, promotion_history};
use crate::policy::rejoin::lost_commits::covered_forks;
use crate::sys::Deadline;
use crate::types::{History, Position};

pub(crate) fn publish(cluster: &Cluster, history: &History, deadline: Deadline) -> Result<(), ClusterError> {
    complete(attributes::begin_setting(cluster, &COVERED, Some(history), None), deadline)
}

/// The forks of those promotions, unless an administrator has overruled something for them.
pub(crate) fn read_forks(cluster: &Cluster, deadline: Deadline) -> Result<Vec<Position>, ClusterError> {
    let covered: Vec<_> = attributes::values(cluster, &COVERED, deadline)?.into_iter().map(|(_, it)| it).collect();
    if covered.is_empty() {
        return Ok(Vec::new());
    }
    let cib = Cib::query(deadline)?;
    // WAL that is given up by hand leaves no decision.
    if !cib.durable(cluster)?.given_up.is_empty() {
        return Ok(Vec::new());
    }
    let promotions = promotion_history::parse(&cib.property(&promotion_history::name(cluster)).unwrap_or_default());
    Ok(covered_forks(&covered, &promotions.unwrap_or_default().entries, &decisions::read(&cib, cluster)))
}
