//! Restores a promotion score that the attribute daemon has, but the scheduler cannot see.
//!
//! A controller erases the attributes of a node that it has lost from the cluster configuration. If the node is back at
//! once, that may come after the daemon has written them again (seen with 3.0.0; `peer_update_callback` in
//! `controld_callbacks.c`). The daemon does not notice, and no standby could take over.

use crate::cluster::{Cluster, ClusterError, attributes, scores};
use crate::sys::Deadline;
use crate::types::NodeName;

/// A failure is only logged.
pub(crate) fn restore_score(cluster: &Cluster, own: &NodeName, deadline: Deadline) {
    if let Err(error) = resend_if_erased(cluster, own, deadline) {
        log::warn!("this node's promotion score may be missing in the cluster configuration: {error}");
    }
}

/// Never without need: it writes the attributes of other resources too, whatever their delay.
fn resend_if_erased(cluster: &Cluster, own: &NodeName, deadline: Deadline) -> Result<(), ClusterError> {
    if scores::is_erased(cluster, own, deadline)? {
        log::warn!("this node's promotion score is missing in the cluster configuration; having it written again");
        attributes::resend(deadline)?;
    }
    Ok(())
}
