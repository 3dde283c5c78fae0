//! Rewinding an instance. These pitfalls of `pg_rewind` are handled:
//!
//! - it refuses a directory that was not shut down cleanly, and its own crash recovery fails on a standby's directory,
//!   because single-user mode refuses `standby.signal`;
//! - that recovery ends with a checkpoint, which removes the WAL that the rewind needs next;
//! - before version 16 it sees nothing to do until the source has made a checkpoint on its new timeline;
//! - when interrupted, it leaves a directory that looks like an instance, with partly replaced WAL;
//! - it copies whatever WAL the source has, and reports success even if that does not reach back to where recovery
//!   begins;
//! - it copies the source's configuration files over the node's own;
//! - it syncs each file separately, as does the recovery before it: with thousands of mostly unchanged files on a busy
//!   disk, that takes most of the time.

mod checks;
mod common_wal;
mod context;
mod preserve;
mod program;
mod recovery;
pub(super) mod source_files;

use std::io;
use std::path::Path;
use std::time::Duration;

use super::hold::Hold;
use super::marker::{Marker, Phase};
use super::{own_wal, shape};
use crate::instance::directories::keep_aside::{clear_way, restore_after_rewind, restore_own_files, restore_wal};
use crate::instance::directories::kept::remove_oldest;
use crate::instance::directories::tablespaces::refuse_missing_tablespace;
use crate::instance::directories::{control_file, obstacles, own_files};
use crate::instance::files::layout::identity;
use crate::instance::files::{auto_conf, settings, signal_file};
use crate::instance::server::standbys::WRITE_A_RECORD;
use crate::instance::wal::timelines;
use crate::policy::rejoin::attempt::RewindError;
use crate::sys::{Deadline, Pace};
use crate::types::{SlotName, Timeline};
use checks::{
    Replay, refuse_break, refuse_encrypted, refuse_gap, refuse_other_fork, refuse_same_timeline, refuse_unfit_source,
    refuse_without_checksums, refuse_without_rights, remove_wal_caches,
};
pub(super) use context::Rewind;
use context::SHORT;
use preserve::{fill_in, keep_from_earlier_fork, keep_unarchived, preserve, return_unarchived};
use program::{plan_by_dry_run, rewind_durably};
use recovery::{has_more_than_replayed, recover_alone, save_before_recovery};
use source_files::SourceFiles;

/// How long the source may take for the checkpoint that follows its promotion.
const CHECKPOINT: Duration = Duration::from_secs(300);

/// Rewinds the instance, resuming from the marker's phase.
pub(super) fn run(rewind: &Rewind<'_>, marker: &mut Marker) -> Result<Option<Hold>, RewindError> {
    refuse_unfit_source(rewind, marker)?;
    // The slot comes first: the checkpoint removes earlier WAL, including that at the fork.
    let hold = Hold::begin(&rewind.source, rewind.instance, &rewind.owner, marker.ticket, rewind.lock);
    await_checkpoint(rewind, Timeline(marker.timeline))?;
    refuse_without_rights(rewind)?;
    let theirs = SourceFiles::tried(rewind, &marker.primary)?;
    let mut intact = marker.is_untouched().then(|| marker.clone());
    match (marker.phase, &marker.kept) {
        (Phase::Waiting | Phase::Planned | Phase::Saved, _) | (_, None) => {
            if !prepare(rewind, marker, &theirs)? {
                log::info!("pg_rewind finds nothing to rewind: the instance can follow as it is");
                return make_standby(rewind).map(|()| hold);
            }
        }
        (Phase::Kept | Phase::Done, Some(kept)) if !kept.is_dir() => {
            return Err(RewindError::ByHand(format!(
                "{} is missing, and the interrupted rewind cannot resume without it; put it back, or set \
                 rejoin=clone",
                kept.display()
            )));
        }
        (Phase::Kept | Phase::Done, Some(kept)) => prepare_again(rewind, marker, kept)?,
    }
    let rewound = rewind_and_restore(rewind, marker, &theirs, &mut intact);
    if let Some(before) = intact {
        roll_back(rewind, marker, before)
            .unwrap_or_else(|why| log::warn!("cannot roll back, so the instance counts as half rewound: {why}"));
    }
    rewound?;
    make_standby(rewind).map(|()| hold)
}

/// Restores what an interrupted `pg_rewind` has overwritten and must read again, and checks it against the current
/// source.
fn prepare_again(rewind: &Rewind<'_>, marker: &Marker, kept: &Path) -> Result<(), RewindError> {
    let data = rewind.instance.data_directory();
    marker.refuse_another(data)?;
    log::info!("resuming an interrupted rewind; restoring its WAL from {}", kept.display());
    restore_wal(kept, data).map_err(|e| format!("cannot restore the WAL from {}: {e}", kept.display()))?;
    shape::put_back(kept, data).map_err(|e| format!("cannot reset the relation files: {e}"))?;
    let size = rewind.control_data()?.segment_size.max(1);
    keep_from_earlier_fork(rewind, marker, kept, size)?;
    let checked = |way: Replay| {
        // A finished rewind that is being repeated has already given the unarchived WAL back.
        keep_unarchived(rewind, (way.fork, Timeline(0)), kept)?;
        refuse_gap(rewind, way, &kept.join("pg_wal"), way.fork.segment_at(size))
    };
    Replay::of(marker).map_or(Ok(()), checked)
}

/// Undoes the preparation when `pg_rewind` has written nothing: the instance may be the only copy left if the source is
/// lost.
fn roll_back(rewind: &Rewind<'_>, marker: &mut Marker, before: Marker) -> Result<(), String> {
    let data = rewind.instance.data_directory();
    let Some(kept) = marker.kept.clone() else { return Ok(()) };
    restore_own_files(&kept, data)?;
    own_wal::return_unarchived(&kept, data)?;
    let untouched = Marker { phase: Phase::Saved, crowded: marker.crowded, ..before };
    untouched.save(data)?;
    *marker = untouched;
    own_wal::reopen(data, &kept).unwrap_or_else(|why| log::warn!("{} is left behind: {why}", kept.display()));
    Ok(())
}

/// Runs `pg_rewind` and restores the node's own files and WAL. `intact` holds the original marker as long as nothing of
/// the source has been written.
fn rewind_and_restore(
    rewind: &Rewind<'_>,
    marker: &mut Marker,
    theirs: &SourceFiles,
    intact: &mut Option<Marker>,
) -> Result<(), RewindError> {
    let data = rewind.instance.data_directory();
    let note = |marker: &mut Marker, restored: bool| {
        marker.restored = restored;
        marker.save(data)
    };
    if let Some(kept) = &marker.kept {
        rewind.source.look_in(kept);
    }
    note(marker, false)?;
    if let Some(kept) = &marker.kept {
        control_file::stamp(data, kept).unwrap_or_else(|e| log::warn!("cannot set the time of PG_VERSION: {e}"));
        clear_way(kept, data, |name| theirs.is_directory(name))?;
        own_wal::clear_unarchived(kept, data)
            .map_err(|e| format!("cannot remove hard-linked WAL before the rewind: {e}"))?;
    }
    // WAL that an archive tool prefetches for the dry run would change while pg_rewind removes it.
    remove_wal_caches(data);
    rewind_durably(rewind, marker, intact)?;
    end_recovery_of_idle_source(rewind);
    let way = Replay::of(marker);
    if let Some((own, fork)) = marker.first_fork() {
        let removed = own_wal::remove_diverged(data, &own, fork, rewind.control_data()?.segment_size);
        removed.map_err(|e| format!("cannot remove the WAL beyond the fork: {e}"))?;
    }
    if let Some(kept) = marker.kept.clone() {
        restore_after_rewind(&kept, data).map_err(|e| format!("cannot restore the configuration: {e}"))?;
        note(marker, true)?;
        let filled = way.map_or(Ok(()), |way| fill_in(rewind, way, &kept));
        filled.map_err(|e| format!("cannot restore the common WAL: {e}"))?;
        return_unarchived(rewind, &kept).map_err(|e| format!("cannot restore the unarchived WAL: {e}"))?;
    }
    if marker.host.is_some() {
        rewind.source.name_primary(data).map_err(|e| format!("cannot write primary_conninfo: {e}"))?;
    }
    own_files::share_with_group(data).map_err(|e| format!("cannot read {}: {e}", data.display()))?;
    leave_slot(rewind).map_err(|e| format!("cannot write primary_slot_name: {e}"))?;
    way.map_or(Ok(()), |way| refuse_gap(rewind, way, &data.join("pg_wal"), u64::MAX))
}

/// Makes the source write a record. `pg_rewind` takes the source's insert position as the minimum recovery point
/// (`perform_rewind`). Right after a segment switch no record ends there, so without another one the instance would
/// never become consistent.
fn end_recovery_of_idle_source(rewind: &Rewind<'_>) {
    let written = rewind.ask(WRITE_A_RECORD, Deadline::after(SHORT));
    written.map(drop).unwrap_or_else(|why| log::info!("cannot make the source write a WAL record: {why}"));
}

/// Clears `primary_slot_name`, which names a slot on an earlier primary. The server needs WAL before a monitor can
/// query it, and gets none through a missing slot. The first monitor that can connect sets it again.
fn leave_slot(rewind: &Rewind<'_>) -> io::Result<()> {
    let name = settings::read_one(rewind.instance, "primary_slot_name", Deadline::after(SHORT));
    if name.is_none_or(|name| SlotName::recognized(&name).is_none()) {
        return Ok(());
    }
    auto_conf::append(rewind.instance.data_directory(), "primary_slot_name = ''")
}

fn make_standby(rewind: &Rewind<'_>) -> Result<(), RewindError> {
    let made = signal_file::make_standby(rewind.instance.data_directory());
    made.map_err(|e| RewindError::Temporary(format!("cannot create standby.signal: {e}")))
}

/// Finds out what a rewind would do, and keeps aside what it would overwrite. False when there is
/// nothing to do.
fn prepare(rewind: &Rewind<'_>, marker: &mut Marker, theirs: &SourceFiles) -> Result<bool, RewindError> {
    remove_wal_caches(rewind.instance.data_directory());
    if let Some(why) = obstacles::to_rewind(rewind.instance.data_directory()).into_iter().next() {
        return Err(RewindError::ByHand(why));
    }
    theirs.refuse_misfit(rewind.instance.data_directory())?;
    // Before the recovery, which would recreate missing files.
    refuse_missing_tablespace(rewind.instance.data_directory())?;
    refuse_encrypted(rewind.instance.data_directory()).map_err(RewindError::Permanent)?;
    let mut control = rewind.control_data()?;
    refuse_without_checksums(rewind, &control)?;
    refuse_other_fork(rewind, marker, timelines::youngest_timeline(rewind.instance, &control))?;
    refuse_break(rewind, &control)?;
    if !control.was_stopped_cleanly() || control.lags_behind_timeline() || has_more_than_replayed(rewind, &control)? {
        refuse_same_timeline(rewind, marker, &control)?;
        save_before_recovery(rewind, marker, &control)?;
        recover_alone(rewind).map_err(RewindError::ByHand)?;
        control = rewind.control_data()?;
    }
    let Some(plan) = plan_by_dry_run(rewind, marker)? else { return Ok(false) };
    preserve(rewind, marker, &control, &plan)?;
    (marker.phase, marker.touched) = (Phase::Kept, true);
    marker.identity = identity(rewind.instance.data_directory());
    marker.save(rewind.instance.data_directory())?;
    // Not earlier: each interrupted attempt would displace another kept directory.
    let (data, kept) = (rewind.instance.data_directory(), marker.kept.as_deref());
    let removed = remove_oldest(data, marker.keep, kept.as_slice(), &marker.worked_in);
    removed.unwrap_or_else(|error| log::warn!("cannot remove old saved directories: {error}"));
    Ok(true)
}

/// Waits until the source's control file shows its current timeline. Before that `pg_rewind` sees an older one, and
/// finds nothing to rewind or sets up a recovery that must end on it (seen with 15: "requested timeline does not
/// contain minimum recovery point").
fn await_checkpoint(rewind: &Rewind<'_>, timeline: Timeline) -> Result<(), String> {
    let time_limit = Deadline::after(CHECKPOINT);
    let shown = || {
        let sql = "select timeline_id from pg_control_checkpoint()";
        let shown = rewind.ask(sql, Deadline::after(SHORT))?;
        Ok::<bool, String>(shown.parse().is_ok_and(|shown: Timeline| shown >= timeline))
    };
    if shown()? {
        return Ok(());
    }
    log::info!("the source has made no checkpoint on timeline {timeline} yet; requesting one");
    if let Err(error) = rewind.ask("checkpoint", time_limit) {
        log::info!("cannot request a checkpoint on the source ({error}); waiting for its next one");
    }
    let mut pace = Pace::up_to(Duration::from_secs(2));
    while !shown()? {
        if !pace.step(time_limit) {
            return Err(format!("the source has made no checkpoint on timeline {timeline}"));
        }
    }
    Ok(())
}
