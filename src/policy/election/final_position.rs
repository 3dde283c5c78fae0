//! Which final position does a stopped instance put on record, so that no node with less WAL is promoted?
//!
//! | the instance | final position |
//! |---|---|
//! | primary that shut down cleanly, by this stop or before | its shutdown checkpoint |
//! | any other, however it went down: this stop, force, a crash, a power loss | the end of its WAL on disk |
//! | the same, and its disk does not answer within the stop's time | what its last monitor as a primary saw |
//! | half rewound or cloned | what its vote stood for ([`fork_binds`]) |
//! | another cluster's | nothing new |
//!
//! If there is nothing new, its vote is withdrawn: no server is left to back it or to serve its WAL.
//!
//! The final position is never below what a demotion or a vote reported. A standby records one even while it has a
//! primary, because that may be lost next. A crashed primary holds rows that only it acknowledged, for as long as it
//! can be restarted.
//!
//! Where it is stored: if the same transition restarts the instance, in the attribute daemon, which triggers no
//! transition. A crash then costs no failover, and blocks others only during the start. Otherwise (the start failed, or
//! the node reached its `migration-threshold`) it is stored permanently, because the node may leave the cluster next. A
//! standby that has a primary uses the attribute daemon too: its position is soon overtaken, and if the node leaves, it
//! counts as lost. So does an instance that a probe finds down, typically after a boot: it may never be started.
//!
//! The agent withdraws a final position only when the primary on record has that WAL: this node, or one that it follows
//! on the same timeline ([`is_overtaken`]). An instance that cannot be started still has its data, and one that was
//! started may not be heard in the next election. A final position does not count against a node on a newer timeline,
//! nor in an election in which its own node has reported a position.
//!
//! An administrator can give up a final position. That is recorded in its place until it would have been withdrawn.
//! After a failed start or another stop the position is no higher than what was given up ([`is_given_up`]), so none is
//! recorded.

use crate::types::{History, Lsn, NodeName, Position, Role, Timeline, Vote};

/// An upper bound for the size of a checkpoint record, including a page header. It is the last record of a cleanly
/// stopped primary: the final position is its start, and after a restart as a standby, its end.
const RECORD: u64 = 256;

/// What is known of the stopped instance.
#[derive(Clone, Copy, Debug)]
pub struct StopFacts {
    /// Its role according to the control file.
    pub role: Role,
    /// The shutdown checkpoint of a primary that shut down cleanly.
    pub checkpoint: Option<Position>,
    /// What this node has published itself since the last promotion: when it was demoted, or as its vote.
    pub reported: Option<Position>,
    /// Another node is a primary.
    pub primary_elsewhere: bool,
    /// The data directory does not count: it is half rewound or cloned, or another cluster's.
    pub is_void: bool,
}

/// The final position to record.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FinalPosition {
    /// Nothing new.
    Nothing,
    /// This position.
    At(Position),
    /// The end of WAL on disk, which has to be looked up, but at least this position.
    EndOfWal(Option<Position>),
}

/// Decides the final position of the instance.
pub fn final_position(facts: &StopFacts) -> FinalPosition {
    match facts.checkpoint {
        _ if facts.is_void => facts.reported.map_or(FinalPosition::Nothing, FinalPosition::At),
        // A demotion may have reported more, and been followed by a recovery.
        Some(checkpoint) => FinalPosition::At(facts.reported.map_or(checkpoint, |reported| reported.max(checkpoint))),
        None => FinalPosition::EndOfWal(facts.reported),
    }
}

/// Whether the final position is stored permanently; `restarts` is whether the same transition starts the instance.
pub fn is_permanent(facts: &StopFacts, restarts: bool) -> bool {
    let is_soon_overtaken = facts.role == Role::Standby && facts.primary_elsewhere;
    !(restarts || is_soon_overtaken)
}

/// Whether an administrator has given up this final position.
pub fn is_given_up(left: Position, given_up: Option<Position>) -> bool {
    given_up.is_some_and(|until| covers(until, left))
}

/// Whether a node with the final position `left` has all WAL up to `until`.
pub fn covers(left: Position, until: Position) -> bool {
    until <= Position { end: Lsn(left.end.0.saturating_add(RECORD)), ..left }
}

/// Whether this node's final position is obsolete because the primary on record has that WAL. That is this node, or a
/// present one on whose timeline this node streams, from any upstream. Streaming alone is not enough: the upstream may
/// be a standby that has less.
pub fn is_overtaken(
    (own, role, timeline): (&NodeName, Role, Timeline),
    on_record: Option<(&NodeName, Timeline)>,
    there: &[(NodeName, Timeline)],
) -> bool {
    on_record.is_some_and(|(primary, last)| {
        let is_alive = there.iter().any(|(node, on)| node == primary && *on == last);
        is_alive && timeline == last && (primary == own) == (role == Role::Primary)
    })
}

/// Whether the last primary's position at its promotion counts as a final position. It does while a voter has no valid
/// data: the previous primary may have had the only other copy, and is being rewound. Any node on the last timeline has
/// more.
pub fn fork_binds(votes: &[(NodeName, Vote)]) -> bool {
    votes.iter().any(|(_, vote)| *vote == Vote::Void)
}

/// The last byte that the last primary had at its promotion; `None` on a first timeline.
pub fn before_fork(record: &History) -> Option<Position> {
    let end = record.last().begin;
    (end > Lsn(0)).then(|| last_before(Position { timeline: record.timeline_at(end), end }))
}

/// The last byte before an end of WAL. A final position points at something that the node has, so a node whose WAL ends
/// there or earlier lacks it. For a primary it is the start of the shutdown checkpoint.
pub fn last_before(end: Position) -> Position {
    Position { end: Lsn(end.end.0.saturating_sub(1)), ..end }
}

/// The lowest possible end of WAL of a node with this final position.
pub fn end_after(left: Position) -> Position {
    Position { end: Lsn(left.end.0.saturating_add(1)), ..left }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(end: u64) -> Position {
        Position { timeline: Timeline(1), end: Lsn(end) }
    }

    #[test]
    fn every_stop() {
        let (low, high) = (Some(at(80)), Some(at(90)));
        for (checkpoint, reported, is_void, expected) in [
            (high, None, false, FinalPosition::At(at(90))),
            (high, low, false, FinalPosition::At(at(90))),
            (low, high, false, FinalPosition::At(at(90))),
            (None, None, false, FinalPosition::EndOfWal(None)),
            (None, low, false, FinalPosition::EndOfWal(low)),
            (None, None, true, FinalPosition::Nothing),
            (high, None, true, FinalPosition::Nothing),
            (high, low, true, FinalPosition::At(at(80))),
        ] {
            for (role, primary_elsewhere) in [Role::Primary, Role::Standby].into_iter().zip([false, true]) {
                let facts = StopFacts { role, checkpoint, reported, primary_elsewhere, is_void };
                assert_eq!(final_position(&facts), expected, "{facts:?}");
            }
        }
    }

    #[test]
    fn what_a_primary_has_more_of_is_not_left_for_ever() {
        use Role::{Primary, Standby};
        for (role, primary_elsewhere, restarts, expected) in [
            (Primary, false, false, true),
            (Primary, true, false, true),
            (Standby, false, false, true),
            (Standby, true, false, false),
            (Primary, false, true, false),
            (Standby, false, true, false),
        ] {
            let facts = StopFacts { role, checkpoint: None, reported: None, primary_elsewhere, is_void: false };
            assert_eq!(is_permanent(&facts, restarts), expected, "{facts:?}");
        }
    }

    #[test]
    fn what_a_person_gave_up_ends_with_the_record_that_begins_there() {
        let on = |timeline, end| Position { timeline: Timeline(timeline), end: Lsn(end) };
        // Seen, 15: a shutdown checkpoint takes 120 bytes.
        for (left, given_up, expected) in [
            (on(1, 1000), None, false),
            (on(1, 1000), Some(on(1, 1000)), true),
            (on(1, 900), Some(on(1, 1000)), true),
            (on(1, 1119), Some(on(1, 1000)), true),
            (on(1, 8000), Some(on(1, 1000)), false),
            (on(1, 8000), Some(on(2, 1000)), true),
            (on(2, 900), Some(on(1, 1000)), false),
        ] {
            assert_eq!(is_given_up(left, given_up), expected, "{left} {given_up:?}");
        }
    }

    #[test]
    fn a_node_speaks_for_itself_when_the_primary_on_record_has_what_it_has() {
        use Role::{Primary, Standby};
        let [a, b] = ["a", "b"].map(|name| name.parse::<NodeName>().unwrap());
        for (role, timeline, on_record, there, expected) in [
            (Standby, 2, Some((&b, 2)), &[(&b, 2)][..], true),
            (Primary, 2, Some((&a, 2)), &[(&a, 2)], true),
            // It streams from another standby.
            (Standby, 2, Some((&b, 2)), &[], false),
            (Standby, 2, Some((&a, 2)), &[], false),
            // What it published as a primary is still there.
            (Standby, 2, Some((&a, 2)), &[(&a, 2)], false),
            // The new primary is not on record yet.
            (Standby, 3, Some((&b, 2)), &[(&b, 3)], false),
            (Standby, 2, Some((&b, 2)), &[(&b, 3)], false),
            (Primary, 3, Some((&a, 2)), &[(&a, 3)], false),
            (Primary, 2, Some((&b, 2)), &[(&a, 2), (&b, 2)], false),
            (Standby, 1, Some((&b, 2)), &[(&b, 2)], false),
            (Standby, 2, None, &[(&b, 2)], false),
        ] {
            let there: Vec<_> = there.iter().map(|(node, on)| ((*node).clone(), Timeline(*on))).collect();
            let on_record = on_record.map(|(node, last)| (node, Timeline(last)));
            let found = is_overtaken((&a, role, Timeline(timeline)), on_record, &there);
            assert_eq!(found, expected, "{role:?} {timeline} {on_record:?} {there:?}");
        }
    }

    #[test]
    fn the_fork_binds_while_a_voter_is_made_anew() {
        for (vote, expected) in [(Vote::Void, true), (Vote::At(at(50).into()), false), (Vote::Silent, false)] {
            assert_eq!(fork_binds(&[("a".parse().unwrap(), vote)]), expected);
        }
        assert_eq!(before_fork(&"1@0/0 2@0/64".parse().unwrap()), Some(at(99)));
        assert_eq!(before_fork(&"1@0/0".parse().unwrap()), None);
    }

    #[test]
    fn who_has_the_same_end_lacks_nothing() {
        assert!(last_before(at(100)) < at(100));
        assert!(last_before(at(100)) >= at(99));
        assert_eq!(last_before(at(0)), at(0));
    }
}
