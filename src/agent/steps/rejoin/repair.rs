//! A running standby that cannot follow: it catches up from its archive, or is rewound or cloned, or the reason is
//! reported.

use super::notes::ArchiveNote;
use super::{plan, worker};
use crate::agent::context::Context;
use crate::agent::steps::server::{overrides, stopping};
use crate::agent::timer::Timer;
use crate::cluster::state;
use crate::instance::Session;
use crate::instance::archive::restore_wal;
use crate::instance::directories::restored;
use crate::instance::server::{replay, upstream};
use crate::policy::condition::Condition;
use crate::policy::rejoin::archive::{Before, FromArchive, Look, from_archive};
use crate::policy::rejoin::discard::Disposal;
use crate::policy::rejoin::plan::Plan;
use crate::policy::rejoin::shown::{activity_in, condition_of};
use crate::policy::rejoin::standing::{Trouble, was_cloned_in_vain};
use crate::sys::Deadline;
use crate::types::{Failure, Lsn, Record};

/// Stops the server and begins a rewind or clone, or reports why that is refused.
pub fn repair_or_refuse(
    cx: &Context,
    trouble: &Trouble,
    primary: &Record,
    done: Option<&Plan>,
) -> Result<Condition, Failure> {
    let was_cloned = done.is_some_and(|done| done.work.is_to_catch_up()) || cx.notes.load().rejoin.cloned_behind;
    // A backup may have stopped at a gap in the archive; the next clone copies the primary.
    let planned = match was_cloned_in_vain(trouble, was_cloned && !restored::is_noted(cx.instance())) {
        true => Err(Failure::generic(cloned_in_vain(trouble, primary))),
        false => await_other_copies(cx, trouble).and_then(|()| plan::repair(cx, trouble, primary, done)),
    };
    match planned {
        Err(refused) => {
            log::warn!("{refused}");
            Ok(Condition::degraded_standby(activity_in(trouble), refused.to_string()))
        }
        Ok(plan) => {
            stopping::stop_for_restart(cx)?;
            worker::start(cx, &plan, Disposal::KeepAside)?;
            Ok(condition_of(&plan, None))
        }
    }
}

/// All nodes of a standby site fall behind together. They are cloned in turn, so that the site can still be activated.
fn await_other_copies(cx: &Context, trouble: &Trouble) -> Result<(), Failure> {
    if cx.standby_site().is_none() || !matches!(trouble, Trouble::TooFarBehind { .. }) {
        return Ok(());
    }
    let (own, states) = (cx.node.name()?, state::of_all(cx.cluster(), cx.deadline())?);
    match states.iter().find(|(node, state)| **node != own && state.is_unfinished()) {
        Some((node, _)) => Err(Failure::generic(format!("it is too far behind, and waits until {node} has rejoined"))),
        None => Ok(()),
    }
}

/// The message for a fresh clone that cannot follow. Another clone would fare no better.
fn cloned_in_vain(trouble: &Trouble, primary: &Record) -> String {
    let primary = &primary.primary;
    format!(
        "this instance was cloned, and cannot follow {primary} again: {trouble}; have {primary} keep more WAL \
         (wal_keep_size, or \
         slots with max_slot_wal_keep_size), then restart the resource on this node to clone it again"
    )
}

/// The condition of a standby that is too far behind the primary, if its archive may supply the WAL. Notes its
/// progress.
pub fn track_catch_up(cx: &Context, trouble: &Trouble, session: &Session, deadline: Deadline) -> Option<Condition> {
    if !matches!(trouble, Trouble::TooFarBehind { .. }) {
        return None;
    }
    let look = upstream::recovery_from_archive(session, has_command(cx, deadline), deadline);
    let look = look.map_err(|e| log::warn!("cannot check whether this standby has an archive: {e}")).ok()?;
    let is_paused = look.is_paused || replay::replay_waits_for_clients(cx.instance());
    track_progress(cx, trouble, Look { is_paused, ..look })
}

/// Like [`track_catch_up`], for a standby that accepts no connections yet.
pub fn track_recovery(cx: &Context, trouble: &Trouble, replayed: Lsn, deadline: Deadline) -> Option<Condition> {
    track_progress(cx, trouble, Look { has_command: has_command(cx, deadline), is_paused: false, replayed })
}

/// In doubt it has, or a slow disk would have the standby cloned.
fn has_command(cx: &Context, deadline: Deadline) -> bool {
    restore_wal::configured(cx.instance(), deadline).is_none_or(|command| !command.is_empty())
}

fn track_progress(cx: &Context, trouble: &Trouble, look: Look) -> Option<Condition> {
    let without = overrides::runs_without_archive(cx);
    let note = cx.notes.load().rejoin.archive;
    let before = note.as_ref().map(|note| Before { replayed: Lsn(note.replayed), since: note.since.elapsed() });
    let verdict = from_archive(&look, before);
    log::debug!("verdict on catching up from the archive: {verdict:?}, from {look:?} and {before:?}");
    match verdict {
        FromArchive::CatchesUp => cx.notes.change(|notes| {
            notes.rejoin.archive = Some(ArchiveNote { replayed: look.replayed.0, since: Timer::now() });
        }),
        FromArchive::Waits => {}
        FromArchive::Cannot => return None,
    }
    if note.is_none() {
        log::info!("{trouble}; it has a restore_command and is left to catch up from its archive");
    }
    Some(if without { Condition::too_far_behind() } else { Condition::catching_up_from_archive() })
}
