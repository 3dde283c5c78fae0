//! What follows from an entry of the cluster configuration that this version cannot read?
//!
//! | the entry | forbids |
//! |---|---|
//! | the record | every promotion: it may name a timeline that the candidate lacks |
//! | the announced timeline | every promotion: the new timeline might get a number that is already used |
//! | a node's final position | the promotion of any other node, until that node reports its position in the election |
//!
//! It makes no difference whether the entry is newer or malformed, since a readable one in its place might forbid the promotion.
//! The refusal ends when an agent that can read the entry is installed, or an administrator removes it.

use super::candidacy::Objection;
use super::durable::Durable;
use crate::types::{NodeName, Stored, Unreadable, Vote};

/// The objection to this candidate, given the other nodes' votes.
#[must_use]
pub fn unreadable_objection(candidate: &NodeName, votes: &[(NodeName, Vote)], durable: &Durable) -> Option<Objection> {
    // The same votes replace a readable final position: see `rules::binding`.
    let has_position = |vote: &Vote| matches!(vote, Vote::At(_) | Vote::Primary | Vote::Fork(_));
    let forbids = |entry: &Stored| match entry {
        Stored::Record | Stored::Announced => true,
        Stored::FinalPosition(node) => {
            node != candidate && !votes.iter().any(|(voter, vote)| voter == node && has_position(vote))
        }
    };
    let (entry, why) = durable.unreadable.iter().find(|(entry, _)| forbids(entry))?;
    Some(Objection::Unreadable { entry: entry.clone(), why: *why })
}

/// Whether a running primary may replace a record that it cannot read. It knows better than a typing error, but a newer
/// record may hold more than this version can write.
#[must_use]
pub fn may_replace_record(why: Unreadable) -> bool {
    why == Unreadable::Malformed
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::types::{Lsn, Position, Timeline};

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
            for why in [Unreadable::Newer(2), Unreadable::Malformed] {
                let durable = Durable { unreadable: vec![(entry.clone(), why)], ..Durable::default() };
                let found = unreadable_objection(&name("candidate"), &[(name("voter"), vote.clone())], &durable);
                assert_eq!(found, forbids.then(|| Objection::Unreadable { entry: entry.clone(), why }), "{vote:?}");
            }
        }
    }
}
