//! Which abandoned timeline may a standby be heading for?
//!
//! It targets the newest timeline for which it finds a history file, and then switches only to a child of that one
//! (`rescanLatestTimeLine` in xlogrecovery.c).
//!
//! | the standby | the timeline |
//! |---|---|
//! | has to follow a primary | one of the newer ones, or its own, that the primary's history does not have |
//! | is about to be promoted | a newer one that begins where its WAL ends, or later |
//! | has not begun its recovery | a newer one, just fetched, that forked before its checkpoint |

use std::time::Duration;

use crate::types::{History, Position, Stretch, Timeline};

/// The abandoned timeline of a standby at `own` that has the histories of these `younger` timelines and must follow
/// `primary`.
#[must_use]
pub fn abandoned(own: Position, younger: &[Stretch], primary: &History) -> Option<Timeline> {
    younger.iter().map(|it| it.timeline).chain([own.timeline]).find(|timeline| !primary.has(*timeline))
}

/// The abandoned timeline of a standby about to be promoted. It does not target a timeline that began earlier, unless
/// it has streamed past the fork since its last connection; that case is indistinguishable from the many timelines it
/// never targeted.
#[must_use]
pub fn ahead(own: Position, younger: &[Stretch]) -> Option<Timeline> {
    younger.iter().find(|it| it.begin >= own.end).map(|it| it.timeline)
}

/// A server that finds its checkpoint begins its recovery, or exits, this soon after it has fetched a history.
const TO_BEGIN: Duration = Duration::from_secs(1);

/// While `restore_command` runs it may be fetching the other histories; but a slow one may run without a pause.
const TO_FETCH: Duration = Duration::from_secs(10);

/// The abandoned timeline of a server that has `fetched` these histories, each so long ago, and not begun its recovery.
/// It looks for its `checkpoint` only in the files of its target's history (`XLogFileReadAnyTLI`), and as a standby it
/// waits for them without end.
#[must_use]
pub fn hides_checkpoint(checkpoint: Position, fetched: &[(History, Duration)], fetches: bool) -> Option<Timeline> {
    let is_foreign = |history: &History| {
        history.last().timeline > checkpoint.timeline && history.timeline_at(checkpoint.end) != checkpoint.timeline
    };
    let (target, age) = fetched.iter().max_by_key(|(history, _)| history.last().timeline)?;
    (*age >= if fetches { TO_FETCH } else { TO_BEGIN } && is_foreign(target)).then(|| target.last().timeline)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::types::Lsn;

    #[test]
    fn the_table() {
        let primary: History = "1@0/0 3@0/200".parse().unwrap();
        let rows = [
            (1, None, None, None),
            (1, Some((3, 0x100)), None, Some(3)),
            (1, Some((2, 0xFF)), Some(2), None),
            (2, None, Some(2), None),
        ];
        for (own, younger, to_follow, to_promote) in rows {
            let own = Position { timeline: Timeline(own), end: Lsn(0x100) };
            let younger =
                younger.map(|(number, begin)| Stretch { timeline: Timeline(number), begin: Lsn(begin), id: None });
            assert_eq!(abandoned(own, younger.as_slice(), &primary), to_follow.map(Timeline), "{own} {younger:?}");
            assert_eq!(ahead(own, younger.as_slice()), to_promote.map(Timeline), "{own} {younger:?}");
        }
    }

    #[test]
    fn only_a_newer_history_without_the_checkpoint_hides_it() {
        for (history, seconds, expected) in [
            ("1@0/0 2@0/50 3@0/80", 1, Some(3)),
            ("1@0/0 3@0/200", 1, Some(3)),
            ("1@0/0 3@0/200", 10, Some(3)),
            ("1@0/0 2@0/50 3@0/80", 0, None),
            ("1@0/0 2@0/50 3@0/200", 1, None),
            ("1@0/0 2@0/50", 1, None),
        ] {
            let fetched = [(history.parse().unwrap(), Duration::from_secs(seconds))];
            let checkpoint = Position { timeline: Timeline(2), end: Lsn(0x100) };
            assert_eq!(hides_checkpoint(checkpoint, &fetched, false), expected.map(Timeline), "{history}");
            assert_eq!(hides_checkpoint(checkpoint, &fetched, true).is_some(), seconds == 10, "{history}");
        }
    }
}
