//! The WAL archive and a node that comes back.
//!
//! # Restoring from it
//!
//! Does a standby catch up from its archive?
//!
//! A standby that needs WAL which the primary no longer has is not lost if `restore_command` fetches it. Then it is
//! left alone, whatever `rejoin` says: PostgreSQL tries the archive and the primary in turn.
//!
//! | `restore_command` | its replay | the standby |
//! |---|---|---|
//! | is empty | | cannot catch up |
//! | is set | is paused by an administrator, or waits for a query | is left alone: nobody knows until it resumes |
//! | is set | made progress since the last observation, or was not observed before | catches up |
//! | is set | made no progress for less than [`PATIENCE`] | may be fetching a segment, or the archive is unavailable: is left alone |
//! | is set | made no progress for longer | cannot catch up: the archive lacks what it needs |
//!
//! # WAL that is not archived yet
//!
//! What becomes of WAL that a primary had not archived yet when it was lost or demoted?
//!
//! With `archive_mode=on` no other node archives it: standbys mark whatever they receive as archived
//! (`XLogArchiveForceDone` in walreceiver.c). And the old primary, now a standby, removes it at its next restartpoint,
//! archived or not (`XLogArchiveCheckDone` in xlogarchive.c). So the agent sets it aside before it starts the server as
//! a standby. Then:
//!
//! | `archive_mode` | the server | what is set aside |
//! |---|---|---|
//! | `on` | is a standby that streams, so that all of its WAL is the primary's | is archived |
//! | `on` | is a standby that does not | waits: it may lie beyond a fork |
//! | `on`, `always` | has an archiver: as a primary, or as a standby with `always` | is given back to that |
//! | `off` | | waits: nobody wants an archive |

use std::time::Duration;

use crate::types::Lsn;

/// How long a standby may make no progress. A segment may be 1 GB and come from far away, and cloning a large standby
/// takes it out of service for hours.
pub const PATIENCE: Duration = Duration::from_secs(300);

/// One observation of a standby's recovery.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Look {
    /// `restore_command` is set.
    pub has_command: bool,
    /// Somebody has paused the replay, or a query on the standby holds it up.
    pub is_paused: bool,
    /// How far it is replayed.
    pub replayed: Lsn,
}

/// The previous observation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Before {
    /// How far it was replayed.
    pub replayed: Lsn,
    /// How long ago that position was first seen.
    pub since: Duration,
}

/// The verdict.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FromArchive {
    /// It makes progress, or that is not known yet.
    CatchesUp,
    /// It has made no progress since the previous observation.
    Waits,
    /// The archive does not supply what it needs.
    Cannot,
}

/// Compares an observation with the previous one.
#[must_use]
pub fn from_archive(look: &Look, before: Option<Before>) -> FromArchive {
    match before {
        _ if !look.has_command => FromArchive::Cannot,
        Some(before) if before.replayed == look.replayed && look.is_paused => FromArchive::Waits,
        Some(before) if before.replayed == look.replayed && before.since < PATIENCE => FromArchive::Waits,
        Some(before) if before.replayed == look.replayed => FromArchive::Cannot,
        _ => FromArchive::CatchesUp,
    }
}

/// What is to be done with what is set aside.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum UnarchivedStep {
    /// Nothing now.
    Wait,
    /// Archive it.
    Archive,
    /// Give it back to the server's archiver.
    GiveBack,
}

/// Decides, with `archive_mode` as the server has it.
#[must_use]
pub fn unarchived_step(mode: &str, is_primary: bool, streams: bool) -> UnarchivedStep {
    match mode {
        "off" => UnarchivedStep::Wait,
        _ if is_primary || mode == "always" => UnarchivedStep::GiveBack,
        _ if streams => UnarchivedStep::Archive,
        _ => UnarchivedStep::Wait,
    }
}

/// `archive_command` for one file, as the archiver makes it (`shell_archive_file` in shell_archive.c): `%p` is its path
/// below the data directory, `%f` its name, `%%` a percent sign.
#[must_use]
pub fn archive_command_for(command: &str, path: &str, name: &str) -> String {
    let (mut text, mut rest) = (String::new(), command);
    while let Some((before, after)) = rest.split_once('%') {
        text.push_str(before);
        let (value, length) = match after.chars().next() {
            Some('p') => (path, 1),
            Some('f') => (name, 1),
            Some('%') => ("%", 1),
            _ => ("%", 0),
        };
        text.push_str(value);
        rest = &after[length..];
    }
    text + rest
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_look_has_its_verdict() {
        use FromArchive::{Cannot, CatchesUp, Waits};
        let at =
            |replayed: u64, seconds: u64| Some(Before { replayed: Lsn(replayed), since: Duration::from_secs(seconds) });
        for (has_command, is_paused, before, expected) in [
            (false, false, None, Cannot),
            (false, false, at(400, 0), Cannot),
            (true, false, None, CatchesUp),
            (true, false, at(400, 10), CatchesUp),
            (true, false, at(400, 100_000), CatchesUp),
            (true, false, at(500, 0), Waits),
            (true, false, at(500, 299), Waits),
            (true, false, at(500, 300), Cannot),
            (true, true, at(500, 100_000), Waits),
            // Another server, which has replayed less: the observation starts over.
            (true, false, at(600, 100_000), CatchesUp),
        ] {
            let look = Look { has_command, is_paused, replayed: Lsn(500) };
            assert_eq!(from_archive(&look, before), expected, "{has_command} {is_paused} {before:?}");
        }
    }

    #[test]
    fn each_row_of_the_table() {
        for (mode, primary, streams, does_not) in [
            ("on", UnarchivedStep::GiveBack, UnarchivedStep::Archive, UnarchivedStep::Wait),
            ("always", UnarchivedStep::GiveBack, UnarchivedStep::GiveBack, UnarchivedStep::GiveBack),
            ("off", UnarchivedStep::Wait, UnarchivedStep::Wait, UnarchivedStep::Wait),
        ] {
            let found =
                [(true, false), (false, true), (false, false)].map(|(is, streams)| unarchived_step(mode, is, streams));
            assert_eq!(found, [primary, streams, does_not], "{mode}");
        }
    }

    #[test]
    fn a_command_is_made_as_the_archiver_makes_it() {
        for (command, expected) in [
            ("cp %p /archive/%f", "cp pg_wal/1 /archive/1"),
            ("date +%%s%%%f; %p", "date +%s%1; pg_wal/1"),
            ("%d 100%", "%d 100%"),
            ("ä%ä", "ä%ä"),
            ("", ""),
        ] {
            assert_eq!(archive_command_for(command, "pg_wal/1", "1"), expected);
        }
    }
}
