//! What a node reports about itself before a promotion.

use super::history::SystemId;
use super::lsn::{Lsn, Position};
use super::node::NodeName;
use super::record::Newer;

/// How far a node's WAL reaches, and what speaks against promoting this node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Reach {
    /// Where its WAL ends.
    pub position: Position,
    /// How many bytes of it are not replayed yet. The node must replay them before it accepts writes.
    pub to_replay: u64,
    /// Whether another node could fetch all of it now. A standby sends what it has replayed, or has received since it
    /// started (`GetStandbyFlushRecPtr` in PostgreSQL's walsender.c), but not further WAL in its files.
    pub serves: bool,
    /// Whether its recovery is making progress and will take longer than a promotion should, so that a promotion would
    /// only wait for it.
    pub replaying: bool,
    /// Why this node should not be promoted itself, if there is a reason.
    pub unfit: Option<String>,
}

impl From<Position> for Reach {
    /// A node with nothing left to replay and nothing against it.
    fn from(position: Position) -> Self {
        Reach { position, to_replay: 0, serves: true, replaying: false, unfit: None }
    }
}

impl Reach {
    /// The end of its WAL.
    pub fn end(&self) -> Lsn {
        self.position.end
    }
}

/// What a present node reports about its position.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Vote {
    /// Its WAL ends here.
    At(Reach),
    /// Its position is unknown.
    Unknown {
        /// The reason.
        why: String,
        /// A lower bound for its position, if there is one.
        at_least: Option<Position>,
    },
    /// It is not consistent, and cannot be promoted until it gets WAL that it lacks. Waiting for it would reveal
    /// nothing more.
    Incomplete {
        /// The reason.
        why: String,
        /// Where the WAL that it has ends.
        until: Position,
    },
    /// It accepts writes.
    Primary,
    /// It has not voted.
    Silent,
    /// Its data does not count: it is being rewound or cloned, or is waiting for that.
    Void,
    /// It is on a manually created timeline. Its WAL counts up to the position where that forked off.
    Fork(Position),
}

impl Vote {
    /// The end of its WAL, if known.
    pub fn reach(&self) -> Option<&Reach> {
        match self {
            Vote::At(reach) => Some(reach),
            Vote::Unknown { .. }
            | Vote::Incomplete { .. }
            | Vote::Primary
            | Vote::Silent
            | Vote::Void
            | Vote::Fork(_) => None,
        }
    }

    /// Whether asking again may give a better answer.
    pub fn may_change(&self) -> bool {
        matches!(self, Vote::Unknown { .. } | Vote::Silent)
    }

    /// A lower bound for its position.
    pub fn at_least(&self) -> Option<Position> {
        match self {
            Vote::At(reach) => Some(reach.position),
            Vote::Unknown { at_least, .. } => *at_least,
            Vote::Incomplete { until, .. } => Some(*until),
            Vote::Primary | Vote::Silent | Vote::Void | Vote::Fork(_) => None,
        }
    }
}

/// What one node has published.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Ballot {
    /// Its vote, and the nodes among which the election is held.
    Vote(Vec<NodeName>, Vote),
    /// The final position of a stopped instance, and its database's system identifier if known.
    Final(Position, Option<SystemId>),
    /// A ballot in a newer format. It may be a vote or a final position.
    Unreadable(Newer),
}
