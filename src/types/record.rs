//! The record of a primary: who writes, and on which timeline.

use super::history::{History, SystemId};
use super::node::NodeName;

/// What a primary says of itself, as `<system identifier> <node> <history>`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Record {
    /// The cluster of databases.
    pub system: SystemId,
    /// The primary.
    pub primary: NodeName,
    /// The history of the timeline that it writes.
    pub history: History,
}
