//! Which WAL does the archive have, and what must a new primary archive for its predecessor?
//!
//! | a file of an earlier timeline | the new primary |
//! |---|---|
//! | is within the extent | leaves it |
//! | is beyond it, and in `pg_wal` | archives it, though the archive may have got it since the extent was published |
//! | is beyond it, and gone | reports a gap, and the extent begins anew after it |
//!
//! A gap ends when the archive delivers its segments, or a base backup begins after it.

use std::fmt;
use std::str::FromStr;

use serde::{Deserialize, Serialize};

use crate::types::{History, Lsn, Position, Timeline};

/// A file that a restore needs.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) enum WalFile {
    History(Timeline),
    Segment { timeline: Timeline, begin: Lsn },
}

impl WalFile {
    pub(crate) fn timeline(self) -> Timeline {
        match self {
            WalFile::History(timeline) | WalFile::Segment { timeline, .. } => timeline,
        }
    }

    /// Where a segment begins.
    pub(crate) fn begin(self) -> Option<Lsn> {
        match self {
            WalFile::History(_) => None,
            WalFile::Segment { begin, .. } => Some(begin),
        }
    }
}

/// The archive has the segments between two positions, and the history files after the first timeline up to the
/// second. Both positions are those of a segment's beginning.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Extent {
    pub from: Position,
    pub until: Position,
    /// The segments from here up to `from` may be missing.
    pub gap: Option<Lsn>,
    /// The segment that begins here was refused as a duplicate, and may be in the archive only in part.
    pub unverified: Option<Lsn>,
}

impl Extent {
    /// That of a primary which has inherited none. It has `reached` a segment, and these files are `waiting`.
    pub(crate) fn first(waiting: &[WalFile], reached: Position) -> Extent {
        let origin = Position { timeline: Timeline(1), end: Lsn(0) };
        let until =
            Extent { from: origin, until: origin, gap: None, unverified: None }.advanced(waiting, reached).until;
        Extent { from: until, until, gap: None, unverified: None }
    }

    /// Grown up to the oldest of the `waiting` files. One that it has passed already does not shrink it.
    pub(crate) fn advanced(self, waiting: &[WalFile], reached: Position) -> Extent {
        let mut until = reached;
        for file in waiting {
            match *file {
                WalFile::History(timeline) if timeline > self.until.timeline => {
                    until.timeline = until.timeline.min(Timeline(timeline.0 - 1));
                }
                WalFile::Segment { begin, .. } if begin >= self.until.end => until.end = until.end.min(begin),
                WalFile::History(_) | WalFile::Segment { .. } => {}
            }
        }
        until.end = until.end.max(self.until.end);
        Extent { until, ..self }
    }

    /// Whether the archive has this file of the primary's history.
    pub(crate) fn has(self, file: WalFile) -> bool {
        match file {
            WalFile::History(timeline) => self.from.timeline < timeline && timeline <= self.until.timeline,
            WalFile::Segment { begin, .. } => self.from.end <= begin && begin < self.until.end,
        }
    }

    /// After the segments of the gap that begin before `found` have turned up in the archive.
    pub(crate) fn with_gap_from(self, found: Lsn) -> Extent {
        Extent { gap: self.gap.map(|gap| gap.max(found)).filter(|gap| *gap < self.from.end), ..self }
    }

    /// A restore of a backup that began at `start` needs no earlier WAL.
    pub(crate) fn after_backup(self, start: Lsn) -> Extent {
        Extent { gap: self.gap.filter(|_| start < self.from.end), ..self }
    }
}

/// What a promoted standby takes over from the last primary.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Inheritance {
    pub extent: Extent,
    pub to_archive: Vec<WalFile>,
}

/// The complete segments between two positions, as a restore along this history asks for them.
pub(crate) fn segments(history: &History, from: Lsn, until: Lsn, size: u64) -> impl Iterator<Item = WalFile> + '_ {
    (from.segment_at(size)..until.segment_at(size)).map(move |number| WalFile::Segment {
        timeline: history.timeline_at(Lsn((number + 1) * size)),
        begin: Lsn(number * size),
    })
}

/// `history` is the new primary's. The last primary may have archived WAL beyond the fork, which no longer counts.
pub(crate) fn inherit(known: Extent, history: &History, size: u64, is_here: impl Fn(WalFile) -> bool) -> Inheritance {
    let own = history.last();
    let later = history.stretches().iter().filter(|stretch| stretch.timeline > known.until.timeline);
    let mut extent = known;
    if let Some(fork) = later.clone().next() {
        extent.until.end = extent.until.end.min(Lsn(fork.begin.segment_at(size) * size));
        extent.from.end = extent.from.end.min(extent.until.end);
        extent = extent.with_gap_from(Lsn(0));
        extent.unverified = extent.unverified.filter(|begin| begin.0 + size <= fork.begin.0);
    }
    let earlier = later.filter(|stretch| stretch.timeline < own.timeline);
    let mut to_archive: Vec<_> = earlier.map(|stretch| WalFile::History(stretch.timeline)).collect();
    to_archive.retain(|file| is_here(*file));
    for file in segments(history, extent.until.end, own.begin, size) {
        if is_here(file) {
            to_archive.push(file);
        } else if let Some(begin) = file.begin() {
            extent.gap = extent.gap.or(Some(begin));
            extent.from.end = Lsn(begin.0 + size);
            extent.until.end = extent.from.end;
        }
    }
    Inheritance { extent, to_archive }
}

/// `<timeline> <lsn> <timeline> <lsn> <lsn of the gap, or -> [<lsn of the unverified segment>]`. Further words are ignored.
impl fmt::Display for Extent {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Extent { from, until, gap, unverified } = self;
        let gap = gap.map_or("-".to_owned(), |gap| gap.to_string());
        write!(f, "{} {} {} {} {gap}", from.timeline, from.end, until.timeline, until.end)?;
        unverified.map_or(Ok(()), |begin| write!(f, " {begin}"))
    }
}

impl FromStr for Extent {
    type Err = ();

    fn from_str(text: &str) -> Result<Self, ()> {
        let [first, from, last, until, gap, ..] = text.split_whitespace().collect::<Vec<_>>()[..] else {
            return Err(());
        };
        let position = |timeline: &str, end: &str| {
            Ok(Position { timeline: timeline.parse().map_err(drop)?, end: end.parse().map_err(drop)? })
        };
        let gap = if gap == "-" { None } else { Some(gap.parse().map_err(drop)?) };
        let unverified = text.split_whitespace().nth(5).and_then(|word| word.parse().ok());
        Ok(Extent { from: position(first, from)?, until: position(last, until)?, gap, unverified })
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

    fn up_to(until: Position) -> Extent {
        Extent { from: at(1, 2), until, gap: None, unverified: None }
    }

    fn history() -> History {
        "1@0/0 3@0/6000100 4@0/9000000".parse().unwrap()
    }

    #[test]
    fn a_new_primary_archives_what_a_restore_would_ask_for() {
        let inherited = inherit(up_to(at(1, 5)), &history(), SIZE, |_| true);
        let files = [WalFile::History(Timeline(3)), segment(1, 5), segment(3, 6), segment(3, 7), segment(3, 8)];
        assert_eq!(inherited, Inheritance { extent: up_to(at(1, 5)), to_archive: files.to_vec() });
    }

    #[test]
    fn what_was_archived_beyond_the_fork_does_not_count() {
        let inherited = inherit(up_to(at(3, 12)), &history(), SIZE, |_| true);
        assert_eq!(inherited, Inheritance { extent: up_to(at(3, 9)), to_archive: Vec::new() });
    }

    #[test]
    fn segments_that_are_gone_are_a_gap_until_they_turn_up_or_a_backup_follows() {
        let Inheritance { extent, to_archive } =
            inherit(up_to(at(3, 6)), &history(), SIZE, |file| file == segment(3, 8));
        assert_eq!((extent.gap, extent.from.end, to_archive), (Some(at(3, 6).end), at(3, 8).end, vec![segment(3, 8)]));
        let extent = extent.advanced(&[], at(4, 10));
        assert_eq!([7, 8, 9, 10].map(|number| extent.has(segment(3, number))), [false, true, true, false]);
        assert_eq!([7, 8].map(|number| extent.with_gap_from(at(3, number).end).gap), [Some(at(3, 7).end), None]);
        assert_eq!([7, 8].map(|number| extent.after_backup(at(3, number).end).gap), [extent.gap, None]);
    }

    #[test]
    fn the_extent_ends_at_the_oldest_file_that_waits() {
        let waiting = [segment(1, 3), segment(3, 7), segment(4, 9), WalFile::History(Timeline(4))];
        assert_eq!(up_to(at(3, 6)).advanced(&waiting, at(4, 10)), up_to(at(3, 7)));
        assert_eq!(up_to(at(3, 6)).advanced(&[], at(4, 10)), up_to(at(4, 10)));
        let first = Extent::first(&waiting, at(4, 10));
        assert_eq!((first.from, first.until), (at(3, 3), at(3, 3)));
    }

    #[test]
    fn an_unverified_segment_is_inherited_unless_it_lies_beyond_the_fork() {
        for (number, stays) in [(8, true), (9, false)] {
            let known = Extent { unverified: Some(at(3, number).end), ..up_to(at(3, 12)) };
            let published = known.to_string().parse().unwrap();
            assert_eq!(inherit(published, &history(), SIZE, |_| true).extent.unverified.is_some(), stays, "{number}");
        }
    }
}
