//! What does a primary do before its demotion, while it still serves clients?
//!
//! It first restores a lost promotion score, which cancels the demotion, if all of this holds: it serves clients, a
//! monitor has seen it since its promotion, no stop is planned for it, and it is the only primary.
//!
//! | the primary | checkpoint |
//! |---|---|
//! | was promoted manually | none: it would remove WAL from before the promotion, which a rewind needs |
//! | cannot flush its WAL | none: it would wait for the disk as well |
//! | has neither a successor nor quorum | none: commits acknowledged meanwhile may never reach another node |
//! | any other | one |
//! | the same, that one took long, and there is time for another as long | a second one: many pages are dirty again |

use std::time::Duration;

/// The part of the notification's time that is not spent waiting for the checkpoint. The server continues the
/// checkpoint afterwards.
pub const REST: Duration = Duration::from_secs(10);

/// A checkpoint that takes this long is followed by a second one.
const LONG_CHECKPOINT: Duration = Duration::from_secs(10);

/// The primary that is to be demoted.
#[derive(Clone, Copy, Debug)]
pub struct Demoted {
    /// It serves clients.
    pub serves: bool,
    /// A monitor has seen it since its promotion.
    pub in_service: bool,
    /// The same transition stops it.
    pub stop_planned: bool,
}

/// Whether the primary restores its promotion score, should that be lost.
pub fn defends_score(primary: Demoted, is_the_only_primary: impl FnOnce() -> bool) -> bool {
    primary.serves && primary.in_service && !primary.stop_planned && is_the_only_primary()
}

/// What decides on the checkpoint.
#[derive(Clone, Copy, Debug)]
pub struct Facts {
    /// The primary was promoted manually.
    pub by_hand: bool,
    /// Its WAL does not reach the disk.
    pub wal_hangs: bool,
    /// The same transition promotes another node.
    pub has_successor: bool,
}

/// Whether a checkpoint precedes the demotion.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Checkpoint {
    /// It does.
    Run,
    /// It would do harm, or hang.
    Skip,
    /// The primary has to stop at once.
    NoQuorum,
}

/// Decides on the checkpoint.
pub fn checkpoint(facts: Facts, has_quorum: impl FnOnce() -> bool) -> Checkpoint {
    if facts.by_hand || facts.wal_hangs {
        Checkpoint::Skip
    } else if facts.has_successor || has_quorum() {
        Checkpoint::Run
    } else {
        Checkpoint::NoQuorum
    }
}

/// Whether a checkpoint that `took` this long is repeated, with this much of the notification's time `remaining`.
#[must_use]
pub fn repeats_checkpoint(took: Duration, remaining: Duration) -> bool {
    took >= LONG_CHECKPOINT && remaining > REST + took
}

#[cfg(test)]
mod tests {
    use super::*;

    /// `None`: must not be asked.
    #[test]
    fn only_a_sole_primary_in_service_defends_its_score() {
        for (serves, in_service, stop_planned, only, expected) in [
            (true, true, false, Some(true), true),
            (true, true, false, Some(false), false),
            (false, true, false, None, false),
            (true, false, false, None, false),
            (true, true, true, None, false),
        ] {
            let primary = Demoted { serves, in_service, stop_planned };
            assert_eq!(defends_score(primary, || only.unwrap()), expected, "{primary:?}");
        }
    }

    #[test]
    fn every_checkpoint() {
        for (by_hand, wal_hangs, has_successor, quorum, expected) in [
            (true, false, false, None, Checkpoint::Skip),
            (false, true, true, None, Checkpoint::Skip),
            (false, false, true, None, Checkpoint::Run),
            (false, false, false, Some(true), Checkpoint::Run),
            (false, false, false, Some(false), Checkpoint::NoQuorum),
        ] {
            let facts = Facts { by_hand, wal_hangs, has_successor };
            assert_eq!(checkpoint(facts, || quorum.unwrap()), expected, "{facts:?}");
        }
    }

    #[test]
    fn a_long_checkpoint_is_repeated_if_there_is_time() {
        for (took, remaining, expected) in [(9, 100, false), (10, 21, true), (10, 20, false), (50, 60, false)] {
            let found = repeats_checkpoint(Duration::from_secs(took), Duration::from_secs(remaining));
            assert_eq!(found, expected, "{took} {remaining}");
        }
    }
}
