//! What one monitor leaves for the next about the other nodes' ports. Without it, they count as reachable.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::agent::timer::Timer;
use crate::policy::reachability::Unreached;
use crate::types::NodeName;

/// The last try of the other nodes' ports.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct ReachabilityNotes {
    /// When the next is due.
    #[serde(rename = "due_ms")]
    pub(super) due: Timer,
    /// This instance's role at that time.
    pub(super) is_primary: bool,
    pub(super) has_upstream_failed: bool,
    /// Each with the time of its last reply.
    pub(super) failed_standbys: BTreeMap<NodeName, String>,
    pub(super) reaches_a_standby: bool,
    /// It did so earlier, so no firewall admits only the virtual address.
    pub(super) has_reached_a_standby: bool,
    /// Until then it does not matter whether it does.
    #[serde(rename = "turned_down_until_ms")]
    pub(super) turned_down_until: Timer,
    /// For the attribute `-about`.
    pub(super) unreached: Vec<Unreached>,
}

impl ReachabilityNotes {
    pub fn unreached(&self) -> &[Unreached] {
        &self.unreached
    }

    pub(super) fn names(&self, node: &NodeName) -> bool {
        self.unreached.iter().any(|it| it.node == *node)
    }
}
