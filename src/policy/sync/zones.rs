//! With `sync_zone`, which standbys may confirm commits?
//!
//! | | may be named |
//! |---|---|
//! | `sync=strict` | only standbys whose zone is known to differ from the primary's |
//! | `sync=on`, and one of those counts | the same |
//! | `sync=on`, and none does | any standby |
//! | `sync=on` at a promotion, and the record has too few of those | any standby, until a monitor has changed the record |
//!
//! The record, its guards and the election know nothing of zones. At rest the primary is the record's only node in its
//! zone, so the other zones cover the record. If one of them is lost instead, the primary still has every commit.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::guards::covers;
use super::target::{Gate, Known, Wish, at_promotion};
use crate::types::{NodeName, Nodes, StandbyNames, SyncRecord, Vote, excerpt};

/// The zones of the nodes.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Zones {
    attribute: String,
    of: BTreeMap<NodeName, String>,
}

impl Zones {
    /// From the values of this node attribute. An empty one is no zone.
    pub fn new(attribute: &str, values: impl IntoIterator<Item = (NodeName, String)>) -> Self {
        let values = values.into_iter().map(|(node, zone)| (node, zone.trim().to_owned()));
        Zones { attribute: attribute.to_owned(), of: values.filter(|(_, zone)| !zone.is_empty()).collect() }
    }

    pub fn attribute(&self) -> &str {
        &self.attribute
    }

    pub fn of(&self, node: &NodeName) -> Option<&str> {
        self.of.get(node).map(String::as_str)
    }

    /// Whether both zones are known, and differ. Case is ignored, as in Pacemaker's rules.
    pub fn are_apart(&self, one: &NodeName, other: &NodeName) -> bool {
        self.of(one).zip(self.of(other)).is_some_and(|(one, other)| !one.eq_ignore_ascii_case(other))
    }

    fn apart_from(&self, own: &NodeName, nodes: &Nodes) -> Nodes {
        nodes.iter().filter(|node| self.are_apart(own, node)).cloned().collect()
    }

    /// Whether the other zones have every acknowledged commit, and can elect without the primary's.
    pub fn protect(&self, primary: &NodeName, sync_record: Option<&SyncRecord>) -> bool {
        sync_record.is_some_and(|sync_record| covers(&self.apart_from(primary, &sync_record.nodes), sync_record))
    }

    /// [`at_promotion`] with zones.
    pub fn at_promotion(&self, own: &NodeName, known: &Known, wish: &Wish, trusted: &Nodes) -> Option<StandbyNames> {
        at_promotion(own, known, Some(wish), &self.apart_from(own, trusted))
            .filter(|setting| wish.is_strict || (1..=setting.names.len()).contains(&setting.count))
            .or_else(|| at_promotion(own, known, Some(wish), trusted))
    }

    /// What `gate` decides for the voters of other zones; if they cannot provide the copies, for all voters.
    pub fn gate(&self, own: &NodeName, votes: &[(NodeName, Vote)], gate: impl Fn(&[(NodeName, Vote)]) -> Gate) -> Gate {
        let apart: Vec<_> = votes.iter().filter(|(node, _)| self.are_apart(own, node)).cloned().collect();
        Some(gate(&apart)).filter(|found| *found != Gate::Unattainable).unwrap_or_else(|| gate(votes))
    }

    /// Why the commits may not survive the loss of the primary's zone, if so.
    pub fn complaint(&self, primary: &NodeName, sync_record: Option<&SyncRecord>) -> Option<String> {
        let name = excerpt(&self.attribute);
        let cause = match self.of(primary).map(excerpt) {
            _ if self.protect(primary, sync_record) => return None,
            None => format!("{primary} lacks the permanent node attribute '{name}' that sync_zone names"),
            Some(zone) if self.of.keys().all(|node| !self.are_apart(primary, node)) => {
                format!("no node has another '{name}' than '{zone}'")
            }
            Some(zone)
                if sync_record.is_some_and(|sync_record| !self.apart_from(primary, &sync_record.nodes).is_empty()) =>
            {
                format!("the record still counts on a standby that may be in zone '{zone}'")
            }
            Some(zone) => format!("no standby outside of zone '{zone}' is in sync"),
        };
        Some(format!("{cause}, so commits are not known to have a copy in another zone"))
    }
}

/// Whether any standby may be named, given those of other zones that count.
pub fn falls_back(wish: &Wish, counting: &Nodes) -> bool {
    !wish.is_strict && counting.is_empty()
}

#[cfg(test)]
mod tests {
    use super::super::target::gate;
    use super::super::target::tests::{node, nodes, sync_record};
    use super::*;
    use crate::types::{Lsn, Position, Timeline};

    #[test]
    fn a_neighbours_copy_opens_the_gate_only_if_no_other_zone_can_fetch() {
        let zones = Zones::new("zone", nodes::<Vec<_>>("qab").into_iter().zip(["x", "x", "y"].map(str::to_owned)));
        let at = |end| Position { timeline: Timeline(1), end: Lsn(end) };
        for (far, expected) in [(Vote::At(at(5).into()), Gate::Awaits(1, nodes("b"))), (Vote::Silent, Gate::Open)] {
            let votes = [(node("a"), Vote::At(at(9).into())), (node("b"), far)];
            assert_eq!(
                zones.gate(&node("q"), &votes, |votes| gate(&sync_record(2, "abq"), at(9), votes, || None)),
                expected
            );
        }
    }
}
