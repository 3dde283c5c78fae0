//! The primary takes over its predecessor's unarchived WAL, and publishes the extent of the archive.

use std::time::Duration;

use super::duplicates;
use super::round::{PAUSE_MS, Round};
use crate::agent::context::Context;
use crate::cluster::wal_retention;
use crate::instance::archive::status::Wal;
use crate::instance::archive::{self, unarchived};
use crate::instance::process::progress;
use crate::instance::server::archiver;
use crate::instance::wal::timelines;
use crate::policy::archive::duplicates::{Found, Mark};
use crate::policy::archive::extent::{Extent, Inheritance, WalFile, inherit, segments};
use crate::policy::warnings::ArchiveGap;
use crate::sys::{Running, ms_since_boot};
use crate::types::{Failure, History, Lsn, Position, Timeline};

pub(super) fn look_after(round: &mut Round<'_>) -> Result<(), Failure> {
    let Some(timeline) = round.cx.notes.load().published.timeline.map(Timeline) else { return Ok(()) };
    let is_new = round.notes.inherited_on != Some(timeline);
    if !is_new && !round.is_due() {
        return Ok(());
    }
    // Until it is handed back, that WAL would look archived or lost.
    if unarchived::has_files_aside(round.cx.instance()) {
        return Ok(());
    }
    round.pause();
    let history = timelines::lineage_of(round.cx.instance(), timeline).map_err(Failure::of)?;
    let stored = round.wal.extent(round.deadline).map_err(Failure::of)?;
    let known = match stored {
        Some(stored) if is_new && !succeeds_itself(round, &history) => Some(take_over(round, stored, &history)?),
        stored => stored,
    };

    // In this order: a segment that is completed in between is among those that wait.
    let end = archiver::flushed(round.session, round.deadline).map_err(Failure::of)?;
    let waiting = round.wal.waiting(round.deadline).map_err(Failure::of)?;
    let files: Vec<_> = waiting.iter().map(|it| it.file).collect();
    let reached = Position { timeline, end: Lsn(end.segment_at(round.wal.segment()) * round.wal.segment()) };
    let extent = known.map_or_else(|| Extent::first(&files, reached), |known| known.advanced(&files, reached));
    let extent = narrow_gap(round, extent, &history)?;
    let extent = verify(round, extent, &history)?;
    if stored != Some(extent) {
        round.wal.store_extent(Some(extent), round.deadline).map_err(Failure::of)?;
    }
    (round.notes.inherited_on, round.notes.retained_from, round.notes.retained) = (Some(timeline), None, 0);
    note_gap(round, extent, &history);
    if round.notes.published != Some(extent) {
        round.publish(Some(extent))?;
    }
    duplicates::look_after(round, &waiting, timeline)
}

/// The status files of a primary that is promoted again say what it has archived.
fn succeeds_itself(round: &Round<'_>, history: &History) -> bool {
    let previous = history.stretches().iter().rev().nth(1).map(|stretch| stretch.timeline);
    previous.is_some() && previous == round.notes.inherited_on
}

/// Hands the predecessor's WAL to the archiver. One that was demoted has published more than this node has stored.
fn take_over(round: &mut Round<'_>, stored: Extent, history: &History) -> Result<Extent, Failure> {
    let published = wal_retention::read_extents(round.cx.cluster(), round.deadline).unwrap_or_default();
    let earlier = published.into_iter().map(|(_, it)| it).filter(|it| it.until.timeline < history.last().timeline);
    let known = earlier.chain([stored]).max_by_key(|extent| extent.until).unwrap_or(stored);
    let Inheritance { extent, to_archive } = inherit(known, history, round.wal.segment(), |file| round.wal.has(file));
    if let [first, ..] = to_archive[..] {
        let marks = to_archive.iter().map(|file| (*file, Mark::Offered)).collect();
        round.wal.mark(marks, round.deadline).map_err(Failure::of)?;
        progress::wake_archiver(round.cx.instance());
        let (number, first) = (to_archive.len(), round.wal.name(first));
        log::info!("archiving {number} WAL files from {first} on, which the last primary may not have archived");
    }
    Ok(extent)
}

/// Another node may have archived the segments that this one lacks, and a new base backup does not need them.
fn narrow_gap(round: &mut Round<'_>, mut extent: Extent, history: &History) -> Result<Extent, Failure> {
    let Some(gap) = extent.gap else { return Ok(extent) };
    if let Some(start) = round.wal.start_of_last_backup(round.deadline).map_err(Failure::of)? {
        extent = extent.after_backup(start);
    }
    if extent.gap.is_none() || ms_since_boot() < round.notes.gap_look_up_ms {
        return Ok(extent);
    }
    round.notes.gap_look_up_ms = ms_since_boot() + 6 * PAUSE_MS;
    let (size, deadline) = (round.wal.segment(), round.deadline.at_most(round.deadline.remaining() / 2));
    for file in segments(history, gap, extent.from.end, size) {
        let found = archive::look_up(round.cx.instance(), &round.wal.name(file), size, deadline);
        let (Found::Whole, Some(begin)) = (found, file.begin()) else { break };
        extent = extent.with_gap_from(Lsn(begin.0 + size));
        round.notes.gap_look_up_ms = 0;
    }
    Ok(extent)
}

/// A segment that was skipped is no longer suspect once the archive delivers it, or a base backup begins after it.
fn verify(round: &mut Round<'_>, extent: Extent, history: &History) -> Result<Extent, Failure> {
    let newest = extent.unverified.max(round.notes.unverified.and_then(WalFile::begin));
    let Some(begin) = newest else { return Ok(extent) };
    let size = round.wal.segment();
    let end = Lsn(begin.0 + size);
    let mut file = segments(history, begin, end, size).next();
    if round.wal.start_of_last_backup(round.deadline).map_err(Failure::of)? >= Some(end) {
        file = None;
    } else if ms_since_boot() >= round.notes.unverified_look_up_ms {
        round.notes.unverified_look_up_ms = ms_since_boot() + 6 * PAUSE_MS;
        let deadline = round.deadline.at_most(round.deadline.remaining() * 2 / 3);
        let found = file.map(|file| archive::look_up(round.cx.instance(), &round.wal.name(file), size, deadline));
        if found == Some(Found::Whole) {
            file = None;
        }
    }
    round.notes.unverified = file;
    Ok(Extent { unverified: file.and_then(WalFile::begin), ..extent })
}

fn note_gap(round: &mut Round<'_>, extent: Extent, history: &History) {
    let missing = |gap| segments(history, gap, extent.from.end, round.wal.segment());
    let ends = extent.gap.and_then(|gap| missing(gap).next().zip(missing(gap).last()));
    let gap = ends.map(|(first, last)| ArchiveGap { first: round.wal.name(first), last: round.wal.name(last) });
    match (&round.notes.gap, &gap) {
        (None, Some(ArchiveGap { first, last })) => log::warn!(
            "the archive may lack the segments {first} to {last}, which this node does not have; take a base backup"
        ),
        (Some(_), None) => log::info!("the archive has no gap any more, or a base backup begins after it"),
        (None, None) | (Some(_), Some(_)) => {}
    }
    round.notes.gap = gap;
}

/// After the shutdown of a demotion, which archives one more segment: starts publishing the final extent, so that the
/// successor archives nothing twice.
pub(crate) fn begin_handing_over(cx: &Context) -> Option<Running> {
    let notes = cx.notes.load();
    let (extent, timeline) = (notes.archiving.published?, notes.archiving.inherited_on?);
    if notes.published.timeline != Some(timeline.0) {
        return None;
    }
    let wal = Wal::of(cx.instance(), notes.archiving.segment);
    let deadline = cx.deadline().at_most(Duration::from_millis(200));
    let end = wal.end_of_archived(timeline, deadline).ok()??;
    let waiting: Vec<_> = wal.waiting(deadline).ok()?.iter().map(|it| it.file).collect();
    let extent = extent.advanced(&waiting, Position { timeline, end });
    let publishing = wal_retention::begin_publishing_extent(cx.cluster(), Some(&extent)).ok();
    // The attribute does not outlast a stop of all nodes. Without the file there are duplicates, and no more.
    let _ = wal.store_extent(Some(extent), deadline);
    publishing
}
