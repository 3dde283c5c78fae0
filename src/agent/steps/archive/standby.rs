//! A standby stores the extent that its primary publishes, and archives what it has of a gap.

use std::time::Duration;

use super::round::Round;
use crate::agent::notes::time_since;
use crate::cluster::wal_retention;
use crate::instance::Following;
use crate::instance::archive::unarchived;
use crate::instance::wal::timelines;
use crate::policy::archive::ArchiveMode;
use crate::policy::archive::extent::{Extent, segments};
use crate::sys::ms_since_boot;
use crate::types::{Failure, Lsn};

/// After this time without a published extent, the primary is taken to have none: it is at the other site, archives
/// nothing, or runs an earlier release.
const UNPUBLISHED: Duration = Duration::from_secs(120);

/// How many copies are set aside at a time.
const COPIES: usize = 4;

pub(super) fn look_after(round: &mut Round<'_>, following: &Following) -> Result<(), Failure> {
    (round.notes.gap, round.notes.incomplete, round.notes.unverified) = (None, None, None);
    if round.notes.inherited_on.take().is_none() && !round.is_due() {
        return Ok(());
    }
    round.pause();
    let stored = round.wal.extent(round.deadline).map_err(Failure::of)?;
    round.notes.retained_from = round.notes.retained_from.or(stored.map(|extent| extent.until.end));
    let extent = match exchange(round, stored)? {
        Some(_) if round.notes.mode == ArchiveMode::Always => None,
        extent => extent,
    };
    if extent != stored {
        round.wal.store_extent(extent, round.deadline).map_err(Failure::of)?;
    }
    let from = match extent {
        Some(extent) => Some(supply_gap(round, extent, following)?.unwrap_or(extent.until.end)),
        None => None,
    };
    round.notes.retained_from = from;
    round.notes.retained = following.replayed.zip(from).map_or(0, |(replayed, from)| replayed.bytes_beyond(from));
    Ok(())
}

/// Fetches what the primary has published, and withdraws what this node has left as the primary once that is superseded.
fn exchange(round: &mut Round<'_>, stored: Option<Extent>) -> Result<Option<Extent>, Failure> {
    let own = round.cx.node.name()?;
    let published = wal_retention::read_extents(round.cx.cluster(), round.deadline).map_err(Failure::of)?;
    let has_own = published.iter().any(|(node, _)| *node == own);
    let newest = published.iter().filter(|(node, _)| *node != own).map(|(_, it)| *it).max_by_key(|it| it.until);
    if newest.is_some() {
        round.notes.unpublished_since_ms = None;
    } else if time_since(*round.notes.unpublished_since_ms.get_or_insert_with(ms_since_boot)) < UNPUBLISHED {
        return Ok(stored);
    }
    if has_own {
        round.publish(None)?;
    }
    Ok(newest)
}

/// Sets copies of the gap's next segments aside, from where they are archived. Returns the oldest WAL that this standby
/// has yet to supply.
fn supply_gap(round: &mut Round<'_>, extent: Extent, following: &Following) -> Result<Option<Lsn>, Failure> {
    let (Some(gap), Some(timeline), Some(replayed)) = (extent.gap, following.timeline, following.replayed) else {
        round.notes.copied_until = None;
        return Ok(None);
    };
    let is_busy = unarchived::has_unarchived_aside(round.cx.instance());
    // A former primary has set aside all that it did not archive.
    let from = *round.notes.copied_until.get_or_insert(if is_busy { extent.from.end } else { gap });
    let history = timelines::lineage_of(round.cx.instance(), timeline).map_err(Failure::of)?;
    let all = segments(&history, from.max(gap), extent.from.end.min(replayed), round.wal.segment());
    let next: Vec<_> = all.filter(|file| round.wal.has(*file)).take(COPIES).collect();
    let Some(first) = next.first() else { return Ok(None) };
    round.notes.due_ms = 0;
    round.notes.retained_from = first.begin();
    if !is_busy {
        log::info!("archiving the segments from {} on, which the primary does not have", round.wal.name(*first));
        for file in &next {
            unarchived::copy_aside(&round.wal, *file, round.deadline).map_err(Failure::of)?;
            round.notes.copied_until = file.begin().map(|begin| Lsn(begin.0 + round.wal.segment()));
        }
    }
    Ok(first.begin())
}
