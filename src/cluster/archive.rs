//! What the nodes tell each other about the WAL archive, in private attributes.
//!
//! The primary publishes what the archive has, and a demoted one leaves that for its successor. A standby publishes the
//! files that it has and the primary lacks.

use super::table::{ARCHIVED, UNARCHIVED};
use super::{Cluster, ClusterError, attributes, complete};
use crate::policy::archive::extent::Extent;
use crate::policy::archive::files::WalSet;
use crate::sys::{Deadline, Running};
use crate::types::NodeName;

pub fn read_extents(cluster: &Cluster, deadline: Deadline) -> Result<Vec<(NodeName, Extent)>, ClusterError> {
    attributes::values(cluster, &ARCHIVED, deadline)
}

/// `None` withdraws this node's extent.
pub fn begin_publishing_extent(cluster: &Cluster, extent: Option<&Extent>) -> Result<Running, ClusterError> {
    attributes::begin_setting(cluster, &ARCHIVED, extent, None)
}

pub fn read_offers(cluster: &Cluster, deadline: Deadline) -> Result<Vec<(NodeName, WalSet)>, ClusterError> {
    attributes::values(cluster, &UNARCHIVED, deadline)
}

/// An empty set withdraws this node's offer.
pub fn publish_offer(cluster: &Cluster, files: &WalSet, deadline: Deadline) -> Result<(), ClusterError> {
    let value = if files.is_empty() { None } else { Some(files) };
    complete(attributes::begin_setting(cluster, &UNARCHIVED, value, None), deadline)
}
