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
//!
//! # Errors of a rewind
//!
//! Can another attempt help after a rewind has failed?
//!
//! | `pg_rewind` or the source complains of | the failure is |
//! |---|---|
//! | the role's privileges, its password or `pg_hba.conf` | for an administrator to correct |
//! | a file on the source that cannot be read, though it could just before | temporary |
//! | `restore_command` or `full_page_writes` | for an administrator to correct |
//! | no checksums or hints, no common ancestor, another system | permanent |
//! | missing WAL, and there is an archive | for an administrator to correct: the archive may be unavailable |
//! | missing WAL, and there is no archive | permanent |
//! | anything else | temporary |
//!
//! With `rejoin=clone`, a clone replaces the rewind unless the failure is temporary.

use std::collections::BTreeSet;
use std::time::Duration;

use super::refusal::StartRefusal::{AnotherCluster, HalfMade, ReinitAdvised};
use super::standing::{OwnWal, Reference, Standing, standing};
use crate::types::{History, Lsn, Record, Rejoin, SystemId};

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
    let refuse = |why: &str| {
        Attempt::Refuse(format!(
            "{why}; clone it with 'pgbaton {ReinitAdvised} NODE' or rejoin=clone, or give up with 'pgbaton abandon \
             <data directory>'"
        ))
    };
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
        Progress::HalfRewound => format!("{HalfMade}rewound"),
        Progress::HalfCloned => format!("{HalfMade}cloned"),
    };
    match (facts.progress, &facts.source, facts.rejoin, &facts.hopeless) {
        (_, Source::Nobody, _, _) => Attempt::Wait,
        (_, Source::Foreign, _, _) => {
            Attempt::Refuse(format!("{half}, and the primary belongs to {AnotherCluster}; correct pgdata or datadir"))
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

/// Why an instance was not rewound.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum RewindError {
    /// Another attempt may succeed.
    Temporary(String),
    /// No attempt will succeed with this directory.
    Permanent(String),
    /// An administrator has to correct what the reason names. A clone does not need that.
    ByHand(String),
}

impl From<String> for RewindError {
    fn from(reason: String) -> Self {
        RewindError::Temporary(reason)
    }
}

/// Begins the reason of a rewind for which the instance's own WAL is gone.
pub(crate) const LACKS_OWN_WAL: &str = "its WAL since the last common checkpoint is gone";

impl RewindError {
    /// The same failure, of a search for the last common checkpoint on this node.
    pub(crate) fn of_missing_wal(self, node: &str) -> RewindError {
        match self {
            RewindError::Permanent(why) => {
                RewindError::Permanent(format!("{LACKS_OWN_WAL}; run 'pgbaton {ReinitAdvised} {node}' ({why})"))
            }
            RewindError::Temporary(_) | RewindError::ByHand(_) => self,
        }
    }

    /// The reason, for the log and the marker.
    #[must_use]
    pub fn reason(&self) -> &str {
        let (RewindError::Temporary(reason) | RewindError::Permanent(reason) | RewindError::ByHand(reason)) = self;
        reason
    }

    /// Whether the instance is cloned instead.
    #[must_use]
    pub fn leads_to_clone(&self, may_clone: bool) -> bool {
        match self {
            RewindError::Temporary(_) => false,
            RewindError::Permanent(_) | RewindError::ByHand(_) => may_clone,
        }
    }
}

/// Classifies the error of a query on the source. A role that may only replicate can still clone.
#[must_use]
pub fn error_of_query(why: String) -> RewindError {
    let says = |causes: &[&str]| causes.iter().any(|cause| why.contains(cause));
    match says(&["pg_hba.conf", "permission denied", "no password supplied"]) {
        true => RewindError::ByHand(format!("{why}; for what a rewind needs, see RIGHTS in pgbaton-rejoin(7)")),
        // In upper case it is the operating system's error, for a directory on the source.
        false if says(&["Permission denied"]) => RewindError::Temporary(format!(
            "{why}; check what that is on the primary, and move it out of the instance's directories"
        )),
        false => RewindError::Temporary(why),
    }
}

/// Classifies a failure of `pg_rewind` by its standard error. `has_archive` is asked only when WAL is missing.
pub fn error_of_pg_rewind(status: &str, stderr: &str, has_archive: impl FnOnce() -> bool) -> RewindError {
    const PERMANENT: [&str; 3] =
        ["needs to use either data checksums", "could not find common ancestor", "different systems"];
    const LACKS_WAL: [&str; 3] =
        ["could not find previous WAL record", "could not read WAL record", "could not open file"];
    let complaints = stderr.lines().filter(|line| line.contains("error:") || line.contains("fatal:"));
    let words: Vec<_> = complaints.map(str::trim).collect();
    let words = if words.is_empty() { stderr.trim().to_owned() } else { words.join("; ") };
    let words: String = words.chars().take(400).collect();
    let mut reason = format!("pg_rewind failed ({status}): {words}");
    if words.contains("permission denied for") {
        reason.push_str("; grant the role of primary_conninfo what is listed under RIGHTS in pgbaton-rejoin(7)");
        return RewindError::ByHand(reason);
    }
    let says = |complaints: &[&str]| complaints.iter().any(|complaint| words.contains(complaint));
    match says(&LACKS_WAL) {
        _ if says(&["remote file"]) => RewindError::Temporary(reason),
        _ if says(&["restore_command", "full_page_writes"]) => RewindError::ByHand(reason),
        _ if says(&PERMANENT) => RewindError::Permanent(reason),
        true if has_archive() => RewindError::ByHand(reason),
        true => RewindError::Permanent(reason),
        false => RewindError::Temporary(reason),
    }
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

    fn kind(error: &RewindError) -> &'static str {
        match error {
            RewindError::Permanent(_) => "permanent",
            RewindError::ByHand(_) => "by hand",
            RewindError::Temporary(_) => "temporary",
        }
    }

    #[test]
    fn what_another_attempt_may_help() {
        for (words, has_archive, expected) in [
            ("permission denied for function pg_ls_dir", false, "by hand"),
            (
                "while fetching remote files: ERROR:  could not open file \"x.bak\": Permission denied",
                false,
                "temporary",
            ),
            ("restore_command is not set in the target cluster", false, "by hand"),
            ("full_page_writes must be enabled in the source server", false, "by hand"),
            ("target server needs to use either data checksums or \"wal_log_hints = on\"", true, "permanent"),
            ("could not find common ancestor of the source and target cluster's timelines", true, "permanent"),
            ("source and target clusters are from different systems", true, "permanent"),
            ("could not find previous WAL record at 0/1", false, "permanent"),
            ("could not find previous WAL record at 0/1", true, "by hand"),
            ("could not connect to server", false, "temporary"),
        ] {
            let stderr = format!("pg_rewind: connected to server\npg_rewind: error: {words}\n");
            let error = error_of_pg_rewind("exit status: 1", &stderr, || has_archive);
            assert_eq!(kind(&error), expected, "{words}");
            assert!(error.reason().contains(words) && !error.reason().contains("connected"), "{error:?}");
        }
    }

    #[test]
    fn only_a_query_that_the_role_may_not_run_leads_to_a_clone() {
        for (why, expected, is_cloned) in [
            ("no pg_hba.conf entry for host", "by hand", true),
            ("permission denied for function pg_ls_dir", "by hand", true),
            ("fe_sendauth: no password supplied", "by hand", true),
            ("could not open directory \"x\": Permission denied", "temporary", false),
            ("Connection refused", "temporary", false),
        ] {
            let error = error_of_query(why.to_owned());
            assert_eq!((kind(&error), error.leads_to_clone(true)), (expected, is_cloned), "{why}");
            assert!(!error.leads_to_clone(false), "{why}");
        }
        assert!(RewindError::Permanent(String::new()).leads_to_clone(true));
    }
}
