//! Whether the data directory holds an instance, or one is being created.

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

    /// Whether the directory's contents do not count, because the instance is being rebuilt from a primary, or is
    /// waiting for that. Data that an administrator has put there meanwhile does count.
    pub fn holds_nothing(&self) -> bool {
        match supervisor::rejoining(self.instance) {
            Ok(Rejoining::No) => false,
            Ok(Rejoining::Waiting(_)) => self.instance.missing().is_some(),
            // A rewind or clone that has not begun leaves the instance unchanged.
            Ok(Rejoining::UnderWay(marker) | Rejoining::Interrupted(marker)) => !marker.is_untouched(),
            // A server that has begun to recover may have streamed since, and acknowledged commits.
            Ok(Rejoining::Done(_)) => !reach::has_begun_to_recover(self.instance),
            Err(_) => true,
        }
    }

    /// Whether a rewind or clone is pending, running or interrupted. `monitor` reports such an instance as a standby.
    pub fn is_on_its_way(&self) -> bool {
        use Rejoining::{Interrupted, UnderWay, Waiting};
        matches!(supervisor::rejoining(self.instance), Ok(Waiting(_) | UnderWay(_) | Interrupted(_)))
    }

    /// Whether the directory is empty and may wait for a primary, to be cloned as soon as there is one.
    ///
    /// # Errors
    /// When the directory is empty and the parameter `rejoin` is invalid.
    pub fn may_wait_for_primary(&self) -> Result<bool, Failure> {
        let is_empty = self.instance.has_empty_directory();
        Ok(is_empty && waits_for_primary(is_empty, self.node.parameters.rejoin()?))
    }

    /// Whether there is an instance that may stand for election. One that is being rebuilt, or is waiting for that,
    /// does not count; a directory that was filled while the node waited for a primary counts like any other.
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
