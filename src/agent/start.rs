//! `start`: runs the instance as a standby, whatever its previous role. Only a last primary with unlogged tables stays
//! down until the election.

use std::time::Duration;

use super::context::{Context, Outcome};
use super::event::Event;
use super::fallback::Fallback;
use super::steps::election::{candidacy, unmonitored};
use super::steps::server::takeover::Check;
use super::steps::server::{deferred_start, relaunch, startup, unlogged};
use super::steps::{checks, follow};
use crate::instance::process::processes;
use crate::sys::{Pace, concurrently};
use crate::types::ExitCode;

/// Brings the instance up as a standby. Disqualifies the node if it ran unmonitored, resets the notes of the last
/// run, and launches the server, after a rewind or clone if needed. Meanwhile the node stands for election if there
/// is no primary. Finally, stops an instance of another database cluster, or follows the promoted node.
pub fn run(cx: &Context) -> Outcome {
    if !cx.request.in_cluster() {
        return startup::become_standby(cx, Check::Configuration).map(|()| ExitCode::Success);
    }
    unmonitored::disqualify_if_unmonitored(cx);
    deferred_start::before_start(cx);
    cx.notes.forget_on(Event::Start);
    let stands = cx.directory().has_instance();
    // The score is written while the server starts, so that Pacemaker replans once, when the starts have completed,
    // and not a second time after that. This does not delay the server, whose start takes longer.
    let stand = || {
        if stands {
            await_launch(cx);
        }
        let records = cx.record_reader().records().known();
        candidacy::stand_if_nobody_is_promoted(cx, stands, records.as_ref());
        records
    };
    let launch = || {
        let mut launching = relaunch::as_noted(cx);
        launching.may_await_election = true;
        startup::launch_standby(cx, Check::Configuration, launching)
    };
    let (records, started) = concurrently(stand, launch);
    started?;
    if unlogged::is_waiting(cx) {
        unlogged::ask_to_be_picked(cx);
        return Ok(ExitCode::Success);
    }
    let last_primary = records.as_ref().and_then(|records| records.record.as_ref());
    checks::stop_for(cx, last_primary.and_then(|last| cx.comparison().foreign_system_error(last)).as_slice())?;
    follow::after_start(cx);
    Ok(ExitCode::Success)
}

/// Waits briefly for a server process to appear. None does if the start is refused.
fn await_launch(cx: &Context) {
    let mut pace = Pace::up_to(Duration::from_millis(10));
    let moment = cx.deadline().at_most(Duration::from_secs(1));
    while !processes::is_running(cx.instance()) && !unlogged::is_waiting(cx) && pace.step(moment) {}
}
