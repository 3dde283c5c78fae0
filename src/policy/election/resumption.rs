//! May the last primary be started as a primary again, instead of being promoted?
//!
//! Any recovery empties unlogged tables and resets unlogged sequences, even that of a standby with nothing to replay. So
//! a last primary that has some, and was shut down cleanly, stays down at its start and votes from its files. If it wins
//! the election, it *resumes*: it is started without `standby.signal`, and goes on with its timeline.
//!
//! A promotion outranks whatever an absent node has, by its higher timeline. A resumed primary does not: if an absent
//! node had been promoted unseen, that node's timeline would count as the newer one in every later election. So:
//!
//! | the election allows the promotion, and | the server |
//! |---|---|
//! | the record names another node, database or timeline | is started as a standby, and promoted |
//! | the timeline is on record with more WAL, as after this node was restored from a snapshot | the same: that WAL may be archived |
//! | a node is away | the same |
//! | a node was left out, or has WAL that this one lacks | the same |
//! | otherwise | resumes |
//!
//! A reserved timeline ID is no obstacle: a node that had used it would be away, or have won the election.

use std::fmt;
use std::time::Duration;

use super::records::Records;
use super::rules::{Ground, Grounds};
use crate::types::{NodeName, Position, Record, Score, SystemId, Timeline, Vote};

/// How long the server stays down at most. Meanwhile it serves neither reads nor WAL.
pub const LONGEST_WAIT: Duration = Duration::from_secs(120);

/// A start in an election that has picked this node so often launches a standby: its promotions have failed.
pub const ATTEMPTS: u32 = 2;

/// Why the server has to be promoted.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Obstacle {
    /// The record names another node, database or timeline, or there is none.
    NotLastPrimary,
    /// The timeline has gone on beyond the end of this node's WAL, up to here at least.
    WentFurther(Position),
    /// This node is not in the cluster.
    Away(NodeName),
    /// This node has not shown that all of its WAL is the candidate's too.
    MayHaveMore(NodeName),
}

impl fmt::Display for Obstacle {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Obstacle::NotLastPrimary => f.write_str("this node is not on record as the last primary"),
            Obstacle::WentFurther(at) => write!(f, "the cluster has had WAL up to {at}, which this node lacks"),
            Obstacle::Away(node) => write!(f, "{node} is away, and may have been promoted meanwhile"),
            Obstacle::MayHaveMore(node) => write!(f, "{node} may have WAL that this node lacks"),
        }
    }
}

/// Whether the record names this node, with the database and the timeline of its shutdown checkpoint.
pub fn is_last_primary(own: &NodeName, system: SystemId, timeline: Timeline, record: Option<&Record>) -> bool {
    record.is_some_and(|it| it.primary == *own && it.system == system && it.history.last().timeline == timeline)
}

/// What keeps the winner of an election from resuming, if anything. `present` are the nodes in the cluster.
pub fn obstacle(
    own: &NodeName,
    system: SystemId,
    grounds: &Grounds,
    records: &Records,
    present: &[NodeName],
) -> Option<Obstacle> {
    if !is_last_primary(own, system, grounds.ours.timeline, records.record.as_ref()) {
        return Some(Obstacle::NotLastPrimary);
    }
    // The election disregards the candidate's own final position, and those that were given up.
    let recorded = records.final_positions.iter().filter(|(.., of)| records.is_of_this(*of, Some(system)));
    let furthest = recorded.map(|(_, at, _)| *at).chain(records.given_up.values().copied()).max();
    if let Some(at) = furthest.filter(|at| *at > grounds.ours) {
        return Some(Obstacle::WentFurther(at));
    }
    // Remote and guest nodes may be many, and most have no instance.
    let remote =
        records.remote.iter().filter(|it| records.has_final_position(it) || records.disqualifications.contains_key(it));
    for node in records.nodes.iter().chain(remote).filter(|node| *node != own) {
        let has_voted = matches!(grounds.others.get(node), Some(Ground::Voted(_)));
        if !has_voted && !present.contains(node) {
            return Some(Obstacle::Away(node.clone()));
        }
    }
    let unknown = grounds.others.iter().find(|(_, ground)| may_have_more(ground));
    unknown.map(|(node, _)| Obstacle::MayHaveMore(node.clone()))
}

/// For a node that is present. If it runs no instance, its stop or its probe has published what it has.
fn may_have_more(ground: &Ground) -> bool {
    match ground {
        Ground::Voted(vote) => matches!(vote, Vote::Fork(_)),
        Ground::LeftOut(_) | Ground::Unacknowledged(_) => true,
        Ground::Stopped(_) | Ground::Absent => false,
    }
}

/// The score with which the waiting node wins against the standbys, which have the same WAL and may still have their
/// ranks. `None` if it has that already, or must not be promoted.
pub fn score(now: Option<Score>) -> Option<Score> {
    now.is_some_and(|now| now.allows_promotion() && now < Score::PRIMARY).then_some(Score::ELECTED)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::types::{History, Lsn};

    const SYSTEM: SystemId = SystemId(7);
    const OURS: Position = Position { timeline: Timeline(1), end: Lsn(500) };

    fn node(name: &str) -> NodeName {
        name.parse().unwrap()
    }

    fn records() -> Records {
        let record = Record { system: SYSTEM, primary: node("a"), history: History::of_first(Timeline(1)) };
        Records { record: Some(record), nodes: ["a", "b", "c"].map(node).into(), ..Records::default() }
    }

    /// For a, which b has voted for.
    fn found(of_c: Ground, records: &Records, present: &[&str]) -> Option<Obstacle> {
        let others = [(node("b"), Ground::Voted(Vote::At(OURS.into()))), (node("c"), of_c)].into();
        let present: Vec<_> = present.iter().copied().map(node).collect();
        obstacle(&node("a"), SYSTEM, &Grounds { ours: OURS, others, sync_record: None }, records, &present)
    }

    #[test]
    fn a_node_that_is_present_need_not_run_an_instance() {
        for ground in [Ground::Voted(Vote::Void), Ground::Stopped(OURS), Ground::Absent] {
            assert_eq!(found(ground, &records(), &["a", "b", "c"]), None);
        }
    }

    #[test]
    fn a_final_position_does_not_stand_for_a_node_that_is_away() {
        assert_eq!(found(Ground::Stopped(OURS), &records(), &["a", "b"]), Some(Obstacle::Away(node("c"))));
    }

    #[test]
    fn wal_that_a_promotion_would_give_up_is_an_obstacle() {
        for ground in [Ground::LeftOut(Vote::Silent), Ground::Unacknowledged(OURS), Ground::Voted(Vote::Fork(OURS))] {
            assert_eq!(found(ground, &records(), &["a", "b", "c"]), Some(Obstacle::MayHaveMore(node("c"))));
        }
    }

    #[test]
    fn an_older_copy_does_not_write_the_same_wal_again() {
        let (later, all) = (Position { end: Lsn(900), ..OURS }, ["a", "b", "c"]);
        let own = Records { final_positions: vec![(node("a"), later, Some(SYSTEM))], ..records() };
        assert_eq!(found(Ground::Voted(Vote::Void), &own, &all), Some(Obstacle::WentFurther(later)));
        let given_up = Records { given_up: [(node("c"), later)].into(), ..records() };
        assert_eq!(found(Ground::Absent, &given_up, &all), Some(Obstacle::WentFurther(later)));
        let of_another = Records { final_positions: vec![(node("c"), later, Some(SystemId(8)))], ..records() };
        assert_eq!(found(Ground::Absent, &of_another, &all), None);
    }

    #[test]
    fn only_a_remote_node_that_had_an_instance_is_missed() {
        let mut records = Records { remote: vec![node("r")], ..records() };
        assert_eq!(found(Ground::Absent, &records, &["a", "b", "c"]), None);
        records.final_positions.push((node("r"), OURS, None));
        assert_eq!(found(Ground::Absent, &records, &["a", "b", "c"]), Some(Obstacle::Away(node("r"))));
    }

    #[test]
    fn the_record_must_name_the_node_the_database_and_the_timeline() {
        let record = records().record;
        assert!(is_last_primary(&node("a"), SYSTEM, Timeline(1), record.as_ref()));
        assert!(!is_last_primary(&node("b"), SYSTEM, Timeline(1), record.as_ref()));
        assert!(!is_last_primary(&node("a"), SystemId(8), Timeline(1), record.as_ref()));
        assert!(!is_last_primary(&node("a"), SYSTEM, Timeline(2), record.as_ref()));
        assert!(!is_last_primary(&node("a"), SYSTEM, Timeline(1), None));
    }
}
