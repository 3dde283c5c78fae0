//! The list of repairs that earlier releases tried for a standby. [`crate::policy::remedy`] now decides in one step.

use std::time::Duration;

use crate::policy::lifecycle::monitor::STANDSTILL;
use crate::policy::lifecycle::overrides::Archive;
use crate::policy::rejoin::standing::Trouble;
use crate::policy::remedy::LOOKS;

/// One way to get a standby to stream again.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Step<'a> {
    /// Restart it without obsolete overrides.
    DropOverrides {
        /// It lacks WAL that only its archive may have.
        needs_archive: bool,
    },
    /// Restart it with the primary's timeline as its target.
    TargetTimeline,
    /// Restart it without an archive that hangs.
    LeaveArchive,
    /// Let it go on while its archive supplies WAL.
    CatchUp(&'a Trouble),
    /// Rewind or clone it, or report why that is refused.
    Rejoin(&'a Trouble),
}

/// The repairs to try, in order.
#[must_use]
pub fn steps(trouble: Option<&Trouble>) -> Vec<Step<'_>> {
    match trouble {
        None => vec![Step::DropOverrides { needs_archive: false }, Step::TargetTimeline, Step::LeaveArchive],
        Some(behind @ Trouble::TooFarBehind { .. }) => {
            vec![
                Step::DropOverrides { needs_archive: true },
                Step::TargetTimeline,
                Step::CatchUp(behind),
                Step::Rejoin(behind),
            ]
        }
        Some(other @ (Trouble::Diverged(..) | Trouble::Wrote(_) | Trouble::Empty | Trouble::Foreign { .. })) => {
            vec![Step::CatchUp(other), Step::Rejoin(other)]
        }
    }
}

/// Whether a standby has been without a stream for long enough to look for an abandoned timeline.
#[must_use]
pub fn has_waited_enough(looks_without_stream: u32) -> bool {
    looks_without_stream >= LOOKS
}

/// Whether a standby that may target an abandoned timeline is restarted for the primary's. A server does not start
/// without the history file of its target timeline.
///
/// # Errors
/// That of `is_promoted`, if it had to be asked.
pub fn targets_timeline<E>(
    targets_it_already: bool,
    has_history: impl FnOnce() -> bool,
    has_no_wal_left: impl FnOnce() -> bool,
    is_promoted: impl FnOnce() -> Result<bool, E>,
) -> Result<bool, E> {
    Ok(!targets_it_already && has_history() && has_no_wal_left() && is_promoted()?)
}

/// Whether a standby is restarted without its archive. `fetching` is how long `restore_command` has been running.
///
/// # Errors
/// That of `is_promoted`, if it had to be asked.
pub fn leaves_archive<E>(
    fetching: Option<Duration>,
    is_promoted: impl FnOnce() -> Result<bool, E>,
    archive: impl FnOnce() -> Archive,
) -> Result<bool, E> {
    Ok(fetching.is_some_and(|running| running >= STANDSTILL) && is_promoted()? && archive() == Archive::Hangs)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::types::{Lsn, Timeline};

    #[test]
    fn the_order_of_repairs() {
        let (behind, wrote) = (Trouble::TooFarBehind { end: Lsn(1), oldest: Lsn(2) }, Trouble::Wrote(Timeline(1)));
        let overrides = |needs_archive| Step::DropOverrides { needs_archive };
        for (trouble, expected) in [
            (None, vec![overrides(false), Step::TargetTimeline, Step::LeaveArchive]),
            (Some(&behind), vec![overrides(true), Step::TargetTimeline, Step::CatchUp(&behind), Step::Rejoin(&behind)]),
            (Some(&wrote), vec![Step::CatchUp(&wrote), Step::Rejoin(&wrote)]),
        ] {
            assert_eq!(steps(trouble), expected);
        }
    }

    /// `None` is a question that must not be asked.
    #[test]
    fn when_the_primarys_timeline_is_targeted() {
        assert!(has_waited_enough(LOOKS) && !has_waited_enough(LOOKS - 1));
        for (already, history, replayed, promoted, expected) in [
            (true, None, None, None, false),
            (false, Some(false), None, None, false),
            (false, Some(true), Some(false), None, false),
            (false, Some(true), Some(true), Some(false), false),
            (false, Some(true), Some(true), Some(true), true),
        ] {
            let found = targets_timeline(already, || history.unwrap(), || replayed.unwrap(), || promoted.ok_or(()));
            assert_eq!(found, Ok(expected));
        }
    }

    /// `None` is a question that must not be asked.
    #[test]
    fn when_the_archive_is_left() {
        for (fetching, promoted, archive, expected) in [
            (None, None, None, false),
            (Some(STANDSTILL / 2), None, None, false),
            (Some(STANDSTILL), Some(false), None, false),
            (Some(STANDSTILL), Some(true), Some(Archive::Hangs), true),
        ] {
            assert_eq!(leaves_archive(fetching, || promoted.ok_or(()), || archive.unwrap()), Ok(expected));
        }
    }
}
