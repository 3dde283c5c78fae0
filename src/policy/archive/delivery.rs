//! What a standby gets from its archive.
//!
//! PostgreSQL trusts `restore_command` (`RestoreArchivedFile` in xlogarchive.c). It waits for it without end, exits if a
//! signal ends it or the file has the wrong size, and puts any other file in the place of its own, which may be the last
//! copy of acknowledged commits. So the server runs pgbaton instead, and pgbaton runs the configured command. There is one
//! rule: **the server gets a file that is sound and comes in time, and for all else it hears that there is none.**
//!
//! | the command | the server |
//! |---|---|
//! | fails, in whatever way | hears that there is none |
//! | delivers what is no history file or no segment of this database, or not all the WAL that the node has | the same |
//! | has done nothing for [`SILENT`], or has run for [`BUSY`] | the same, and the command goes on for up to [`LONGEST`] |
//! | still runs for an earlier request | the same, at once |
//! | has ended late, within the last [`FRESH`] | gets that result when it asks again |
//!
//! A standby that lacks WAL asks again every few seconds, so a slow archive still supplies it.

use std::path::Path;
use std::time::Duration;

use crate::types::{History, Timeline, for_shell};

pub const SILENT: Duration = Duration::from_secs(5);
pub const BUSY: Duration = Duration::from_secs(30);

/// Less than a standby may wait for its archive before it is cloned ([`crate::policy::rejoin::archive`]).
pub const LONGEST: Duration = Duration::from_secs(240);

/// A file that was missing may have been archived since.
pub const FRESH: Duration = Duration::from_secs(60);

/// The first argument of pgbaton as the server's `restore_command`.
pub const WORKER: &str = "restore-wal";

/// Where the configured command is found.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Configured<'a> {
    /// In this `postgresql.conf`, the files that it includes, or `postgresql.auto.conf`.
    InFiles(&'a Path),
    /// The parameter `start_opts` has this one.
    Given(&'a str),
}

/// The server's `restore_command`. Even a program that is missing or crashes must not make the server exit.
pub fn checked_command(program: &str, configured: Configured<'_>) -> String {
    let word = |text: &str| for_shell(text).replace('%', "%%");
    let place = match configured {
        Configured::InFiles(file) => format!("--config-file {}", word(&file.to_string_lossy())),
        Configured::Given(command) => format!("--command {}", word(command)),
    };
    format!("{} {WORKER} {place} %f %p %r || exit 1", word(program))
}

/// Whether this value of `restore_command` is one of [`checked_command`].
pub fn is_checked(command: &str) -> bool {
    command.contains(&format!(" {WORKER} --"))
}

/// Whether the server has waited long enough for a command that has been `running`, and `idle`, so long.
pub fn is_late(running: Duration, idle: Duration) -> bool {
    idle >= SILENT || running >= BUSY
}

/// How much WAL a segment file has.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Content {
    /// The valid pages at its beginning. They also count the parts of records that span segments.
    pub pages: u64,
    /// The bytes up to the end of its last intact record.
    pub intact: u64,
}

/// Why the server does not get a file.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Defect {
    #[error("it is no whole WAL segment of this database")]
    NoSegment,
    #[error("it has less WAL than this node's own file")]
    Shorter,
    #[error("it has other WAL than this node's own file, as a promoted copy of the database would write")]
    Other,
    #[error("it is no whole history file")]
    NoHistory,
}

/// `begins_alike` tells whether it has the intact bytes of the node's own file.
/// Damage behind the node's own WAL does no harm: recovery stops there, and streams the rest.
pub fn defect_of_segment(delivered: Content, own: Content, begins_alike: bool) -> Option<Defect> {
    if delivered.pages == 0 {
        return Some(Defect::NoSegment);
    }
    if delivered.pages < own.pages || delivered.intact < own.intact {
        return Some(Defect::Shorter);
    }
    (!begins_alike).then_some(Defect::Other)
}

/// The server exits at a line that it cannot read, and at timelines out of order (`readTimeLineHistory` in timeline.c).
pub fn defect_of_history(timeline: Timeline, text: &str) -> Option<Defect> {
    let is_sound = |history: History| {
        let timelines: Vec<_> = history.stretches().iter().map(|stretch| stretch.timeline).collect();
        timelines.len() > 1 && timelines.is_sorted_by(|parent, child| parent < child)
    };
    let is_whole = text.ends_with('\n') && History::as_written(timeline, text).is_ok_and(is_sound);
    (!is_whole).then_some(Defect::NoHistory)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_segment_replaces_only_one_whose_wal_it_has() {
        for (delivered, own, begins_alike, expected) in [
            ((0, 0), (0, 0), true, Some(Defect::NoSegment)),
            ((9, 0), (0, 0), true, None),
            ((9, 70), (9, 70), true, None),
            ((9, 60), (9, 70), false, Some(Defect::Shorter)),
            ((8, 70), (9, 70), true, Some(Defect::Shorter)),
            ((12, 90), (9, 70), false, Some(Defect::Other)),
        ] {
            let [delivered, own] = [delivered, own].map(|(pages, intact)| Content { pages, intact });
            assert_eq!(defect_of_segment(delivered, own, begins_alike), expected, "{delivered:?} {own:?}");
        }
    }

    #[test]
    fn a_history_file_is_whole_and_in_order() {
        let is_sound = |text| defect_of_history(Timeline(3), text).is_none();
        assert!(is_sound("1\t0/3000000\tno recovery target specified\n\n2\t0/4000000\twhy\n"));
        for text in ["", "\n", "1\t0/30", "<html>\n", "\0\0\0\n", "2\t0/1\n1\t0/2\n", "3\t0/1\n"] {
            assert!(!is_sound(text), "{text:?}");
        }
    }

    #[test]
    fn a_command_of_start_opts_passes_the_server_and_its_shell_unchanged() {
        let command = checked_command("/usr/sbin/pgbaton", Configured::Given("cp /a/%f %p"));
        assert_eq!(command, "/usr/sbin/pgbaton restore-wal --command 'cp /a/%%f %%p' %f %p %r || exit 1");
        assert!(is_checked(&command) && !is_checked("barman-cloud-wal-restore --region x %f %p"));
    }
}
