//! A standby that does not follow, and when it is restarted.
//!
//! A monitor comes here when [`health`] finds replay stalled, when the stream is lost, or while the server is in
//! recovery. So does the post-promote notification of a failover. Then [`facts`] gathers what is known, and [`decide`]
//! picks the remedy: the table of causes is in [`crate::policy::standby::remedy`]. [`restart`] has the conditions that
//! every restart must meet.
//!
//! Elsewhere a standby is restarted only
//!
//! - for a rewind or a clone, in `rejoin::repair` and below, without those conditions;
//! - on an administrator's request, in `change::restart`;
//! - with other options, during its own start or promotion, in `server::relaunch`;
//! - by Pacemaker, after a failed monitor: see `server::liveness`, and `monitor` for a recovery that is stuck.

mod facts;
pub mod health;
pub mod notes;
mod restart;

use self::facts::{Found, INQUIRY};
use super::election::candidacy;
use super::rejoin::repair;
use super::server::stopping;
use crate::agent::context::Context;
use crate::agent::fallback::Fallback;
use crate::instance::{Following, Session, position, reconnection};
use crate::policy::condition::Condition;
use crate::policy::lifecycle::promote::has_replayed;
use crate::policy::rejoin::plan::Plan;
use crate::policy::rejoin::shown::condition_of;
use crate::policy::standby::remedy::{Comparison, Remedy, decide};
use crate::policy::standby::standby_health::Stall;
use crate::types::{Failure, NodeName, Timeline};

/// For a standby that accepts connections, and has stalled or `is_cut_off` from its primary. Like the functions below,
/// it returns the standby's new condition, or `None` if the standby is left as it is.
pub fn for_open_server(
    cx: &Context,
    session: &Session,
    following: &Following,
    stall: Option<Stall>,
    is_cut_off: bool,
) -> Result<Option<Condition>, Failure> {
    let found = facts::of_open_server(cx, session, following, stall, is_cut_off)?;
    let upstream = found.primary.clone().filter(|_| found.facts.comparison != Comparison::NotMade);
    let condition = apply(cx, found, Some(session), None)?;
    if let (None, Some(primary)) = (&condition, upstream)
        && reconnection::end_hanging_login(cx.instance(), session, cx.deadline().at_most(INQUIRY))
    {
        log::warn!("the WAL receiver has not logged in to {primary} within a minute; starting another");
    }
    Ok(condition)
}

/// For a standby that is in recovery and accepts no connections yet.
pub fn for_closed_server(cx: &Context) -> Result<Option<Condition>, Failure> {
    apply(cx, facts::of_closed_server(cx), None, None)
}

/// For such a standby after a rewind or clone. It may wait for WAL that the primary has removed, or never had.
pub fn for_rejoined_server(cx: &Context, done: &Plan) -> Result<Option<Condition>, Failure> {
    let is_cut_off = candidacy::note_stream(cx, false);
    if is_cut_off && cx.comparison().is_futile(done).or_warn(None).is_some() {
        stopping::stop_for_restart(cx)?;
        return Ok(Some(condition_of(done, None)));
    }
    let found = facts::of_rejoined_server(cx, is_cut_off)?;
    let has_primary = found.primary.is_some();
    let condition = apply(cx, found, None, Some(done))?;
    if condition.is_some() || has_primary || !is_cut_off {
        return Ok(condition);
    }
    let vote = position::vote_by_files(cx.instance(), cx.deadline().at_most(INQUIRY));
    Ok(candidacy::stand_if(cx, &|| has_replayed(&vote)).map(Condition::not_to_be_promoted))
}

/// For every standby in the post-promote notification, before the virtual address starts. `timeline` is the new one.
pub fn after_failover(cx: &Context, timeline: Timeline) {
    let [primary] = &cx.request.notification.promote[..] else { return };
    // A primary that is demoted and stays has sent whole records.
    if cx.request.notification.is_switchover() {
        return;
    }
    if let Err(failure) = for_new_primary(cx, primary, timeline) {
        log::warn!("this standby may be slow to follow {primary}: {failure}");
    }
}

fn for_new_primary(cx: &Context, primary: &NodeName, timeline: Timeline) -> Result<(), Failure> {
    let Some((found, session)) = facts::after_failover(cx, primary, timeline)? else { return Ok(()) };
    apply(cx, found, Some(&session), None).map(drop)
}

/// `done` is the rewind or clone from which the server is recovering.
fn apply(
    cx: &Context,
    found: Found,
    session: Option<&Session>,
    done: Option<&Plan>,
) -> Result<Option<Condition>, Failure> {
    let remedy = decide(&found.facts);
    log::debug!("verdict on a standby that does not follow: {remedy:?}, from {:?}", found.facts);
    match remedy {
        Remedy::Nothing => Ok(None),
        Remedy::AwaitDisk => {
            log::warn!("cannot restart this standby: it waits for a disk, which no restart cures");
            Ok(None)
        }
        Remedy::Restart(cause) => restart::run(cx, cause, found, session),
        Remedy::CatchUp | Remedy::Rejoin => {
            let Some((trouble, primary)) = &found.trouble else { return Ok(None) };
            let deadline = cx.deadline().at_most(INQUIRY);
            let catching_up = match (remedy, session, found.replayed) {
                (Remedy::CatchUp, Some(session), _) => repair::track_catch_up(cx, trouble, session, deadline),
                (Remedy::CatchUp, None, Some(replayed)) => repair::track_recovery(cx, trouble, replayed, deadline),
                _ => None,
            };
            if catching_up.is_some() || !cx.primaries().is_promoted(&primary.primary)? {
                return Ok(catching_up);
            }
            repair::repair_or_refuse(cx, trouble, primary, done).map(Some)
        }
    }
}
