//! Archives the placeholder history files of timelines that a promotion skipped. The primary's monitor does this until
//! all are archived, and a standby's monitor when its own archiver fails on one. Nothing here fails a monitor.

use std::time::Duration;

use crate::agent::context::Context;
use crate::agent::notes::Notes;
use crate::instance::Session;
use crate::instance::archive::commands as archive;
use crate::instance::server::archiver;
use crate::instance::wal::history_files;
use crate::policy::election::placeholders::{Facts, Step, in_doubt, next};
use crate::sys::ms_since_boot;
use crate::types::Role;

/// The time limit for one round.
const LOOK: Duration = Duration::from_secs(2);

/// How long the archiver may keep failing on a file. It tries three times, a second apart, then waits for a minute
/// (pgarch.c).
const REFUSED: Duration = Duration::from_secs(20);

/// Archives the placeholder history files of this primary's promotion, one per monitor.
pub(crate) fn archive_placeholders(cx: &Context, session: &Session) {
    let notes = cx.notes.load();
    if notes.published.timeline.is_some() && notes.placeholders.archived != notes.published.timeline {
        archive_next(cx, session, Role::Primary);
    }
}

/// Right after a promotion: marks the placeholders that the previous primary may not have archived, for the monitor
/// to archive too.
pub(crate) fn doubt_placeholders(cx: &Context) {
    let deadline = cx.deadline().at_most(LOOK);
    let files = history_files::list(cx.instance()).unwrap_or_default();
    let doubted = in_doubt(&files)
        .into_iter()
        .try_for_each(|number| history_files::remove_archived_mark(cx.instance(), number, deadline));
    doubted.unwrap_or_else(|error| log::warn!("the history files of skipped timelines may not be archived: {error}"));
}

/// Keeps placeholders from blocking this standby's archiver, which runs with `archive_mode=always`.
pub(crate) fn archive_past_placeholders(cx: &Context, session: &Session, fails_with_history: bool) {
    if fails_with_history || cx.notes.load().placeholders.since_ms.is_some() {
        archive_next(cx, session, Role::Standby);
    }
}

/// Keeps a `.partial` segment that the archive refuses from blocking other files.
pub(crate) fn archive_past_partial(cx: &Context, session: &Session) {
    let (ready, deadline) = (archive::ready_partials(cx.instance()), cx.deadline().at_most(LOOK));
    let refused = if ready.is_empty() {
        None
    } else {
        archiver::status(session, deadline).ok().and_then(|archiver| archiver.last_failed_file)
    };
    let Some(name) = refused.filter(|name| ready.contains(name)) else { return };
    match archive::leave_partial_to_archive(cx.instance(), &name, deadline) {
        Ok(()) => log::warn!(
            "the archive refuses {name} and may have another file of that name; skipping it: the first segment of \
             the next timeline contains all of its WAL"
        ),
        Err(error) => cx.notes.warn_once(&format!("{name} blocks the archiver: {error}")),
    }
}

fn archive_next(cx: &Context, session: &Session, role: Role) {
    let before = cx.notes.load();
    let mut notes = before.clone();
    match archive_next_placeholder(cx, session, role, &mut notes) {
        Ok(Step::Nothing) => {
            notes.placeholders.archived = before.published.timeline;
            (notes.placeholders.since_ms, notes.placeholders.retried) = (None, None);
        }
        Ok(_) => {}
        Err(why) => cx.notes.warn_once(&format!("the history files of skipped timelines are not archived yet: {why}")),
    }
    notes.logged.warning = cx.notes.load().logged.warning;
    cx.notes.save(&notes, &before);
}

fn archive_next_placeholder(cx: &Context, session: &Session, role: Role, notes: &mut Notes) -> Result<Step, String> {
    let files = history_files::list(cx.instance()).map_err(|e| format!("cannot read pg_wal: {e}"))?;
    if !files.iter().any(|file| file.is_placeholder) {
        return Ok(Step::Nothing);
    }
    let deadline = cx.deadline().at_most(LOOK);
    let archiving = archiver::status(session, deadline).map_err(|e| e.to_string())?;
    if !archiving.is_on {
        return Ok(Step::Nothing);
    }
    let since = *notes.placeholders.since_ms.get_or_insert(ms_since_boot());
    let for_long = Duration::from_millis(ms_since_boot().saturating_sub(since)) >= REFUSED;
    let (is_primary, once_more) = (role == Role::Primary, notes.placeholders.retried);
    let facts = Facts { files: &files, is_primary, last: archiving.last, for_long, once_more };
    let step = next(&facts);
    log::debug!("verdict on the history files: {step:?}, from {facts:?}");
    match step {
        Step::Archive(number) | Step::ArchiveOnceMore(number) => {
            notes.placeholders.since_ms = Some(ms_since_boot());
            notes.placeholders.retried = matches!(step, Step::ArchiveOnceMore(_)).then_some(number);
            history_files::archive_history(cx.instance(), number, deadline).map_err(|e| e.to_string())?;
            log::info!(
                "timeline {number} was skipped: archiving its history file, so that a restore finds later timelines"
            );
        }
        Step::SetAside(number) => {
            history_files::set_history_aside(cx.instance(), number, deadline).map_err(|e| e.to_string())?;
        }
        Step::GiveUp(number) => {
            history_files::leave_history_to_archive(cx.instance(), number, deadline).map_err(|e| e.to_string())?;
            log::warn!(
                "the archive refuses {number:08X}.history, probably because it has another file of that name from \
                 a lost primary; skipping it so that it does not block other files"
            );
        }
        Step::Nothing | Step::Wait => {}
    }
    Ok(step)
}
