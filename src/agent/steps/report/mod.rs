//! Reports the state of this node's instance: in a short public node attribute and, if it is degraded, by the exit
//! codes 190 and 191 with a reason.
//!
//! Pacemaker lists such a result under "Failed Resource Actions", and keeps it there after the next monitor has
//! returned 0 (seen, 2.1.5). So the agent removes it when the cause is gone.
//!
//! While it is listed, Pacemaker considers that monitor active: one that was cancelled, by a role change or by
//! maintenance mode, is not restarted (seen, 2.1.5; the scheduler's `process_recurring` counts `last_failure`). An
//! instance must not be left unmonitored, so only a second, slower monitor with `OCF_CHECK_LEVEL=10` returns these
//! codes. The first one, which is never listed, removes them; Pacemaker then restarts the second.
//!
//! A controller never forgets that a monitor returned such a code, and confirms that monitor's cancellation only to the
//! DC that started it: a new DC waits in vain for the monitor's timeout plus 60 s (seen, 2.1.5; `did_lrm_rsc_op_fail`
//! in `process_lrm_event`). If the old DC's node was lost, a promotion waits too. So the examples have no such monitor.

pub mod notes;
pub mod reason_kind;

use std::time::Duration;

use super::election::candidacy;
use crate::agent::context::Context;
use crate::agent::event::Event;
use crate::agent::notes::Notes;
use crate::agent::timer::Timer;
use crate::cluster::{heartbeats, reports, state};
use crate::instance::rejoin::inventory;
use crate::policy::condition::{Condition, DegradedMemory, DegradedStep, Showing, degraded_step, showing};
use crate::policy::instance_state::{Activity, InstanceState};
use crate::survey::node::{Node, ONE_LOOK};
use crate::sys::repeats::NEWS;
use crate::types::{Degraded, ExitCode, Failure, Role};

/// The time limit for one call about the attribute or the listed result.
pub(super) const CALL: Duration = Duration::from_secs(2);

/// How often the attribute is checked: it vanishes when the attribute daemon restarts, and the agent is not notified.
const BETWEEN_LOOKS: Duration = Duration::from_secs(60);

/// How often a listed result is removed again. Pacemaker's controller remembers it and lists it again for every new DC.
/// A notification covers a new DC that comes with a change of the cluster; this covers the other cases.
const BETWEEN_REMOVALS: Duration = Duration::from_secs(60);

/// Logs a refused login once, until it changes or goes away, and returns the condition to report for it.
pub fn note_login_refused(cx: &Context, role: Role, refusal: Option<&str>) -> Option<Condition> {
    let refused = refusal.map(str::to_owned);
    let mut is_new = false;
    cx.notes.change(|notes| {
        if refused.is_none() && notes.report.login_refused.is_some() {
            log::info!("the server admits the agent again");
        }
        is_new = refused.is_some() && notes.report.login_refused != refused;
        notes.report.login_refused = refused;
    });
    let why = refusal?;
    if is_new {
        log::warn!(target: NEWS, "the server is alive and refuses the agent: {why}; it is a {role} by its files");
    }
    Some(Condition::login_refused(role, why))
}

/// Notes a deep monitor, and returns whether this is its first run in the current role. That run must return a
/// plain code, or Pacemaker shows it as pending. It must also be quick: it comes just as the address moves,
/// alongside the plain monitor, which does all the upkeep.
pub fn note_deep_monitor(cx: &Context) -> bool {
    if !cx.request.meta.deep {
        return false;
    }
    let interval = Some(cx.request.meta.interval_ms);
    let before = cx.notes.load();
    let begins = before.report.deep_interval_ms != interval;
    if begins {
        cx.notes.change(|notes| (notes.report.deep_interval_ms, notes.report.degraded_withdrawn) = (interval, false));
    }
    begins
}

/// Publishes what the instance is doing, and returns the monitor's exit code.
pub fn publish(cx: &Context, condition: &Condition) -> ExitCode {
    if note_deep_monitor(cx) {
        return healthy(condition.role);
    }
    let before = cx.notes.load();
    let mut notes = before.clone();
    show(cx, &condition.state, &mut notes);
    let reported = report_if_degraded(cx, condition, &mut notes);
    // The state was published, or checked as it is once a minute, or its reason has changed or may have.
    let is_due = notes.report != before.report || condition.lasting_reason() != condition.degraded;
    if let (true, Some(shown)) = (is_due, &notes.report.state_shown) {
        // The percentage that is shown lags behind while it changes with every monitor.
        if *shown == condition.state.to_string()
            || (condition.state.is_cloning() && InstanceState::parse(shown).is_cloning())
        {
            publish_reason(cx, shown, condition);
        }
    }
    cx.notes.save(&notes, &before);
    reported.unwrap_or(healthy(condition.role))
}

/// For `status` on any node, as long as this one shows these `words`.
pub fn publish_reason(cx: &Context, words: &str, condition: &Condition) {
    let Some(reason) = &condition.degraded else { return };
    let state = &condition.state;
    if !(state.needs_reason() || state.is_cloning()) || !cx.request.in_cluster() {
        return;
    }
    let published = reports::publish_reason(cx.cluster(), words, reason, cx.deadline().at_most(CALL));
    published.unwrap_or_else(|error| log::warn!("cannot publish the reason for the state '{words}': {error}"));
}

/// Publishes a state that the agent has brought about itself, and so needs no second look.
pub fn show_at_once(cx: &Context, state: &InstanceState) {
    cx.notes.change(|notes| {
        notes.report.state_seen = Some(state.to_string());
        show(cx, state, notes);
    });
}

/// Publishes a state once two monitors in a row have seen it.
fn show(cx: &Context, state: &InstanceState, notes: &mut Notes) {
    let words = &state.to_string();
    let [was_seen, was_published] =
        [&notes.report.state_seen, &notes.report.state_shown].map(|old| old.as_deref() == Some(words));
    // The end of a rejoin or a stall is no transient state, and somebody may be waiting for it.
    let shown = notes.report.state_shown.as_deref().map(InstanceState::parse);
    let is_back = state.is_streaming()
        && shown.is_some_and(|shown| shown.is_rejoining() || *shown.activity() == Activity::Stalled);
    let verdict = showing(was_seen || is_back, was_published, || republish_if_lost(cx, notes));
    log::debug!("verdict on showing the state '{state}': {verdict:?}, from seen {was_seen}, published {was_published}");
    match verdict {
        Showing::Remember => notes.report.state_seen = Some(words.to_owned()),
        Showing::Keep => {}
        Showing::Publish => match state::show(cx.cluster(), Some(words), cx.deadline().at_most(CALL)) {
            Ok(()) => {
                (notes.report.state_shown, notes.report.has_failed) = (Some(words.to_owned()), false);
                notes.report.state_checked = Timer::now();
            }
            Err(error) if !notes.report.has_failed => {
                log::warn!("cannot show the state '{words}' as a node attribute: {error}");
                notes.report.has_failed = true;
            }
            Err(_) => {}
        },
    }
}

/// Checks whether the published state has vanished, and if so republishes that this node has been here. If the
/// check fails, the state is assumed to be present. The node's score is checked on the same occasion.
fn republish_if_lost(cx: &Context, notes: &mut Notes) -> bool {
    if !notes.report.state_checked.has_run(BETWEEN_LOOKS) {
        return false;
    }
    notes.report.state_checked = Timer::now();
    let Ok(own) = cx.node.name() else { return false };
    candidacy::restore_score(cx.cluster(), &own, cx.deadline().at_most(CALL));
    let shown = state::read_all(cx.cluster(), cx.deadline().at_most(CALL));
    let is_lost = shown.is_ok_and(|shown| !shown.contains_key(&own));
    // Everything else this node published vanished with it, including its score.
    if is_lost {
        notes.forget_on(Event::StateAttributeLost);
        let reported = if notes.presence.is_established() {
            heartbeats::publish_started(cx.cluster(), cx.deadline().at_most(CALL))
        } else {
            Ok(())
        };
        reported.unwrap_or_else(|error| log::warn!("cannot republish that this node has been in the cluster: {error}"));
    }
    is_lost
}

/// The exit code of a deep monitor for a degraded instance, once two monitors in a row have seen the same reason.
/// Every monitor withdraws a report that no longer applies.
fn report_if_degraded(cx: &Context, condition: &Condition, notes: &mut Notes) -> Option<ExitCode> {
    let reason = if reports_degraded(cx) { condition.lasting_reason() } else { None };
    let (seen, reported) = (notes.report.degraded_seen.take(), notes.report.degraded_reported.take());
    let before = DegradedMemory { seen, reported, withdrawn: notes.report.degraded_withdrawn };
    let DegradedStep { withdraws, reports, memory } = degraded_step(&before, reason, cx.request.meta.deep);
    (notes.report.degraded_seen, notes.report.degraded_reported, notes.report.degraded_withdrawn) =
        (memory.seen, memory.reported, memory.withdrawn);
    if withdraws {
        unlist_degraded(cx, notes);
    }
    let reason = reports?;
    if before.reported.as_ref() != Some(&reason) {
        log::warn!("degraded: {reason}");
    }
    let code = match condition.role {
        Role::Primary => ExitCode::DegradedPromoted,
        Role::Standby => ExitCode::Degraded,
    };
    crate::ocf::report(&Failure::new(code, reason));
    notes.report.degraded_unlisted = Some(Timer::DUE);
    Some(code)
}

fn reports_degraded(cx: &Context) -> bool {
    let wish = cx.request.parameters.degraded().unwrap_or_else(|failure| {
        log::warn!("{failure}; degraded states are reported");
        Degraded::Report
    });
    wish == Degraded::Report && cx.request.meta.knows_degraded
}

/// Removes an earlier degraded result from the list of failed actions.
fn unlist_degraded(cx: &Context, notes: &mut Notes) {
    let Some(last) = notes.report.degraded_unlisted.filter(|_| !cx.request.meta.restores_history) else { return };
    let now = Timer::now();
    if last != Timer::DUE && !last.has_run(BETWEEN_REMOVALS) {
        return;
    }
    let own = cx.node.name().map_err(|e| e.to_string());
    let removed = own.and_then(|own| {
        state::unlist_degraded(cx.cluster(), &own, cx.deadline().at_most(CALL)).map_err(|e| e.to_string())
    });
    match removed {
        Ok(()) => notes.report.degraded_unlisted = Some(now),
        Err(why) => log::warn!("cannot remove a past degraded state from the failed actions: {why}"),
    }
}

/// Clears the state of a stopped instance; this never fails the stop. If the same transition restarts the instance,
/// the attribute stays until a monitor updates it: a change now makes Pacemaker replan while the instance is down,
/// and 2.1.5 then fills its place with a standby that it stops on another node (seen).
pub fn clear(cx: &Context, restarts: bool) {
    let before = cx.notes.load();
    if !cx.request.in_cluster() {
        return;
    }
    let shortly = cx.deadline().at_most(Duration::from_secs(1));
    let hiding = if restarts { None } else { state::begin_showing(cx.cluster(), None).ok() };
    let mut notes = before.clone();
    (notes.report.state_seen, notes.report.state_shown, notes.report.degraded_seen) = (None, None, None);
    notes.report.deep_interval_ms = None;
    if notes.report.degraded_reported.take().is_some() {
        notes.report.degraded_unlisted = Some(Timer::DUE);
        unlist_degraded(cx, &mut notes);
    }
    if let Some(Err(error)) = hiding.map(|running| running.finish(shortly)) {
        log::warn!("cannot clear the state attribute of this stopped instance: {error}");
        notes.report.state_shown = before.report.state_shown.clone();
    }
    cx.notes.save(&notes, &before);
}

/// The exit code of a monitor with nothing to report.
pub fn healthy(role: Role) -> ExitCode {
    match role {
        Role::Primary => ExitCode::RunningPromoted,
        Role::Standby => ExitCode::Success,
    }
}

/// Publishes the list of kept directories if one has come or gone, by whoever's hand. That starts a transition, so it is
/// for a primary or a standby that streams, and not for a node in an election.
pub fn list_kept(cx: &Context) {
    let found = inventory::fingerprint(cx.instance());
    let notes = cx.notes.load();
    if found == notes.report.kept_listed && !notes.report.kept_in_doubt {
        return;
    }
    match publish_kept(cx) {
        Ok(()) => cx.notes.change(|notes| (notes.report.kept_listed, notes.report.kept_in_doubt) = (found, false)),
        Err(failure) => log::warn!("cannot report the saved directories to the cluster: {failure}"),
    }
}

fn publish_kept(cx: &Context) -> Result<(), Failure> {
    let Node { instance, cluster, deadline, .. } = &cx.node;
    let items = inventory::list(instance, deadline.at_most(ONE_LOOK))?;
    let list: Vec<_> = items.into_iter().map(|item| item.summary).collect();
    reports::publish_kept(cluster, &cx.node.name()?, &list, deadline.at_most(ONE_LOOK)).map_err(Failure::of)
}
