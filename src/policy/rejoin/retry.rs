//! What does an earlier attempt to rewind or clone mean for the [next one](super::attempt)?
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

use super::attempt::{Progress, Source, fitness};
use super::standing::{OwnWal, Reference};
use crate::types::{History, Lsn, Record, Rejoin, SystemId};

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

#[cfg(test)]
mod tests {
    use super::*;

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
            let found = source(progress, &primary, is_same, first, || system.unwrap().map(SystemId));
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
