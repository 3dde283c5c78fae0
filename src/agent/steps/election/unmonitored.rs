//! Handles a standby whose server is found down by the first action after a period without monitors: see
//! [`went_unmonitored`].

use std::time::Duration;

use super::{exclusion, final_position};
use crate::agent::context::Context;

use crate::cluster::{members, record};
use crate::instance::files::data_directory;
use crate::instance::process::processes;
use crate::policy::election::cause::Cause;
use crate::policy::election::disqualification::{may_have_gone_on, went_unmonitored};
use crate::sys::{Deadline, ms_since_boot};
use crate::types::{Failure, Record};

/// How often the time of the last monitor is saved, so that not every monitor has to write.
const BETWEEN_NOTES_MS: i64 = 30_000;

/// A time before any boot.
const LONG_AGO_MS: i64 = -3_600_000;

/// The time limit for the cluster's tools.
const TIME: Duration = Duration::from_secs(3);

/// Notes that a recurring monitor has found the instance running.
pub fn note_monitored(cx: &Context) {
    let now = now();
    let is_fresh = |watched| (0..BETWEEN_NOTES_MS).contains(&(now - watched));
    if !cx.notes.load().presence.monitored_ms.is_some_and(is_fresh) {
        note_watched(cx, Some(now));
    }
}

/// While no monitor ran, somebody may have let a primary's commits go on alone.
fn note_watched(cx: &Context, watched: Option<i64>) {
    cx.notes.change(|notes| {
        if went_unmonitored(notes.presence.monitored_ms, now()) {
            notes.sync.forget_confirmed();
        }
        notes.presence.monitored_ms = watched;
    });
}

/// Disqualifies this standby if its server is down after a period without monitors. Called by every action that may
/// precede the next recurring monitor and that starts the server, has it started, or votes.
pub fn disqualify_if_unmonitored(cx: &Context) {
    let watched = cx.notes.load().presence.monitored_ms;
    if went_unmonitored(watched, now())
        && !processes::is_running(cx.instance())
        && let Err(failure) = disqualify_unmonitored(cx)
    {
        note_watched(cx, watched);
        return log::warn!("cannot record yet that this standby may lack WAL: {failure}");
    }
    note_watched(cx, None);
}

/// For a probe that found the server down: disqualifies a standby in maintenance mode, or records the last
/// primary's final position. In maintenance mode nothing starts the server after a reboot, and no monitor of the
/// primary notices.
pub fn record_down_in_maintenance(cx: &Context) {
    let deadline = cx.deadline().at_most(TIME);
    let own = if cx.request.in_cluster() && data_directory::missing(cx.instance()).is_none() {
        cx.node.name().ok()
    } else {
        None
    };
    if own.is_some_and(|own| members::is_in_maintenance(cx.cluster(), &own, deadline).unwrap_or(false)) {
        // If it cannot be put on record now, a later action does it.
        cx.notes.change(|notes| notes.presence.monitored_ms = Some(LONG_AGO_MS));
        disqualify_if_unmonitored(cx);
        record_in_maintenance(cx, deadline);
    }
}

/// Records the last primary's final position. Pacemaker promotes another node as soon as it learns that this server
/// is down, and runs no action here until the maintenance ends. A newer record may name this node.
fn record_in_maintenance(cx: &Context, deadline: Deadline) {
    let record = record::read(cx.cluster(), deadline).ok().flatten();
    let is_own = |record: Record| cx.node.name().is_ok_and(|own| own == record.primary);
    if record.is_some_and(|record| record.ok().is_none_or(is_own)) {
        final_position::record_unstopped(cx);
    }
}

fn disqualify_unmonitored(cx: &Context) -> Result<(), Failure> {
    let (own, deadline) = (cx.node.name()?, cx.deadline().at_most(TIME));
    let record = record::read(cx.cluster(), deadline)?;
    let Some(last) = may_have_gone_on(&own, record.as_ref()) else { return Ok(()) };
    exclusion::disqualify_self(cx, Cause::Unmonitored(last.to_owned()), deadline)
}

fn now() -> i64 {
    i64::try_from(ms_since_boot()).unwrap_or(i64::MAX)
}
