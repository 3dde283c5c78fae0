//! Who is the primary: by what nodes publish of themselves, and by what Pacemaker has promoted.

use std::time::Duration;

use super::ledger::STEP;
use super::node::Node;
use crate::cluster::{Cluster, members, record};
use crate::sys::Deadline;
use crate::types::{Failure, NodeName, Record};

/// How long the cluster may take for each answer.
pub(super) const LOOK: Duration = Duration::from_secs(5);

/// Finds the primary.
#[derive(Debug)]
pub struct Primaries<'a> {
    node: &'a Node,
    cluster: &'a Cluster,
    deadline: Deadline,
}

impl<'a> Primaries<'a> {
    /// For this node.
    #[must_use]
    pub fn new(node: &'a Node) -> Self {
        Self { node, cluster: &node.cluster, deadline: node.deadline }
    }

    /// Not knowing is as good as there being none: what is left for good then holds up nothing, since a primary has more.
    pub fn is_elsewhere(&self, own: &NodeName) -> bool {
        let primaries = record::primaries(self.cluster, self.deadline.at_most(STEP));
        primaries.is_ok_and(|primaries| primaries.iter().any(|record| record.primary != *own))
    }

    /// What was published may be old: nothing is overwritten for a primary that the cluster does not have.
    pub fn is_promoted(&self, node: &NodeName) -> Result<bool, Failure> {
        let promoted = members::promoted(self.cluster, self.deadline.at_most(Duration::from_secs(5)));
        promoted.map(|nodes| nodes.contains(node)).map_err(Failure::of)
    }

    /// The promoted instance of another node, by what it has published of itself. Of several, the youngest.
    pub fn published(&self, deadline: Deadline) -> Option<Record> {
        let own = self.node.name().ok()?;
        let records = record::primaries(self.cluster, deadline);
        let records = records.map_err(|e| log::warn!("cannot see who is the primary: {e}")).ok()?;
        let others = records.into_iter().filter(|record| record.primary != own);
        others.max_by_key(|record| record.history.last().timeline)
    }

    /// The promoted instance of another node, as it says and as the cluster says. Not knowing is as good as none.
    pub fn promoted(&self) -> Option<Record> {
        let primary = self.published(self.deadline.at_most(LOOK))?;
        let is_there = self.is_promoted(&primary.primary);
        let is_there = is_there.unwrap_or_else(|failure| {
            log::warn!("cannot see whether {} is promoted: {failure}", primary.primary);
            false
        });
        is_there.then_some(primary)
    }
}
