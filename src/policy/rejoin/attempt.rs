//! Retrying a rewind or a clone.
//!
//! # The next attempt
//!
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
//!
//! # Earlier attempts
//!
//! What does an earlier attempt to rewind or clone mean for the next one?
//!
//! | the directory | the current primary as a source |
//! |---|---|
//! | is not half rewound | is fit |
//! | is half rewound, and the marker has the first fork | see [`fitness`]; unfit if the replay position is unreadable |
//! | is half rewound by an older agent, which did not note the fork | is fit only if it was the source then |
//!
//! An instance's own files do not show that it is too far behind, so that may have to be asked again:
//!
//! | after the attempt | is asked again |
//! |---|---|
//! | something else keeps the instance from following | no |
//! | it was no clone, or `rejoin` is no longer `clone` | no |
//! | the clone was to replace an instance that had just been rewound or cloned | yes |
//! | any other clone | unless there is an archive: it may have been unavailable then, and supply the WAL now |

use std::collections::BTreeSet;
use std::time::Duration;

use super::plan::{Plan, Replayed, Work};
pub use super::rewind_failure::RewindError;
use super::standing::{OwnWal, Reference, Standing, standing};
use crate::types::{History, Lsn, Record, Rejoin, SystemId};
use crate::types::{Reason, ReasonKind};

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

impl Progress {
    /// By the plan alone, for a directory that is the one which the plan is about.
    pub fn of(work: &Work) -> Progress {
        if work.is_untouched() {
            Progress::Untouched
        } else if work.is_rewind() {
            Progress::HalfRewound
        } else if work.is_copied() {
            Progress::Copied
        } else {
            Progress::HalfCloned
        }
    }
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
    Refuse(Reason),
}

/// What is known before an attempt.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AttemptFacts {
    /// How far the directory has been changed.
    pub progress: Progress,
    /// The primary now.
    pub source: Source,
    /// The parameter now.
    pub rejoin: Rejoin,
    /// Why an earlier attempt with this same source found that a rewind cannot succeed.
    pub hopeless: Option<String>,
}

impl AttemptFacts {
    /// What a plan means with the present primary. `system` reads the instance's system identifier.
    pub fn of(
        plan: &Plan,
        progress: Progress,
        primary: Option<&Record>,
        rejoin: Rejoin,
        system: impl FnOnce() -> Option<SystemId>,
    ) -> AttemptFacts {
        let Some(primary) = primary else {
            return AttemptFacts { progress, source: Source::Nobody, rejoin, hopeless: None };
        };
        let is_same = plan.work.primary().is_some_and(|planned| planned.is(primary));
        let source = source(progress, primary, is_same, FirstRewind::of(&plan.work), system);
        AttemptFacts { progress, source, rejoin, hopeless: plan.hopeless_with(primary).map(ToString::to_string) }
    }
}

/// Decides the next attempt by the table above.
pub fn next(facts: &AttemptFacts) -> Attempt {
    let incomplete = |text| Attempt::Refuse(Reason { kind: ReasonKind::Incomplete, text });
    let other = |text: String| Attempt::Refuse(text.into());
    let refuse = |why: &str| {
        incomplete(format!(
            "{why}; clone it with 'pgbaton reinit NODE' or rejoin=clone, or give up with 'pgbaton abandon \
             <data directory>'"
        ))
    };
    let half = match facts.progress {
        Progress::Untouched => return Attempt::Replan,
        Progress::Copied => return Attempt::Resume,
        Progress::Missing => {
            return other(
                "the half rewound directory is missing: mount its volume; if it is gone for good, remove the file \
                 '<data directory>.rejoin'"
                    .to_owned(),
            );
        }
        Progress::Replaced => {
            return other(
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
            other(format!("{half}, and the primary belongs to another cluster; correct pgdata or datadir"))
        }
        (Progress::HalfCloned, _, Rejoin::Clone, _) => Attempt::Resume,
        (Progress::HalfCloned, _, rejoin, _) => refuse(&format!("{half}, and rejoin={}", word(rejoin))),
        (_, _, Rejoin::None, _) => incomplete(format!(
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
pub fn is_futile(end: Option<Lsn>, needed: &OwnWal, asks_another: bool, primary: &Reference) -> bool {
    end < needed.end && (asks_another || matches!(standing(needed, primary, None), Standing::Diverged(_)))
}

/// Whether a half rewound directory can be rewound to this primary, given its original WAL and the fork of the first
/// attempt. A server may have replayed some of a lost source's WAL in it, which another rewind would not undo.
pub fn fitness(own: &OwnWal, fork: Lsn, replayed: Option<&OwnWal>, primary: &Reference) -> Source {
    let later =
        |forked: &str| Source::Unfit(format!("the first attempt was made from {fork}, and the primary {forked}"));
    let is_common = |replayed: &OwnWal| standing(replayed, primary, None) == Standing::CanFollow;
    match standing(own, primary, None) {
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
pub fn first_gap(first: u64, ours: &BTreeSet<u64>, theirs: &BTreeSet<u64>) -> Option<u64> {
    let last = theirs.last().copied()?;
    let from_theirs_on = |number: &u64| !theirs.contains(number);
    (first..=last).take_while(from_theirs_on).find(|number| !ours.contains(number))
}

/// What the marker says of the first rewind.
#[derive(Clone, Debug)]
pub struct FirstRewind {
    /// The instance's history before it.
    pub history: History,
    /// The fork that it rewound to.
    pub fork: Lsn,
    /// What a server has replayed since; `Err` if that cannot be parsed.
    pub replayed: Result<Option<(History, Lsn)>, ()>,
}

impl FirstRewind {
    fn of(work: &Work) -> Option<FirstRewind> {
        let rewound = work.rewound()?;
        let first = rewound.first.as_ref()?;
        let replayed = match &rewound.replayed {
            Replayed::Nothing => Ok(None),
            Replayed::UpTo { history, end } => Ok(Some((history.clone(), *end))),
            Replayed::Unreadable(_) => Err(()),
        };
        Some(FirstRewind { history: first.own.clone(), fork: first.fork, replayed })
    }
}

/// Judges `primary` as a source. `is_same` is whether it was the source of the earlier attempt; `system` reads the
/// instance's system identifier.
pub fn source(
    progress: Progress,
    primary: &Record,
    is_same: bool,
    first: Option<FirstRewind>,
    system: impl FnOnce() -> Option<SystemId>,
) -> Source {
    match first {
        _ if progress != Progress::HalfRewound => Source::Fit,
        None if is_same => Source::Fit,
        None => Source::Unfit("an older version of the agent began it with another primary".to_owned()),
        Some(FirstRewind { history, fork, replayed }) => {
            let system = system().unwrap_or(primary.system);
            let wal = |(history, end)| OwnWal { system, history, end: Some(end) };
            let Ok(replayed) = replayed else {
                return Source::Unfit("the marker's replay position cannot be parsed".to_owned());
            };
            fitness(&wal((history, Lsn(u64::MAX))), fork, replayed.map(wal).as_ref(), &Reference::of(primary))
        }
    }
}

/// What is known after an attempt.
#[derive(Clone, Copy, Debug)]
pub struct Attempted {
    /// Its own files show something that keeps the instance from following.
    pub has_trouble: bool,
    /// The attempt was a clone.
    pub was_clone: bool,
    /// The instance is still as an earlier rewind or clone has left it.
    pub was_done: bool,
    /// The parameter now, if it is valid.
    pub rejoin: Option<Rejoin>,
}

/// Whether to ask again if the instance is too far behind.
pub fn may_be_behind(facts: Attempted, has_archive: impl FnOnce() -> bool) -> bool {
    !facts.has_trouble && facts.was_clone && facts.rejoin == Some(Rejoin::Clone) && (facts.was_done || !has_archive())
}

#[cfg(test)]
mod tests {
    use super::*;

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
                let facts = AttemptFacts { progress, source: source(word.trim_end_matches('?')), rejoin, hopeless };
                let matches = match next(&facts) {
                    Attempt::Replan => expected == "anew",
                    Attempt::Resume => expected == "go on",
                    Attempt::Clone => expected == "clone",
                    Attempt::Wait => expected == "wait",
                    Attempt::Refuse(why) => why.text.contains(expected) && why.text.contains([';', ':']),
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

    #[test]
    fn every_source() {
        use Progress::{HalfCloned, HalfRewound};
        let history = "1@0/0 2@0/500".parse().unwrap();
        let primary = Record { system: SystemId(7), primary: "b".parse().unwrap(), history };
        let first = |fork, replayed| Some(FirstRewind { history: "1@0/0".parse().unwrap(), fork: Lsn(fork), replayed });
        let replayed = Ok(Some(("1@0/0".parse().unwrap(), Lsn(0x600))));
        for (progress, is_same, first, system, expected) in [
            (HalfCloned, false, first(0x400, Err(())), None, "Fit"),
            (HalfRewound, true, None, None, "Fit"),
            (HalfRewound, false, None, None, "older version"),
            (HalfRewound, false, first(0x500, Ok(None)), Some(Some(7)), "Fit"),
            (HalfRewound, false, first(0x500, Ok(None)), Some(None), "Fit"),
            (HalfRewound, true, first(0x500, Ok(None)), Some(Some(8)), "Foreign"),
            (HalfRewound, true, first(0x400, Ok(None)), Some(Some(7)), "0/400"),
            (HalfRewound, true, first(0x500, replayed), Some(Some(7)), "replayed"),
            (HalfRewound, true, first(0x500, Err(())), Some(Some(7)), "cannot be parsed"),
        ] {
            let found = super::source(progress, &primary, is_same, first, || system.unwrap().map(SystemId));
            assert!(format!("{found:?}").contains(expected), "{found:?}, not {expected}");
        }
    }

    /// `None`: must not be asked.
    #[test]
    fn only_a_clone_that_is_still_wanted_asks_again() {
        for (has_trouble, was_clone, was_done, rejoin, archive, expected) in [
            (true, true, false, Some(Rejoin::Clone), None, false),
            (false, false, false, Some(Rejoin::Clone), None, false),
            (false, true, false, Some(Rejoin::Rewind), None, false),
            (false, true, false, None, None, false),
            (false, true, true, Some(Rejoin::Clone), None, true),
            (false, true, false, Some(Rejoin::Clone), Some(false), true),
            (false, true, false, Some(Rejoin::Clone), Some(true), false),
        ] {
            let facts = Attempted { has_trouble, was_clone, was_done, rejoin };
            assert_eq!(may_be_behind(facts, || archive.unwrap()), expected, "{facts:?}");
        }
    }
}
