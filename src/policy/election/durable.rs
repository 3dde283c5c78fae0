//! What is on record in the cluster configuration, and which of it still counts.

use std::collections::BTreeMap;

use super::candidacy::Disqualification;
use super::candidacy::OnRecord;
use super::final_position::{before_fork, is_given_up};
use crate::types::{Newer, NodeName, Position, Record, Stored, SystemId, Timeline};

/// What is on record, as the cluster configuration has it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Durable {
    /// The last primary.
    pub record: Option<Record>,
    /// The timeline that a promotion was about to create.
    pub announced: Option<Timeline>,
    /// The final positions of stopped nodes, with the system identifier if reported.
    pub left: Vec<(NodeName, Position, Option<SystemId>)>,
    /// Up to which position an administrator has given up each node's WAL.
    pub given_up: BTreeMap<NodeName, Position>,
    /// The nodes that were disqualified.
    pub lacks: BTreeMap<NodeName, Disqualification>,
    /// All nodes of the cluster, present or not.
    pub nodes: Vec<NodeName>,
    /// The nodes that are individually in maintenance.
    pub in_maintenance: Vec<NodeName>,
    /// The entries that are in a newer format. The fields above lack them: see [`super::unreadable`].
    pub unreadable: Vec<(Stored, Newer)>,
}

impl Durable {
    /// The facts for objections, without the witnesses of promotions, which need a separate query.
    #[must_use]
    pub fn on_record(&self) -> OnRecord {
        let last = self.record.as_ref().map(|last| (last.primary.clone(), last.history.last().timeline));
        OnRecord { lacks: self.lacks.clone(), last, witnessed: BTreeMap::new() }
    }

    /// Whether an administrator has given up this final position of the node.
    #[must_use]
    pub fn is_given_up(&self, node: &NodeName, left: Position) -> bool {
        is_given_up(left, self.given_up.get(node).copied())
    }

    /// The last primary's position at its promotion, unless an administrator has given that up.
    #[must_use]
    pub fn had_at_fork(&self) -> Option<(NodeName, Position)> {
        let last = self.record.as_ref()?;
        let had = before_fork(&last.history).filter(|had| !self.is_given_up(&last.primary, *had))?;
        Some((last.primary.clone(), had))
    }

    /// Whether a final position belongs to this node's database; a node without one goes by the record. A major upgrade
    /// creates a new database, for which the old one's positions mean nothing.
    #[must_use]
    pub fn is_of_this(&self, left: Option<SystemId>, own: Option<SystemId>) -> bool {
        left.is_none() || left == own.or(self.record.as_ref().map(|record| record.system))
    }

    /// Whether a final position counts: it belongs to this database and has not been given up.
    #[must_use]
    pub fn counts(&self, (node, at, system): &(NodeName, Position, Option<SystemId>), own: Option<SystemId>) -> bool {
        self.is_of_this(*system, own) && !self.is_given_up(node, *at)
    }

    /// Whether a final position of this node is on record, given up or not.
    #[must_use]
    pub fn has_final_position(&self, node: &NodeName) -> bool {
        self.given_up.contains_key(node)
            || self.left.iter().any(|(of, ..)| of == node)
            || self.why_unreadable(&Stored::FinalPosition(node.clone())).is_some()
    }

    /// Why this entry cannot be read, if that is so.
    #[must_use]
    pub fn why_unreadable(&self, entry: &Stored) -> Option<Newer> {
        self.unreadable.iter().find(|(found, _)| found == entry).map(|(_, why)| *why)
    }

    /// The highest timeline that is known to be used or reserved.
    #[must_use]
    pub fn highest_timeline(&self) -> Option<Timeline> {
        self.record.as_ref().map(|record| record.history.last().timeline).max(self.announced)
    }

    /// Whether the record has reached the announced timeline, which makes the announcement obsolete.
    #[must_use]
    pub fn announced_is_on_record(&self) -> bool {
        let last = self.record.as_ref().map(|record| record.history.last().timeline);
        self.announced.is_some() && self.announced <= last
    }
}
