//! The steps by which a monitor archived placeholder history files, one at a time.

/// The state of a file in `archive_status`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Status {
    /// It has no status file.
    Unknown,
    /// It is to be archived.
    Ready,
    /// It was set aside, to see whether the archive accepts other files.
    Aside,
    /// It is archived.
    Done,
}

/// A history file in `pg_wal`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct HistoryFile {
    /// Its number.
    pub number: u32,
    /// Whether it is a placeholder that the agent created.
    pub is_placeholder: bool,
    /// Whether it is archived.
    pub status: Status,
}

/// What the archiver has done last.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Last {
    /// Nothing.
    Nothing,
    /// It has archived something.
    Archived,
    /// It has failed with the history file of this number.
    FailedWithHistory(u32),
    /// It has failed with another file.
    Failed,
}

/// What is to be done.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Step {
    /// Nothing is left to do.
    Nothing,
    /// Nothing now.
    Wait,
    /// Archive the file with this number.
    Archive(u32),
    /// Retry it one last time: the archive accepts other files.
    ArchiveOnceMore(u32),
    /// Set it aside.
    SetAside(u32),
    /// Stop trying to archive it.
    GiveUp(u32),
}

/// What is known of the history files and the archiver.
#[derive(Clone, Copy, Debug)]
pub struct Facts<'a> {
    /// The history files.
    pub files: &'a [HistoryFile],
    /// The instance is a primary.
    pub is_primary: bool,
    /// What the archiver has done last.
    pub last: Last,
    /// The archiver has had enough time for a placeholder.
    pub for_long: bool,
    /// The number of the file that has had its last retry.
    pub once_more: Option<u32>,
}

/// Decides the next step.
#[must_use]
pub fn next(facts: &Facts<'_>) -> Step {
    let placeholders = || facts.files.iter().filter(|file| file.is_placeholder);
    if let Some(aside) = placeholders().find(|file| file.status == Status::Aside) {
        return match facts.last {
            Last::Archived if facts.once_more == Some(aside.number) => Step::GiveUp(aside.number),
            Last::Archived => Step::ArchiveOnceMore(aside.number),
            Last::FailedWithHistory(number) if number == aside.number => Step::Wait,
            Last::FailedWithHistory(_) | Last::Failed => Step::Archive(aside.number),
            Last::Nothing => Step::Wait,
        };
    }
    let mut waiting = placeholders().filter(|file| file.status == Status::Ready);
    match facts.last {
        Last::FailedWithHistory(number) if facts.for_long && waiting.clone().any(|file| file.number == number) => {
            Step::SetAside(number)
        }
        _ if facts.is_primary => next_of_primary(facts.files),
        _ => waiting.next().map_or(Step::Nothing, |_| Step::Wait),
    }
}

/// Right after a promotion: the numbers that the previous primary skipped. A standby marks their files as archived when
/// it fetches them (`WalRcvFetchTimeLineHistoryFiles` in walreceiver.c), but that primary may not have archived them.
#[must_use]
pub fn in_doubt(files: &[HistoryFile]) -> Vec<u32> {
    let mut real: Vec<_> = files.iter().filter(|file| !file.is_placeholder).map(|file| file.number).collect();
    real.sort_by_key(|number| std::cmp::Reverse(*number));
    let (last, before) = (real.get(1).copied().unwrap_or(0), real.get(2).copied().unwrap_or(0));
    let placeholders = files.iter().filter(|file| file.is_placeholder && file.status == Status::Done);
    placeholders.map(|file| file.number).filter(|number| (before..last).contains(number)).collect()
}

fn next_of_primary(files: &[HistoryFile]) -> Step {
    let Some(youngest) = files.iter().filter(|file| !file.is_placeholder).max_by_key(|file| file.number) else {
        return Step::Nothing;
    };
    let due = |file: &&HistoryFile| file.is_placeholder && file.number < youngest.number && file.status != Status::Done;
    match files.iter().filter(due).max_by_key(|file| file.number) {
        None => Step::Nothing,
        Some(file) if youngest.status != Status::Ready && file.status == Status::Unknown => Step::Archive(file.number),
        Some(_) => Step::Wait,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use Status::{Aside, Done, Ready, Unknown};

    #[test]
    fn what_the_last_primary_had_skipped_may_be_in_no_archive() {
        let file = |number, is_placeholder| HistoryFile { number, is_placeholder, status: Done };
        let files = [file(2, true), file(3, false), file(5, true), file(6, false), file(7, false), file(8, true)];
        assert_eq!(in_doubt(&files), [5]);
        assert_eq!(in_doubt(&[file(2, true), file(3, false), file(4, false)]), [2]);
        assert_eq!(in_doubt(&files[..2]), [0; 0]);
    }

    fn real(number: u32, status: Status) -> HistoryFile {
        HistoryFile { number, is_placeholder: false, status }
    }

    fn placeholders(number: u32, status: Status) -> HistoryFile {
        HistoryFile { number, is_placeholder: true, status }
    }

    fn calm(files: &[HistoryFile]) -> Step {
        next(&Facts { files, is_primary: true, last: Last::Archived, for_long: false, once_more: None })
    }

    #[test]
    fn each_row_of_the_table() {
        assert_eq!(
            calm(&[real(2, Done), placeholders(3, Unknown), placeholders(4, Unknown), real(5, Done)]),
            Step::Archive(4)
        );
        assert_eq!(calm(&[placeholders(3, Unknown), placeholders(4, Ready), real(5, Done)]), Step::Wait);
        assert_eq!(calm(&[placeholders(3, Unknown), placeholders(4, Done), real(5, Done)]), Step::Archive(3));
        assert_eq!(calm(&[placeholders(3, Done), placeholders(4, Done), real(5, Done)]), Step::Nothing);
        assert_eq!(calm(&[placeholders(4, Unknown), real(5, Ready)]), Step::Wait);
    }

    #[test]
    fn what_the_archive_refuses_is_told_from_an_archive_that_is_away() {
        use Last::{Archived, Failed, FailedWithHistory, Nothing};
        for is_primary in [true, false] {
            for (status, last, for_long, once_more, expected) in [
                (Ready, FailedWithHistory(4), false, None, Step::Wait),
                (Ready, FailedWithHistory(4), true, None, Step::SetAside(4)),
                (Ready, FailedWithHistory(4), true, Some(4), Step::SetAside(4)),
                (Ready, FailedWithHistory(5), true, None, Step::Wait),
                (Ready, Failed, true, None, Step::Wait),
                (Ready, Archived, true, Some(4), Step::Wait),
                (Aside, FailedWithHistory(4), true, Some(4), Step::Wait),
                (Aside, Nothing, true, Some(4), Step::Wait),
                (Aside, FailedWithHistory(5), false, Some(4), Step::Archive(4)),
                (Aside, Failed, false, Some(4), Step::Archive(4)),
                (Aside, Archived, false, None, Step::ArchiveOnceMore(4)),
                (Aside, Archived, false, Some(3), Step::ArchiveOnceMore(4)),
                (Aside, Archived, false, Some(4), Step::GiveUp(4)),
            ] {
                let files = &[placeholders(3, Done), placeholders(4, status), real(5, Done)];
                let facts = Facts { files, is_primary, last, for_long, once_more };
                assert_eq!(next(&facts), expected, "{facts:?}");
            }
        }
    }

    #[test]
    fn a_standby_begins_nothing() {
        for files in [&[placeholders(3, Unknown), real(5, Done)], &[placeholders(3, Done), real(5, Ready)]] {
            let facts = Facts { files, is_primary: false, last: Last::Failed, for_long: true, once_more: None };
            assert_eq!(next(&facts), Step::Nothing);
        }
    }

    #[test]
    fn none_is_archived_that_no_real_one_is_younger_than() {
        assert_eq!(calm(&[real(2, Done), placeholders(3, Unknown)]), Step::Nothing);
        assert_eq!(calm(&[placeholders(3, Unknown)]), Step::Nothing);
        assert_eq!(calm(&[]), Step::Nothing);
    }
}
