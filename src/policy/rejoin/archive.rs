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
//! | is set | made no progress for less than [`TIME_LIMIT`] | may be fetching a segment, or the archive is unavailable: is left alone |
//! | is set | made no progress for longer | cannot catch up: the archive lacks what it needs |

use std::time::Duration;

use crate::types::Lsn;

/// How long a standby may make no progress. A segment may be 1 GB and come from far away, and cloning a large standby
/// takes it out of service for hours.
pub const TIME_LIMIT: Duration = Duration::from_secs(300);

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
pub fn from_archive(look: &Look, before: Option<Before>) -> FromArchive {
    match before {
        _ if !look.has_command => FromArchive::Cannot,
        Some(before) if before.replayed == look.replayed && look.is_paused => FromArchive::Waits,
        Some(before) if before.replayed == look.replayed && before.since < TIME_LIMIT => FromArchive::Waits,
        Some(before) if before.replayed == look.replayed => FromArchive::Cannot,
        _ => FromArchive::CatchesUp,
    }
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
}
