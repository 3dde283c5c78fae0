//! A standby's monitor judges whether it gets closer to its primary, and restarts one that has stalled.

use std::time::Duration;

use super::change::restart;
use super::report::CALL;
use super::server::overrides::QUESTIONS;
use super::server::relaunch::Launching;
use super::server::takeover::Check;
use super::server::{primary_history, startup, stopping, torn_record};
use crate::agent::context::Context;
use crate::agent::fallback::Fallback;
use crate::instance::files::{control, volume};
use crate::instance::process::marks::{self, Mark};
use crate::instance::process::{processes, progress, shutdown};
use crate::instance::server::{connect, upstream};
use crate::instance::{Following, Session, position};
use crate::policy::condition::Condition;
use crate::policy::instance_state::Activity;
use crate::policy::lag::NEGLIGIBLE;
use crate::policy::lifecycle::overrides::Override;
use crate::policy::lifecycle::stop::{Budget, budget};
use crate::policy::rejoin::repair::drops_overrides;
use crate::policy::standby_health::{Course, Facts, Health, Stall, judge, restarts};
use crate::policy::sync::target::Wish;
use crate::survey::standby_health;
use crate::sys::ms_since_boot;
use crate::types::{Failure, NodeName, Role, Timeline};

/// The time for stopping a standby that nobody can wait for, and the least that a restart is begun with.
const BRIEF_STOP: Duration = Duration::from_secs(4);

/// The time for stopping one while only the address waits. It then replays more, which no commit waits for.
const HASTY_STOP: Duration = Duration::from_millis(400);

/// Judges this standby, and notes its progress for the next monitor.
pub(super) fn track(cx: &Context, session: &Session, following: &Following) -> (Health, Course) {
    let (before, deadline) = (cx.notes.load().standby.replay_progress, cx.deadline().at_most(CALL));
    let now = ms_since_boot();
    let (hold, progress) = standby_health::replay(cx.instance(), session, following, before, deadline);
    let idle = progress.map(|progress| progress.idle(now));
    cx.notes.change(|notes| notes.standby.replay_progress = progress);
    let facts = Facts { course: course(cx, following), hold, idle };
    let health = judge(facts);
    log::debug!("verdict on this standby's health: {health:?}, from {facts:?} and {following:?}");
    tell_health_checks(cx, health);
    (health, facts.course)
}

fn tell_health_checks(cx: &Context, health: Health) {
    // After each promotion a standby is sent the end of the old timeline once.
    let may_pass = health == Health::Stalled(Stall::Timeline) && cx.notes.load().standby.looks_without_stream == 0;
    if !health.is_stalled() || may_pass {
        return marks::withdraw(Mark::Stalled, &cx.request.resource);
    }
    let until_next = Duration::from_millis(cx.request.meta.interval_ms) + cx.request.meta.timeout;
    if let Err(error) = marks::publish(Mark::Stalled, cx.instance(), &cx.request.resource, 2 * until_next) {
        log::warn!("cannot tell the health checks that this standby has stalled: {error}");
    }
}

/// The cluster is asked for the primary's timeline only if there is a trace of a newer one.
fn course(cx: &Context, following: &Following) -> Course {
    let Some(at) = standby_health::position(following) else { return Course::Same };
    let may_be_another = cx.primaries().other_site().is_some()
        || cx.notes.load().election.reserved_timeline > Some(at.timeline.0)
        || standby_health::newer_history(cx.instance(), at).is_some();
    if !may_be_another {
        return Course::Same;
    }
    let primary = cx.primaries().published(cx.deadline().at_most(CALL)).or_warn(None);
    primary.map_or(Course::Same, |primary| Course::of(at, &primary.history))
}

/// Restarts a stalled standby if that is due, and returns its new condition. Without a primary that is left to the
/// election.
pub(super) fn restart_if_due(
    cx: &Context,
    session: &Session,
    following: &Following,
    stall: Stall,
) -> Result<Option<Condition>, Failure> {
    let Some(primary) = cx.primaries().promoted().or_warn(None) else { return Ok(None) };
    if let Stall::Idle(_) = stall {
        let restarted = restart_at_torn_record(cx, &primary.primary, primary.history.last().timeline)?;
        if restarted.is_some() {
            return Ok(restarted);
        }
    }
    let was_restarted_here = cx.notes.load().standby.restarted_at == following.replayed;
    if !restarts(stall, was_restarted_here) {
        return Ok(None);
    }
    // That may be a tablespace's, or a read that hangs while writes work.
    if matches!(stall, Stall::Idle(_)) && progress::follower_waits_for_disk(cx.instance()) {
        return Err(Failure::generic("it waits for a disk, which no restart cures"));
    }
    check_restart(cx, session)?;
    log::warn!("this standby's replay has stalled; restarting it to follow {}", primary.primary);
    cx.notes.change(|notes| (notes.standby.restarted_at, notes.standby.replay_progress) = (following.replayed, None));
    stopping::stop_for_restart(cx)?;
    startup::become_standby(cx, Check::Nothing)?;
    Ok(Some(Condition::new(Role::Standby, Activity::Starting, None)))
}

/// Restarts a standby that would not get past a torn record at the fork, and returns its new condition.
pub(crate) fn restart_at_torn_record(
    cx: &Context,
    primary: &NodeName,
    timeline: Timeline,
) -> Result<Option<Condition>, Failure> {
    let deadline = cx.deadline().at_most(CALL);
    let Ok(session) = connect::connect(cx.instance(), deadline) else { return Ok(None) };
    let following = upstream::following(&session, None, deadline).map_err(Failure::of)?;
    // The usual failover ends here, without reading any WAL.
    if following.paused || following.received <= following.replayed {
        return Ok(None);
    }
    let Some(lacking) = torn_record::find(cx, primary, timeline) else { return Ok(None) };
    check_restart(cx, &session)?;
    log::info!("this standby waits for the rest of a record that {primary} does not have; restarting it");
    let mut launching = Launching::on_course(cx);
    // It would panic before its next monitor, so the address has to wait for the stop. It need not wait for the recovery.
    launching.returns_at_once = cx.request.notification.event.is_some() && !Wish::is_on(&cx.request.parameters);
    stop_within(cx, if launching.returns_at_once { HASTY_STOP } else { BRIEF_STOP })?;
    torn_record::supply(cx, lacking);
    startup::launch_standby(cx, Check::Nothing, launching)?;
    Ok(Some(Condition::new(Role::Standby, Activity::Starting, None)))
}

/// After a promotion: restarts a standby that was started on its own timeline only, as after a power loss. Its first
/// monitor comes before the primary has published its timeline, and synchronous commits would wait for the second.
pub(crate) fn restart_if_confined(cx: &Context, primary: &NodeName, timeline: Timeline) -> Result<(), Failure> {
    let parameters = &cx.request.parameters;
    // Without synchronous commits the address, which waits for this, is more urgent.
    if !Wish::is_on(parameters) {
        return Ok(());
    }
    let Some(overrides @ Override::OnTimeline(own)) = processes::overrides(cx.instance()) else { return Ok(()) };
    if !drops_overrides(overrides, timeline, None, &parameters.start_opts) {
        return Ok(());
    }
    let session = connect::connect(cx.instance(), cx.deadline().at_most(CALL)).map_err(Failure::of)?;
    let deadline = cx.deadline().at_most(QUESTIONS);
    let vote = position::vote(cx.instance(), &session, deadline).map_err(Failure::of)?;
    // It would not connect before the end of its replay, which the restart may set back.
    if vote.reach().is_none_or(|reach| reach.to_replay > NEGLIGIBLE) {
        return Ok(());
    }
    let system = control::read(cx.instance(), deadline).map_err(Failure::of)?.system;
    let theirs = primary_history::fetch(cx, (primary, timeline), (system, own), deadline)?;
    check_restart(cx, &session)?;
    log::info!("the server was started {overrides}; restarting it to follow {primary}");
    stop_within(cx, BRIEF_STOP)?;
    // Until the stop, its archive could deliver more of the old timeline.
    let launching = match cx.comparison().of_stopped(&theirs.record).known() {
        Some(None) => Launching::on_course(cx),
        Some(Some(_)) | None => Launching::confined_to(own),
    };
    startup::launch_standby(cx, Check::Nothing, launching)
}

/// After a promotion the address waits for this, so a long restartpoint is cut short.
fn stop_within(cx: &Context, time: Duration) -> Result<(), Failure> {
    let time = time.min(cx.deadline().remaining() / 2);
    let kill = cx.deadline().remaining() / 2;
    shutdown::stop(cx.instance(), Budget { kill, ..budget(time) }, &[], &|| false).map_err(Failure::of)?;
    Ok(())
}

/// A stalled standby still votes and serves reads, so it is stopped only if it will start again.
fn check_restart(cx: &Context, session: &Session) -> Result<(), Failure> {
    // A server that waits for its disk cannot be stopped, and its node would be fenced for that.
    if let Some(why) = volume::stuck_volume(cx.instance(), cx.deadline().at_most(CALL)) {
        return Err(Failure::generic(why));
    }
    restart::check_files(cx, Some(session)).map_err(Failure::generic)?;
    if cx.deadline().remaining() < BRIEF_STOP {
        return Err(Failure::generic("too little time is left; if that lasts, raise the monitor's timeout"));
    }
    Ok(())
}
