//! Whether an instance follows the primary, or is rewound, cloned or refused.
//!
//! # The remedy
//!
//! What becomes of an instance that comes back, or that cannot follow?
//!
//! The instance's own WAL is compared with the history of the present primary. WAL up to the point where
//! the two histories part is common to both; what the instance has beyond it exists nowhere else.
//!
//! | the instance | `none` | `rewind` | `clone` |
//! |---|---|---|---|
//! | can follow | is started | is started | is started |
//! | has diverged | refused | is rewound | is rewound; if that cannot work, cloned |
//! | has diverged and cannot be rewound: equal timeline numbers, pages that are not rewindable, or writes on another node's timeline | refused | refused | is cloned |
//! | is too far behind | refused | refused | is cloned |
//! | is an empty directory | refused | refused | is cloned |
//! | the same, and there is no primary | refused | refused | waits for one |
//! | belongs to another cluster | refused | refused | refused |
//!
//! Nothing is done without a primary that accepts writes: an instance that has diverged from a lost primary may be the
//! only copy left, and the election compares it with the others. An empty directory has nothing to compare, so it waits
//! without a vote as long as another node may become the primary. If none may, it reports that: an administrator has to
//! put a database on one of the nodes.
//!
//! # The diagnosis
//!
//! What keeps an instance from following, once its WAL was compared with the primary's history?
//!
//! | the instance | trouble |
//! |---|---|
//! | belongs to another database | foreign |
//! | wrote on its present timeline without the cluster, which no history shows | wrote |
//! | has WAL beyond the point where the histories part | diverged; it can be rewound unless its settings or an earlier attempt say no |
//! | has WAL that ends before the oldest that the primary has published | too far behind |
//! | any other | none |
//!
//! An instance that is too far behind again right after being cloned for that reason is not cloned again: it would not
//! help.

use std::fmt;

use crate::types::{Common, History, Lsn, Rejoin, Stretch, SystemId, Timeline};

/// The WAL of the local instance.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct OwnWal {
    /// Its system identifier.
    pub system: SystemId,
    /// The history of the timeline that its WAL ends on.
    pub history: History,
    /// The end of its WAL; `None` while it is not known, and not needed when the timeline is the primary's.
    pub end: Option<Lsn>,
}

/// The primary that is followed, or the last one.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Reference {
    /// Its system identifier.
    pub system: SystemId,
    /// The history of the timeline that it writes.
    pub history: History,
}

/// How the local instance relates to the primary.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Standing {
    /// Its WAL is the beginning of the primary's.
    CanFollow,
    /// It has WAL that the primary's history does not.
    Diverged(Divergence),
    /// It belongs to another cluster.
    Foreign {
        /// Its system identifier.
        ours: SystemId,
        /// The primary's.
        theirs: SystemId,
    },
    /// Its end of WAL has to be known first.
    NeedsEnd,
}

/// Where and how far an instance has left the primary's history.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Divergence {
    /// The end of the common WAL.
    pub fork: Lsn,
    /// The timeline that the instance's own WAL is on.
    pub timeline: Timeline,
    /// The end of the instance's own WAL.
    pub end: Lsn,
    /// Both wrote a timeline of the same number, and `pg_rewind` would not see where they part.
    pub hidden: bool,
}

impl fmt::Display for Divergence {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Divergence { fork, timeline, end, .. } = self;
        let bytes = end.bytes_beyond(*fork);
        write!(
            f,
            "it has diverged: the primary's timeline forked off at {fork}, and this instance went on to {end} on timeline {timeline}, {bytes} bytes further"
        )
    }
}

/// Compares the instance's WAL with the primary's history. If the end of its WAL is unknown and matters, says so.
///
/// `by_hand` is a timeline that an administrator was seen to begin on this instance. While it is on that one, a timeline
/// of the primary with the same number and fork is a different one, unless it is known to come from the same promotion.
pub fn standing(own: &OwnWal, reference: &Reference, by_hand: Option<Stretch>) -> Standing {
    if own.system != reference.system {
        return Standing::Foreign { ours: own.system, theirs: reference.system };
    }
    let by_hand = by_hand.filter(|made| made.id.is_some() && *made == own.history.last());
    let apart = by_hand.filter(|made| !reference.history.stretches().contains(made)).map(|made| made.begin);
    let common = match (own.history.common(&reference.history), apart) {
        (Common::All, Some(begin)) => Common::Until(begin),
        (Common::Until(fork), Some(begin)) => Common::Until(fork.min(begin)),
        (common, _) => common,
    };
    let fork = match common {
        Common::All => return Standing::CanFollow,
        Common::Until(fork) => fork,
        Common::Nothing => Lsn(0),
    };
    match own.end {
        None => Standing::NeedsEnd,
        Some(end) if end <= fork => Standing::CanFollow,
        Some(end) => {
            let timeline = own.history.last().timeline;
            let hidden = is_hidden_from_pg_rewind(own, reference, fork);
            Standing::Diverged(Divergence { fork, timeline, end, hidden })
        }
    }
}

/// `pg_rewind` compares the numbers and forks of timelines, and nothing at all when the last numbers are
/// equal (`main` and `findCommonAncestorTimeline` in pg_rewind.c).
fn is_hidden_from_pg_rewind(own: &OwnWal, reference: &Reference, fork: Lsn) -> bool {
    let (ours, theirs) = (own.history.without_ids(), reference.history.without_ids());
    ours.last().timeline == theirs.last().timeline || ours.common(&theirs) != Common::Until(fork)
}

/// Why an instance cannot follow the primary.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Trouble {
    /// The instance has diverged, and whether its pages can be rewound: `Err` has the reason why not.
    Diverged(Divergence, Result<(), String>),
    /// The instance has accepted writes on this timeline, which is another node's.
    Wrote(Timeline),
    /// The WAL that the instance needs next is gone from the primary.
    TooFarBehind {
        /// The end of the instance's WAL.
        end: Lsn,
        /// The oldest WAL that the primary has.
        oldest: Lsn,
    },
    /// There is no instance in the data directory.
    Empty,
    /// The instance belongs to another cluster.
    Foreign {
        /// Its system identifier.
        ours: SystemId,
        /// The primary's.
        theirs: SystemId,
    },
}

impl fmt::Display for Trouble {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Trouble::Diverged(divergence, _) => divergence.fmt(f),
            Trouble::Wrote(timeline) => write!(
                f,
                "it has diverged: it was started without standby.signal, and accepted writes on another node's \
                 timeline {timeline}, which a rewind cannot undo"
            ),
            Trouble::TooFarBehind { end, oldest } => {
                write!(f, "it is too far behind: it has WAL up to {end}, and the primary's oldest is {oldest}")
            }
            Trouble::Empty => write!(f, "its data directory is empty"),
            Trouble::Foreign { ours, theirs } => {
                write!(f, "it belongs to another cluster: its system identifier is {ours}, the primary's is {theirs}")
            }
        }
    }
}

/// How the instance is repaired.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Remedy {
    /// What only this instance has is kept aside, then it is rewound.
    Rewind,
    /// The directory is kept aside, then cloned from the primary.
    Clone,
    /// An administrator has to act: the reason, with the cure.
    Refuse(String),
}

/// Chooses the remedy that the parameter allows.
pub fn remedy(trouble: &Trouble, rejoin: Rejoin) -> Remedy {
    const REWIND: &str =
        "set rejoin=rewind to save its WAL and rewind it with pg_rewind, or clone it with 'pgbaton reinit NODE'";
    const CLONE: &str = "clone it from the primary with 'pgbaton reinit NODE', or set rejoin=clone";
    const ASIDE: &str = "it may have rows that no other node has: to save its data and re-clone it, run 'pgbaton \
                         reinit NODE' or set rejoin=clone";
    let cure = match (trouble, rejoin) {
        (Trouble::Foreign { .. }, _) => {
            "correct pgdata or datadir; if this is the database to keep, stop the resource on the primary's node \
             first; if it is not needed, move the directory away and set rejoin=clone"
        }
        (Trouble::Diverged(at, Ok(())), Rejoin::Rewind | Rejoin::Clone) if !at.hidden => return Remedy::Rewind,
        (_, Rejoin::Clone) => return Remedy::Clone,
        (Trouble::Diverged(at, Ok(())), Rejoin::None) if !at.hidden => REWIND,
        (Trouble::Diverged(at, _), _) if at.hidden => {
            return Remedy::Refuse(format!(
                "{trouble}; both wrote timelines of the same number, which pg_rewind cannot tell apart; {ASIDE}"
            ));
        }
        (Trouble::Diverged(_, Err(why)), _) => {
            return Remedy::Refuse(format!("{trouble}; it cannot be rewound: {why}; {ASIDE}"));
        }
        (Trouble::Diverged(..) | Trouble::Wrote(_), _) => ASIDE,
        (Trouble::TooFarBehind { .. } | Trouble::Empty, _) => CLONE,
    };
    Remedy::Refuse(format!("{trouble}; {cure}"))
}

/// Whether a stopped instance waits for a primary to clone from while there is none. Any other instance is started or
/// refused as it is.
pub fn waits_for_primary(is_empty: bool, rejoin: Rejoin) -> bool {
    is_empty && rejoin == Rejoin::Clone
}

/// What becomes of a node that waits for a primary to clone from.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Prospect {
    /// The primary is there: it is cloned.
    Clone,
    /// Another node may become the primary.
    Wait,
    /// No other node may: there is nothing to clone until an administrator changes that.
    Nobody,
    /// There is something in the directory, which the agent did not put there: the next start looks at it.
    Filled,
}

/// What the node has to expect. `candidates` are the other nodes that may be promoted by their scores.
pub fn prospect(is_empty: bool, has_primary: bool, candidates: usize) -> Prospect {
    match (is_empty, has_primary, candidates) {
        (false, _, _) => Prospect::Filled,
        (true, true, _) => Prospect::Clone,
        (true, false, 0) => Prospect::Nobody,
        (true, false, _) => Prospect::Wait,
    }
}

impl Reference {
    /// What an instance is compared with, for this primary.
    pub fn of(primary: &crate::types::Record) -> Self {
        Reference { system: primary.system, history: primary.history.clone() }
    }
}

/// Finds the trouble, if any. `wrote_on` is the instance's timeline if it wrote on it without the cluster; `rewindable`
/// comes from its control file.
pub fn diagnose(standing: Standing, wrote_on: Option<Timeline>, rewindable: Result<(), String>) -> Option<Trouble> {
    match (standing, wrote_on) {
        (Standing::Foreign { ours, theirs }, _) => Some(Trouble::Foreign { ours, theirs }),
        (_, Some(timeline)) => Some(Trouble::Wrote(timeline)),
        (Standing::CanFollow | Standing::NeedsEnd, None) => None,
        (Standing::Diverged(divergence), None) => Some(Trouble::Diverged(divergence, rewindable)),
    }
}

/// The trouble of an instance whose WAL goes up to `end`, if the primary no longer has what comes next.
pub fn too_far_behind(end: Lsn, oldest: Option<Lsn>) -> Option<Trouble> {
    oldest.filter(|oldest| end < *oldest).map(|oldest| Trouble::TooFarBehind { end, oldest })
}

/// The trouble, updated with the reason why an earlier attempt found that a rewind cannot work.
pub fn after_attempt(trouble: &Trouble, hopeless: Option<String>) -> Trouble {
    match (trouble, hopeless) {
        (Trouble::Diverged(at, Ok(())), Some(why)) => Trouble::Diverged(*at, Err(why)),
        (trouble, _) => trouble.clone(),
    }
}

/// Whether another clone is useless. `was_cloned`: it was cloned for being too far behind, and not seen streaming since.
pub fn was_cloned_in_vain(trouble: &Trouble, was_cloned: bool) -> bool {
    was_cloned && matches!(trouble, Trouble::TooFarBehind { .. })
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn own(history: &str, end: Option<u64>) -> OwnWal {
        OwnWal { system: SystemId(7), history: history.parse().unwrap(), end: end.map(Lsn) }
    }

    fn reference(history: &str) -> Reference {
        Reference { system: SystemId(7), history: history.parse().unwrap() }
    }

    #[test]
    fn every_standing() {
        for (history, end, primary, expected) in [
            ("1@0/0", None, "1@0/0", "can follow"),
            ("1@0/0", None, "1@0/0 2@0/500", "needs its end"),
            ("1@0/0", Some(0x500), "1@0/0 2@0/500", "can follow"),
            ("1@0/0", Some(0x501), "1@0/0 2@0/500", "diverged at 0/500"),
            ("1@0/0 2@0/500", Some(0x600), "1@0/0 2@0/500 3@0/600", "can follow"),
            ("1@0/0 2@0/500", Some(0x600), "1@0/0 3@0/400", "diverged at 0/400"),
            // Two primaries at the same time: the one that is left may have the older timeline.
            ("1@0/0 2@0/500", Some(0x600), "1@0/0", "diverged at 0/500"),
            // Two promotions that did not know of each other.
            ("1@0/0 2@0/500#a", Some(0x600), "1@0/0 2@0/500#b", "diverged at 0/500, hidden"),
            ("1@0/0 2@0/500", Some(0x600), "1@0/0 2@0/400", "diverged at 0/400, hidden"),
            ("1@0/0 2@0/500#a", Some(0x600), "1@0/0 2@0/500#b 3@0/700#c", "diverged at 0/500, hidden"),
            ("3@0/0", Some(0x600), "1@0/0 2@0/400", "diverged at 0/0, hidden"),
        ] {
            let found = match standing(&own(history, end), &reference(primary), None) {
                Standing::CanFollow => "can follow".to_owned(),
                Standing::NeedsEnd => "needs its end".to_owned(),
                Standing::Foreign { .. } => "foreign".to_owned(),
                Standing::Diverged(at) => format!("diverged at {}{}", at.fork, if at.hidden { ", hidden" } else { "" }),
            };
            assert_eq!(found, expected, "{history} {end:?} against {primary}");
        }
    }

    #[test]
    fn another_cluster_is_recognised_before_anything_else() {
        let foreign = OwnWal { system: SystemId(8), ..own("1@0/0", None) };
        let expected = Standing::Foreign { ours: SystemId(8), theirs: SystemId(7) };
        assert_eq!(standing(&foreign, &reference("1@0/0"), None), expected);
    }

    fn diverged(hidden: bool, rewindable: bool) -> Trouble {
        let divergence = Divergence { fork: Lsn(0x500), timeline: Timeline(1), end: Lsn(0x700), hidden };
        Trouble::Diverged(divergence, if rewindable { Ok(()) } else { Err("no checksums".to_owned()) })
    }

    /// The table of the parameter, cell by cell: `r`ewound, `c`loned, refused with the `cure`.
    #[test]
    fn every_remedy() {
        let behind = Trouble::TooFarBehind { end: Lsn(1), oldest: Lsn(2) };
        let foreign = Trouble::Foreign { ours: SystemId(1), theirs: SystemId(2) };
        for (trouble, none, rewind, clone) in [
            (diverged(false, true), "rejoin=rewind", "r", "r"),
            (diverged(false, false), "no checksums", "no checksums", "c"),
            (diverged(true, true), "same number", "same number", "c"),
            (Trouble::Wrote(Timeline(1)), "no other node has", "no other node has", "c"),
            (behind, "rejoin=clone", "rejoin=clone", "c"),
            (Trouble::Empty, "rejoin=clone", "rejoin=clone", "c"),
            (foreign, "pgdata", "pgdata", "pgdata"),
        ] {
            for (rejoin, expected) in [(Rejoin::None, none), (Rejoin::Rewind, rewind), (Rejoin::Clone, clone)] {
                let matches = match remedy(&trouble, rejoin) {
                    Remedy::Rewind => expected == "r",
                    Remedy::Clone => expected == "c",
                    Remedy::Refuse(why) => why.contains(expected),
                };
                assert!(matches, "{trouble:?} with {rejoin:?} is not {expected}");
            }
        }
    }

    #[test]
    fn only_what_is_empty_and_may_be_cloned_waits() {
        for (is_empty, rejoin, waits) in [
            (true, Rejoin::None, false),
            (true, Rejoin::Rewind, false),
            (true, Rejoin::Clone, true),
            (false, Rejoin::Clone, false),
        ] {
            assert_eq!(waits_for_primary(is_empty, rejoin), waits, "{is_empty} {rejoin:?}");
        }
    }

    #[test]
    fn every_prospect_of_a_node_that_waits() {
        for (is_empty, has_primary, candidates, expected) in [
            (true, true, 0, Prospect::Clone),
            (true, true, 1, Prospect::Clone),
            (true, false, 1, Prospect::Wait),
            (true, false, 0, Prospect::Nobody),
            // Never overwritten, whoever is there.
            (false, true, 1, Prospect::Filled),
            (false, false, 0, Prospect::Filled),
        ] {
            assert_eq!(prospect(is_empty, has_primary, candidates), expected, "{is_empty} {has_primary} {candidates}");
        }
    }

    #[test]
    fn a_refusal_has_the_values() {
        let Remedy::Refuse(why) = remedy(&diverged(false, true), Rejoin::None) else { panic!("not refused") };
        for value in ["0/500", "0/700", "timeline 1", "512 bytes"] {
            assert!(why.contains(value), "{value} is not in: {why}");
        }
    }

    proptest! {
        #![proptest_config(crate::types::seeded())]

        /// Whoever has no more than what is common may follow, and nobody else.
        #[test]
        fn nobody_with_more_than_the_common_wal_may_follow(fork in 1u64.., end: u64) {
            let reference = Reference {
                system: SystemId(7),
                history: format!("1@0/0 2@{}", Lsn(fork)).parse().unwrap(),
            };
            let follows = standing(&own("1@0/0", Some(end)), &reference, None) == Standing::CanFollow;
            prop_assert_eq!(follows, end <= fork);
        }
    }

    #[test]
    fn a_timeline_that_a_person_made_is_none_of_the_primarys_unless_that_is_known() {
        let history = |text: &str| text.parse::<History>().unwrap();
        let apart =
            Standing::Diverged(Divergence { fork: Lsn(0x50), timeline: Timeline(2), end: Lsn(0x60), hidden: true });
        for (own, made, theirs, expected) in [
            ("1@0/0 2@0/50#a", "2@0/50#a", "1@0/0 2@0/50 3@0/90#c", apart),
            ("1@0/0 2@0/50#a", "2@0/50#a", "1@0/0 2@0/50", apart),
            // An administrator has said that it is the one to keep.
            ("1@0/0 2@0/50#a", "2@0/50#a", "1@0/0 2@0/50#a 3@0/90#c", Standing::CanFollow),
            // An administrator has put a copy of the primary in its place.
            ("1@0/0 2@0/50#b", "2@0/50#a", "1@0/0 2@0/50 3@0/90#c", Standing::CanFollow),
            ("1@0/0 2@0/50", "2@0/50#a", "1@0/0 2@0/50 3@0/90#c", Standing::CanFollow),
        ] {
            let own = OwnWal { system: SystemId(1), history: history(own), end: Some(Lsn(0x60)) };
            let reference = Reference { system: SystemId(1), history: history(theirs) };
            assert_eq!(standing(&own, &reference, Some(history(made).last())), expected, "{own:?} {theirs}");
        }
    }

    const AT: Divergence = Divergence { fork: Lsn(1), timeline: Timeline(1), end: Lsn(2), hidden: false };

    #[test]
    fn the_table() {
        let (ours, theirs, own) = (SystemId(1), SystemId(2), Timeline(1));
        let rows = [
            (Standing::Foreign { ours, theirs }, Some(own), Some(Trouble::Foreign { ours, theirs })),
            (Standing::CanFollow, Some(own), Some(Trouble::Wrote(own))),
            (Standing::Diverged(AT), None, Some(Trouble::Diverged(AT, Ok(())))),
            (Standing::CanFollow, None, None),
            (Standing::NeedsEnd, None, None),
        ];
        for (standing, wrote_on, trouble) in rows {
            assert_eq!(diagnose(standing, wrote_on, Ok(())), trouble);
        }
    }

    #[test]
    fn too_far_behind_is_before_the_oldest_published_wal() {
        let behind = Trouble::TooFarBehind { end: Lsn(5), oldest: Lsn(6) };
        for (oldest, expected) in [(None, None), (Some(4), None), (Some(5), None), (Some(6), Some(behind))] {
            assert_eq!(too_far_behind(Lsn(5), oldest.map(Lsn)), expected, "{oldest:?}");
        }
    }

    #[test]
    fn what_failed_for_good_is_not_tried_again() {
        let (can, cannot) = (Trouble::Diverged(AT, Ok(())), |why: &str| Trouble::Diverged(AT, Err(why.to_owned())));
        assert_eq!(after_attempt(&can, None), can);
        assert_eq!(after_attempt(&can, Some("WAL".to_owned())), cannot("WAL"));
        assert_eq!(after_attempt(&cannot("hints"), Some("WAL".to_owned())), cannot("hints"));
        let behind = Trouble::TooFarBehind { end: Lsn(1), oldest: Lsn(2) };
        assert!(
            was_cloned_in_vain(&behind, true) && !was_cloned_in_vain(&behind, false) && !was_cloned_in_vain(&can, true)
        );
    }
}
