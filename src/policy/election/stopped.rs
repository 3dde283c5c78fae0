//! Which of a stopped instance's data counts for its [final position](super::final_position)?
//!
//! | the data directory | the data | the final position is at least |
//! |---|---|---|
//! | has another system identifier than the record | is foreign | what the node has published |
//! | is being rewound or cloned, or waits for that | is void | that, and the last primary's position at its promotion, unless the node has as much on record |
//! | any other | counts | what the node has published |
//!
//! A position that was published for another database is ignored: the directory may have been replaced since.
//!
//! | the search for the end of WAL on disk | the WAL counts up to |
//! |---|---|
//! | ended on a manually created timeline | the fork point |
//! | found the end | there, or the last checkpoint if that is later |
//! | did not find it | the latest of: how far it got, the last checkpoint, what the last monitor of the primary saw |

use super::ballots::Reported;
use super::final_position::last_before;
use super::records::Records;
use crate::types::{NodeName, Position, Stored, SystemId, Vote};

/// What the contents of the data directory are worth.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Data {
    /// They are this cluster's, as far as is known.
    Counts,
    /// They are being replaced from a primary.
    Void,
    /// They are another cluster's.
    Foreign,
}

/// Classifies the data; `system` is from its control file, if that can be read.
pub fn data(system: Option<SystemId>, records: &Records, holds_nothing: impl FnOnce() -> bool) -> Data {
    if records.record.as_ref().zip(system).is_some_and(|(record, system)| record.system != system) {
        Data::Foreign
    } else if holds_nothing() {
        Data::Void
    } else {
        Data::Counts
    }
}

/// The position below which the final position must not be, whatever is on disk.
pub fn lower_bound(
    (own, system): (&NodeName, Option<SystemId>),
    published: Option<Reported>,
    data: Data,
    records: &Records,
) -> Option<Position> {
    let published = published.filter(|(_, of)| of.zip(system).is_none_or(|(of, system)| of == system));
    // It would replace the position on record.
    let is_readable = records.why_unreadable(&Stored::FinalPosition(own.clone())).is_none();
    let is_more =
        |fork: &Position| is_readable && records.final_positions.iter().all(|(node, at, _)| node != own || at < fork);
    let at_fork = records.had_at_fork().map(|(_, at)| at).filter(|at| data == Data::Void && is_more(at));
    published.map(|(at, _)| at).max(at_fork)
}

/// The last position that counts on disk, given what the search has `found` and what a monitor has `seen`.
pub fn last_on_disk(found: &Vote, checkpoint: Position, seen: Option<Position>) -> Position {
    let known = seen.map_or(checkpoint, |seen| seen.max(checkpoint));
    match found {
        Vote::Fork(until) => last_before(*until),
        Vote::At(reach) => last_before(reach.position).max(checkpoint),
        Vote::Unknown { .. } | Vote::Incomplete { .. } | Vote::Primary | Vote::Silent | Vote::Void => {
            found.at_least().map_or(known, |end| last_before(end).max(known))
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::types::{Lsn, Newer, Record, Timeline};

    fn at(end: u64) -> Position {
        Position { timeline: Timeline(1), end: Lsn(end) }
    }

    /// The last primary was promoted at 100.
    fn records() -> Records {
        let (primary, history) = ("b".parse().unwrap(), "1@0/0 2@0/64".parse().unwrap());
        Records { record: Some(Record { system: SystemId(7), primary, history }), ..Records::default() }
    }

    #[test]
    fn every_directory() {
        for (system, records, holds_nothing, expected) in [
            (Some(7), records(), Some(false), Data::Counts),
            (Some(7), records(), Some(true), Data::Void),
            (Some(8), records(), None, Data::Foreign),
            (None, records(), Some(false), Data::Counts),
            (Some(8), Records::default(), Some(false), Data::Counts),
        ] {
            assert_eq!(data(system.map(SystemId), &records, || holds_nothing.unwrap()), expected, "{system:?}");
        }
    }

    #[test]
    fn every_lower_bound() {
        for (published, data, on_record, expected) in [
            (None, Data::Counts, None, None),
            (Some((50, Some(7))), Data::Counts, None, Some(50)),
            (Some((50, None)), Data::Counts, None, Some(50)),
            (Some((50, Some(8))), Data::Counts, None, None),
            (Some((50, None)), Data::Foreign, None, Some(50)),
            (Some((50, None)), Data::Void, None, Some(99)),
            (Some((150, None)), Data::Void, None, Some(150)),
            (None, Data::Void, Some(("a", 98)), Some(99)),
            (None, Data::Void, Some(("a", 99)), None),
            (None, Data::Void, Some(("c", 99)), Some(99)),
        ] {
            let left = on_record.iter().map(|(node, end)| (node.parse().unwrap(), at(*end), None)).collect();
            let (own, reported) = ("a".parse().unwrap(), published.map(|(end, of)| (at(end), of.map(SystemId))));
            let found =
                lower_bound((&own, Some(SystemId(7))), reported, data, &Records { final_positions: left, ..records() });
            assert_eq!(found, expected.map(at), "{published:?} {data:?} {on_record:?}");
        }
    }

    #[test]
    fn the_fork_replaces_no_final_position_that_cannot_be_read() {
        let own: NodeName = "a".parse().unwrap();
        let unreadable = vec![(Stored::FinalPosition(own.clone()), Newer(2))];
        assert_eq!(lower_bound((&own, None), None, Data::Void, &Records { unreadable, ..records() }), None);
    }

    #[test]
    fn every_search_on_disk() {
        let unknown = |end: Option<u64>| Vote::Unknown { why: String::new(), at_least: end.map(at) };
        for (found, seen, expected) in [
            (Vote::Fork(at(30)), Some(90), 29),
            (Vote::At(at(70).into()), Some(90), 69),
            (Vote::At(at(50).into()), None, 50),
            (unknown(None), None, 50),
            (unknown(None), Some(40), 50),
            (unknown(Some(70)), Some(90), 90),
            (unknown(Some(70)), Some(60), 69),
            (Vote::Incomplete { why: String::new(), until: at(70) }, None, 69),
        ] {
            assert_eq!(last_on_disk(&found, at(50), seen.map(at)), at(expected), "{found:?} {seen:?}");
        }
    }
}
