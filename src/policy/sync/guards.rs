//! The guards that keep the record of synchronous commits true.
//!
//! # The setting and the record
//!
//! Which changes keep the record true? Any order of steps that obeys these guards loses no acknowledged commit.
//!
//! | change | allowed if |
//! |---|---|
//! | the setting ([`may_set`]) | commits under it have the copies that the record says, even while it is mixed with earlier ones |
//! | the record ([`may_record`]) | commits under every setting that may be in effect have the copies that it says, and so have all earlier ones: by the old record, or because enough nodes have confirmed them |
//! | a promotion ([`covers`]) | so many of the record's nodes have voted that one of them has every commit; and the candidate's setting passes [`may_set`] |
//!
//! [`obstacle`] is the fourth guard: the record must not be written to a copy of the configuration that may lose.
//!
//! # Membership
//!
//! May this primary change the record, or rely on it to change its setting?
//!
//! Every node has its own copy of the cluster configuration, and Pacemaker accepts writes without quorum. A record that
//! only this partition has must not let a primary acknowledge commits alone while another partition elects.
//!
//! | the cluster | |
//! |---|---|
//! | has no quorum here | no |
//! | has lost a node and not fenced it | no: that node may elect by the old record |
//! | has fewer than half of its nodes online | no: a later majority may include none of them |
//! | otherwise | yes |

use std::fmt;

use crate::types::{NodeName, Nodes, StandbyNames, SyncRecord, listed};

/// How many standbys must confirm a commit of `primary` to keep the record.
pub fn needed(primary: &NodeName, sync_record: &SyncRecord) -> usize {
    sync_record.copies - usize::from(sync_record.nodes.contains(primary))
}

/// Whether `primary` may acknowledge commits under this setting.
///
/// The senders read a change one by one. Each has its own count, but sees the others' priorities in shared memory
/// (`SyncRepGetCandidateStandbys` in syncrep.c). So the lowest count of any recent setting may apply to the names of all
/// of them, and a higher count does not make up for a name outside of the record.
pub fn may_set(primary: &NodeName, setting: &StandbyNames, sync_record: &SyncRecord) -> bool {
    let needed = needed(primary, sync_record);
    needed == 0 || (setting.count >= needed && setting.names.iter().all(|name| sync_record.nodes.contains(name)))
}

/// Whether `new` is true whenever `old` is, and is kept by every setting that keeps `old`.
pub fn follows(old: &SyncRecord, new: &SyncRecord) -> bool {
    new.copies <= old.copies && new.nodes.is_superset(&old.nodes)
}

/// Whether `new` may replace `old`. `confirmed` are the nodes, the primary among them, that have flushed WAL which was
/// written after all settings other than those `in_effect` had ceased to apply.
pub fn may_record(
    primary: &NodeName,
    in_effect: &[&StandbyNames],
    (old, new): (&SyncRecord, &SyncRecord),
    confirmed: Option<&Nodes>,
) -> bool {
    let is_confirmed = confirmed.is_some_and(|nodes| nodes.intersection(&new.nodes).count() >= new.copies);
    let is_trivial = *new == SyncRecord::alone(primary);
    new.is_possible()
        && in_effect.iter().all(|setting| may_set(primary, setting, new))
        && (follows(old, new) || is_confirmed || is_trivial)
}

/// Whether every acknowledged commit is on at least one of `voters`: too few of the record's nodes are missing to hold
/// all copies of one.
pub fn covers(voters: &Nodes, sync_record: &SyncRecord) -> bool {
    sync_record.nodes.difference(voters).count() < sync_record.copies
}

/// The nodes as Pacemaker sees them. Remote nodes have no copy of the configuration, and appear only in `running`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Membership {
    /// This partition has quorum.
    pub has_quorum: bool,
    /// The number of all nodes.
    pub size: usize,
    /// Those that have joined.
    pub online: Nodes,
    /// Those that are lost and not fenced.
    pub unfenced: Nodes,
    /// Those on which an instance may be running.
    pub running: Nodes,
}

/// Why nothing may be changed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Obstacle {
    /// No quorum.
    NoQuorum,
    /// These nodes are lost and not fenced.
    Unfenced(Nodes),
    /// Fewer than half of the nodes are online.
    TooFew,
}

/// Decides.
pub fn obstacle(membership: &Membership) -> Option<Obstacle> {
    if !membership.has_quorum {
        Some(Obstacle::NoQuorum)
    } else if !membership.unfenced.is_empty() {
        Some(Obstacle::Unfenced(membership.unfenced.clone()))
    } else {
        (membership.online.len() * 2 < membership.size).then_some(Obstacle::TooFew)
    }
}

impl fmt::Display for Obstacle {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Obstacle::NoQuorum => f.write_str("this partition has no quorum"),
            Obstacle::Unfenced(nodes) => write!(f, "{} is lost and not fenced", listed(nodes, " and ")),
            Obstacle::TooFew => f.write_str("fewer than half of the nodes are online"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::super::target::tests::nodes;
    use super::*;

    #[test]
    fn only_a_partition_that_cannot_lose_may_write() {
        for (has_quorum, size, online, unfenced, expected) in [
            (true, 3, "ab", "", None),
            (true, 2, "a", "", None),
            (false, 3, "abc", "", Some(Obstacle::NoQuorum)),
            (true, 2, "a", "b", Some(Obstacle::Unfenced(nodes("b")))),
            (true, 3, "a", "", Some(Obstacle::TooFew)),
        ] {
            let (online, unfenced) = (nodes(online), nodes(unfenced));
            assert_eq!(obstacle(&Membership { has_quorum, size, online, unfenced, running: Nodes::new() }), expected);
        }
    }
}
