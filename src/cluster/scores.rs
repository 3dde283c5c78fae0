//! Promotion scores: the transient attribute `master-<resource>`.

use std::collections::BTreeMap;
use std::time::Duration;

use super::table::SCORE;
use super::table::SLOT_COPIES;
use super::{Cluster, ClusterError, attributes, bounded, cib, complete};
use crate::sys::{Deadline, Pace, Program, ProgramError, Running};
use crate::types::{NodeName, Score};

/// The scores of all nodes. A value that is not a number counts as no score.
pub fn read(cluster: &Cluster, deadline: Deadline) -> Result<BTreeMap<NodeName, Score>, ClusterError> {
    Ok(attributes::values(cluster, &SCORE, deadline)?.into_iter().collect())
}

/// Writes scores in parallel. `None` removes a score.
///
/// Fails when one of them cannot be written; the others are.
pub fn write(cluster: &Cluster, scores: &[(NodeName, Option<Score>)], deadline: Deadline) -> Result<(), ClusterError> {
    let write = |(node, score): &(NodeName, Option<Score>)| {
        attributes::begin_setting(cluster, &SCORE, score.as_ref(), Some(node))
    };
    let started: Vec<_> = scores.iter().map(write).collect();
    let results: Vec<Result<(), ClusterError>> =
        started.into_iter().map(|running| complete(running, deadline)).collect();
    results.into_iter().collect()
}

/// Writes the score of a remote node. Only `crm_attribute` tells the attribute daemon that a node is remote, and until
/// then that of Pacemaker 3.0 puts none of its attributes into the CIB (`update_attr_on_host` in `attrd_corosync.c`).
pub fn write_remote(cluster: &Cluster, node: &NodeName, score: Score, deadline: Deadline) -> Result<(), ClusterError> {
    let (name, update) = (score_name(cluster), format!("--update={score}"));
    let words = ["--lifetime", "reboot", "--node", node.as_str(), "--name", &name, &update];
    Ok(Program::new("crm_attribute").args(words).run(bounded(deadline)).map(drop)?)
}

/// Starts writing the score of a node.
pub fn begin_writing(cluster: &Cluster, node: &NodeName, score: Score) -> Result<Running, ClusterError> {
    attributes::begin_setting(cluster, &SCORE, Some(&score), Some(node))
}

/// Waits until the cluster configuration shows these scores, and returns false if it does not by the deadline.
/// Pacemaker schedules by the configuration, and the attribute daemon accepts a score before writing it there (seen
/// with 2.1.5: a promotion began in between).
fn await_scores(cluster: &Cluster, scores: &[(NodeName, Score)], deadline: Deadline) -> bool {
    let mut pace = Pace::up_to(Duration::from_millis(50));
    loop {
        if scores.iter().all(|(node, score)| is_in_configuration(cluster, node, *score, deadline)) {
            return true;
        }
        if !pace.step(deadline) {
            return false;
        }
    }
}

fn is_in_configuration(cluster: &Cluster, node: &NodeName, score: Score, deadline: Deadline) -> bool {
    entry_in_configuration(cluster, node, deadline).is_ok_and(|text| text.contains(&format!("value=\"{score}\"")))
}

/// Whether the attribute daemon has a score for that node which the cluster configuration lacks.
pub fn is_erased(cluster: &Cluster, node: &NodeName, deadline: Deadline) -> Result<bool, ClusterError> {
    match entry_in_configuration(cluster, node, deadline) {
        Err(error) if cib::found_nothing(&error) => Ok(read(cluster, deadline)?.contains_key(node)),
        answer => Ok(answer.map(|_| false)?),
    }
}

/// A node name contains no quote, so it cannot break out of the XPath expression.
fn entry_in_configuration(cluster: &Cluster, node: &NodeName, deadline: Deadline) -> Result<String, ProgramError> {
    let name = score_name(cluster);
    let path = format!("//node_state[@uname='{node}']/transient_attributes//nvpair[@name='{name}']");
    super::query_cib(&path, deadline)
}

pub fn score_name(cluster: &Cluster) -> String {
    SCORE.name(&cluster.resource)
}

/// Gives Pacemaker time to notice new scores; otherwise the scheduled actions begin as soon as this notification ends.
/// There is no way to ask whether the controller has read them, hence the short sleep. Returns false if they have not
/// even reached the configuration.
pub fn let_pacemaker_notice(cluster: &Cluster, scores: &[(NodeName, Score)], deadline: Deadline) -> bool {
    let are_there = await_scores(cluster, scores, deadline.at_most(Duration::from_secs(2)));
    if are_there {
        std::thread::sleep(Duration::from_millis(100));
    }
    are_there
}

/// How many usable failover slots each standby has published.
pub fn read_slot_copies(cluster: &Cluster, deadline: Deadline) -> Result<Vec<(NodeName, u32)>, ClusterError> {
    super::attributes::values(cluster, &SLOT_COPIES, deadline)
}

pub fn publish_slot_copies(cluster: &Cluster, count: u32, deadline: Deadline) -> Result<(), ClusterError> {
    super::finish(super::attributes::begin_setting(cluster, &SLOT_COPIES, Some(&count), None), deadline)
}
