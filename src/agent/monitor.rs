//! `monitor`: reports the state of the instance. On the primary it also maintains the promotion scores.

use std::time::Duration;

use super::context::{Context, Outcome};
use super::notes::Event;
use super::steps::change::{configuration, next_start};
use super::steps::election::{candidacy, final_position, unmonitored};
use super::steps::primary::{origin, promotion_history, scoring};
use super::steps::report::{self, healthy};
use super::steps::server::deferred_start::{self, Progress};
use super::steps::server::{liveness, recovery, takeover};
use super::steps::{
    archive, clients, follow, login_refused, reachability, rejoin, remedy, restored, site, slots, standby, sync,
    warnings,
};
use crate::cluster::attributes;
use crate::instance::files::signal_file;
use crate::instance::process::{launch, processes, progress};
use crate::instance::{Session, Watch};
use crate::policy::condition::Condition;
use crate::policy::lifecycle::monitor::{Answer, Recovery, recovering};
use crate::survey::server::{self, Observed};
use crate::types::{ExitCode, Failure, Role};

/// Reports whether the instance runs, and in which role. A rejoin in progress answers for itself; otherwise the
/// server is observed, with a short wait for transient states. A recurring monitor then does the upkeep: scores on
/// the primary, following and repair on a standby, slots and archiving on both. A probe republishes what a restart
/// of Pacemaker may have wiped.
pub(crate) fn run(cx: &Context) -> Outcome {
    let probe = cx.request.meta.probe;
    if probe {
        cx.notes.forget_on(Event::Probe);
    }
    launch::cut_log(cx.instance());
    if !probe {
        let time = cx.deadline().remaining();
        match deferred_start::advance(cx)? {
            Progress::AddressIsHere => {
                unmonitored::note_monitored(cx);
                return Ok(report::publish(cx, &Condition::awaiting_departure()));
            }
            Progress::Started if cx.deadline().remaining() < time * 3 / 4 => return Ok(ExitCode::Success),
            Progress::Started | Progress::NotDeferred => {}
        }
    }
    site::upkeep::stand_aside_while_rejoining(cx);
    let code = rejoin::monitor::advance(cx).unwrap_or_else(|| monitor_server(cx))?;
    if probe && code == ExitCode::NotRunning {
        final_position::record_after_probe(cx);
        unmonitored::record_down_in_maintenance(cx);
    } else if !probe && code != ExitCode::NotRunning {
        unmonitored::note_monitored(cx);
    }
    Ok(code)
}

fn monitor_server(cx: &Context) -> Outcome {
    let probe = cx.request.meta.probe;
    let (role, session, refused) = match server::observe_patiently(&cx.node, probe)? {
        Observed::Stopped if probe => return Ok(ExitCode::NotRunning),
        Observed::Stopped => return report_exit(cx),
        Observed::Recovering(mut watch) => return look_after_recovery(cx, &mut watch),
        Observed::Running { role, session, refused } => (role, session, refused),
    };
    if role == Role::Standby {
        liveness::fail_when_suspended(cx)?;
    }
    liveness::fail_when_unable_to_fork(cx, role, refused.as_deref())?;
    let login_refused = report::note_login_refused(cx, refused.as_deref().map(|why| (role, why)));
    if refused.is_none() {
        liveness::warn_of_renamed(cx);
    }
    if probe || !cx.request.in_cluster() {
        show_again(cx, role);
        return Ok(healthy(role));
    }
    if report::note_deep_monitor(cx) {
        return Ok(healthy(role));
    }
    let condition = look_after(cx, role, session.as_ref())?.or(login_refused);
    Ok(condition.map_or(healthy(role), |condition| report::publish(cx, &condition)))
}

/// The start that follows may succeed, and the server exit again in its replay. Then only this failure can tell why.
fn report_exit(cx: &Context) -> Outcome {
    match launch::cause_of_exit(cx.instance(), cx.deadline().at_most(Duration::from_millis(200))) {
        Some(words) => Err(Failure::new(ExitCode::NotRunning, format!("{words}; the server has exited"))),
        None => Ok(ExitCode::NotRunning),
    }
}

/// The upkeep of a recurring monitor. There is no session if the server refuses the agent's login.
fn look_after(cx: &Context, role: Role, session: Option<&Session>) -> Result<Option<Condition>, Failure> {
    recovery::recovered(cx);
    processes::take_out_of_session(cx.instance());
    if role == Role::Standby {
        candidacy::stand_again(cx);
    }
    restored::look_after(cx, role, session);
    let condition = match (role, session) {
        (Role::Primary, Some(session)) => look_after_primary(cx, session)?,
        (Role::Standby, Some(session)) => look_after_standby(cx, session),
        (Role::Primary, None) => {
            let waiting = sync::upkeep::look_after_restricted(cx);
            waiting.or(login_refused::look_after(cx, role))
        }
        (Role::Standby, None) => {
            standby::look_after_restricted(cx);
            login_refused::look_after(cx, role)
        }
    };
    configuration::look_after(cx, session);
    next_start::look_after(cx, session);
    reachability::look_after(cx, role, session);
    warnings::look_after(cx, session);
    clients::listing::look_after(cx, role, session);
    Ok(condition)
}

/// Tracks a recovery that outlasts this monitor, and fails it if it is stuck. Otherwise the server may be restarted
/// without its overrides, or stand for election.
fn look_after_recovery(cx: &Context, watch: &mut Watch) -> Outcome {
    let role = if signal_file::has_standby_signal(cx.instance()) { Role::Standby } else { Role::Primary };
    let recovery = Recovery {
        role,
        idle: recovery::track_idle_time(cx, watch),
        is_suspended: progress::recovery_is_suspended(cx.instance()),
        is_elsewhere: role == Role::Primary && takeover::find_successor(cx, None).is_some(),
    };
    match recovering(&recovery) {
        Answer::Failed(code, why) => Err(Failure::new(code, why)),
        _ if cx.request.meta.probe || !cx.request.in_cluster() => Ok(healthy(role)),
        _ => {
            if role == Role::Standby {
                // The new primary stops waking clients before a long replay has ended.
                clients::listing::look_after(cx, role, None);
            }
            if let Some(condition) = remedy::for_closed_server(cx)? {
                return Ok(report::publish(cx, &condition));
            }
            let why_not = if role == Role::Standby { candidacy::stand_while_recovering(cx) } else { None };
            Ok(report::publish(cx, &why_not.map_or_else(|| Condition::recovering(role), Condition::not_to_be_promoted)))
        }
    }
}

/// Republishes this node's attributes. A probe that finds the instance running follows a restart of Pacemaker or of
/// its controller. What was published before may be gone, and a failover needs the promotion scores first.
fn show_again(cx: &Context, role: Role) {
    cx.notes.forget_on(Event::AttributesLost);
    if !cx.request.in_cluster() {
        return;
    }
    if let Err(error) = attributes::resend(cx.deadline().at_most(Duration::from_secs(2))) {
        log::warn!("the node's attributes may be missing in the cluster configuration: {error}");
    }
    if role == Role::Primary {
        login_refused::keep_score_of_promoted(cx);
    }
}

/// The upkeep of a primary. It fails the monitor only if WAL does not reach the disk.
fn look_after_primary(cx: &Context, session: &Session) -> Result<Option<Condition>, Failure> {
    if let Some(disowned) = origin::settle_and_warn(cx, session) {
        return Ok(Some(disowned));
    }
    let condition = scoring::update(cx, session);
    // What follows may need the disk.
    if condition.is_some() {
        scoring::fail_when_unflushed(cx, session)?;
    }
    let condition = sync::upkeep::look_after(cx, session, condition);
    candidacy::note_here(cx, Role::Primary, cx.notes.load().published.timeline());
    archive::look_after_primary(cx, session);
    slots::maintain(cx, Role::Primary, session);
    promotion_history::add_wait_for_address(cx);
    report::list_kept(cx);
    Ok(site::guard::two_writers(cx).or(condition))
}

/// The upkeep of a standby. It never fails the monitor.
fn look_after_standby(cx: &Context, session: &Session) -> Option<Condition> {
    match cx.site.get() {
        Some(Some(found)) => return site::upkeep::look_after(cx, session, found),
        Some(None) => site::upstream::leave_other_site(cx, session),
        // The upkeep of one site would give a standby leader a slot that the other site lacks.
        None if cx.has_other_site() && site::upstream::leads(cx, session) => return standby::look_after(cx, session),
        None => {}
    }
    sync::copies::attach_late(cx, session);
    follow::unless_streaming(cx, session);
    let condition = standby::look_after(cx, session);
    slots::maintain(cx, Role::Standby, session);
    slots::copies::publish(cx, session);
    condition
}
