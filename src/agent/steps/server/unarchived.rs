//! WAL that a former primary has not archived yet.

use std::time::Duration;

use crate::agent::context::Context;
use crate::instance::Session;
use crate::instance::archive::unarchived;
use crate::instance::files::{control, settings};
use crate::instance::rejoin::supervisor;
use crate::instance::server::archiver;
use crate::policy::rejoin::archive::{UnarchivedStep, unarchived_step};
use crate::types::{Failure, Role};

/// The time limit within a monitor.
const LOOK: Duration = Duration::from_secs(2);

/// Sets unarchived WAL aside before the server starts as a standby, whose first restartpoint would remove it. A
/// failure does not keep the server from starting, since it may be the only one.
///
/// # Errors
/// When it is still in progress at its deadline: no server may run alongside it, and the next attempt resumes it.
pub(crate) fn set_aside(cx: &Context, was_primary: bool) -> Result<(), Failure> {
    let deadline = cx.deadline().at_most(cx.deadline().remaining() / 2);
    let set_aside = || {
        let control = was_primary.then(|| control::read(cx.instance(), deadline)).transpose();
        let control = control.map_err(|e| e.to_string())?.filter(|control| !control.was_stopped_cleanly());
        let was_primary = control.map(|control| control.segment_size);
        // Unless power was lost, checking the files is cheaper than reading the setting.
        let has_some = || unarchived::has_unarchived(cx.instance(), was_primary, deadline).map_err(|e| e.to_string());
        if was_primary.is_none() && !has_some()? {
            return Ok(0);
        }
        let settings = settings::read(cx.instance(), &["archive_mode"], deadline).map_err(|e| e.to_string())?;
        match settings.get("archive_mode").map(String::as_str) {
            Some("on") => {
                unarchived::set_unarchived_aside(cx.instance(), was_primary, deadline).map_err(|e| e.to_string())
            }
            _ => Ok(0),
        }
    };
    let pg_wal = cx.instance().data_directory().join("pg_wal");
    match set_aside() {
        Ok(0) => {}
        Ok(number) => log::warn!(
            "{number} WAL files are not archived yet; they are kept in {}/unarchived, and archived when this \
             instance follows a \
             primary or is one",
            pg_wal.display()
        ),
        Err(why) if deadline.remaining().is_zero() => {
            return Err(Failure::generic(format!(
                "unarchived WAL in {} is still being set aside: {why}",
                pg_wal.display()
            )));
        }
        Err::<_, String>(why) => log::warn!(
            "cannot set unarchived WAL aside: {why}; the server removes it within minutes unless it is promoted; \
             copy the files named by archive_status/*.ready from {}",
            pg_wal.display()
        ),
    }
    Ok(())
}

/// Archives the WAL that was set aside, or hands it back to the server's archiver. Called by the monitor.
pub(crate) fn look_after(cx: &Context, session: &Session, role: Role, streams: bool) {
    if !unarchived::has_unarchived_aside(cx.instance()) {
        return;
    }
    let deadline = cx.deadline().at_most(LOOK);
    let looked_after = || {
        let mode = archiver::mode(session, deadline).map_err(|e| e.to_string())?;
        let step = unarchived_step(&mode, role == Role::Primary, streams);
        log::debug!("verdict on unarchived WAL: {step:?}, from archive_mode {mode:?}, {role:?}, streams {streams}");
        match step {
            // Let a running command finish first: the archive must not get a file from two senders at once.
            UnarchivedStep::Archive | UnarchivedStep::GiveBack if supervisor::is_at_work(cx.instance()) => Ok(()),
            UnarchivedStep::GiveBack => {
                unarchived::give_unarchived_back(cx.instance(), deadline).map_err(|e| e.to_string())
            }
            UnarchivedStep::Archive if unarchived::archiving_is_due(cx.instance()) => {
                supervisor::start_archiving(cx.instance(), &cx.request.resource).map_err(|e| e.to_string())
            }
            UnarchivedStep::Archive | UnarchivedStep::Wait => Ok(()),
        }
    };
    looked_after().unwrap_or_else(|why: String| {
        cx.notes.warn_once(&format!("cannot archive the WAL that was set aside: {why}"));
    });
}
