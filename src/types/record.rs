//! What agents store in the cluster: the record of a primary (who writes, and on which timeline), and the result of
//! reading a text that another version may have written.

use std::fmt;

use super::history::{History, SystemId};
use super::node::NodeName;

/// What a primary publishes about itself.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Record {
    /// The database cluster's system identifier.
    pub system: SystemId,
    /// The primary.
    pub primary: NodeName,
    /// The history of the timeline that it writes.
    pub history: History,
}

/// An entry in the cluster on which a promotion depends.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Stored {
    /// The record of the last primary.
    Record,
    /// The timeline that a promotion was about to create.
    Announced,
    /// The record of synchronous commits.
    SyncRecord,
    /// The final position of this node.
    FinalPosition(NodeName),
    /// The ballot of this node.
    Ballot(NodeName),
}

impl fmt::Display for Stored {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Stored::Record => f.write_str("the record of the last primary"),
            Stored::Announced => f.write_str("the announced timeline"),
            Stored::SyncRecord => f.write_str("the record of synchronous commits"),
            Stored::FinalPosition(node) => write!(f, "the final position of {node}"),
            Stored::Ballot(node) => write!(f, "the reported WAL position of {node}"),
        }
    }
}

/// The value in a text, unless the text is in a later format.
pub type Versioned<T> = Result<T, Newer>;

/// The later format that a text is marked with. It is displayed as the rest of a sentence whose subject is the text.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("was written by a newer pgbaton (format {0})")]
pub struct Newer(pub u32);
