//! `monitor`: reports the state of the instance, and performs the [`duties`] for a running server.

mod duties;
mod duty;

use std::time::Duration;

use self::duties::{CHECKS, DUTIES};
use self::duty::{Kind, Server};
use super::context::{Context, Outcome};
use super::event::Event;
use super::steps::clients::listing;
use super::steps::election::{candidacy, final_position, unmonitored};
use super::steps::report::{self, healthy};
use super::steps::server::deferred_start::{self, Progress};
use super::steps::server::{last_words, recovery, takeover, unlogged};
use super::steps::{login_refused, rejoin, remedy, site};
use crate::cluster::attributes;
use crate::instance::Watch;
use crate::instance::files::signal_file;
use crate::instance::process::{launch, progress};
use crate::policy::condition::Condition;
use crate::policy::lifecycle::monitor::{Answer, Recovery, recovering};
use crate::survey::server::{self, Observed};
use crate::types::{ExitCode, Failure, Role};

/// Reports whether the instance runs, and in which role. A deferred start or a rejoin in progress answers for itself;
/// otherwise the server is observed, with a short wait for transient states.
pub fn run(cx: &mut Context) -> Outcome {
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
            Progress::AwaitsElection => return Ok(await_election(cx)),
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

/// For the last primary, while it stays down for its unlogged tables.
fn await_election(cx: &Context) -> ExitCode {
    let why_not = candidacy::stand_if_possible(cx);
    unlogged::ask_to_be_picked(cx);
    report::publish(cx, &why_not.map_or_else(Condition::awaiting_election, Condition::not_to_be_promoted))
}

fn monitor_server(cx: &mut Context) -> Outcome {
    let probe = cx.request.meta.probe;
    let (role, session, refusal) = match server::observe_until_settled(&cx.node, probe)? {
        Observed::Stopped if probe => return Ok(ExitCode::NotRunning),
        Observed::Stopped => return report_exit(cx),
        Observed::Recovering(mut watch) => return monitor_recovery(cx, &mut watch),
        Observed::Running { role, session, refused } => (role, session, refused),
    };
    let kind = match (role, &session) {
        (Role::Primary, Some(_)) => Kind::Primary,
        (Role::Primary, None) => Kind::PrimaryWithoutLogin,
        (Role::Standby, Some(_)) => Kind::Standby,
        (Role::Standby, None) => Kind::StandbyWithoutLogin,
    };
    let mut server = Server { kind, session, refusal };
    let checked = duty::perform(cx, CHECKS, &server)?;
    if probe || !cx.request.in_cluster() {
        show_again(cx, role);
        return Ok(healthy(role));
    }
    let is_first_deep_monitor = report::note_deep_monitor(cx);
    if is_first_deep_monitor {
        return Ok(healthy(role));
    }
    // Only now, because it may take a query.
    if kind == Kind::Standby && server.session.as_ref().is_some_and(|session| site::upkeep::applies(cx, session)) {
        server.kind = Kind::AtStandbySite;
    }
    match duty::perform(cx, DUTIES, &server)?.or(checked) {
        Some(condition) => Ok(report::publish(cx, &condition)),
        None => Ok(healthy(role)),
    }
}

/// The start that follows may succeed, and the server exit again in its replay. Then only this failure can tell why.
fn report_exit(cx: &Context) -> Outcome {
    match last_words::read(cx) {
        Some(words) => Err(Failure::new(ExitCode::NotRunning, format!("{words}; the server has exited"))),
        None => Ok(ExitCode::NotRunning),
    }
}

/// Tracks a recovery that outlasts this monitor, and fails it if it is stuck. Otherwise the server may be restarted
/// without its overrides, or stand for election.
fn monitor_recovery(cx: &Context, watch: &mut Watch) -> Outcome {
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
                listing::send_to_primary(cx);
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
