//! The facts for maintaining the replication slots.
//!
//! # The list of members
//!
//! When is the cluster asked for its nodes? That runs three programs, so the answer is kept in the notes.
//!
//! | the last answer | and | ask |
//! |---|---|---|
//! | there is none, or a notification has made it obsolete | | yes |
//! | is [`BETWEEN_QUERIES`] old | a slot's node is absent or has left: it may have been removed or added again | yes |
//! | is [`BETWEEN_QUERIES`] old | a node has no instance: it may have been cut off at the last query | yes |
//! | any other | | no |

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use crate::types::{Hold, Lsn, Members, NodeName, Role, Slot, SlotName};

/// A slot of the agent.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct OwnSlot<'a> {
    /// Its name.
    pub name: SlotName,
    /// The slot.
    pub slot: &'a Slot,
}

/// The volume that holds `pg_wal`, in bytes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Volume {
    /// What the server may still write.
    pub free: u64,
    /// The total size.
    pub size: u64,
}

/// A standby's reading of the primary's published hold.
#[derive(Clone, Copy, Debug)]
pub struct Look<'a> {
    /// The primary's published hold.
    pub hold: &'a Hold,
    /// How far this standby had replayed at its previous reading.
    pub replayed_before: Lsn,
}

/// What is known when the slots are maintained.
#[derive(Clone, Debug)]
pub struct View<'a> {
    /// This node.
    pub own: &'a NodeName,
    /// The role of the instance.
    pub role: Role,
    /// Whether slots are used, see [`super::plan::is_used`].
    pub used: bool,
    /// Bytes that the server lets a slot retain at most, if it bounds that.
    pub bound: Option<u64>,
    /// The volume of `pg_wal`. The bound may exceed its free space.
    pub volume: Option<Volume>,
    /// The end of the primary's WAL, or what the standby has replayed.
    pub end: Lsn,
    /// Bytes of a WAL segment.
    pub segment: u64,
    /// The server's last checkpoint.
    pub checkpoint: Option<Checkpoint>,
    /// All slots of the server.
    pub slots: &'a [Slot],
    /// The slots that `synchronized_standby_slots` names.
    pub named: &'a BTreeSet<String>,
    /// The nodes; `None` if the cluster did not answer.
    pub members: Option<&'a Members>,
    /// What the connected standbys have flushed; empty on a standby.
    pub flushed: &'a BTreeMap<NodeName, Lsn>,
    /// How long the cluster has not known the nodes of these slots.
    pub left_for: &'a BTreeMap<SlotName, Duration>,
    /// A standby's reading of the hold, if one was needed.
    pub look: Option<Look<'a>>,
    /// How long ago a slot was given up.
    pub gave_up: Option<Duration>,
}

/// The slots that belong to the agent.
pub fn own_slots(slots: &[Slot]) -> Vec<OwnSlot<'_>> {
    let lasting = slots.iter().filter(|slot| slot.lasting_physical);
    lasting.filter_map(|slot| Some(OwnSlot { name: SlotName::recognized(&slot.name)?, slot })).collect()
}

impl View<'_> {
    /// Whether `synchronized_standby_slots` names this slot.
    pub(super) fn names(&self, slot: &SlotName) -> bool {
        self.named.contains(slot.as_str())
    }
}

impl OwnSlot<'_> {
    /// Bytes that it retains behind this position.
    pub fn retained(&self, end: Lsn) -> u64 {
        self.slot.restart.map_or(0, |from| end.bytes_beyond(from))
    }
}

impl Volume {
    /// The free space below which no slot may retain anything: 5 percent, or the server's bound for a slot if that is
    /// less, but at least 8 segments.
    pub fn limit(self, segment: u64, bound: Option<u64>) -> u64 {
        (self.size / 20).min(bound.unwrap_or(u64::MAX)).max(8 * segment)
    }

    /// How much WAL a rejoining node must retain for aborting its rejoin to help: as much as is free, or a single
    /// segment if 8 more do not fit. On a large volume 5 percent is enough for many rejoins, and an aborted one loses
    /// its work.
    pub fn worth_ending(self, segment: u64) -> u64 {
        self.free.saturating_sub(8 * segment).max(segment)
    }
}

/// A checkpoint of the server.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Checkpoint {
    /// Where its record is.
    pub record: Lsn,
    /// Where a recovery from it begins.
    pub redo: Lsn,
}

/// How often to ask while the answer may have changed.
pub const BETWEEN_QUERIES: Duration = Duration::from_secs(300);

/// What is known of the cluster's nodes.
#[derive(Clone, Copy, Debug)]
pub struct KnownMembers {
    /// The age of the last answer.
    pub age: Option<Duration>,
    /// The node of some slot is absent, or has left the cluster.
    pub misses_node: bool,
    /// Some node has no instance.
    pub misses_instance: bool,
}

/// Whether to ask the cluster now.
pub fn asks_for_members(known: KnownMembers) -> bool {
    known.age.is_none_or(|age| (known.misses_node || known.misses_instance) && age >= BETWEEN_QUERIES)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_cluster_is_asked_again_only_while_its_answer_may_change() {
        for (age, misses_node, misses_instance, expected) in [
            (None, false, false, true),
            (Some(300), true, false, true),
            (Some(300), false, true, true),
            (Some(299), true, true, false),
            (Some(9999), false, false, false),
        ] {
            let known = KnownMembers { age: age.map(Duration::from_secs), misses_node, misses_instance };
            assert_eq!(asks_for_members(known), expected, "{known:?}");
        }
    }
}
