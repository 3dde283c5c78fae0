//! Whether the data directory holds an instance, or one is on its way.

use super::node::Node;
use crate::instance::Instance;
use crate::instance::rejoin::supervisor::{self, Rejoining};
use crate::instance::wal::reach;
use crate::policy::rejoin::standing::waits_for_primary;
use crate::types::Failure;

/// Looks at the data directory and the marker beside it.
#[derive(Debug)]
pub struct Directory<'a> {
    node: &'a Node,
    instance: &'a Instance,
}

impl<'a> Directory<'a> {
    /// For this node.
    #[must_use]
    pub fn new(node: &'a Node) -> Self {
        Self { node, instance: &node.instance }
    }

    /// Whether what this node's instance holds does not count: it is being made, or is to be made, from a primary. What
    /// somebody has put into the directory meanwhile counts.
    pub fn holds_nothing(&self) -> bool {
        match supervisor::rejoining(self.instance) {
            Ok(Rejoining::No) => false,
            Ok(Rejoining::Waiting(_)) => self.instance.missing().is_some(),
            // It is to be rewound or cloned, and is still what it was.
            Ok(Rejoining::UnderWay(marker) | Rejoining::Interrupted(marker)) => !marker.is_untouched(),
            // A server that has begun to recover may have streamed since, and acknowledged commits.
            Ok(Rejoining::Done(_)) => !reach::has_begun_to_recover(self.instance),
            Err(_) => true,
        }
    }

    /// Whether there is no instance, but one on its way, which `monitor` tells to be a standby.
    pub fn is_on_its_way(&self) -> bool {
        use Rejoining::{Interrupted, UnderWay, Waiting};
        matches!(supervisor::rejoining(self.instance), Ok(Waiting(_) | UnderWay(_) | Interrupted(_)))
    }

    /// Whether an instance that is down is one that waits, or is cloned at once when there is a primary.
    pub fn may_wait_for_primary(&self) -> Result<bool, Failure> {
        let is_empty = self.instance.has_empty_directory();
        Ok(is_empty && waits_for_primary(is_empty, self.node.parameters.rejoin()?))
    }

    /// Whether there is an instance that may stand for election. One that is being made, or is to be made, is none; a
    /// directory that was filled while the node waited for a primary has to be asked, as any other.
    pub fn has_instance(&self) -> bool {
        match supervisor::rejoining(self.instance) {
            _ if self.instance.is_running() => true,
            Ok(Rejoining::No | Rejoining::Waiting(_)) => !self.instance.has_empty_directory(),
            Ok(Rejoining::Done(_)) => true,
            Ok(Rejoining::Interrupted(marker)) if supervisor::was_put_back(self.instance, &marker) => true,
            Ok(Rejoining::Interrupted(marker)) => marker.is_untouched() && !self.instance.has_empty_directory(),
            Ok(Rejoining::UnderWay(_)) | Err(_) => false,
        }
    }
}
