//! What the record of synchronous commits means for an election.
//!
//! # Acknowledged commits
//!
//! Do the voters hold every commit that was acknowledged as synchronous?
//!
//! | the record of synchronous commits | a promotion that the other rules allow |
//! |---|---|
//! | is absent, or about another database | goes ahead |
//! | cannot be read | is refused |
//! | has so few nodes without a known position that they cannot hold all copies of a commit | goes ahead |
//! | otherwise | is refused, until more of its nodes report a position |
//!
//! Only a position in this election counts. A final position does not: a later primary may have sent more since. Few other
//! objections lapse for the record (see below). In particular a node that came back alone, whose copy of the
//! record may be old, has disqualified itself ([`super::candidacy`]).
//!
//! # WAL that was never acknowledged
//!
//! Does WAL that the candidate lacks stand in its way, if commits were synchronous?
//!
//! What a primary wrote and no standby received was never acknowledged. But the record of synchronous commits shows
//! that only if no voter has lost WAL, and one that was restored from a backup has. So the primary's monitor notes how
//! far its standbys have *confirmed* its WAL, and a node must have at least that much.
//!
//! | the objection | lapses if the record claims a copy on a standby, and |
//! |---|---|
//! | a stopped node has more WAL | the stopped primary's final position covers that, and the candidate has what was confirmed then |
//! | the primary has disqualified the node | the record still names the node, and it has what was confirmed then |
//!
//! Either way the voters must then cover the record ([`covered`]). Nothing lapses without a confirmed position,
//! which is lost with the primary's power, nor a node's doubt of itself: its copy of the record may be old.

use super::candidacy::Objection;
use super::final_position;
use super::records::Records;
use super::rules::Verdict;
use crate::policy::sync::guards::covers;
use crate::types::{NodeName, Nodes, Position, Recorded, Vote};

/// The objection to every candidate while only these nodes can report a position.
pub fn uncovered(recorded: &Recorded, voters: &Nodes) -> Option<Objection> {
    match recorded {
        Recorded::Absent => None,
        Recorded::Unreadable(text) => Some(Objection::UnreadableSyncRecord { text: text.clone() }),
        Recorded::Present(_, sync_record) => (!covers(voters, sync_record)).then(|| Objection::Uncovered {
            sync_record: sync_record.clone(),
            missing: sync_record.nodes.difference(voters).cloned().collect(),
        }),
    }
}

/// The verdict with the record taken into account. The rules have seen to it that no voter has more than the candidate
/// has, or will have fetched. A candidate does not yield to a node that would be refused too: it would keep its score,
/// and Pacemaker would pick the two in turn without end.
pub fn covered(mut verdict: Verdict, recorded: &Recorded, candidate: &NodeName, votes: &[(NodeName, Vote)]) -> Verdict {
    if !matches!(verdict, Verdict::Promote(_) | Verdict::CatchUp { .. } | Verdict::Yield { .. }) {
        return verdict;
    }
    let known = votes.iter().filter(|(_, vote)| vote.reach().is_some()).map(|(node, _)| node);
    let has_position = !matches!(&verdict, Verdict::Yield { ours, .. } if ours.reach().is_none());
    if let Some(objection) = uncovered(recorded, &known.chain(has_position.then_some(candidate)).cloned().collect()) {
        return Verdict::Barred { objection };
    }
    if let Verdict::Promote(grounds) = &mut verdict {
        grounds.sync_record = recorded.present().cloned();
    }
    verdict
}

/// Whether a final position holds no acknowledged commit that voters who cover the record lack, `ours` being the best.
pub fn is_unacknowledged(left: Position, ours: Position, recorded: &Recorded, records: &Records) -> bool {
    let is_reached = |node: &NodeName| records.confirmed.get(node).is_some_and(|confirmed| ours >= *confirmed);
    let vouches = |(node, at, _): &(NodeName, Position, _)| {
        is_reached(node) && at.timeline == left.timeline && final_position::covers(*at, left)
    };
    recorded.present().is_some_and(|sync_record| sync_record.copies > 1) && records.final_positions.iter().any(vouches)
}

/// The position with which a node's disqualification lapses, if it can.
pub fn lapses_at(node: &NodeName, records: &Records) -> Option<Position> {
    let recorded = records.sync_record.for_system(|| Some(records.record.as_ref()?.system));
    recorded.present().filter(|sync_record| sync_record.copies > 1 && sync_record.nodes.contains(node))?;
    records.disqualifications.get(node)?.from
}

/// That position, if the node has reached it by its `vote`, which is asked only where something can lapse.
pub fn lapsed_at(node: &NodeName, records: &Records, vote: impl FnOnce() -> Option<Position>) -> Option<Position> {
    lapses_at(node, records).filter(|confirmed| vote().is_some_and(|reached| reached >= *confirmed))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::policy::election::candidacy::Disqualification;
    use crate::policy::election::rules::Grounds;
    use crate::types::{Lsn, SyncRecord, SystemId, Timeline};

    const AT: Position = Position { timeline: Timeline(1), end: Lsn(9) };

    fn name(letter: char) -> NodeName {
        letter.to_string().parse().unwrap()
    }

    /// Whether `q` is promoted when `a` votes like this and nobody else takes part.
    fn promotes(recorded: &Recorded, vote: Vote) -> bool {
        let votes = [(name('a'), vote)];
        let verdict = Verdict::Promote(Grounds::of(AT, &votes, &[], &[]));
        matches!(covered(verdict, recorded, &name('q'), &votes), Verdict::Promote(_))
    }

    #[test]
    fn no_candidate_yields_to_a_node_that_the_record_refuses() {
        let (votes, verdict) =
            ([(name('a'), Vote::At(AT.into()))], Verdict::Yield { to: name('a'), theirs: AT, ours: Vote::Silent });
        let held_by = |node| {
            covered(
                verdict.clone(),
                &Recorded::Present(SystemId(7), SyncRecord::alone(&name(node))),
                &name('q'),
                &votes,
            )
        };
        assert_eq!(held_by('a'), verdict);
        assert!(['p', 'q'].into_iter().all(|node| matches!(held_by(node), Verdict::Barred { .. })));
    }

    #[test]
    fn enough_of_the_claims_nodes_must_have_a_position() {
        let unknown = Vote::Unknown { why: String::new(), at_least: Some(AT) };
        for (copies, nodes, vote, expected) in [
            (2, "apq", Vote::At(AT.into()), true),
            (2, "apq", Vote::Silent, false),
            (2, "apq", unknown, false),
            (2, "apq", Vote::Void, false),
            (2, "apq", Vote::Fork(AT), false),
            (2, "apq", Vote::Incomplete { why: String::new(), until: AT }, false),
            (3, "apq", Vote::Silent, true),
            (2, "abpq", Vote::At(AT.into()), false),
            (2, "ap", Vote::At(AT.into()), true),
            (1, "p", Vote::At(AT.into()), false),
            (1, "q", Vote::Silent, true),
        ] {
            let recorded =
                Recorded::Present(SystemId(7), SyncRecord { copies, nodes: nodes.chars().map(name).collect() });
            assert_eq!(promotes(&recorded, vote.clone()), expected, "{copies} of {nodes}, {vote:?}");
            assert!(promotes(&recorded.for_system(|| Some(SystemId(8))), vote));
        }
        assert!(!promotes(&Recorded::Unreadable(String::new()), Vote::At(AT.into())));
    }

    fn on(timeline: u32, end: u64) -> Position {
        Position { timeline: Timeline(timeline), end: Lsn(end) }
    }

    fn sync_record(copies: usize, nodes: &str) -> Recorded {
        Recorded::Present(SystemId(7), SyncRecord { copies, nodes: nodes.chars().map(name).collect() })
    }

    #[test]
    fn wal_beyond_what_was_confirmed_does_not_bind() {
        let (full, seen) = (sync_record(2, "abp"), Some(on(2, 1000)));
        for (recorded, confirmed, left, ours, expected) in [
            (&full, seen, on(2, 5000), on(2, 1000), true),
            (&full, seen, on(2, 3000), on(2, 2000), true),
            (&full, seen, on(2, 5000), on(2, 999), false),
            (&full, seen, on(2, 5000), on(1, 4000), false),
            (&full, seen, on(2, 9000), on(2, 2000), false),
            (&full, seen, on(1, 9000), on(2, 2000), false),
            (&full, None, on(2, 5000), on(2, 4000), false),
            (&sync_record(1, "ap"), seen, on(2, 5000), on(2, 4000), false),
            (&Recorded::Absent, seen, on(2, 5000), on(2, 4000), false),
        ] {
            let records = Records {
                final_positions: vec![(name('p'), on(2, 5000), None)],
                confirmed: confirmed.map(|at| (name('p'), at)).into_iter().collect(),
                ..Records::default()
            };
            assert_eq!(is_unacknowledged(left, ours, recorded, &records), expected, "{recorded:?} {left} {ours}");
        }
    }

    #[test]
    fn only_a_primarys_disqualification_of_a_node_on_record_lapses() {
        let from = Some(on(1, 5));
        for (sync_record, system, from, expected) in [
            (sync_record(2, "ap"), 7, from, from),
            (sync_record(2, "ap"), 8, from, None),
            (sync_record(2, "ap"), 7, None, None),
            (sync_record(2, "bp"), 7, from, None),
            (sync_record(1, "ap"), 7, from, None),
            (Recorded::Absent, 7, from, None),
        ] {
            let disqualifications = [(name('a'), Disqualification::unconfirmed(from, String::new(), ""))].into();
            let record = format!("{system} p 1@0/0").parse().ok();
            assert_eq!(
                lapses_at(&name('a'), &Records { sync_record, disqualifications, record, ..Records::default() }),
                expected
            );
        }
    }
}
