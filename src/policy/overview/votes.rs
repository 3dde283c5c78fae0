//! What Corosync and the fencer know beyond the CIB.

use crate::types::NodeName;

/// The votes for quorum, as this node's Corosync counts them.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Votes {
    /// Those of this partition.
    pub present: usize,
    /// How many more it needs for quorum.
    pub missing: usize,
    /// How many it can lose, and keep quorum.
    pub spare: usize,
    /// The nodes that have more than one, as after `corosync-quorumtool -v`, with their number.
    pub of_heavy_nodes: Vec<(NodeName, usize)>,
    /// Whether it has enough of them, and lacks quorum only because it has not seen all nodes since its start.
    pub waits_for_all: bool,
    /// The nodes on which `corosync-qdevice` does not run.
    pub without_client: Vec<NodeName>,
    /// The nodes on which it runs, and gets no vote.
    pub without_vote: Vec<NodeName>,
}

impl Votes {
    pub fn has_vote_of_device(&self) -> bool {
        self.without_client.is_empty() && self.without_vote.is_empty()
    }
}

/// The quorum device in `corosync.conf`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct QuorumDevice {
    /// Where `corosync-qnetd` runs.
    pub host: Option<NodeName>,
}

/// The attempts to fence a node that have failed since the last one succeeded.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FailedFencing {
    pub attempts: usize,
    /// The fencer's words for the last, from Pacemaker 2.1.3 on.
    pub reason: Option<String>,
}
