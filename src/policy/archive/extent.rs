//! Which WAL does the archive have? The primary keeps this account, and every node has a copy.
//!
//! | a file before the segment that the primary writes | is |
//! |---|---|
//! | has left the primary's archiver, or was found to be a duplicate | archived: every node may forget it |
//! | is on the primary, and not archived yet | waiting |
//! | is neither, and the newest base backup needs it | a gap |
//! | is neither, and older | unknown: a node that keeps it has it archived, at worst as a duplicate |

use std::fmt;
use std::str::FromStr;

use super::files::{Ranges, WalFile, WalSet};
use crate::types::{History, Lsn, Position, Timeline};

/// How many ranges of a set are published. Files that drop out count as unknown, or as a gap.
pub const MOST_RANGES: usize = 24;

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Extent {
    /// The primary's timeline, and the beginning of the segment that it writes.
    pub reached: Position,
    /// A restore needs the history files of later timelines, and the segments from this position on.
    pub needed: Position,
    pub archived: WalSet,
    pub waiting: WalSet,
    /// Standbys retain the WAL from here on.
    pub retain_from: Lsn,
}

/// What the primary finds in its `pg_wal`.
#[derive(Clone, Copy, Debug)]
pub struct Queue<'a> {
    pub reached: Position,
    /// The files that the archiver has yet to send, and those that are set aside.
    pub waiting: &'a [WalFile],
    /// Those of them that wait for an administrator. Standbys would retain all later WAL with them, for days.
    pub refused: &'a [WalFile],
    /// The bytes of a segment.
    pub size: u64,
}

impl Extent {
    /// That of a primary which has inherited none. It vouches only for its own timeline: another node may keep a file
    /// that is older, although still older ones wait here.
    pub fn first(queue: Queue<'_>) -> Extent {
        let own = queue.reached.timeline;
        let mut reached = Position { timeline: before(own), end: queue.reached.end };
        let mut needed = reached;
        for file in queue.waiting {
            match *file {
                WalFile::History(timeline) => needed.timeline = needed.timeline.min(before(timeline)),
                WalFile::Segment { timeline, begin } => {
                    needed.end = needed.end.min(begin);
                    if timeline == own {
                        reached.end = reached.end.min(begin);
                    }
                }
            }
        }
        let nothing = WalSet::default();
        Extent { reached, needed, archived: nothing.clone(), waiting: nothing, retain_from: needed.end }.advanced(queue)
    }

    /// A file that the primary has written or had waiting, and that no longer waits, is archived.
    pub fn advanced(mut self, queue: Queue<'_>) -> Extent {
        let reached = Position { timeline: queue.reached.timeline, end: queue.reached.end.max(self.reached.end) };
        let written = WalSet {
            histories: timelines(self.reached.timeline, reached.timeline),
            segments: Ranges::of(self.reached.end.0..reached.end.0),
        };
        let waiting = WalSet::of(queue.waiting.iter().copied(), queue.size);
        self.archived = self.archived.with(&written.with(&self.waiting).without(&waiting));
        self.archived.keep_newest(MOST_RANGES);
        let is_due = |file: &&WalFile| !queue.refused.contains(file) && !self.archived.has(**file);
        let due = queue.waiting.iter().filter(is_due).filter_map(|file| file.begin());
        self.retain_from = due.chain([reached.end]).min().unwrap_or(reached.end);
        self.reached = reached;
        self.waiting = waiting.without(&self.archived);
        self.waiting.keep_newest(MOST_RANGES);
        self
    }

    /// What a promoted standby with this history knows. The last primary may have archived WAL beyond the fork, which no
    /// longer counts, and what waited there does not wait here.
    pub fn inherited(mut self, history: &History, size: u64) -> Extent {
        let (own, floor) = (history.last(), |position: Lsn| Lsn(position.segment_at(size) * size));
        if let Some(fork) = history.stretches().iter().find(|stretch| stretch.timeline > self.reached.timeline) {
            self.archived.segments.remove(&(floor(fork.begin).0..u64::MAX));
            self.needed.end = self.needed.end.min(floor(fork.begin));
        }
        self.reached = Position { timeline: before(own.timeline), end: floor(own.begin) };
        Extent { waiting: WalSet::default(), retain_from: self.reached.end, ..self }
    }

    /// Whether the archive has this file of the primary's history. Nothing is known of later timelines.
    pub fn has(&self, file: WalFile) -> bool {
        file.timeline() <= self.reached.timeline && self.archived.has(file)
    }

    /// The files that a restore needs, and that neither the archive nor the primary has.
    pub fn missing(&self) -> WalSet {
        let needed = WalSet {
            histories: timelines(self.needed.timeline, self.reached.timeline),
            segments: Ranges::of(self.needed.end.0..self.reached.end.0),
        };
        needed.without(&self.archived).without(&self.waiting)
    }

    /// Positions in the first and the last missing segment.
    pub fn gap(&self) -> Option<(Lsn, Lsn)> {
        let missing = self.missing().segments;
        Some((Lsn(missing.all().first()?.start), Lsn(missing.all().last()?.end - 1)))
    }

    /// A restore of a backup that began at `start` needs no earlier WAL. The missing files do not become archived by
    /// that: a node that returns with them still has them sent, for the sake of older backups.
    pub fn after_backup(mut self, start: Lsn) -> Extent {
        let missing = self.missing().segments;
        if let Some(last) = missing.all().iter().rfind(|range| range.end <= start.0) {
            self.needed.end = Lsn(last.end);
        }
        self
    }
}

/// The number before this timeline's. The first timeline has no history file, so it stands for itself.
fn before(timeline: Timeline) -> Timeline {
    Timeline(timeline.0.max(2) - 1)
}

/// The timelines after one, up to another.
fn timelines(after: Timeline, up_to: Timeline) -> Ranges {
    Ranges::of(u64::from(after.0) + 1..u64::from(up_to.0) + 1)
}

/// The first words of a stored extent: one stretch of archived WAL, and where a gap before that begins.
#[derive(Clone, Copy)]
struct Outline {
    from: Position,
    until: Position,
    gap: Option<Lsn>,
    /// Only 0.4.0 writes it: a segment that it has skipped unchecked, and that the archive may have only in part.
    unverified: Option<Lsn>,
}

impl Outline {
    fn of(extent: &Extent) -> Outline {
        let Extent { needed, archived, waiting, retain_from, .. } = extent;
        let histories = archived.histories.around(u64::from(needed.timeline.0) + 1);
        let last = histories.and_then(|range| u32::try_from(range.end - 1).ok()).map_or(needed.timeline, Timeline);
        let stretch = retain_from.0.checked_sub(1).and_then(|last| archived.segments.around(last));
        let from = stretch.map_or(*retain_from, |range| Lsn(range.start));
        let lacking = Ranges::of(needed.end.0..from.0).without(&archived.segments).without(&waiting.segments);
        Outline {
            from: Position { timeline: needed.timeline, end: from },
            until: Position { timeline: last, end: *retain_from },
            gap: lacking.all().first().map(|range| Lsn(range.start)),
            unverified: None,
        }
    }

    fn extent(self) -> Extent {
        let Outline { from, until, gap, unverified } = self;
        let mut segments = Ranges::of(from.end.0..until.end.0);
        if let Some(Lsn(begin)) = unverified {
            segments.remove(&(begin..begin.saturating_add(1)));
        }
        Extent {
            reached: until,
            needed: Position { timeline: from.timeline, end: gap.unwrap_or(from.end) },
            archived: WalSet { histories: timelines(from.timeline, until.timeline), segments },
            waiting: WalSet::default(),
            retain_from: until.end,
        }
    }
}

/// `<timeline> <lsn> <timeline> <lsn> <lsn of a gap, or ->` is the [`Outline`]. If that does not say everything,
/// `- <timeline reached> <lsn reached> <lsn needed> archived=<set> waiting=<set>` follows. Further words are ignored.
impl fmt::Display for Extent {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let outline = Outline::of(self);
        let (from, until) = (outline.from, outline.until);
        let gap = outline.gap.map_or("-".to_owned(), |gap| gap.to_string());
        write!(f, "{} {} {} {} {gap}", from.timeline, from.end, until.timeline, until.end)?;
        if outline.extent() == *self {
            return Ok(());
        }
        let Extent { reached, needed, archived, waiting, .. } = self;
        write!(f, " - {} {} {} archived={archived} waiting={waiting}", reached.timeline, reached.end, needed.end)
    }
}

impl FromStr for Extent {
    type Err = ();

    fn from_str(text: &str) -> Result<Self, ()> {
        let words: Vec<_> = text.split_whitespace().collect();
        let [first, from, last, until, gap, rest @ ..] = &words[..] else { return Err(()) };
        let position = |timeline: &str, end: &str| {
            Ok(Position { timeline: timeline.parse().map_err(drop)?, end: end.parse().map_err(drop)? })
        };
        let outline = Outline {
            from: position(first, from)?,
            until: position(last, until)?,
            gap: if *gap == "-" { None } else { Some(gap.parse().map_err(drop)?) },
            unverified: rest.first().and_then(|word| word.parse().ok()),
        };
        let [_, timeline, end, needed, archived, waiting, ..] = rest else { return Ok(outline.extent()) };
        Ok(Extent {
            reached: position(timeline, end)?,
            needed: position(first, needed)?,
            archived: archived.strip_prefix("archived=").ok_or(())?.parse()?,
            waiting: waiting.strip_prefix("waiting=").ok_or(())?.parse()?,
            retain_from: outline.until.end,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SIZE: u64 = 16 << 20;

    fn at(timeline: u32, number: u64) -> Position {
        Position { timeline: Timeline(timeline), end: Lsn(number * SIZE) }
    }

    fn segment(timeline: u32, number: u64) -> WalFile {
        WalFile::Segment { timeline: Timeline(timeline), begin: Lsn(number * SIZE) }
    }

    fn queue(reached: Position, waiting: &[WalFile]) -> Queue<'_> {
        Queue { reached, waiting, refused: &[], size: SIZE }
    }

    fn history() -> History {
        "1@0/0 3@0/6000100 4@0/9000000".parse().unwrap()
    }

    fn inherited(published: &str) -> Extent {
        published.parse::<Extent>().unwrap().inherited(&history(), SIZE)
    }

    fn missing(extent: &Extent) -> Vec<WalFile> {
        extent.missing().files(&history(), SIZE).collect()
    }

    #[test]
    fn a_new_primary_misses_what_a_restore_would_ask_for() {
        let histories = [3, 2].map(|number| WalFile::History(Timeline(number)));
        let segments = [segment(1, 5), segment(3, 6), segment(3, 7), segment(3, 8)];
        assert_eq!(missing(&inherited("1 0/2000000 1 0/5000000 -")), [&histories[..], &segments].concat());
    }

    #[test]
    fn what_was_archived_beyond_the_fork_does_not_count() {
        let extent = inherited("1 0/2000000 3 0/C000000 -").advanced(queue(at(4, 10), &[segment(4, 9)]));
        assert_eq!([segment(3, 8), segment(4, 9)].map(|file| extent.has(file)), [true, false]);
        assert_eq!((extent.gap(), extent.retain_from), (None, at(4, 9).end));
    }

    #[test]
    fn what_waited_on_the_last_primary_is_not_taken_for_archived() {
        let last = Extent::first(queue(at(3, 8), &[segment(3, 6), segment(3, 7)]));
        let extent = inherited(&last.to_string()).advanced(queue(at(4, 9), &[segment(3, 8)]));
        assert_eq!(missing(&extent), [segment(3, 6), segment(3, 7)]);
    }

    #[test]
    fn a_primary_without_an_extent_vouches_for_no_earlier_timeline() {
        let extent = Extent::first(queue(at(4, 9), &[segment(1, 5)])).advanced(queue(at(4, 10), &[]));
        assert_eq!(missing(&extent), [segment(3, 6), segment(3, 7), segment(3, 8)]);
    }

    #[test]
    fn a_base_backup_ends_a_gap_and_archives_nothing() {
        let extent = inherited("1 0/2000000 3 0/6000000 -").advanced(queue(at(4, 9), &[segment(3, 8)]));
        let extent = extent.advanced(queue(at(4, 10), &[]));
        assert_eq!([7, 8].map(|number| extent.has(segment(3, number))), [false, true]);
        assert_eq!(extent.clone().after_backup(at(3, 7).end).gap(), Some((at(3, 6).end, Lsn(8 * SIZE - 1))));
        let extent = extent.after_backup(at(3, 8).end);
        assert_eq!((extent.gap(), extent.has(segment(3, 7))), (None, false));
    }

    #[test]
    fn standbys_retain_from_the_oldest_file_that_needs_no_administrator() {
        let waiting = [segment(3, 7), segment(4, 11)];
        let before = inherited("1 0/2000000 3 0/7000000 -").advanced(queue(at(4, 9), &[segment(3, 7), segment(3, 8)]));
        assert_eq!(before.clone().advanced(queue(at(4, 12), &waiting)).retain_from, at(3, 7).end);
        let extent = before.advanced(Queue { refused: &waiting[..1], ..queue(at(4, 12), &waiting) });
        assert_eq!((extent.retain_from, extent.gap(), extent.has(segment(3, 7))), (at(4, 11).end, None, false));

        // The first five words must neither show the refused file as archived nor as a gap.
        let text = extent.to_string();
        assert!(text.starts_with("1 0/8000000 4 0/B000000 - - "), "{text}");
        assert_eq!(text.parse(), Ok(extent));
    }

    #[test]
    fn a_healthy_archive_has_the_text_of_the_last_release() {
        let extent = Extent::first(queue(at(1, 3), &[])).advanced(queue(at(1, 7), &[]));
        assert_eq!(extent.to_string(), "1 0/3000000 1 0/7000000 -");
    }

    #[test]
    fn what_the_last_release_has_skipped_unchecked_is_missing() {
        assert_eq!(missing(&inherited("1 0/2000000 3 0/9000000 - 0/7000000")), [segment(3, 7)]);
    }

    #[test]
    fn an_older_primary_vouches_for_no_later_timeline() {
        let extent: Extent = "1 0/2000000 1 0/C000000 -".parse().unwrap();
        assert_eq!([segment(1, 5), segment(3, 7)].map(|file| extent.has(file)), [true, false]);
    }
}
