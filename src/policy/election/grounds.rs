//! Why may the candidate be promoted? What each other node has, and why that does not stand in the way.

use std::collections::BTreeMap;

use crate::types::{Claim, NodeName, Position, Vote};

/// The grounds of a promotion.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Grounds {
    /// The candidate's position.
    pub ours: Position,
    /// Every other node that the election knew of.
    pub others: BTreeMap<NodeName, Ground>,
    /// The record of synchronous commits, which the voters cover.
    pub claim: Option<Claim>,
}

/// Why one node does not stand in the way.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Ground {
    /// It voted, and has no more WAL that counts.
    Voted(Vote),
    /// It reported no position within `election_timeout`, and is not known to have more. It may have.
    LeftOut(Vote),
    /// It takes no part, and the candidate is past its last known position, which may be only a lower bound.
    Stopped(Position),
    /// It was stopped with more WAL, up to this position, in which no synchronous commit was acknowledged.
    Unacknowledged(Position),
    /// It takes no part, and no final position of it counts: WAL that it alone has is out of reach.
    Absent,
}

impl Grounds {
    /// The grounds for a candidate that passed the rules, from the other votes, the binding final positions and the
    /// absent nodes.
    #[must_use]
    pub fn of(
        ours: Position,
        votes: &[(NodeName, Vote)],
        stopped: &[(NodeName, Position)],
        absent: &[NodeName],
    ) -> Self {
        let mut others = BTreeMap::new();
        let highest = |node: &NodeName| stopped.iter().filter(|(of, _)| of == node).map(|(_, at)| *at).max();
        for node in absent.iter().chain(stopped.iter().map(|(node, _)| node)) {
            others.insert(node.clone(), highest(node).map_or(Ground::Absent, Ground::Stopped));
        }
        for (node, vote) in votes {
            let ground = if vote.may_change() { Ground::LeftOut } else { Ground::Voted };
            others.insert(node.clone(), ground(vote.clone()));
        }
        Grounds { ours, others, claim: None }
    }

    /// The nodes that reported no position in time.
    pub fn left_out(&self) -> impl Iterator<Item = (&NodeName, &Vote)> {
        self.others.iter().filter_map(|(node, ground)| match ground {
            Ground::LeftOut(vote) => Some((node, vote)),
            Ground::Voted(_) | Ground::Stopped(_) | Ground::Unacknowledged(_) | Ground::Absent => None,
        })
    }
}
