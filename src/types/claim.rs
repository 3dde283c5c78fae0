//! The record of synchronous commits: on how many of which nodes every acknowledged commit is.

use std::collections::BTreeSet;
use std::fmt;

use serde::{Deserialize, Serialize};

use super::history::SystemId;
use super::node::NodeName;

/// A set of nodes.
pub type Nodes = BTreeSet<NodeName>;

/// The claim that every acknowledged commit is on at least `copies` of `nodes`. It names no primary, so it stays true
/// across a failover, and nothing has to be written during an outage.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Claim {
    /// The number of copies, the primary's included.
    pub copies: usize,
    /// The nodes that may hold them.
    pub nodes: Nodes,
}

impl Claim {
    /// The claim of a primary that acknowledges commits by itself. It is true under any setting.
    #[must_use]
    pub fn alone(primary: &NodeName) -> Self {
        Claim { copies: 1, nodes: Nodes::from([primary.clone()]) }
    }

    /// Whether it claims at least one copy, and no more than it has nodes.
    #[must_use]
    pub fn is_possible(&self) -> bool {
        (1..=self.nodes.len()).contains(&self.copies)
    }
}

impl fmt::Display for Claim {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} of {}", self.copies, listed(&self.nodes, ", "))
    }
}

/// What the cluster configuration says about synchronous commits.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum Recorded {
    /// Nothing.
    #[default]
    Absent,
    /// A claim about the commits of this database.
    Claim(SystemId, Claim),
    /// A text that is damaged or in a newer format; this is an excerpt of it.
    Unreadable(String),
}

impl Recorded {
    /// The claim, whichever database it is about.
    #[must_use]
    pub fn claim(&self) -> Option<&Claim> {
        match self {
            Recorded::Claim(_, claim) => Some(claim),
            Recorded::Absent | Recorded::Unreadable(_) => None,
        }
    }

    /// The record as it binds a database. One about another database does not; in doubt it does.
    #[must_use]
    pub fn for_system(&self, own: impl FnOnce() -> Option<SystemId>) -> Recorded {
        match self {
            Recorded::Claim(system, _) if own().is_some_and(|own| own != *system) => Recorded::Absent,
            Recorded::Absent | Recorded::Claim(..) | Recorded::Unreadable(_) => self.clone(),
        }
    }
}

/// An administrator's preference for a node as a synchronous standby.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Rank {
    /// Its priority under `sync_method=first`, lowest first.
    Priority(u32),
    /// It never confirms commits.
    Excluded,
}

/// Node names with a separator between them.
pub fn listed<'a>(nodes: impl IntoIterator<Item = &'a NodeName>, separator: &str) -> String {
    nodes.into_iter().map(NodeName::as_str).collect::<Vec<_>>().join(separator)
}
