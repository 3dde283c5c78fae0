//! A standby's monitor judges whether it gets closer to its primary.

use std::time::Duration;

use crate::agent::context::Context;
use crate::agent::fallback::Fallback;
use crate::agent::steps::report::CALL;
use crate::instance::process::marks::{self, Mark};
use crate::instance::{Following, Session};
use crate::policy::standby::standby_health::{Health, HealthFacts, Stall, TimelineRelation, judge};
use crate::survey::standby_health;
use crate::sys::ms_since_boot;

/// Judges this standby, and notes its progress for the next monitor.
pub fn track(cx: &Context, session: &Session, following: &Following) -> (Health, TimelineRelation) {
    let (before, deadline) = (cx.notes.load().replay.progress, cx.deadline().at_most(CALL));
    let now = ms_since_boot();
    let (hold, progress) = standby_health::replay(cx.instance(), session, following, before, deadline);
    let idle = progress.map(|progress| progress.idle(now));
    cx.notes.change(|notes| notes.replay.progress = progress);
    let facts = HealthFacts { relation: relation(cx, following), hold, idle };
    let health = judge(facts);
    log::debug!("verdict on this standby's health: {health:?}, from {facts:?} and {following:?}");
    tell_health_checks(cx, health);
    (health, facts.relation)
}

fn tell_health_checks(cx: &Context, health: Health) {
    // After each promotion a standby is sent the end of the old timeline once.
    let may_pass = health == Health::Stalled(Stall::Timeline) && cx.notes.load().stream.monitors_without() == 0;
    if !health.is_stalled() || may_pass {
        return marks::withdraw(Mark::Stalled, &cx.request.resource);
    }
    let until_next = Duration::from_millis(cx.request.meta.interval_ms) + cx.request.meta.timeout;
    if let Err(error) = marks::publish(Mark::Stalled, cx.instance(), &cx.request.resource, 2 * until_next) {
        log::warn!("cannot tell the health checks that this standby has stalled: {error}");
    }
}

/// The cluster is asked for the primary's timeline only if there is a trace of a newer one.
fn relation(cx: &Context, following: &Following) -> TimelineRelation {
    let Some(at) = standby_health::position(following) else { return TimelineRelation::Same };
    let may_be_another = cx.primaries().other_site().is_some()
        || cx.notes.load().election.reserved_timeline() > Some(at.timeline)
        || standby_health::newer_history(cx.instance(), at).is_some();
    if !may_be_another {
        return TimelineRelation::Same;
    }
    let primary = cx.primaries().published(cx.deadline().at_most(CALL)).or_warn(None);
    primary.map_or(TimelineRelation::Same, |primary| TimelineRelation::of(at, &primary.history))
}
