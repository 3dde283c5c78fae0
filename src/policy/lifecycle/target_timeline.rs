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

/// Whether the history that a starting server targets is an abandoned one. The server looks for its `checkpoint` only in
/// the files of that history (`XLogFileReadAnyTLI`), and as a standby it waits for them without end.
#[must_use]
pub fn hides_checkpoint(checkpoint: Position, target: &History) -> bool {
    target.last().timeline > checkpoint.timeline && target.timeline_at(checkpoint.end) != checkpoint.timeline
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
        for (history, expected) in [
            ("1@0/0 2@0/50 3@0/80", true),
            ("1@0/0 3@0/200", true),
            ("1@0/0 2@0/50 3@0/200", false),
            ("1@0/0 2@0/50", false),
        ] {
            let checkpoint = Position { timeline: Timeline(2), end: Lsn(0x100) };
            assert_eq!(hides_checkpoint(checkpoint, &history.parse().unwrap()), expected, "{history}");
        }
    }
}
