//! Upkeep of `wal_keep_size` where no slots are used; see [`crate::policy::slots::keep_size`].

use super::notes::KeepSizeNotes;
use crate::agent::context::Context;
use crate::instance::Session;
use crate::instance::files::keep_size::{self, NAME};
use crate::instance::files::volume;
use crate::instance::process::processes;
use crate::instance::server::{connect, slots};
use crate::policy::slots::keep_size::{
    Chooser, Limits, Need, OwnValue, chooser, need, need_of_standby, size, yields_to_slots,
};
use crate::policy::slots::view::own_slots;
use crate::survey::node::ONE_LOOK;
use crate::sys::Deadline;
use crate::types::{Failure, SharedSettings, UseSlots};

/// Before a promotion or a demotion, whose checkpoints remove WAL. Usually a monitor has done it.
pub fn ensure(cx: &Context, session: &Session) {
    if cx.request.in_cluster() && cx.notes.load().keep_size.read_at.is_none() {
        maintain(cx, session);
    }
}

/// Brings the size up to date. If that took a reload, returns a session that has the new configuration.
pub fn maintain(cx: &Context, session: &Session) -> Option<Session> {
    let deadline = cx.deadline().at_most(2 * ONE_LOOK);
    let mut notes = cx.notes.load().keep_size;
    let adjusted = adjust(cx, session, &mut notes, deadline);
    if let (Err(failure), false) = (&adjusted, notes.has_failed) {
        log::warn!("cannot adjust the WAL that is kept for other nodes: {failure}");
    }
    notes.has_failed = adjusted.is_err();
    cx.notes.change(|all| all.keep_size = notes);
    adjusted.ok().flatten()
}

/// A primary goes by what the update of the scores has just seen of its standbys, and a standby by the archive.
fn track_need(cx: &Context, limits: Limits, notes: &mut KeepSizeNotes, streams: impl FnOnce() -> bool) -> Need {
    let seen = cx.notes.load();
    let Some(flushed) = seen.wal.flushed() else {
        notes.caught_up_at.clear();
        return need_of_standby(limits, notes.size, seen.archiving.retained_bytes(), streams);
    };
    let own = cx.node.name().map(|own| own.to_string()).unwrap_or_default();
    let others: Vec<_> = seen.scoring.followers().iter().map(ToString::to_string).filter(|node| *node != own).collect();
    let end = flushed.end.0;
    let need = need(&mut notes.caught_up_at, &others, seen.wal.close_standbys(), end);
    log::debug!("verdict on wal_keep_size: {need:?}, from {:?} of {others:?} at {end:?}", notes.caught_up_at);
    need
}

/// Notes what the other nodes need, and whether slots have taken over. Returns the size to keep.
fn update_size(cx: &Context, session: &Session, notes: &mut KeepSizeNotes, deadline: Deadline) -> Result<u64, Failure> {
    let Some(limits) = notes.limits else { return Ok(0) };
    let facts = || slots::read(session, deadline).map_err(Failure::of);
    let need = track_need(cx, limits, notes, || facts().ok().flatten().is_some_and(|facts| facts.streaming));
    let wish = cx.request.parameters.slots().unwrap_or(UseSlots::No);
    if yields_to_slots(wish, limits, need, notes.size) {
        let has_slots = facts()?.is_some_and(|facts| !own_slots(&facts.slots).is_empty());
        if has_slots {
            notes.limits = None;
            return Ok(0);
        }
    }
    let free = volume::wal_volume(cx.instance()).map_err(Failure::of)?.free;
    Ok(size(limits, need, notes.size, free, || keep_size::in_wal(cx.instance(), limits.segment)))
}

fn adjust(
    cx: &Context,
    session: &Session,
    notes: &mut KeepSizeNotes,
    deadline: Deadline,
) -> Result<Option<Session>, Failure> {
    let instance = cx.instance();
    refresh(cx, session, notes, deadline)?;
    let wanted = update_size(cx, session, notes, deadline)?;
    if wanted == notes.size && !notes.is_reload_due {
        return Ok(None);
    }
    (notes.is_reload_due, notes.read_at) = (true, None);
    cx.notes.change(|all| all.keep_size.clone_from(notes));
    keep_size::write(instance, wanted, deadline)?;
    processes::reload(instance);
    notes.is_reload_due = false;
    match (wanted >> 20, notes.limits) {
        (0, None) => log::info!("removed the agent's {NAME}: slots or the configured value apply"),
        (0, Some(_)) => log::warn!("no WAL is kept for other nodes: the volume of pg_wal has no space to spare"),
        (megabytes, _) => log::info!("keeping up to {megabytes} MB of WAL for other nodes"),
    }
    let session = connect::connect(instance, deadline)?;
    refresh(cx, &session, notes, deadline)?;
    Ok(Some(session))
}

/// Reads the configuration, unless neither it nor a parameter has changed.
fn refresh(cx: &Context, session: &Session, notes: &mut KeepSizeNotes, deadline: Deadline) -> Result<(), Failure> {
    let parameters = &cx.request.parameters;
    let now = Some((session.loaded_at().to_owned(), parameters.digest()));
    if notes.read_at == now {
        return Ok(());
    }
    let lines = keep_size::read(cx.instance(), deadline)?;
    let limits = keep_size::limits(session, deadline)?;
    let shared = parameters.settings.parse::<SharedSettings>().ok().and_then(|it| it.values().get(NAME).cloned());
    let mut own = OwnValue { is_in_auto_conf: lines.has_other, is_configured: false, shared: shared.as_deref() };
    // Asking the other files takes a run of postgres.
    if limits.is_some() && chooser(&own) == Chooser::Agent {
        own.is_configured = keep_size::is_configured(cx.instance(), deadline)?;
    }
    notes.limits = match chooser(&own) {
        Chooser::Agent => limits,
        Chooser::Administrator => None,
    };
    (notes.size, notes.read_at) = (lines.size, now);
    Ok(())
}
