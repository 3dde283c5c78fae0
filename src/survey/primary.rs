//! Which node is the primary, according to what nodes publish and to what Pacemaker has promoted.

use std::time::Duration;

use super::node::{Fact, Node, Unknown};
use super::records::STEP;
use crate::cluster::{Cluster, ClusterError, members, record, scores};
use crate::policy::site::facts::StandbySite;
use crate::sys::Deadline;
use crate::types::{Failure, NodeName, Record, Score};

/// The time limit for each cluster query.
pub(super) const LOOK: Duration = Duration::from_secs(5);

/// Finds the primary.
#[derive(Debug)]
pub struct Primaries<'a> {
    node: &'a Node,
    cluster: &'a Cluster,
    deadline: Deadline,
    site: Option<&'a StandbySite>,
}

impl<'a> Primaries<'a> {
    /// For this node.
    pub fn new(node: &'a Node) -> Self {
        Self { node, cluster: &node.cluster, deadline: node.deadline, site: None }
    }

    /// At a standby site, the other site counts as promoted while it writes the adopted timeline.
    pub fn at(self, site: Option<&'a StandbySite>) -> Self {
        Self { site, ..self }
    }

    /// The record of the other site, if it counts as promoted.
    pub fn other_site(&self) -> Option<&'a Record> {
        self.site?.followed().map(|(_, record)| record)
    }

    /// The nodes that Pacemaker has promoted.
    pub fn promoted_nodes(&self, deadline: Deadline) -> Result<Vec<NodeName>, ClusterError> {
        members::promoted(self.cluster, deadline)
    }

    /// The records of all nodes that publish that they are a primary, including this one.
    pub fn all_published(&self, deadline: Deadline) -> Result<Vec<Record>, ClusterError> {
        record::published(self.cluster, deadline)
    }

    /// Like [`Self::all_published`], but a record of `own` in a newer format is left out.
    pub fn all_published_unless_newer_of(
        &self,
        own: &NodeName,
        deadline: Deadline,
    ) -> Result<Vec<Record>, ClusterError> {
        record::published_unless_newer_of(self.cluster, Some(own), deadline)
    }

    /// Whether `node` is a running primary that has been reloaded, and is to be promoted a second time.
    pub fn is_reloaded(&self, node: &str) -> bool {
        let deadline = self.deadline.at_most(STEP);
        let scores = scores::read(self.cluster, deadline).unwrap_or_default();
        scores.iter().any(|(name, score)| name.as_str() == node && *score >= Score::ELECTED)
            && self.all_published(deadline).is_ok_and(|all| all.iter().any(|it| it.primary.as_str() == node))
    }

    /// Whether another node publishes that it is a primary.
    pub fn is_elsewhere(&self, own: &NodeName) -> Fact<bool> {
        let primaries = self.all_published(self.deadline.at_most(STEP));
        let primaries = primaries.map_err(|e| Unknown(format!("cannot see who is the primary: {e}")))?;
        Ok(primaries.iter().any(|record| record.primary != *own))
    }

    /// Whether Pacemaker has promoted `node`. Published attributes may be stale, and no data may be overwritten for a
    /// primary that the cluster does not have.
    pub fn is_promoted(&self, node: &NodeName) -> Result<bool, Failure> {
        if let Some(record) = self.other_site() {
            return Ok(record.primary == *node);
        }
        let promoted = self.promoted_nodes(self.deadline.at_most(Duration::from_secs(5)));
        promoted.map(|nodes| nodes.contains(node)).map_err(Failure::of)
    }

    /// The record that another node publishes as a primary. If there are several, the one with the latest timeline.
    pub fn published(&self, deadline: Deadline) -> Fact<Option<Record>> {
        if let Some(record) = self.other_site() {
            return Ok(Some(record.clone()));
        }
        let unknown = |why: String| Unknown(format!("cannot see who is the primary: {why}"));
        let own = self.node.name().map_err(|e| unknown(e.to_string()))?;
        let records = self.all_published(deadline).map_err(|e| unknown(e.to_string()))?;
        let others = records.into_iter().filter(|record| record.primary != own);
        Ok(others.max_by_key(|record| record.history.last().timeline))
    }

    /// Like [`Self::published`], but only if Pacemaker confirms that the node is promoted.
    pub fn promoted(&self) -> Fact<Option<Record>> {
        let Some(primary) = self.published(self.deadline.at_most(LOOK))? else { return Ok(None) };
        let is_promoted = self.is_promoted(&primary.primary);
        let unknown = |why| Unknown(format!("cannot see whether {} is promoted: {why}", primary.primary));
        Ok(is_promoted.map_err(unknown)?.then_some(primary))
    }
}
