//! What a primary leaves to its successor, and what it keeps until that has archived it.

use std::time::Duration;

use crate::agent::context::Context;
use crate::cluster::archive;
use crate::instance::archive::status::{Wal, with_wal};
use crate::instance::archive::unarchived;
use crate::instance::files::{control, settings};
use crate::instance::process::progress;
use crate::instance::wal::timelines;
use crate::policy::archive::Demotion;
use crate::policy::archive::extent::Queue;
use crate::sys::{Pace, Running};
use crate::types::{Failure, Position};

/// How long the notification before a demotion waits for the file in progress.
const LAST_FILE: Duration = Duration::from_secs(5);

/// Before a demotion: lets the archiver finish its file while clients are still served, or before the remains of a crashed
/// server are killed, which could leave half a file in the archive.
pub fn await_last_file(cx: &Context) {
    if !end_archiver(cx) {
        return;
    }
    let (mut pace, deadline) = (Pace::up_to(Duration::from_millis(20)), cx.deadline().at_most(LAST_FILE));
    while progress::is_archiving(cx.instance()) && pace.step(deadline) {}
}

/// Keeps the archiver from beginning another file, since a shutdown waits for all of them. Returns whether it did.
///
/// If the demotion does not come, the archiver exits after a minute and the postmaster starts another (pgarch.c).
pub fn end_archiver(cx: &Context) -> bool {
    let notes = cx.notes.load();
    let demotion = Demotion {
        mode: notes.archiving.mode,
        is_promotion_planned: !cx.request.notification.promote.is_empty(),
        is_stop_planned: notes.transition.is_stop_planned(),
    };
    let ends = demotion.leaves_backlog();
    if ends {
        progress::terminate_archiver(cx.instance());
    }
    ends
}

/// After the shutdown of a demotion: starts publishing the final extent, so that the successor archives nothing twice.
pub fn begin_handing_over(cx: &Context) -> Option<Running> {
    let notes = cx.notes.load();
    let (timeline, size) = (notes.archiving.inherited_on?, notes.archiving.segment);
    if notes.published.timeline() != Some(timeline) {
        return None;
    }
    let history = timelines::lineage_of(cx.instance(), timeline).ok()?;
    let finish = move |wal: &Wal| {
        wal.skip_superseded(&history)?;
        let Some(stored) = wal.extent()? else { return Ok(None) };
        let reached = Position { timeline, end: wal.end_of_archived(timeline)?.unwrap_or(stored.reached.end) };
        let extent = stored.advanced(Queue { reached, waiting: &wal.waiting(&history)?, refused: &[], size });
        // The attribute does not outlast a stop of all nodes.
        wal.store_extent(Some(&extent))?;
        Ok(Some(extent))
    };
    // Without the final extent there are duplicates, and no more.
    let extent = with_wal(cx.instance(), size, finish, cx.deadline().at_most(Duration::from_millis(200))).ok()??;
    archive::begin_publishing_extent(cx.cluster(), Some(&extent)).ok()
}

/// Sets unarchived WAL aside before the server starts as a standby, whose first restartpoint would remove it. A
/// failure does not keep the server from starting, since it may be the only one.
///
/// Fails when it is still in progress at its deadline: no server may run alongside it, and the next attempt resumes it.
pub fn set_aside(cx: &Context, was_primary: bool) -> Result<(), Failure> {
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
        Ok(number) => log::info!(
            "{number} WAL files are not archived yet; they are kept in {}/unarchived until the primary has archived them",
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
