//! What is on record in the cluster configuration, and which of it still counts.
//!
//! | a final position on record | counts |
//! |---|---|
//! | was given up by an administrator | no |
//! | is beyond what was given up | yes |
//! | names no database, or this node's | yes |
//! | names another database | no: a major upgrade has replaced it |
//! | names a database, and this node has none | if it is the last primary's |
//!
//! | the announced timeline | the highest timeline | the announcement |
//! |---|---|---|
//! | none | the last primary's | |
//! | is beyond the last primary's, or there is no record | the announced one | stands |
//! | is not beyond it | the last primary's | is obsolete |

use std::collections::BTreeMap;

use super::candidacy::Disqualification;
use super::candidacy::OnRecord;
use super::final_position::{before_fork, is_given_up};
use crate::types::{Newer, NodeName, Position, Rank, Record, Recorded, Stored, SystemId, Timeline};

/// What is on record, as the cluster configuration has it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Records {
    /// The last primary.
    pub record: Option<Record>,
    /// The timeline that a promotion was about to create.
    pub announced: Option<Timeline>,
    /// The final positions of stopped nodes, with the system identifier if reported.
    pub final_positions: Vec<(NodeName, Position, Option<SystemId>)>,
    /// How far the synchronous standbys had confirmed the WAL of a primary with a final position.
    pub confirmed: BTreeMap<NodeName, Position>,
    /// Up to which position an administrator has given up each node's WAL.
    pub given_up: BTreeMap<NodeName, Position>,
    /// The nodes that were disqualified.
    pub disqualifications: BTreeMap<NodeName, Disqualification>,
    /// The nodes that count for quorum, present or not.
    pub nodes: Vec<NodeName>,
    /// The remote and guest nodes, present or not.
    pub remote: Vec<NodeName>,
    /// The nodes that are individually in maintenance.
    pub in_maintenance: Vec<NodeName>,
    /// The record of synchronous commits.
    pub sync_record: Recorded,
    /// The nodes' attributes about synchronous commits.
    pub ranks: BTreeMap<NodeName, Rank>,
    /// The entries that are in a newer format. The fields above lack them: see [`super::ballots`].
    pub unreadable: Vec<(Stored, Newer)>,
}

impl Records {
    /// The facts for objections, without the witnesses of promotions, which need a separate query.
    pub fn on_record(&self) -> OnRecord {
        let last = self.record.as_ref().map(|last| (last.primary.clone(), last.history.last().timeline));
        OnRecord {
            disqualifications: self.disqualifications.clone(),
            last,
            witnessed: BTreeMap::new(),
            has_sync_record: self.sync_record != Recorded::Absent,
        }
    }

    /// Whether an administrator has given up this final position of the node.
    pub fn is_given_up(&self, node: &NodeName, left: Position) -> bool {
        is_given_up(left, self.given_up.get(node).copied())
    }

    /// The last primary's position at its promotion, unless an administrator has given that up.
    pub fn had_at_fork(&self) -> Option<(NodeName, Position)> {
        let last = self.record.as_ref()?;
        let had = before_fork(&last.history).filter(|had| !self.is_given_up(&last.primary, *had))?;
        Some((last.primary.clone(), had))
    }

    /// Whether a final position belongs to this node's database; a node without one goes by the record. A major upgrade
    /// creates a new database, for which the old one's positions mean nothing.
    pub fn is_of_this(&self, left: Option<SystemId>, own: Option<SystemId>) -> bool {
        left.is_none() || left == own.or(self.record.as_ref().map(|record| record.system))
    }

    /// Whether a final position counts: it belongs to this database and has not been given up.
    pub fn counts(&self, (node, at, system): &(NodeName, Position, Option<SystemId>), own: Option<SystemId>) -> bool {
        self.is_of_this(*system, own) && !self.is_given_up(node, *at)
    }

    /// Whether a final position of this node is on record, given up or not.
    pub fn has_final_position(&self, node: &NodeName) -> bool {
        self.given_up.contains_key(node)
            || self.final_positions.iter().any(|(of, ..)| of == node)
            || self.why_unreadable(&Stored::FinalPosition(node.clone())).is_some()
    }

    /// Why this entry cannot be read, if that is so.
    pub fn why_unreadable(&self, entry: &Stored) -> Option<Newer> {
        self.unreadable.iter().find(|(found, _)| found == entry).map(|(_, why)| *why)
    }

    /// The highest timeline that is known to be used or reserved.
    pub fn highest_timeline(&self) -> Option<Timeline> {
        self.record.as_ref().map(|record| record.history.last().timeline).max(self.announced)
    }

    /// Whether the record has reached the announced timeline, which makes the announcement obsolete.
    pub fn announced_is_on_record(&self) -> bool {
        let last = self.record.as_ref().map(|record| record.history.last().timeline);
        self.announced.is_some() && self.announced <= last
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::types::{History, Lsn};

    fn record(timeline: u32) -> Record {
        Record { system: SystemId(7), primary: "old".parse().unwrap(), history: History::of_first(Timeline(timeline)) }
    }

    #[test]
    fn which_final_positions_count() {
        let node: NodeName = "srv1".parse().unwrap();
        let at = |mb: u64| Position { timeline: Timeline(1), end: Lsn(mb << 20) };
        for (given_up, system, own, expected) in [
            (Some(2), None, Some(7), false),
            (Some(1), None, Some(7), true),
            (None, None, Some(8), true),
            (None, Some(8), Some(8), true),
            (None, Some(7), Some(8), false),
            (None, Some(7), None, true),
            (None, Some(8), None, false),
        ] {
            let mut records = Records { record: Some(record(1)), ..Records::default() };
            records.given_up.extend(given_up.map(|mb| (node.clone(), at(mb))));
            let counts = records.counts(&(node.clone(), at(2), system.map(SystemId)), own.map(SystemId));
            assert_eq!(counts, expected, "{given_up:?} {system:?} {own:?}");
        }
    }

    #[test]
    fn an_announcement_stands_until_the_record_reaches_it() {
        for (last, announced, highest, is_obsolete) in [
            (Some(2), None, 2, false),
            (Some(2), Some(3), 3, false),
            (None, Some(3), 3, false),
            (Some(3), Some(3), 3, true),
            (Some(4), Some(3), 4, true),
        ] {
            let records =
                Records { record: last.map(record), announced: announced.map(Timeline), ..Records::default() };
            assert_eq!(records.highest_timeline(), Some(Timeline(highest)), "{last:?} {announced:?}");
            assert_eq!(records.announced_is_on_record(), is_obsolete, "{last:?} {announced:?}");
        }
    }
}
