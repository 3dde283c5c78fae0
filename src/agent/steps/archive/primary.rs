//! The primary takes over its predecessor's unarchived WAL, and publishes what the archive has.

use std::io;
use std::time::Duration;

use super::round::Round;
use crate::agent::timer::Timer;
use crate::cluster::{archive, members};
use crate::instance::archive::status::{self, Wal};
use crate::instance::archive::unarchived;
use crate::instance::archive::worker::Offer;
use crate::instance::process::progress;
use crate::instance::server::archiver;
use crate::instance::wal::timelines;
use crate::policy::archive::ArchiveMode;
use crate::policy::archive::extent::{Extent, Queue};
use crate::policy::archive::files::{WalFile, WalSet};
use crate::policy::archive::placeholders;
use crate::policy::archive::readings::ArchiveGap;
use crate::policy::archive::refusal::Kept;
use crate::policy::standby::follow::address;
use crate::types::{Failure, History, Lsn, NodeName, Position};

/// Reading the standbys' offers runs a program, and a healthy cluster has none.
const BETWEEN_OFFERS: Duration = Duration::from_secs(30);

pub(super) fn take_over_and_publish(round: &mut Round<'_>, every: Duration) -> Result<(), Failure> {
    let Some(own) = round.cx.notes.load().published.timeline() else { return Ok(()) };
    let is_new = round.notes.inherited_on != Some(own);
    if !is_new && !round.notes.due.is_due() {
        return Ok(());
    }
    round.notes.due = Timer::after(every);
    let history = timelines::lineage_of(round.cx.instance(), own)?;
    if is_new || round.notes.published_extent.is_none() {
        take_over(round, &history, is_new)?;
        round.notes.inherited_on = Some(own);
    }
    (round.notes.retained_from, round.notes.retained, round.notes.readings.not_retained) = (None, 0, None);
    // After a demotion, the successor gets the whole time to publish its extent.
    round.notes.unpublished_since = None;

    let extent = update_extent(round, &history)?;
    note_gap(round, &extent, &history);
    if round.notes.published_extent != Some(extent.to_string()) {
        round.publish_extent(Some(&extent))?;
    }
    round.publish_offer(&WalSet::default())?;

    if round.with_wal(move |wal| wal.has_earlier_ready(own))? {
        round.clear_way(own)?;
        // The archiver may be blocked until the next round.
        round.notes.due = Timer::DUE;
    }
    let offers = read_offers(round, &extent)?;
    let has_work = unarchived::has_unarchived_aside(round.cx.instance()) || !offers.is_empty();
    if has_work && round.admits_worker() {
        round.start_worker(own, with_hosts(round, offers))?;
    }
    Ok(())
}

/// Hands the WAL that the last primary may not have archived to the archiver. It may be repeated: after an upgrade it
/// picks up what an earlier release has begun.
fn take_over(round: &mut Round<'_>, history: &History, is_new: bool) -> Result<(), Failure> {
    let (own, size) = (history.last().timeline, round.notes.segment);
    // The status files of a primary that is promoted again say what it has archived.
    let previous = history.stretches().iter().rev().nth(1).map(|stretch| stretch.timeline);
    let has_predecessor = is_new && previous.is_some() && previous != round.notes.inherited_on;
    let known = if has_predecessor { last_extent(round, history)? } else { None };
    let history = history.clone();
    let files = round.with_wal(move |wal| {
        wal.set_hidden_aside()?;
        let skipped = placeholders::due(&wal.history_files()?, own, has_predecessor && known.is_none());
        let mut files: Vec<_> = skipped.into_iter().map(WalFile::History).collect();
        let inherited = known.map(|known| known.inherited(&history, size));
        if let Some(missing) = inherited.as_ref().map(Extent::missing) {
            files.extend(wal.present(|file| missing.has(file) && file.is_on(&history, size))?);
        }
        let aside = wal.aside()?;
        files.retain(|file| !aside.contains(file));
        files.sort();
        files.dedup();
        wal.take_over(&files, own)?;
        if let Some(extent) = inherited {
            // The archiver may have sent them before the next look.
            let here = files.iter().copied().filter(|file| wal.has(*file));
            wal.store_extent(Some(&Extent { waiting: WalSet::of(here, size), ..extent }))?;
        }
        Ok(files)
    })?;
    if let [first, ..] = files[..] {
        progress::wake_archiver(round.cx.instance());
        let (number, first) = (files.len(), round.name(first));
        log::info!("archiving {number} WAL files from {first} on, which the last primary may not have archived");
    }
    (round.notes.worker_due, round.notes.offers_due) = (Timer::DUE, Timer::DUE);
    Ok(())
}

/// A demoted primary has published more than this node has stored.
fn last_extent(round: &Round<'_>, history: &History) -> Result<Option<Extent>, Failure> {
    let Some(stored) = round.with_wal(Wal::extent)? else { return Ok(None) };
    let published = archive::read_extents(round.cx.cluster(), round.deadline).unwrap_or_default();
    let is_of_predecessor =
        |it: &Extent| it.reached.timeline < history.last().timeline && history.has(it.reached.timeline);
    let published = published.into_iter().map(|(_, extent)| extent).filter(is_of_predecessor);
    Ok([stored].into_iter().chain(published).max_by_key(|extent| extent.reached))
}

/// Enters what the archiver has sent since the last round.
fn update_extent(round: &mut Round<'_>, history: &History) -> Result<Extent, Failure> {
    let (own, history, size) = (history.last().timeline, history.clone(), round.notes.segment);
    // In this order: a segment that is completed in between is among those that wait.
    let end = archiver::flushed(round.session, round.deadline)?;
    let reached = Position { timeline: own, end: Lsn(end.segment_at(size) * size) };
    let archives_always = round.notes.mode == ArchiveMode::Always;
    let (extent, waiting) = round.with_wal(move |wal| {
        let (stored, refused) = (wal.extent()?, refused_files(wal, &history, size)?);
        let waiting = wal.waiting(&history)?;
        let queue = Queue { reached, waiting: &waiting, refused: &refused, size };
        let mut extent = stored.clone().map_or_else(|| Extent::first(queue), |stored| stored.advanced(queue));
        if extent.gap().is_some() && archives_always {
            // It has archived the earlier timelines itself, as a standby, which keeps no extent.
            extent.needed.end = extent.reached.end;
        } else if extent.gap().is_some() {
            extent = wal.start_of_last_backup()?.into_iter().fold(extent, Extent::after_backup);
        }
        if stored.as_ref() != Some(&extent) {
            wal.store_extent(Some(&extent))?;
        }
        Ok((extent, waiting))
    })?;
    round.note_unsent(&waiting)?;
    Ok(extent)
}

/// The files that wait for an administrator. One that is merely unverified is forgotten once a base backup begins after
/// it, or for a placeholder on the present timeline.
fn refused_files(wal: &Wal, history: &History, size: u64) -> io::Result<Vec<WalFile>> {
    let mut refused = Vec::new();
    for (name, why) in wal.unsent().refused {
        let Some(file) = status::parse(&name, size) else { continue };
        let end = file.begin().map_or(history.last().begin, |begin| Lsn(begin.0 + size));
        if why == Kept::Unverified && wal.is_aside(&name) && wal.start_of_last_backup()? >= Some(end) {
            wal.release(&[file])?;
        } else {
            refused.push(file);
        }
    }
    wal.release(&[])?;
    Ok(refused)
}

fn note_gap(round: &mut Round<'_>, extent: &Extent, history: &History) {
    let name = |position| round.name(WalFile::on(history, position, round.notes.segment));
    let gap = extent.gap().map(|(first, last)| ArchiveGap { first: name(first), last: name(last) });
    match (&round.notes.readings.gap, &gap) {
        (None, Some(ArchiveGap { first, last })) => log::warn!(
            "the archive may lack the segments {first} to {last}, which this node does not have; unless another node \
             has them, take a base backup"
        ),
        (Some(_), None) => log::info!("the archive has no gap any more, or a base backup begins after it"),
        (None, None) | (Some(_), Some(_)) => {}
    }
    round.notes.readings.gap = gap;
}

/// The files that standbys have and this node lacks. Empty while it is not time to ask.
fn read_offers(round: &mut Round<'_>, extent: &Extent) -> Result<Vec<(NodeName, WalSet)>, Failure> {
    let is_expected = extent.gap().is_some() || !round.notes.offering.is_empty();
    if !is_expected && !round.notes.offers_due.is_due() {
        return Ok(Vec::new());
    }
    round.notes.offers_due = Timer::after(BETWEEN_OFFERS);
    let mut offers = Vec::new();
    for (node, files) in archive::read_offers(round.cx.cluster(), round.deadline)? {
        let files = files.without(&extent.archived).without(&extent.waiting);
        if !files.is_empty() {
            offers.push((node, files));
        }
    }
    let offering: Vec<_> = offers.iter().map(|(node, _)| node.to_string()).collect();
    if offering.iter().any(|node| !round.notes.offering.contains(node)) {
        round.notes.worker_due = Timer::DUE;
    }
    round.notes.offering = offering;
    Ok(offers)
}

fn with_hosts(round: &Round<'_>, offers: Vec<(NodeName, WalSet)>) -> Vec<Offer> {
    if offers.is_empty() {
        return Vec::new();
    }
    let addresses = members::addresses(round.cx.cluster(), round.deadline).map(|it| it.of_nodes).unwrap_or_default();
    let with_host = |(node, files): (NodeName, WalSet)| Offer {
        host: address(&node, &addresses).to_owned(),
        node: node.to_string(),
        files: files.to_string(),
    };
    offers.into_iter().map(with_host).collect()
}
