//! What follows from an entry in a newer format?
//!
//! | the entry | forbids |
//! |---|---|
//! | the record | every promotion: it may name a timeline that the candidate lacks |
//! | the announced timeline | every promotion: the new timeline might get a number that is already used |
//! | a node's final position | the promotion of any other node, until that node reports its position in the election |
//! | the ballot of a node that takes no part | every promotion: it may be a final position |
//!
//! Only the candidate raises these objections: another node cannot know what the candidate's agent can read. The refusal ends
//! when an agent that can read the entry is installed, or an administrator removes it.

use super::ballots::Ballots;
use super::candidacy::Objection;
use super::durable::Durable;
use crate::types::{Ballot, NodeName, Stored, Vote};

/// The objection that holds whichever nodes take part.
#[must_use]
pub fn objection_to_all(durable: &Durable) -> Option<Objection> {
    on_record(durable, |_| false)
}

/// The objection that holds however the nodes `among` vote.
#[must_use]
pub fn objection_before_votes(among: &[NodeName], ballots: &Ballots, durable: &Durable) -> Option<Objection> {
    let of_bystander = |(node, ballot): &(NodeName, Ballot)| match ballot {
        Ballot::Unreadable(why) if !among.contains(node) => {
            Some(Objection::Unreadable { entry: Stored::Ballot(node.clone()), why: *why })
        }
        Ballot::Unreadable(_) | Ballot::Vote(..) | Ballot::Final(..) => None,
    };
    on_record(durable, |node| !among.contains(node)).or_else(|| ballots.iter().find_map(of_bystander))
}

/// The objection to this candidate by the entries on record, given the other nodes' votes.
#[must_use]
pub fn unreadable_objection(candidate: &NodeName, votes: &[(NodeName, Vote)], durable: &Durable) -> Option<Objection> {
    // The same votes replace a readable final position: see `rules::binding`.
    let has_position = |vote: &Vote| matches!(vote, Vote::At(_) | Vote::Primary | Vote::Fork(_));
    on_record(durable, |node| {
        node != candidate && !votes.iter().any(|(voter, vote)| voter == node && has_position(vote))
    })
}

/// `binds` tells whether a node's final position counts.
fn on_record(durable: &Durable, binds: impl Fn(&NodeName) -> bool) -> Option<Objection> {
    let forbids = |entry: &Stored| match entry {
        Stored::Record | Stored::Announced | Stored::Claim => true,
        Stored::FinalPosition(node) | Stored::Ballot(node) => binds(node),
    };
    let (entry, why) = durable.unreadable.iter().find(|(entry, _)| forbids(entry))?;
    Some(Objection::Unreadable { entry: entry.clone(), why: *why })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::types::{Lsn, Newer, Position, Timeline};

    #[test]
    fn an_unreadable_entry_forbids_what_a_readable_one_could() {
        let name = |text: &str| text.parse::<NodeName>().unwrap();
        let at = Position { timeline: Timeline(1), end: Lsn(5) };
        let of = |node| Stored::FinalPosition(name(node));
        let rows = [
            (Stored::Record, Vote::At(at.into()), true),
            (Stored::Announced, Vote::At(at.into()), true),
            (of("absent"), Vote::At(at.into()), true),
            (of("candidate"), Vote::Silent, false),
            (of("voter"), Vote::At(at.into()), false),
            (of("voter"), Vote::Silent, true),
            (of("voter"), Vote::Void, true),
            (of("voter"), Vote::Unknown { why: String::new(), at_least: Some(at) }, true),
        ];
        for (entry, vote, forbids) in rows {
            let why = Newer(2);
            let durable = Durable { unreadable: vec![(entry.clone(), why)], ..Durable::default() };
            let found = unreadable_objection(&name("candidate"), &[(name("voter"), vote.clone())], &durable);
            assert_eq!(found, forbids.then(|| Objection::Unreadable { entry: entry.clone(), why }), "{vote:?}");
        }
    }
}
