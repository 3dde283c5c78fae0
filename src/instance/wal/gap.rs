//! Whether an instance can replay the WAL that it has.
//!
//! A removed segment or a damaged record blocks a standby until its primary sends it again. Without a primary it waits
//! there, and a promotion ends recovery there (`ReadRecord` in xlogrecovery.c), losing everything after it. A copy in
//! the archive does not help: the archive may lack the next segment, or be too slow for the promotion.

use std::io;
use std::path::Path;
use std::rc::Rc;

use super::end::with_files;
use super::reach;
use super::records::{Kind, PAGE, Page, Pages, end_of_records, first_record};
use super::timelines::{self, read_history};
use crate::instance::Instance;
use crate::instance::files::as_owner;
use crate::instance::files::control::{self, ControlData};
use crate::sys::Deadline;
use crate::types::{Lsn, Position, Vote};

/// How much unreplayed WAL is read for a vote, whose duration must not grow with the backlog.
const NEXT: u64 = 16 << 20;

/// A record usually ends within this much of a segment.
const SAMPLE: u64 = 1 << 20;

/// The WAL that an instance has not replayed yet.
#[derive(Clone, Copy, Debug)]
pub(super) struct Unreplayed {
    /// A record ends here, or a page begins.
    pub from: Lsn,
    pub until: Position,
    pub kind: Kind,
}

/// Turns the vote into an unknown one if the WAL has a break. The node must not be promoted, and its WAL beyond the
/// break must not be given up. WAL up to `replayed` is not checked.
pub(in crate::instance) fn unless_broken(
    instance: &Instance,
    vote: Vote,
    replayed: Option<Lsn>,
    kind: Kind,
    deadline: Deadline,
) -> Vote {
    let Some(until) = vote.reach().map(|reach| reach.position) else { return vote };
    let found = find_break(instance, Unreplayed { from: replayed.unwrap_or(until.end), until, kind }, NEXT, deadline);
    found.map_or(vote, |(at, until)| Vote::Unknown { why: in_words(at), at_least: Some(until) })
}

/// Why a promotion would not reach `until`, with `to_replay` bytes left to replay. All of them are read, if there is
/// time.
pub fn why_short_of(instance: &Instance, until: Position, to_replay: u64, deadline: Deadline) -> Option<String> {
    if to_replay <= NEXT {
        return None;
    }
    let kind = Kind::of(&control::read(instance, deadline).ok()?);
    let from = Lsn(until.end.0.saturating_sub(to_replay));
    find_break(instance, Unreplayed { from, until, kind }, u64::MAX, deadline).map(|(at, _)| in_words(at))
}

/// The end of the WAL beyond a break at `end`, or at the start of recovery if there is no WAL from there on.
pub fn beyond_break(
    instance: &Instance,
    end: Option<Lsn>,
    control: &ControlData,
    deadline: Deadline,
) -> Option<Position> {
    let wal = since_checkpoint(instance, end, control);
    find_break(instance, Unreplayed { from: wal.until.end, ..wal }, NEXT, deadline).map(|(_, end)| end)
}

/// Where the recovery of this stopped instance would end short of changes that its data files may hold.
pub(in crate::instance) fn break_of_stopped(
    instance: &Instance,
    control: &ControlData,
    deadline: Deadline,
) -> Option<Lsn> {
    let end = reach::end_by_files(instance, control, deadline).ok().flatten().map(|found| found.end);
    find_break(instance, since_checkpoint(instance, end, control), u64::MAX, deadline).map(|(at, _)| at)
}

fn since_checkpoint(instance: &Instance, end: Option<Lsn>, control: &ControlData) -> Unreplayed {
    let until =
        Position { timeline: timelines::youngest_timeline(instance, control), end: end.unwrap_or(control.redo) };
    Unreplayed { from: control.redo, until, kind: Kind::of(control) }
}

/// WAL that cannot be checked in time counts as intact: the server has reported that it has it.
fn find_break(instance: &Instance, wal: Unreplayed, bytes: u64, deadline: Deadline) -> Option<(Lsn, Position)> {
    let pg_wal = instance.data_directory().join("pg_wal");
    let found = as_owner::run(instance, move || break_in(&pg_wal, wal, bytes), deadline);
    found.map_err(|e| instance.remarks.add(format!("cannot check whether its WAL can be replayed: {e}"))).ok()?
}

fn in_words(at: Lsn) -> String {
    format!(
        "its WAL at {at} is not replayed, and is damaged or missing in its pg_wal; copy that segment and the next there from another \
         node or the archive, or give up all that follows: move the later segments away, and restart the resource there"
    )
}

/// Where replay would stop, and where the WAL ends beyond that. A server that was restarted since it received that WAL
/// does not know of it.
pub(super) fn break_in(pg_wal: &Path, wal: Unreplayed, bytes: u64) -> io::Result<Option<(Lsn, Position)>> {
    let history = read_history(pg_wal, wal.until.timeline).map_err(io::Error::other)?;
    with_files(pg_wal, &history, wal.kind, |files| {
        let until = Position { end: files.end_beyond(wal.until.end).unwrap_or(wal.until.end), ..wal.until };
        first_break(files, wal.from.0, until.end.0, bytes).map(|at| (Lsn(at), until))
    })
}

/// Reads records for `bytes` bytes; later segments are only checked for existence.
fn first_break(pages: &mut dyn Pages, from: u64, end: u64, bytes: u64) -> Option<u64> {
    let size = pages.segment_size().max(PAGE);
    let missing = (from.div_ceil(size)..end.div_ceil(size)).find(|number| !pages.has_segment(*number));
    let missing = missing.map(|number| number * size);
    let damaged = stop_between(pages, from, missing.unwrap_or(end).min(from.saturating_add(bytes)));
    damaged.filter(|at| *at > from || !is_encrypted(pages, from.saturating_sub(1) / size * size)).or(missing)
}

/// Whether a segment that the server has read has valid pages but no readable record. Some builds encrypt the WAL.
fn is_encrypted(pages: &mut dyn Pages, segment: u64) -> bool {
    pages.page(segment).is_some() && stop_between(pages, segment, segment + SAMPLE) == Some(segment)
}

/// Where the complete records end, if that is before `until`. A record that continues beyond it has merely not been
/// received yet: a sender stops at the end of a record or a page (`XLogSendPhysical` in walsender.c).
fn stop_between(pages: &mut dyn Pages, from: u64, until: u64) -> Option<u64> {
    let mut pages = Before { pages, until, was_passed: from >= until };
    let begin = if from.is_multiple_of(PAGE) { first_record(&mut pages, from) } else { Some(from) };
    let end = begin
        .and_then(|begin| end_of_records(&mut pages, begin).or(Some(begin).filter(|begin| *begin >= until)))
        .unwrap_or(from);
    (end < until && !pages.was_passed).then_some(end)
}

/// The pages that begin before an address.
struct Before<'a> {
    pages: &'a mut dyn Pages,
    until: u64,
    /// A later page was requested.
    was_passed: bool,
}

impl Pages for Before<'_> {
    fn page(&mut self, address: u64) -> Option<Rc<Page>> {
        self.was_passed |= address >= self.until;
        if self.was_passed { None } else { self.pages.page(address) }
    }

    fn has_segment(&self, number: u64) -> bool {
        self.pages.has_segment(number)
    }

    fn segment_size(&self) -> u64 {
        self.pages.segment_size()
    }
}
