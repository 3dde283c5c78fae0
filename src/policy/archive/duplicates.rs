//! Does the archive refuse a file of an earlier timeline because it has that already?
//!
//! Another node may have archived it, and a command such as `test ! -f ... && cp ...` then fails for ever, which blocks
//! all later WAL. It fails in the same way while the archive is unavailable, and to skip the file then would leave a gap.
//!
//! | `restore_command` | the refused file |
//! |---|---|
//! | delivers all of it | is skipped |
//! | delivers a part, or nothing | stays first in line: the administrator has to mend the archive |
//! | is not set, or does not answer in time | is withheld, to see what becomes of the files after it |
//!
//! | after it was withheld, the archiver | the file |
//! |---|---|
//! | archives another | is offered once more |
//! | archives another, having refused that second offer | is skipped |
//! | fails with a file of this timeline | counts as never offered twice: the archive is unavailable |
//! | has nothing else to try | waits for a segment that the agent completes |

use super::extent::WalFile;
use crate::types::Timeline;

/// A file that is not archived yet.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Waiting {
    pub file: WalFile,
    /// The archiver does not see it.
    pub is_withheld: bool,
    pub was_offered_again: bool,
    /// When it was last offered or withheld, in milliseconds since the Unix epoch.
    pub since_ms: u64,
}

/// The archiver's last attempt.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Attempt {
    pub outcome: Outcome,
    pub at_ms: u64,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Outcome {
    Archived,
    FailedWith(WalFile),
    /// With a file that no restore needs.
    FailedOtherwise,
}

/// What `restore_command` says of a file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Found {
    Whole,
    /// A node was lost in the middle of archiving it.
    Incomplete,
    Nothing,
    NoAnswer,
}

/// What is done with a file's status.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Mark {
    Offered,
    OfferedAgain,
    Withheld,
    /// Withheld, and its second offer forgotten.
    WithheldAnew,
    Archived,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Step {
    Wait,
    /// Ask `restore_command` for this file.
    LookUp(WalFile),
    Mark(Vec<(WalFile, Mark)>),
    /// Give the archiver another file to try.
    CompleteSegment,
}

/// The next step of a primary on the timeline `own`.
pub(crate) fn next(waiting: &[Waiting], last: Option<Attempt>, own: Timeline) -> Step {
    let mut marks = Vec::new();
    if let Some(Attempt { outcome, at_ms }) = last {
        for it in waiting.iter().filter(|it| it.file.timeline() < own && it.since_ms <= at_ms) {
            match outcome {
                Outcome::FailedWith(file) if file == it.file && !it.is_withheld => return Step::LookUp(file),
                _ if !it.is_withheld => {}
                Outcome::Archived if it.was_offered_again => marks.push((it.file, Mark::Archived)),
                Outcome::Archived => marks.push((it.file, Mark::OfferedAgain)),
                Outcome::FailedWith(file) if file.timeline() == own && it.was_offered_again => {
                    marks.push((it.file, Mark::WithheldAnew));
                }
                Outcome::FailedWith(_) | Outcome::FailedOtherwise => {}
            }
        }
    }
    if !marks.is_empty() {
        Step::Mark(marks)
    } else if !waiting.is_empty() && waiting.iter().all(|it| it.is_withheld) {
        Step::CompleteSegment
    } else {
        Step::Wait
    }
}

/// Of the segments that an archive has, only the newest can be one that the lost primary was still writing.
pub(crate) fn newest_skipped(marks: &[(WalFile, Mark)]) -> Option<WalFile> {
    marks.iter().filter(|(file, mark)| *mark == Mark::Archived && file.begin().is_some()).map(|(file, _)| *file).max()
}

/// What becomes of a refused file.
pub(crate) fn after_look_up(found: Found) -> Option<Mark> {
    match found {
        Found::Whole => Some(Mark::Archived),
        Found::NoAnswer => Some(Mark::Withheld),
        Found::Incomplete | Found::Nothing => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::types::Lsn;

    const OLD: WalFile = WalFile::Segment { timeline: Timeline(1), begin: Lsn(1) };
    const NEW: WalFile = WalFile::Segment { timeline: Timeline(2), begin: Lsn(2) };

    fn step(file: WalFile, (is_withheld, was_offered_again): (bool, bool), outcome: Outcome, at_ms: u64) -> Step {
        let waiting = Waiting { file, is_withheld, was_offered_again, since_ms: 10 };
        next(&[waiting], Some(Attempt { outcome, at_ms }), Timeline(2))
    }

    #[test]
    fn only_a_fresh_refusal_of_an_earlier_timeline_is_looked_into() {
        assert_eq!(step(OLD, (false, false), Outcome::FailedWith(OLD), 11), Step::LookUp(OLD));
        assert_eq!(step(OLD, (false, true), Outcome::FailedWith(OLD), 9), Step::Wait);
        assert_eq!(step(NEW, (false, false), Outcome::FailedWith(NEW), 11), Step::Wait);
    }

    #[test]
    fn a_withheld_file_is_skipped_only_after_two_refusals_that_successes_followed() {
        let marked = |mark| Step::Mark(vec![(OLD, mark)]);
        assert_eq!(step(OLD, (true, false), Outcome::Archived, 11), marked(Mark::OfferedAgain));
        assert_eq!(step(OLD, (true, true), Outcome::Archived, 11), marked(Mark::Archived));
        assert_eq!(step(OLD, (true, true), Outcome::Archived, 9), Step::CompleteSegment);
        assert_eq!(step(OLD, (true, true), Outcome::FailedWith(NEW), 11), marked(Mark::WithheldAnew));
    }
}
