//! `monitor` while an instance is being rewound or cloned, or waits for that. Every retry begins with the current state
//! of the cluster.
//!
//! While an empty data directory waits for a primary, no worker runs: the marker records the wait, and every monitor
//! looks for a primary. `start` returns 0, as it does during a clone, so that nothing needs a cleanup when the primary
//! appears. `stop` ends the wait by removing the marker, and the next `start` begins again.

use super::plan::{self, Completed};
use super::worker::Awaited;
use super::{marker, worker};
use crate::agent::context::Context;
use crate::agent::fallback::Fallback;
use crate::agent::steps::report::reason_kind;
use crate::agent::steps::server::startup;
use crate::agent::steps::server::takeover::Check;
use crate::agent::steps::{remedy, report};
use crate::instance::files::data_directory;
use crate::instance::process::processes;
use crate::instance::rejoin::marker::{Found, find};
use crate::instance::rejoin::{progress, supervisor};
use crate::instance::upgrade::marker::{Upgrade, awaits_database};
use crate::policy::condition::Condition;
use crate::policy::instance_state::Activity;
use crate::policy::rejoin::attempt::Attempt;
use crate::policy::rejoin::discard::Disposal;
use crate::policy::rejoin::marker::{AtMonitor, at_monitor, is_due, started_by_hand};
use crate::policy::rejoin::plan::Plan;
use crate::policy::rejoin::shown::{activity_of, condition_of, kind_of_work};
use crate::policy::rejoin::standing::{Prospect, Trouble, prospect};
use crate::policy::upgrade::plan::Method;
use crate::survey::directory::change_of;
use crate::types::Reason;
use crate::types::{ExitCode, Failure, State};

/// Begins another attempt when one is due.
fn monitor_interrupted(cx: &Context, old: &Plan) -> Result<ExitCode, Failure> {
    let primary = cx.primaries().promoted().or_warn(None);
    let pause_is_over = supervisor::pause_is_over(cx.instance(), old.failures.count);
    let is_futile = primary.as_ref().is_some_and(|primary| old.is_futile_with(primary));
    if is_futile || !is_due(pause_is_over, old.work.is_untouched(), primary.is_some()) {
        return Ok(report_progress(cx, old));
    }
    let next = match plan::judge_attempt(cx, old, primary.as_ref())? {
        Attempt::Wait => {
            let why = "the instance is half rewound or cloned, and no other node is promoted to continue from";
            return Ok(report::publish(cx, &Condition::degraded_standby(Activity::WaitingToGoOn, why)));
        }
        Attempt::Refuse(reason) => Err(reason.into()),
        Attempt::Resume => plan::resumed(cx, old.clone(), primary.as_ref()),
        Attempt::Clone => plan::resumed(cx, old.clone().clone_instead(), primary.as_ref()),
        Attempt::Replan => {
            marker::call_off_request(cx, old);
            // The instance is as it was. Without a primary it is started, so that it takes part in the election.
            let Some(primary) = primary else { return rejoin_done(cx) };
            let Some(trouble) = cx.comparison().trouble_after(old, &primary).or_warn(None) else {
                return rejoin_done(cx);
            };
            plan::repair(cx, &trouble, &primary, Some(old))
        }
    };
    match next {
        Ok(next) => {
            worker::start(cx, &next, Disposal::KeepAside)?;
            Ok(report_progress(cx, &next))
        }
        Err(refused) => note_refusal(cx, old, &refused.to_string()),
    }
}

/// Notes a refusal in the marker. It is retried later, with a delay that grows with every refusal.
fn note_refusal(cx: &Context, plan: &Plan, why: &str) -> Result<ExitCode, Failure> {
    log::warn!("{why}");
    let refused = plan.clone().refused(why);
    marker::write(cx, &refused)?;
    Ok(report_progress(cx, &refused))
}

/// Advances a rejoin and returns the monitor's result, or `None` if the instance itself is to be monitored. A
/// rejoining instance counts as running, because the node takes part in the cluster and needs no recovery.
pub fn advance(cx: &Context) -> Option<Result<ExitCode, Failure>> {
    let (probe, runs) = (cx.request.meta.probe, || processes::is_running(cx.instance()));
    let stage = match supervisor::stage(cx.instance()) {
        Ok(stage) => stage,
        // A damaged marker fails neither a running server nor a probe.
        Err(failure) => return (!runs() && !probe).then_some(Err(failure)),
    };
    let verdict = at_monitor(stage.as_ref(), probe, runs, |plan| change_of(cx.instance(), plan));
    log::debug!("verdict on the rejoin: {verdict:?}, from {:?} and probe={probe}", stage.as_ref().map(|_| ()));
    Some(match verdict {
        AtMonitor::Server => return None,
        AtMonitor::ReportProgress(plan) => Ok(report_progress(cx, plan)),
        AtMonitor::WatchWorker(plan) => match worker::end_if_source_is_lost(cx, plan) {
            Some(ended) => monitor_interrupted(cx, &ended),
            None => Ok(report_progress(cx, plan)),
        },
        AtMonitor::WatchRecovery(plan) => Ok(monitor_recovery(cx, plan)?),
        // The action that took the request was killed before it could stop the server.
        AtMonitor::StartedByHand(plan) if plan.work.is_requested() && plan.work.is_untouched() => {
            if let Err(failure) = marker::remove(cx) {
                log::warn!("{failure}");
            }
            return None;
        }
        AtMonitor::StartedByHand(plan) => Err(refuse_started_by_hand(cx, plan)?),
        AtMonitor::CloneOrWait(plan) => clone_or_keep_waiting(cx, plan),
        AtMonitor::ReportChange => Ok(report_filled(cx)),
        AtMonitor::Retry(plan) => plan::in_effect(cx, plan).and_then(|plan| monitor_interrupted(cx, &plan)),
        AtMonitor::Launch(plan) => match plan::reopen_if_futile(cx, plan) {
            Ok(Completed::Stands) => rejoin_done(cx),
            Ok(Completed::Reopened(reopened)) => monitor_interrupted(cx, &reopened),
            Err(failure) => Err(failure),
        },
    })
}

/// The failure for a server started manually during a rejoin. The start that follows deals with its directory, or
/// says what to do.
fn refuse_started_by_hand(cx: &Context, plan: &Plan) -> Option<Failure> {
    let is_half_rewound = plan.work.is_rewind() && find(plan, cx.instance().data_directory()) == Found::Same;
    let why = started_by_hand(plan.work.is_untouched(), is_half_rewound)?;
    Some(Failure::generic(format!(
        "{} {why}, and its server was started manually; it must be stopped",
        cx.instance().data_directory().display()
    )))
}

fn rejoin_done(cx: &Context) -> Result<ExitCode, Failure> {
    startup::become_standby(cx, Check::Nothing).map(|()| ExitCode::Success)
}

/// Monitors the recovery after a rewind or clone. `None` if the server is to be monitored like any other.
fn monitor_recovery(cx: &Context, plan: &Plan) -> Option<ExitCode> {
    match cx.node.state() {
        State::Starting if cx.request.meta.probe => Some(ExitCode::Success),
        State::Starting => {
            let repair = remedy::for_rejoined_server(cx, plan).unwrap_or_else(|failure| {
                log::warn!("cannot check or repair this recovering instance: {failure}");
                None
            });
            Some(report::publish(cx, &repair.unwrap_or_else(recovering)))
        }
        State::Running(_) | State::Restricted { .. } => {
            marker::forget_rejoin(cx);
            None
        }
        State::Absent(_) | State::Stopped | State::Orphaned { .. } | State::Stopping | State::Silent { .. } => None,
    }
}

/// The condition of an instance whose recovery needs no help.
fn recovering() -> Condition {
    let reason = "the instance is recovering after a rewind or clone, and will stream afterwards";
    Condition::degraded_standby(Activity::Recovering, reason)
}

/// Publishes the state of the rejoin, and returns the monitor's exit code.
fn report_progress(cx: &Context, plan: &Plan) -> ExitCode {
    let condition = condition_of(plan, progress::speed(cx.instance(), plan.ticket));
    // `reinit --discard` says by this what would be lost.
    if let (Activity::CloningFails, Some(text)) = (activity_of(plan), condition.degraded.clone()) {
        reason_kind::publish(cx, &Reason { kind: kind_of_work(&plan.work), text });
    }
    report::publish(cx, &condition)
}

/// Begins the clone once there is a primary. The monitor reports "running" in any case: a recovery would change
/// nothing.
fn clone_or_keep_waiting(cx: &Context, plan: &Plan) -> Result<ExitCode, Failure> {
    let is_empty = data_directory::is_empty(cx.instance());
    let primary = if is_empty { cx.primaries().promoted().or_warn(None) } else { None };
    let candidates = cx.peers().other_candidates().or_warn(1);
    let verdict = prospect(is_empty, primary.is_some(), candidates);
    log::debug!(
        "verdict on the wait to clone: {verdict:?}, from empty={is_empty}, {primary:?}, {candidates} candidates"
    );
    match (verdict, primary) {
        (Prospect::Clone, Some(primary)) => {
            let clone = plan::repair(cx, &Trouble::Empty, &primary, None)?;
            // Linking takes a moment, and the cluster has no other standby until the next monitor.
            if !is_to_link(cx) {
                worker::start(cx, &clone, Disposal::KeepAside)?;
            } else if worker::run(cx, &clone)? == Awaited::Finished {
                return rejoin_done(cx);
            }
            Ok(report_progress(cx, &clone))
        }
        (Prospect::Clone | Prospect::Wait, _) => Ok(report_progress(cx, plan)),
        // The primary is to be found at the other site, whatever the scores here.
        (Prospect::Nobody, _) if cx.standby_site().is_some() => Ok(report_progress(cx, plan)),
        (Prospect::Nobody, _) => {
            let why = nobody_in_words(cx);
            log::warn!("{why}");
            Ok(report::publish(cx, &Condition::degraded_standby(Activity::EmptyWithoutCandidate, why)))
        }
        (Prospect::Filled, _) => Ok(report_filled(cx)),
    }
}

fn is_to_link(cx: &Context) -> bool {
    Upgrade::to_directory(cx.instance().data_directory()).is_ok_and(|it| it.is_some_and(|it| it.method == Method::Link))
}

/// Reports that somebody has put an instance where the clone was to go.
fn report_filled(cx: &Context) -> ExitCode {
    let why = filled_in_words(cx);
    log::warn!("{why}");
    report::publish(cx, &Condition::degraded_standby(Activity::Filled, why))
}

fn nobody_in_words(cx: &Context) -> String {
    if awaits_database(cx.instance().data_directory()) {
        return "an upgrade has moved this node's data aside, and no node with the version that replaces it is here"
            .to_owned();
    }
    format!(
        "{} is empty, there is no primary, and no other node has a promotion score above 0, so there is nothing to \
         clone: start a node that has the database, or stop the resource and put a copy of it on one node",
        cx.instance().data_directory().display()
    )
}

fn filled_in_words(cx: &Context) -> String {
    format!(
        "{} was filled or replaced, so it is left alone; when it is complete, restart the resource on this node \
         to start it",
        cx.instance().data_directory().display()
    )
}
