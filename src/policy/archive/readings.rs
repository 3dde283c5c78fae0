//! What a node finds out about the archive, for its [warnings](crate::policy::warnings).

use serde::{Deserialize, Serialize};

use super::refusal::Unsent;

/// WAL that waits to be archived.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Backlog {
    pub files: u64,
    pub bytes: u64,
    pub oldest: String,
    /// Since when that file waits, in seconds since the Unix epoch.
    pub since: u64,
    pub cause: ArchiveCause,
    /// The file that has the archiver's messages.
    pub log: String,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum ArchiveCause {
    /// Neither `archive_command` nor `archive_library` is set.
    NoCommand,
    Fails,
    /// The archiver is at work, and has finished no file lately.
    Hangs,
    /// It finishes files, but fewer than the server writes.
    Slow,
    /// Files of earlier timelines are set aside, and none has left for long.
    SetAside,
}

/// The segments that neither the primary nor, as far as it knows, the archive has.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ArchiveGap {
    pub first: String,
    pub last: String,
}

/// What the monitor knows of the WAL of earlier timelines.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct ArchiveReadings {
    pub gap: Option<ArchiveGap>,
    pub unsent: Unsent,
    /// The oldest segment that the primary has yet to archive, if this standby does not have it.
    pub not_retained: Option<String>,
}

/// The primary cannot get the files that another node keeps for the archive.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct NotFetched {
    pub node: String,
    pub why: String,
}

/// What is known of the server's archiver.
#[derive(Clone, Copy, Debug)]
pub struct Archiver {
    pub has_command: bool,
    /// Its last attempt failed, by `pg_stat_archiver`.
    pub has_failed: bool,
    /// It has archived a file within a minute.
    pub has_progressed: bool,
    /// Its command is running.
    pub is_at_work: bool,
}

impl Archiver {
    /// A command that is not found, or is killed, ends the archiver before it counts the failure (`shell_archive_file`
    /// in shell_archive.c). So an archiver that does nothing while files wait has failed too.
    pub fn cause(self) -> ArchiveCause {
        if !self.has_command {
            ArchiveCause::NoCommand
        } else if self.has_failed {
            ArchiveCause::Fails
        } else if self.has_progressed {
            ArchiveCause::Slow
        } else if self.is_at_work {
            ArchiveCause::Hangs
        } else {
            ArchiveCause::Fails
        }
    }
}
