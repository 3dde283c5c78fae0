//! The nodes of the cluster, and which of them have an instance.

use std::collections::{BTreeMap, BTreeSet};

use super::node::NodeName;
use super::slot::SlotName;

/// The nodes of the cluster.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Members {
    /// All nodes that the cluster knows.
    pub nodes: BTreeSet<NodeName>,
    /// Those that have an instance of the resource, running or not.
    pub instances: BTreeSet<NodeName>,
}

impl Members {
    /// All nodes except `own`, by the names of their slots.
    #[must_use]
    pub fn others(&self, own: &NodeName) -> BTreeMap<SlotName, &NodeName> {
        let others = self.nodes.iter().chain(&self.instances).filter(|node| *node != own);
        others.map(|node| (SlotName::of(node), node)).collect()
    }
}
