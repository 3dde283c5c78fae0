//! How does a rejoin that was started continue, before each further attempt?
//!
//! Since it was planned, the primary may have been lost or replaced, an administrator may have changed the parameter,
//! and the last attempt may have found that it cannot succeed. So only the work already done is trusted, not the plan.
//!
//! | the directory | the primary now | `rejoin` now | next |
//! |---|---|---|---|
//! | untouched | whatever | whatever | examined again, as if nothing had been planned |
//! | half rewound, and not there: its volume may not be mounted | whatever | whatever | refused |
//! | half rewound, and somebody has put another one in its place | whatever | whatever | refused |
//! | half rewound or half cloned | none, or not known | | waits for one |
//! | half rewound or half cloned | of another cluster | | refused |
//! | half rewound | fit | `rewind`, `clone` | is rewound again, from there |
//! | half rewound | unfit, or the rewind cannot succeed | `clone` | is cloned |
//! | half rewound | unfit, or the rewind cannot succeed | `rewind` | refused |
//! | half rewound | any | `none` | refused |
//! | half cloned | any | `clone` | is cloned, from there |
//! | a whole copy, not yet in its place | whatever, or none | whatever | is moved into place |
//! | half cloned | any | `none`, `rewind` | refused |
//!
//! A finished rewind counts as half rewound again if the instance can never become consistent: the source was lost
//! during or soon after the rewind, and the new primary has less of its WAL. A half rewound directory has pages of its
//! first source. A rewind from the same fork or an earlier one fetches all of them again. A primary that forked off
//! later is unfit.

use std::collections::BTreeSet;
use std::time::Duration;

use super::standing::{OwnWal, Reference, Standing, standing};
use crate::types::{Lsn, Rejoin};

/// How far the directory has been changed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Progress {
    /// It is the instance that it was.
    Untouched,
    /// It has pages of its source.
    HalfRewound,
    /// It was half rewound, and is missing.
    Missing,
    /// It was half rewound, and another directory has replaced it.
    Replaced,
    /// The old directory is kept aside, or about to be; what is in its place is no instance yet.
    HalfCloned,
    /// The copy is complete and can be moved into place without a primary: it may be the only copy left.
    Copied,
}

/// The primary that is there now, as a source.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Source {
    /// No other node is promoted, as far as the cluster reports.
    Nobody,
    /// It belongs to another cluster.
    Foreign,
    /// A half rewound directory cannot be rewound to it: why.
    Unfit(String),
    /// It can be the source.
    Fit,
}

/// What is to be done.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Attempt {
    /// Forget the plan and look at the instance.
    Replan,
    /// Continue, with the current primary as the source.
    Resume,
    /// Clone instead.
    Clone,
    /// Nothing, until there is a primary.
    Wait,
    /// An administrator has to act: the reason, with the cure.
    Refuse(String),
}

/// What is known before an attempt.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Facts {
    /// How far the directory has been changed.
    pub progress: Progress,
    /// The primary now.
    pub source: Source,
    /// The parameter now.
    pub rejoin: Rejoin,
    /// Why an earlier attempt with this same source found that a rewind cannot succeed.
    pub hopeless: Option<String>,
}

/// Decides the next attempt by the table above.
#[must_use]
pub fn next(facts: &Facts) -> Attempt {
    const CLONE: &str =
        "clone it with 'pgbaton reinit NODE' or rejoin=clone, or give up with 'pgbaton abandon <data directory>'";
    let refuse = |why: &str| Attempt::Refuse(format!("{why}; {CLONE}"));
    let half = match facts.progress {
        Progress::Untouched => return Attempt::Replan,
        Progress::Copied => return Attempt::Resume,
        Progress::Missing => {
            return Attempt::Refuse(
                "the half rewound directory is missing: mount its volume; if it is gone for good, remove the file \
                 '<data directory>.rejoin'"
                    .to_owned(),
            );
        }
        Progress::Replaced => {
            return Attempt::Refuse(
                "another directory has replaced the half rewound one, and is left as it is; to have it started, \
                 run 'pgbaton abandon <data directory>'; if it is the half rewound one and a server was started \
                 in it, move it away first and clone the node"
                    .to_owned(),
            );
        }
        Progress::HalfRewound => "it is half rewound",
        Progress::HalfCloned => "it is half cloned",
    };
    match (facts.progress, &facts.source, facts.rejoin, &facts.hopeless) {
        (_, Source::Nobody, _, _) => Attempt::Wait,
        (_, Source::Foreign, _, _) => {
            Attempt::Refuse(format!("{half}, and the primary belongs to another cluster; correct pgdata or datadir"))
        }
        (Progress::HalfCloned, _, Rejoin::Clone, _) => Attempt::Resume,
        (Progress::HalfCloned, _, other, _) => refuse(&format!("{half}, and rejoin={}", word(other))),
        (_, _, Rejoin::None, _) => Attempt::Refuse(format!(
            "{half}, and rejoin=none; set rejoin=rewind to finish the rewind, or give up with 'pgbaton abandon \
             <data directory>'"
        )),
        (_, Source::Fit, _, None) => Attempt::Resume,
        (_, Source::Fit | Source::Unfit(_), Rejoin::Clone, _) => Attempt::Clone,
        (_, Source::Unfit(why), Rejoin::Rewind, _) | (_, Source::Fit, Rejoin::Rewind, Some(why)) => {
            refuse(&format!("{half}, and that cannot be finished: {why}"))
        }
    }
}

/// The pause before the next attempt: none after the first failure, then ten seconds more for each, up to two minutes.
#[must_use]
pub fn pause_after(failures: u32) -> Duration {
    Duration::from_secs(u64::from(failures.saturating_sub(1)) * 10).min(Duration::from_secs(120))
}

fn word(rejoin: Rejoin) -> &'static str {
    match rejoin {
        Rejoin::None => "none",
        Rejoin::Rewind => "rewind",
        Rejoin::Clone => "clone",
    }
}

/// Whether a rewound instance can never become consistent with this primary. It needs its source's WAL up to `needed`,
/// its own WAL ends before that, and the primary either forked off before that too or is not the node that it streams
/// from.
#[must_use]
pub fn is_futile(end: Option<Lsn>, needed: &OwnWal, asks_another: bool, primary: &Reference) -> bool {
    end < needed.end && (asks_another || matches!(standing(needed, primary), Standing::Diverged(_)))
}

/// Whether a half rewound directory can be rewound to this primary, given its original WAL and the fork of the first
/// attempt. A server may have replayed some of a lost source's WAL in it, which another rewind would not undo.
#[must_use]
pub fn fitness(own: &OwnWal, fork: Lsn, replayed: Option<&OwnWal>, primary: &Reference) -> Source {
    let later =
        |forked: &str| Source::Unfit(format!("the first attempt was made from {fork}, and the primary {forked}"));
    let is_common = |replayed: &OwnWal| standing(replayed, primary) == Standing::CanFollow;
    match standing(own, primary) {
        Standing::Foreign { .. } => Source::Foreign,
        _ if !replayed.is_none_or(is_common) => {
            Source::Unfit("it has replayed WAL of its first source that the primary does not have".to_owned())
        }
        Standing::Diverged(now) if now.hidden => {
            Source::Unfit("both wrote timelines of the same number, which pg_rewind cannot tell apart".to_owned())
        }
        Standing::Diverged(now) if now.fork > fork => later(&format!("forked off at {}", now.fork)),
        Standing::Diverged(_) => Source::Fit,
        Standing::CanFollow | Standing::NeedsEnd => later("has all of the instance's WAL"),
    }
}

/// The first segment from `first` on that neither this node nor the source has: recovery would stop there for ever. The
/// source's WAL is taken to have no gaps.
#[must_use]
pub fn first_gap(first: u64, ours: &BTreeSet<u64>, theirs: &BTreeSet<u64>) -> Option<u64> {
    let last = theirs.last().copied()?;
    let from_theirs_on = |number: &u64| !theirs.contains(number);
    (first..=last).take_while(from_theirs_on).find(|number| !ours.contains(number))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::types::SystemId;

    fn source(word: &str) -> Source {
        match word {
            "nobody" => Source::Nobody,
            "foreign" => Source::Foreign,
            "unfit" => Source::Unfit("it forked off later".to_owned()),
            "fit" => Source::Fit,
            other => panic!("{other}"),
        }
    }

    /// `?`: hopeless. What is refused is given with a word of its reason.
    #[test]
    fn every_attempt() {
        use Progress::{Copied, HalfCloned, HalfRewound, Missing, Replaced, Untouched};
        for (progress, sources, none, rewind, clone) in [
            (Untouched, "nobody foreign unfit fit fit?", "anew", "anew", "anew"),
            (Missing, "nobody foreign unfit fit fit?", "mount", "mount", "mount"),
            (Replaced, "nobody foreign unfit fit fit?", "pgbaton abandon", "pgbaton abandon", "pgbaton abandon"),
            (HalfRewound, "nobody nobody?", "wait", "wait", "wait"),
            (HalfRewound, "foreign foreign?", "pgdata", "pgdata", "pgdata"),
            (HalfRewound, "fit", "rejoin=none", "go on", "go on"),
            (HalfRewound, "fit?", "rejoin=none", "no way", "clone"),
            (HalfRewound, "unfit unfit?", "rejoin=none", "forked off later", "clone"),
            (HalfCloned, "nobody", "wait", "wait", "wait"),
            (HalfCloned, "foreign", "pgdata", "pgdata", "pgdata"),
            (HalfCloned, "fit unfit fit?", "rejoin=none", "rejoin=rewind", "go on"),
            (Copied, "nobody foreign unfit fit fit?", "go on", "go on", "go on"),
        ] {
            for (word, (rejoin, expected)) in sources.split(' ').flat_map(|word| {
                let all = [(Rejoin::None, none), (Rejoin::Rewind, rewind), (Rejoin::Clone, clone)];
                all.map(|wanted| (word, wanted))
            }) {
                let hopeless = word.ends_with('?').then(|| "no way".to_owned());
                let facts = Facts { progress, source: source(word.trim_end_matches('?')), rejoin, hopeless };
                let matches = match next(&facts) {
                    Attempt::Replan => expected == "anew",
                    Attempt::Resume => expected == "go on",
                    Attempt::Clone => expected == "clone",
                    Attempt::Wait => expected == "wait",
                    Attempt::Refuse(why) => why.contains(expected) && why.contains([';', ':']),
                };
                assert!(matches, "{facts:?} is not '{expected}' but {:?}", next(&facts));
            }
        }
    }

    #[test]
    fn a_primary_is_fit_when_it_forked_off_no_later_than_the_first_source() {
        for (primary, expected) in [
            // The first source, on the same timeline and on a later one of its own.
            ("1@0/0 2@0/500", "fit"),
            ("1@0/0 2@0/500 3@0/900", "fit"),
            // Another line, from an earlier and from a later fork.
            ("1@0/0 3@0/400", "fit"),
            ("1@0/0 3@0/600", "later"),
            ("1@0/0 3@0/800", "later"),
            ("1@0/0", "later"),
            ("1@0/0 2@0/500#a", "fit"),
        ] {
            let system = SystemId(7);
            let own = OwnWal { system, history: "1@0/0".parse().unwrap(), end: Some(Lsn(0x700)) };
            let primary = Reference { system, history: primary.parse().unwrap() };
            let found = match fitness(&own, Lsn(0x500), None, &primary) {
                Source::Fit => "fit",
                Source::Unfit(_) => "later",
                other => panic!("{other:?}"),
            };
            assert_eq!(found, expected, "{primary:?}");
        }
    }

    fn of_source(end: u64) -> OwnWal {
        OwnWal { system: SystemId(7), history: "1@0/0 2@0/500".parse().unwrap(), end: Some(Lsn(end)) }
    }

    /// It was rewound to timeline 2, from 0/500 on, and needs that up to 0/900.
    #[test]
    fn a_rewound_instance_may_need_what_only_a_lost_source_had() {
        for (end, primary, futile) in [
            (Some(0x600), "1@0/0 2@0/500", false),
            (Some(0x600), "1@0/0 2@0/500 3@0/900", false),
            (Some(0x600), "1@0/0 2@0/500 3@0/700", true),
            (None, "1@0/0 2@0/500 3@0/700", true),
            (Some(0x600), "1@0/0 3@0/400", true),
            // It is consistent, and compared as any other.
            (Some(0x900), "1@0/0 2@0/500 3@0/700", false),
        ] {
            let reference = Reference { system: SystemId(7), history: primary.parse().unwrap() };
            let is_futile = |asks_another| is_futile(end.map(Lsn), &of_source(0x900), asks_another, &reference);
            assert_eq!(is_futile(false), futile, "{end:?} {primary}");
            assert_eq!(is_futile(true), end < Some(0x900), "{end:?} {primary}");
        }
        let foreign = Reference { system: SystemId(8), history: "1@0/0".parse().unwrap() };
        assert!(!is_futile(None, &of_source(0x900), false, &foreign));
    }

    #[test]
    fn what_a_server_has_replayed_has_to_be_the_primarys() {
        let own = OwnWal { system: SystemId(7), history: "1@0/0".parse().unwrap(), end: Some(Lsn(0x700)) };
        for (replayed, primary, fit) in [
            (None, "1@0/0 2@0/500 3@0/600", true),
            (Some(0x600), "1@0/0 2@0/500 3@0/600", true),
            (Some(0x601), "1@0/0 2@0/500 3@0/600", false),
            (Some(0x600), "1@0/0 4@0/500", false),
        ] {
            let reference = Reference { system: SystemId(7), history: primary.parse().unwrap() };
            let found = fitness(&own, Lsn(0x500), replayed.map(of_source).as_ref(), &reference);
            assert_eq!(found == Source::Fit, fit, "{replayed:?} {primary}");
        }
    }

    #[test]
    fn the_pause_grows_with_the_failures_up_to_a_limit() {
        for (failures, seconds) in [(0, 0), (1, 0), (2, 10), (3, 20), (13, 120), (14, 120), (u32::MAX, 120)] {
            assert_eq!(pause_after(failures), Duration::from_secs(seconds), "{failures}");
        }
    }

    #[test]
    fn where_a_recovery_would_stop() {
        let set = |numbers: &[u64]| numbers.iter().copied().collect::<BTreeSet<u64>>();
        for (first, ours, theirs, gap) in [
            (3, &[][..], &[3, 4, 5][..], None),
            (3, &[3], &[4, 5], None),
            (3, &[3, 4], &[4, 5], None),
            (3, &[3, 4], &[6, 7], Some(5)),
            (3, &[4], &[5, 6], Some(3)),
            (3, &[3, 5], &[6, 7], Some(4)),
            // It has all, and the source's own are older.
            (9, &[], &[5, 6], None),
            // A source that lists no WAL gives nothing to judge by.
            (3, &[], &[], None),
        ] {
            assert_eq!(first_gap(first, &set(ours), &set(theirs)), gap, "{first} {ours:?} {theirs:?}");
        }
    }
}
