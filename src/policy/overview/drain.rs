//! The node that `pgbaton node drain` has taken out of service. A cluster has at most one.

use std::fmt;

use crate::types::{Moment, NodeName};

/// The drain is complete once that node is in standby mode too.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Drain {
    pub node: NodeName,
    pub since: Moment,
    /// Who has asked for it, and why.
    pub by: String,
}

impl fmt::Display for Drain {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "since {} UTC by {}", self.since.plain(), self.by)
    }
}
