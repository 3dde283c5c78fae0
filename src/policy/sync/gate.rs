//! Which standbys must receive the candidate's WAL before it is promoted?
//!
//! A commit that was still waiting when its primary failed may be on the candidate alone. The promotion makes it
//! visible, and a second failure would lose what a client has read. With `follow=promoted` the voters therefore stream
//! from the candidate before it is promoted.
//!
//! | the voters on the candidate's timeline | the promotion |
//! |---|---|
//! | enough have all of its WAL | goes ahead |
//! | enough would, once they have fetched it | waits for them |
//! | are too few, without those that are unfit or lack WAL that the candidate has removed | goes ahead with a warning: others may need a primary to be rewound or cloned from |

use crate::types::{Claim, Lsn, NodeName, Position, Vote};

/// What the candidate waits for.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Gate {
    /// Nothing.
    Open,
    /// So many of these standbys.
    Awaits(usize, Vec<NodeName>),
    /// Nothing, although its last WAL has too few copies.
    Unattainable,
}

/// Decides for a candidate at `ours`, by the votes of the others. Where its `oldest` WAL begins is asked only if needed.
#[must_use]
pub fn gate(claim: &Claim, ours: Position, votes: &[(NodeName, Vote)], oldest: impl FnOnce() -> Option<Lsn>) -> Gate {
    let known = votes.iter().filter_map(|(node, vote)| Some((node, vote.reach()?)));
    let needed = (claim.copies - 1).saturating_sub(known.clone().filter(|(_, reach)| reach.position >= ours).count());
    if needed == 0 {
        return Gate::Open;
    }
    let oldest = oldest();
    let behind = known.filter(|(_, reach)| reach.position < ours && reach.unfit.is_none());
    let behind = behind.filter(|(_, reach)| reach.position.timeline == ours.timeline && Some(reach.end()) >= oldest);
    let behind: Vec<_> = behind.map(|(node, _)| node.clone()).collect();
    if needed <= behind.len() { Gate::Awaits(needed, behind) } else { Gate::Unattainable }
}

/// Whether a voter streams from the candidate before the promotion. Only on a common timeline can that lead it nowhere
/// else, should another node be promoted after all.
#[must_use]
pub fn attaches(own: &Vote, candidate: &Vote) -> bool {
    own.reach().zip(candidate.reach()).is_some_and(|(ours, theirs)| {
        ours.position.timeline == theirs.position.timeline && ours.position <= theirs.position
    })
}

#[cfg(test)]
mod tests {
    use super::super::target::tests::{claim, node, nodes};
    use super::*;
    use crate::types::Timeline;

    fn at(timeline: u32, end: u64) -> Vote {
        Vote::At(Position { timeline: Timeline(timeline), end: Lsn(end) }.into())
    }

    #[test]
    fn the_candidate_waits_for_the_copies_that_are_missing_and_can_be_had() {
        let ours = Position { timeline: Timeline(2), end: Lsn(9) };
        for (copies, a, b, expected) in [
            (1, at(2, 5), at(2, 5), Gate::Open),
            (2, at(2, 9), at(2, 5), Gate::Open),
            (2, at(2, 5), at(2, 5), Gate::Awaits(1, nodes("ab"))),
            (3, at(2, 9), at(2, 5), Gate::Awaits(1, nodes("b"))),
            (2, at(2, 4), at(2, 5), Gate::Awaits(1, nodes("b"))),
            (2, at(1, 5), Vote::Void, Gate::Unattainable),
        ] {
            assert_eq!(gate(&claim(copies, "abq"), ours, &[(node("a"), a), (node("b"), b)], || Some(Lsn(5))), expected);
        }
    }

    #[test]
    fn a_voter_attaches_only_to_a_candidate_that_continues_its_wal() {
        let fork = Vote::Fork(Position { timeline: Timeline(2), end: Lsn(9) });
        for (candidate, expected) in [
            (at(2, 9), true),
            (at(2, 5), true),
            (at(2, 4), false),
            (at(3, 9), false),
            (fork, false),
            (Vote::Silent, false),
        ] {
            assert_eq!(attaches(&at(2, 5), &candidate), expected, "{candidate:?}");
        }
    }
}
