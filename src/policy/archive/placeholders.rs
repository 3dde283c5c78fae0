//! Which placeholder history files may the archive lack?
//!
//! A restore to the latest timeline asks the archive for one number after another, and stops at the first that is missing
//! (`findNewestTimeLine` in timeline.c). So the numbers that a promotion has skipped must be there, and PostgreSQL
//! archives only the history file that it has written itself.
//!
//! But a lost primary may have archived the real file of such a number, without which its timeline cannot be restored.
//! pgBackRest, barman-cloud and `cp` would overwrite that. So a placeholder is sent only to an archive that lacks the name:
//!
//! | `restore_command` | the placeholder |
//! |---|---|
//! | delivers a file of that name | is forgotten: any history file of that number serves |
//! | delivers the newest real history file, and none of that name before or after that | is sent |
//! | delivers neither, or is not set | is kept |

use super::refusal::Comparison;
use crate::types::Timeline;

/// Whether the archive has a file under a placeholder's name.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum InArchive {
    Present,
    Absent,
    Unknown,
}

impl InArchive {
    /// A `restore_command` fails alike for a file that is absent and for an archive that is away. `real` tells them apart.
    pub fn of(before: Comparison, real: Comparison, after: Comparison) -> InArchive {
        if before.is_delivered() || after.is_delivered() {
            InArchive::Present
        } else if real.is_delivered() {
            InArchive::Absent
        } else {
            InArchive::Unknown
        }
    }
}

/// A history file in `pg_wal`.
#[derive(Clone, Copy, Debug)]
pub struct HistoryFile {
    pub timeline: Timeline,
    pub is_placeholder: bool,
    pub is_done: bool,
}

/// The placeholders that the primary on `own` has to archive.
///
/// A standby marks each history file that it fetches as archived (`WalRcvFetchTimeLineHistoryFiles` in walreceiver.c). So
/// a primary that `inherits_nothing` cannot trust the marks of the numbers that its predecessor has skipped.
pub fn due(files: &[HistoryFile], own: Timeline, inherits_nothing: bool) -> Vec<Timeline> {
    let earlier = || files.iter().filter(|file| file.timeline < own);
    let real_before = |end| earlier().filter(|it| !it.is_placeholder && it.timeline < end).map(|it| it.timeline).max();
    let predecessor = real_before(own);
    let skipped_by_predecessor = |file: &HistoryFile| {
        predecessor.is_some_and(|it| file.timeline < it && real_before(it).is_none_or(|before| before < file.timeline))
    };
    let is_due = |file: &&HistoryFile| !file.is_done || (inherits_nothing && skipped_by_predecessor(file));
    earlier().filter(|file| file.is_placeholder).filter(is_due).map(|file| file.timeline).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_marks_of_the_predecessors_placeholders_are_doubted() {
        let file = |number: u32| HistoryFile {
            timeline: Timeline(number),
            is_placeholder: number.is_multiple_of(2),
            is_done: number <= 5,
        };
        let files: Vec<_> = (2..=8).map(file).collect();
        assert_eq!(due(&files, Timeline(7), false), [Timeline(6)]);
        assert_eq!(due(&files, Timeline(7), true), [Timeline(4), Timeline(6)]);
    }
}
