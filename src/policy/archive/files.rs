//! The files that a restore needs, and sets of them.

use std::fmt;
use std::ops::Range;
use std::str::FromStr;

use crate::types::{History, Lsn, Timeline};

/// A file that a restore needs.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum WalFile {
    History(Timeline),
    Segment { timeline: Timeline, begin: Lsn },
}

impl WalFile {
    /// The segment with this position, as a restore along the history asks for it. A segment with a fork has the name of
    /// the later timeline.
    pub fn on(history: &History, position: Lsn, size: u64) -> WalFile {
        let begin = position.segment_at(size) * size;
        WalFile::Segment { timeline: history.timeline_at(Lsn(begin + size)), begin: Lsn(begin) }
    }

    pub fn timeline(self) -> Timeline {
        match self {
            WalFile::History(timeline) | WalFile::Segment { timeline, .. } => timeline,
        }
    }

    /// Where a segment begins.
    pub fn begin(self) -> Option<Lsn> {
        match self {
            WalFile::History(_) => None,
            WalFile::Segment { begin, .. } => Some(begin),
        }
    }

    /// Whether this is a segment with a fork, or beyond it, under the name of the timeline that ends there. Like a
    /// `.partial` file it is not worth keeping: a restore reads the next timeline's segment instead. A checkpoint offers it
    /// to the archiver if `archive_mode` was off at the time of the fork.
    pub fn is_superseded(self, history: &History, size: u64) -> bool {
        self.begin().is_some_and(|begin| self.timeline() < WalFile::on(history, begin, size).timeline())
    }

    /// Whether a restore along the history may ask for it. That includes the history files of skipped timelines.
    pub fn is_on(self, history: &History, size: u64) -> bool {
        match self {
            WalFile::History(timeline) => timeline <= history.last().timeline,
            WalFile::Segment { begin, .. } => self == WalFile::on(history, begin, size),
        }
    }
}

/// A set of numbers, as ascending ranges that do not touch each other.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Ranges(Vec<Range<u64>>);

impl Ranges {
    pub fn of(range: Range<u64>) -> Ranges {
        let mut ranges = Ranges::default();
        ranges.insert(range);
        ranges
    }

    pub fn all(&self) -> &[Range<u64>] {
        &self.0
    }

    /// The range that contains this number.
    pub fn around(&self, number: u64) -> Option<&Range<u64>> {
        self.0.iter().find(|range| range.contains(&number))
    }

    pub fn insert(&mut self, mut new: Range<u64>) {
        if new.is_empty() {
            return;
        }
        self.0.retain(|old| {
            let is_apart = old.end < new.start || new.end < old.start;
            if !is_apart {
                new = new.start.min(old.start)..new.end.max(old.end);
            }
            is_apart
        });
        let place = self.0.partition_point(|old| old.start < new.start);
        self.0.insert(place, new);
    }

    pub fn remove(&mut self, gone: &Range<u64>) {
        let parts = |old: &Range<u64>| [old.start..old.end.min(gone.start), old.start.max(gone.end)..old.end];
        if !gone.is_empty() {
            self.0 = self.0.iter().flat_map(parts).filter(|part| !part.is_empty()).collect();
        }
    }

    pub fn without(mut self, other: &Ranges) -> Ranges {
        other.0.iter().for_each(|range| self.remove(range));
        self
    }
}

/// History files and segments of one history, on which a position names a segment.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct WalSet {
    /// The timelines of the history files.
    pub histories: Ranges,
    /// The bytes of the segments.
    pub segments: Ranges,
}

impl WalSet {
    pub fn of(files: impl IntoIterator<Item = WalFile>, size: u64) -> WalSet {
        let mut set = WalSet::default();
        files.into_iter().for_each(|file| set.insert(file, size));
        set
    }

    pub fn is_empty(&self) -> bool {
        *self == WalSet::default()
    }

    pub fn has(&self, file: WalFile) -> bool {
        match file {
            WalFile::History(timeline) => self.histories.around(timeline.0.into()).is_some(),
            WalFile::Segment { begin, .. } => self.segments.around(begin.0).is_some(),
        }
    }

    pub fn insert(&mut self, file: WalFile, size: u64) {
        match file {
            WalFile::History(Timeline(number)) => self.histories.insert(number.into()..u64::from(number) + 1),
            WalFile::Segment { begin, .. } => self.segments.insert(begin.0..begin.0.saturating_add(size)),
        }
    }

    pub fn with(mut self, other: &WalSet) -> WalSet {
        other.histories.0.iter().for_each(|range| self.histories.insert(range.clone()));
        other.segments.0.iter().for_each(|range| self.segments.insert(range.clone()));
        self
    }

    pub fn without(self, other: &WalSet) -> WalSet {
        WalSet { histories: self.histories.without(&other.histories), segments: self.segments.without(&other.segments) }
    }

    /// Forgets the oldest ranges beyond this number of each kind, so that the text fits into an attribute.
    pub fn keep_newest(&mut self, number: usize) {
        for Ranges(ranges) in [&mut self.histories, &mut self.segments] {
            ranges.drain(..ranges.len().saturating_sub(number));
        }
    }

    /// The history files, the highest first, and then the segments, the oldest first.
    pub fn files<'a>(&'a self, history: &'a History, size: u64) -> impl Iterator<Item = WalFile> + 'a {
        let numbers = self.histories.0.iter().cloned().flatten().rev();
        let histories = numbers.filter_map(|number| Some(WalFile::History(Timeline(number.try_into().ok()?))));
        let numbers = self.segments.0.iter().flat_map(move |range| range.start / size..range.end.div_ceil(size));
        histories.chain(numbers.map(move |number| WalFile::on(history, Lsn(number * size), size)))
    }
}

/// Ranges without their upper ends, such as `2-4,0/5000000-0/9000000` for two history files and four segments.
impl fmt::Display for WalSet {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let histories = self.histories.0.iter().map(|range| format!("{}-{}", range.start, range.end));
        let segments = self.segments.0.iter().map(|range| format!("{}-{}", Lsn(range.start), Lsn(range.end)));
        f.write_str(&histories.chain(segments).collect::<Vec<_>>().join(","))
    }
}

impl FromStr for WalSet {
    type Err = ();

    fn from_str(text: &str) -> Result<Self, ()> {
        let mut set = WalSet::default();
        for range in text.split_terminator(',') {
            let (start, end) = range.split_once('-').ok_or(())?;
            if let (Ok(Lsn(start)), Ok(Lsn(end))) = (start.parse(), end.parse()) {
                set.segments.insert(start..end);
            } else {
                let number = |text: &str| text.parse::<u32>().map(u64::from).map_err(drop);
                set.histories.insert(number(start)?..number(end)?);
            }
        }
        Ok(set)
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use proptest::prelude::*;

    use super::*;

    #[test]
    fn a_set_names_its_files_as_a_restore_asks_for_them() {
        let history: History = "1@0/0 3@0/6000100".parse().unwrap();
        let text = "2-4,0/5000000-0/7000000";
        let set: WalSet = text.parse().unwrap();
        let segment =
            |timeline, number: u64| WalFile::Segment { timeline: Timeline(timeline), begin: Lsn(number << 24) };
        let files = [WalFile::History(Timeline(3)), WalFile::History(Timeline(2)), segment(1, 5), segment(3, 6)];
        assert_eq!(set.files(&history, 1 << 24).collect::<Vec<_>>(), files);
        assert_eq!(WalSet::of(files, 1 << 24).to_string(), text);
        assert!(!segment(1, 6).is_on(&history, 1 << 24));
        let all = [segment(1, 5), segment(1, 6), segment(3, 6), segment(4, 7)];
        assert_eq!(all.map(|file| file.is_superseded(&history, 1 << 24)), [false, true, false, false]);
    }

    proptest! {
        #[test]
        fn ranges_hold_what_a_set_of_numbers_would(steps in prop::collection::vec((any::<bool>(), 0..30_u64, 0..30_u64), 0..20)) {
            let (mut ranges, mut numbers) = (Ranges::default(), BTreeSet::new());
            for (adds, start, end) in steps {
                if adds {
                    ranges.insert(start..end);
                    numbers.extend(start..end);
                } else {
                    ranges.remove(&(start..end));
                    numbers.retain(|number| !(start..end).contains(number));
                }
            }
            prop_assert_eq!(Vec::from_iter(ranges.0.iter().cloned().flatten()), Vec::from_iter(numbers));
            prop_assert!(ranges.0.windows(2).all(|pair| pair[0].end < pair[1].start));
        }
    }
}
