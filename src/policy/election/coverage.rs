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
//! objections lapse for the record ([`super::confirmed`]). In particular a node that came back alone, whose copy of the
//! record may be old, has disqualified itself ([`super::candidacy`]).

use super::candidacy::Objection;
use super::rules::Verdict;
use crate::policy::sync::guards::covers;
use crate::types::{NodeName, Nodes, Recorded, Vote};

/// The objection to every candidate while only these nodes can report a position.
#[must_use]
pub fn uncovered(recorded: &Recorded, voters: &Nodes) -> Option<Objection> {
    match recorded {
        Recorded::Absent => None,
        Recorded::Unreadable(text) => Some(Objection::UnreadableClaim { text: text.clone() }),
        Recorded::Claim(_, claim) => (!covers(voters, claim)).then(|| Objection::Uncovered {
            claim: claim.clone(),
            missing: claim.nodes.difference(voters).cloned().collect(),
        }),
    }
}

/// The verdict with the record taken into account. The rules have seen to it that no voter has more than the candidate
/// has, or will have fetched.
#[must_use]
pub fn covered(mut verdict: Verdict, recorded: &Recorded, candidate: &NodeName, votes: &[(NodeName, Vote)]) -> Verdict {
    if !matches!(verdict, Verdict::Promote(_) | Verdict::CatchUp { .. }) {
        return verdict;
    }
    let known = votes.iter().filter(|(_, vote)| vote.reach().is_some()).map(|(node, _)| node);
    if let Some(objection) = uncovered(recorded, &known.chain([candidate]).cloned().collect()) {
        return Verdict::Barred { objection };
    }
    if let Verdict::Promote(grounds) = &mut verdict {
        grounds.claim = recorded.claim().cloned();
    }
    verdict
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::policy::election::grounds::Grounds;
    use crate::types::{Claim, Lsn, Position, SystemId, Timeline};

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
            let recorded = Recorded::Claim(SystemId(7), Claim { copies, nodes: nodes.chars().map(name).collect() });
            assert_eq!(promotes(&recorded, vote.clone()), expected, "{copies} of {nodes}, {vote:?}");
            assert!(promotes(&recorded.for_system(|| Some(SystemId(8))), vote));
        }
        assert!(!promotes(&Recorded::Unreadable(String::new()), Vote::At(AT.into())));
    }
}
