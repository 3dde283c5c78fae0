//! Finds the end of the WAL in a directory, in a time that does not depend on the amount of WAL.
//!
//! The segment names give the possible timelines. On the newest, a binary search finds the last segment whose first
//! page has the right address. PostgreSQL syncs a segment before it starts the next, so everything before that is
//! complete. Records are then read and checksummed from the preceding segment on, up to the first incomplete one, where
//! recovery would end too.
//!
//! The WAL is synced before its end is reported. WAL that a receiver has only written may vanish in a power loss, after
//! a node was promoted for having it.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, File, OpenOptions};
use std::io;
use std::os::unix::fs::{FileExt, OpenOptionsExt};
use std::path::{Path, PathBuf};
use std::rc::Rc;

use nix::libc;

use super::records::{Kind, PAGE, Page, Pages, content_at, end_of_records, first_record};
use super::segments::{name_of_segment, parse_segment_name};
use super::timelines::{leads_on_from, read_history};
use crate::instance::files::control::ControlData;
use crate::types::{History, Lsn, Position, Timeline};

/// Where a recovery of this instance would begin, or a point that it has already reached.
#[derive(Clone, Copy, Debug)]
pub(super) struct Begin {
    /// The timeline that the instance is known to have reached.
    pub timeline: Timeline,
    /// A record begins or ends here.
    pub at: Lsn,
    /// How far WAL is known to have been replayed.
    pub replayed: Option<Position>,
}

impl Begin {
    /// By the last checkpoint.
    pub(super) fn of(control: &ControlData) -> Begin {
        Begin { timeline: control.timeline, at: control.redo, replayed: Some(control.reached()) }
    }
}

/// The end of the WAL in `pg_wal`. `None` when there is nothing from `begin` on.
pub(super) fn end_of_files(pg_wal: &Path, begin: Begin, kind: Kind) -> io::Result<Option<Position>> {
    let segments = segments(pg_wal, kind.segment_size)?;
    let mut best = None;
    for timeline in timelines(pg_wal, &segments, begin, kind.segment_size) {
        let history = read_history(pg_wal, timeline).unwrap_or_else(|_| History::of_first(timeline));
        let mut files = Files::new(pg_wal, &segments, &history, kind);
        let Some(end) = files.end(begin)? else { continue };
        let position = Position { timeline: history.timeline_at(end).max(begin.timeline), end };
        best = best.max(Some(position));
        // If this timeline has only what was copied from its parent, the parent may have more.
        if end > history.last().begin {
            break;
        }
    }
    Ok(best)
}

/// Gives `read` the files of one timeline history. An unreadable page counts as missing, as in recovery
/// (`XLogPageRead`).
pub(super) fn with_files<T>(
    pg_wal: &Path,
    history: &History,
    kind: Kind,
    read: impl FnOnce(&mut Files<'_>) -> T,
) -> io::Result<T> {
    Ok(read(&mut Files::new(pg_wal, &segments(pg_wal, kind.segment_size)?, history, kind)))
}

/// Finds a partly received first segment of the newest timeline: its WAL ends before the fork, and the parent
/// timeline's file reaches at least as far. A receiver requests that segment from its start, into a zeroed file.
/// Recovery prefers that file (`XLogFileReadAnyTLI`) and cannot continue on the parent timeline where it ends
/// ("previous recovered WAL file came from timeline", `WaitForWALToBecomeAvailable` in xlogrecovery.c).
pub(super) fn first_segment_in_part(pg_wal: &Path, begin: Begin, kind: Kind) -> io::Result<Option<PathBuf>> {
    let mut segments = segments(pg_wal, kind.segment_size)?;
    let younger = timelines(pg_wal, &segments, begin, kind.segment_size);
    for timeline in younger.into_iter().filter(|timeline| *timeline > begin.timeline) {
        let Ok(history) = read_history(pg_wal, timeline) else { continue };
        let fork = history.last().begin;
        let number = fork.segment_at(kind.segment_size.max(PAGE));
        if !segments.get(&number).is_some_and(|there| there.contains(&timeline)) {
            continue;
        }
        let end = |segments: &Segments| Files::new(pg_wal, segments, &history, kind).end(begin);
        let with = end(&segments)?;
        segments.entry(number).or_default().remove(&timeline);
        // Recovery must not reach the parent timeline's WAL beyond the fork.
        let is_in_part =
            end(&segments)?.is_some_and(|without| with < Some(fork) && with <= Some(without) && without <= fork);
        let name = name_of_segment(timeline, number, kind.segment_size).filter(|_| is_in_part);
        return Ok(name.map(|name| pg_wal.join(name)));
    }
    Ok(None)
}

/// The segments by number, each with the timelines that have a file for it.
type Segments = BTreeMap<u64, BTreeSet<Timeline>>;

fn segments(pg_wal: &Path, segment_size: u64) -> io::Result<Segments> {
    let mut segments = Segments::new();
    for entry in fs::read_dir(pg_wal)? {
        let Ok(name) = entry?.file_name().into_string() else { continue };
        if let Some((timeline, number)) = parse_segment_name(&name, segment_size) {
            segments.entry(number).or_default().insert(timeline);
        }
    }
    Ok(segments)
}

/// The timelines that recovery may reach, newest first.
fn timelines(pg_wal: &Path, segments: &Segments, begin: Begin, segment_size: u64) -> Vec<Timeline> {
    let first = begin.at.segment_at(segment_size.max(PAGE));
    let found: BTreeSet<_> = segments.range(first..).flat_map(|(_, timelines)| timelines.iter().copied()).collect();
    let may_be_read =
        |timeline: &Timeline| *timeline >= begin.timeline && leads_on_from(pg_wal, *timeline, begin.replayed);
    found.into_iter().rev().filter(may_be_read).collect()
}

/// The segment files of one timeline history.
pub(super) struct Files<'a> {
    pg_wal: &'a Path,
    segments: &'a Segments,
    history: &'a History,
    kind: Kind,
    open: Option<(PathBuf, File)>,
    last: Option<Rc<Page>>,
    error: Option<io::Error>,
}

impl<'a> Files<'a> {
    fn new(pg_wal: &'a Path, segments: &'a Segments, history: &'a History, kind: Kind) -> Self {
        Files { pg_wal, segments, history, kind, open: None, last: None, error: None }
    }

    /// The file that recovery would read for a segment: that of the newest timeline in the history
    /// (`XLogFileReadAnyTLI`).
    fn file_of(&self, number: u64) -> Option<(Timeline, PathBuf)> {
        let there = self.segments.get(&number)?;
        let end = Lsn(number.checked_add(1)?.checked_mul(self.kind.segment_size)?);
        let begin = Lsn(number.checked_mul(self.kind.segment_size)?);
        let line = self.history.stretches();
        // What a timeline wrote after its child forked off is not part of this history.
        let until = line.iter().skip(1).map(|child| child.begin).chain([Lsn(u64::MAX)]);
        let of_line = line.iter().zip(until).filter(|(stretch, until)| stretch.begin < end && begin < *until);
        let timeline =
            of_line.map(|(stretch, _)| stretch.timeline).filter(|timeline| there.contains(timeline)).max()?;
        Some((timeline, self.pg_wal.join(name_of_segment(timeline, number, self.kind.segment_size)?)))
    }

    fn end(&mut self, begin: Begin) -> io::Result<Option<Lsn>> {
        let first = begin.at.segment_at(self.kind.segment_size.max(PAGE));
        let Some(last) = self.last_segment(first) else { return self.checked(None) };
        let end = (first..=last).rev().skip(1).find_map(|number| self.end_from_segment(number, begin, first));
        let end = end.or_else(|| self.end_from(begin.at));
        self.sync(last.saturating_sub(1)..=last)?;
        self.checked(end.map(Lsn))
    }

    /// The end of complete records in segments after `end`. A power loss tears only the last segment, so such records
    /// prove a gap. Two segments are tried, since the next may be the damaged one.
    pub(super) fn end_beyond(&mut self, end: Lsn) -> Option<Lsn> {
        let size = self.kind.segment_size.max(PAGE);
        let later = self.segments.range(end.segment_at(size) + 1..).map(|(number, _)| *number);
        let later: Vec<_> = later.filter(|number| self.has_segment(*number)).take(2).collect();
        let at = Lsn(later.into_iter().find_map(|number| self.first_of_line(number * size))?);
        self.error = None;
        self.end(Begin { timeline: self.history.last().timeline, at, replayed: None }).unwrap_or(Some(at))
    }

    /// The first record of a segment, if it belongs to this history. A promotion recycles the parent's segments beyond
    /// the fork under the new timeline's names, contents included (`RemoveNonParentXlogFiles` in xlog.c).
    fn first_of_line(&mut self, segment: u64) -> Option<u64> {
        let timeline = self.history.timeline_at(Lsn(segment + 1));
        self.page(segment).filter(|page| page.timeline >= timeline).and_then(|_| first_record(self, segment))
    }

    /// Reports a pending read error: an unreadable page is not the end of the WAL.
    fn checked<T>(&mut self, found: T) -> io::Result<T> {
        self.error.take().map_or(Ok(found), Err)
    }

    /// The last of the consecutive segments from `first` on whose first page is valid.
    fn last_segment(&mut self, first: u64) -> Option<u64> {
        let mut missing = first;
        while self.has_segment(missing) {
            missing += 1;
        }
        let size = self.kind.segment_size;
        let (mut right, mut wrong) = (first, missing);
        if wrong == first || self.page(first * size).is_none() {
            return None;
        }
        while wrong - right > 1 {
            let middle = right + (wrong - right) / 2;
            match self.page(middle * size) {
                Some(_) => right = middle,
                None => wrong = middle,
            }
        }
        Some(right)
    }

    /// The end of the records from the first that begins in this segment.
    fn end_from_segment(&mut self, number: u64, begin: Begin, first: u64) -> Option<u64> {
        if number == first {
            return self.end_from(begin.at);
        }
        let segment = number * self.kind.segment_size;
        let begin = first_record(self, segment)?;
        end_of_records(self, begin)
    }

    /// The end of the records from here on.
    fn end_from(&mut self, at: Lsn) -> Option<u64> {
        let begin = content_at(at.0, self.kind.segment_size);
        end_of_records(self, begin)
    }

    fn sync(&self, numbers: std::ops::RangeInclusive<u64>) -> io::Result<()> {
        for (_, path) in numbers.filter_map(|number| self.file_of(number)) {
            open(&path)?.sync_data()?;
        }
        Ok(())
    }

    fn read(&mut self, address: u64) -> io::Result<Option<Page>> {
        let size = self.kind.segment_size.max(PAGE);
        let Some((timeline, path)) = self.file_of(address / size) else { return Ok(None) };
        let file = match self.open.take() {
            Some((name, file)) if name == path => file,
            _ => open(&path)?,
        };
        let mut bytes = vec![0; PAGE as usize];
        let read = file.read_exact_at(&mut bytes, address % size);
        self.open = Some((path, file));
        match read {
            Err(error) if error.kind() == io::ErrorKind::UnexpectedEof => Ok(None),
            read => read.map(|()| Page::read(bytes, address, timeline, self.kind)),
        }
    }
}

impl Pages for Files<'_> {
    fn page(&mut self, address: u64) -> Option<Rc<Page>> {
        if let Some(page) = self.last.as_ref().filter(|page| page.address == address) {
            return Some(Rc::clone(page));
        }
        match self.read(address) {
            Ok(page) => self.last = Some(Rc::new(page?)),
            Err(error) => {
                self.error = Some(error);
                return None;
            }
        }
        self.last.clone()
    }

    fn has_segment(&self, number: u64) -> bool {
        self.file_of(number).is_some()
    }

    fn segment_size(&self) -> u64 {
        self.kind.segment_size
    }
}

/// A pipe or a device in a segment's place must not hold up the reader.
fn open(path: &Path) -> io::Result<File> {
    OpenOptions::new().read(true).custom_flags(libc::O_NONBLOCK).open(path)
}

#[cfg(test)]
#[path = "end_tests.rs"]
mod tests;
