//! A standby stores the extent that its primary publishes, forgets what is archived, and offers what the primary lacks.

use std::time::Duration;

use super::round::Round;
use crate::agent::timer::Timer;
use crate::cluster::archive;
use crate::instance::Following;
use crate::instance::archive::status::Wal;
use crate::instance::archive::unarchived;
use crate::instance::files::{keep_size, volume};
use crate::instance::rejoin::supervisor;
use crate::instance::wal::timelines;
use crate::policy::archive::ArchiveMode;
use crate::policy::archive::extent::Extent;
use crate::policy::archive::files::{WalFile, WalSet};
use crate::policy::archive::readings::ArchiveReadings;
use crate::policy::archive::retention::{affordable, to_offer};
use crate::types::{Failure, History, Lsn, Timeline};

/// The time between two rounds. An older extent means more duplicates after a failover, never a gap.
const BETWEEN_ROUNDS: Duration = Duration::from_secs(10);

/// After this time without a published extent, the primary is taken to have none: it is at the other site, or
/// archives nothing.
const UNPUBLISHED: Duration = Duration::from_secs(120);

/// A standby that was just cloned lacks segments that the archive is about to get anyway.
const LASTING: Duration = Duration::from_secs(20);

/// What the other nodes publish.
enum Published {
    Extent(Extent),
    NotYet,
    Nothing,
}

pub(super) fn retain_and_offer(round: &mut Round<'_>, following: &Following) -> Result<(), Failure> {
    if round.notes.inherited_on.take().is_some() {
        round.notes.readings = ArchiveReadings::default();
        round.notes.offering.clear();
        round.notes.not_retained_since = None;
    } else if !round.notes.due.is_due() {
        return Ok(());
    }
    round.notes.due = Timer::after(BETWEEN_ROUNDS);
    let stored = round.with_wal(Wal::extent)?;
    round.notes.retained_from = round.notes.retained_from.or(stored.as_ref().map(|extent| extent.retain_from));
    let published = exchange(round)?;
    let extent = match &published {
        _ if round.notes.mode == ArchiveMode::Always => None,
        Published::Extent(extent) => Some(extent.clone()),
        Published::NotYet => stored.clone(),
        Published::Nothing => None,
    };
    if extent != stored {
        let extent = extent.clone();
        round.with_wal(move |wal| wal.store_extent(extent.as_ref()))?;
    }
    let (Some(timeline), Some(replayed)) = (following.timeline, following.replayed) else { return Ok(()) };
    let mut offer = WalSet::default();
    match published {
        _ if round.notes.mode == ArchiveMode::Always => archive_for_itself(round, timeline)?,
        Published::Extent(extent) => {
            let history = timelines::lineage_of(round.cx.instance(), timeline)?;
            offer = follow_extent(round, &extent, &history, replayed)?;
        }
        Published::NotYet => return Ok(()),
        Published::Nothing => archive_by_command(round)?,
    }
    if extent.is_none() {
        (round.notes.retained_from, round.notes.readings.not_retained) = (None, None);
    }
    round.notes.retained = round.notes.retained_from.map_or(0, |from| replayed.bytes_beyond(from));
    round.publish_offer(&offer)
}

/// Fetches what the primary has published, and withdraws what this node has left as the primary once that is superseded.
fn exchange(round: &mut Round<'_>) -> Result<Published, Failure> {
    let node = round.cx.node.name()?;
    let published = archive::read_extents(round.cx.cluster(), round.deadline)?;
    let (own, others): (Vec<_>, Vec<_>) = published.into_iter().partition(|(publisher, _)| *publisher == node);
    let newest = others.into_iter().map(|(_, extent)| extent).max_by_key(|extent| extent.reached);
    if newest.is_some() {
        round.notes.unpublished_since = None;
    } else if !round.notes.unpublished_since.get_or_insert_with(Timer::now).has_run(UNPUBLISHED) {
        return Ok(Published::NotYet);
    }
    if !own.is_empty() {
        round.publish_extent(None)?;
    }
    Ok(newest.map_or(Published::Nothing, Published::Extent))
}

/// Forgets the files that are archived, notes which WAL to retain, and returns what the primary is to fetch.
fn follow_extent(round: &mut Round<'_>, extent: &Extent, history: &History, replayed: Lsn) -> Result<WalSet, Failure> {
    let size = round.notes.segment;
    let (known, lineage) = (extent.clone(), history.clone());
    let (aside, in_wal) = round.with_wal(move |wal| {
        let is_needless = |file: &WalFile| known.has(*file) || file.is_superseded(&lineage, size);
        let (needless, mut aside): (Vec<_>, Vec<_>) = wal.aside()?.into_iter().partition(is_needless);
        wal.release(&needless)?;
        let is_whole = |file: WalFile| {
            let is_known = file.timeline() <= known.reached.timeline && file.is_on(&lineage, size);
            is_known && file.begin().is_none_or(|begin| begin.0 + size <= replayed.0)
        };
        aside.retain(|file| is_whole(*file));
        let missing = known.missing();
        let in_wal = if missing.is_empty() { Vec::new() } else { wal.present(|it| missing.has(it) && is_whole(it))? };
        Ok((aside, in_wal))
    })?;
    let unprotected = in_wal.iter().filter(|file| !aside.contains(file)).filter_map(|file| file.begin());
    let wanted = unprotected.fold(extent.retain_from, Lsn::min);
    let free = volume::wal_volume(round.cx.instance()).map_err(Failure::of)?.free;
    let from = affordable(wanted, replayed, free, || keep_size::in_wal(round.cx.instance(), size));
    round.notes.retained_from = Some(from);
    // A failover would fork off before a segment that this standby has yet to receive.
    let oldest = Some(WalFile::on(history, extent.retain_from, size));
    note_not_retained(
        round,
        oldest.filter(|file| extent.waiting.has(*file) && extent.retain_from.0 + size <= replayed.0),
    )?;
    // It may be running archive_command, from the time when no primary published anything.
    if supervisor::is_at_work(round.cx.instance()) {
        return Ok(WalSet::default());
    }
    Ok(to_offer(extent, &aside, &in_wal, size))
}

/// Notes whether this standby lacks the `oldest` segment that waits on the primary.
fn note_not_retained(round: &mut Round<'_>, oldest: Option<WalFile>) -> Result<(), Failure> {
    let lacking = match oldest {
        Some(file) if !round.with_wal(move |wal| Ok(wal.has(file)))? => Some(file),
        _ => None,
    };
    let since = lacking.map(|_| round.notes.not_retained_since.unwrap_or_else(Timer::now));
    let has_lasted = since.is_some_and(|since| since.has_run(LASTING));
    round.notes.not_retained_since = since;
    round.notes.readings.not_retained = lacking.filter(|_| has_lasted).map(|file| round.name(file));
    Ok(())
}

/// With `archive_mode=always`, a file that the archive refuses would block this standby's own archiver.
fn archive_for_itself(round: &mut Round<'_>, timeline: Timeline) -> Result<(), Failure> {
    round.clear_way(timeline)?;
    let aside = round.with_wal(|wal| {
        wal.set_hidden_aside()?;
        wal.release(&[])?;
        wal.aside()
    })?;
    round.note_unsent(&aside)?;
    if !aside.is_empty() && round.admits_worker() {
        round.start_worker(timeline, Vec::new())?;
    }
    Ok(())
}

/// No primary will fetch what this node has set aside.
fn archive_by_command(round: &mut Round<'_>) -> Result<(), Failure> {
    if unarchived::has_unarchived_aside(round.cx.instance()) && round.admits_worker() {
        supervisor::start_archiving(round.cx.instance(), &round.cx.request.resource)?;
    }
    Ok(())
}
