//! What is on record in the cluster configuration, and what of it still counts.

use std::collections::BTreeMap;

use super::candidacy::Lacks;
use super::candidacy::OnRecord;
use super::final_position::{before_fork, is_given_up};
use crate::types::{NodeName, Position, Record, SystemId, Timeline};

/// What is on record, as the cluster configuration has it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Durable {
    /// The last primary.
    pub record: Option<Record>,
    /// The timeline that a promotion was about to make.
    pub announced: Option<Timeline>,
    /// What stopped nodes have, and of which database, where that is told.
    pub left: Vec<(NodeName, Position, Option<SystemId>)>,
    /// Up to where a person has given up what they have.
    pub given_up: BTreeMap<NodeName, Position>,
    /// The nodes that were struck off.
    pub lacks: BTreeMap<NodeName, Lacks>,
    /// All nodes of the cluster, present or not.
    pub nodes: Vec<NodeName>,
    /// The nodes that are in maintenance by themselves.
    pub in_maintenance: Vec<NodeName>,
}

impl Durable {
    /// What speaks against nodes, without who witnessed which promotion: that has to be asked for.
    #[must_use]
    pub fn on_record(&self) -> OnRecord {
        let last = self.record.as_ref().map(|last| (last.primary.clone(), last.history.last().timeline));
        OnRecord { lacks: self.lacks.clone(), last, witnessed: BTreeMap::new() }
    }

    /// Whether a person has given up what this node left.
    #[must_use]
    pub fn is_given_up(&self, node: &NodeName, left: Position) -> bool {
        is_given_up(left, self.given_up.get(node).copied())
    }

    /// What the last primary had at its promotion, unless a person has given that up.
    #[must_use]
    pub fn had_at_fork(&self) -> Option<(NodeName, Position)> {
        let last = self.record.as_ref()?;
        let had = before_fork(&last.history).filter(|had| !self.is_given_up(&last.primary, *had))?;
        Some((last.primary.clone(), had))
    }

    /// Whether something was left of this node's database. A node that has none goes by the record. After a major upgrade it is another
    /// one, and what the old one's nodes have is none of its WAL.
    #[must_use]
    pub fn is_of_this(&self, left: Option<SystemId>, own: Option<SystemId>) -> bool {
        left.is_none() || left == own.or(self.record.as_ref().map(|record| record.system))
    }

    /// Whether what a node left counts: it is of this database, and nobody has given it up.
    #[must_use]
    pub fn counts(&self, (node, at, system): &(NodeName, Position, Option<SystemId>), own: Option<SystemId>) -> bool {
        self.is_of_this(*system, own) && !self.is_given_up(node, *at)
    }

    /// Whether something is on record of what this node left.
    #[must_use]
    pub fn tells_of(&self, node: &NodeName) -> bool {
        self.given_up.contains_key(node) || self.left.iter().any(|(of, ..)| of == node)
    }

    /// The highest number of a timeline that is known to be used, or was about to be.
    #[must_use]
    pub fn highest_timeline(&self) -> Option<Timeline> {
        self.record.as_ref().map(|record| record.history.last().timeline).max(self.announced)
    }

    /// Whether the record says what was announced, or more: what was announced tells nothing any more.
    #[must_use]
    pub fn announced_is_on_record(&self) -> bool {
        let last = self.record.as_ref().map(|record| record.history.last().timeline);
        self.announced.is_some() && self.announced <= last
    }
}
