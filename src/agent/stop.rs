//! `stop`: leaves no server process behind. It needs no SQL, no cluster and no valid configuration.

use super::context::{Context, Outcome};
use super::event::Event;
use super::steps::election::final_position::{self, Ended};
use super::steps::election::{exclusion, unmonitored};
use super::steps::primary::publication;
use super::steps::server::{stopping, takeover};
use super::steps::{report, slots};
use crate::instance::process::shutdown::Senders;
use crate::instance::process::{left_behind, processes};
use crate::instance::rejoin::supervisor;
use crate::policy::lifecycle::stop::for_shutdown;
use crate::types::ExitCode;

/// Terminates a rejoin worker and stops the server, by force if needed. Then records the final position for the
/// next election, and withdraws what this node published. Fails, which leads to fencing, only if the worker or the
/// server cannot be stopped.
pub fn run(cx: &Context) -> Outcome {
    supervisor::end_worker(cx.instance(), cx.deadline())?;
    let withdrawing = slots::begin_withdrawing_hold(cx);
    if cx.request.in_cluster() {
        unmonitored::disqualify_if_unmonitored(cx);
    }
    let restarts = begin_stop(cx);
    let ended = match processes::is_running(cx.instance()) {
        true => {
            let ended = stopping::end(cx, for_shutdown(cx.deadline().remaining()), &Senders::default(), &|| {
                takeover::find_successor(cx, None).is_some()
            });
            ended.inspect_err(|_| record_before_fencing(cx))?.into()
        }
        false => {
            left_behind::terminate(cx.instance());
            Ended::Before
        }
    };
    log::debug!("the server is down: {ended:?}; a start is planned: {restarts}");
    final_position::record(cx, ended, restarts);
    publication::withdraw(cx);
    report::clear(cx, restarts);
    slots::finish_withdrawing_hold(cx, withdrawing);
    Ok(ExitCode::Success)
}

/// Publishes the final position of a standby that cannot be stopped: fencing follows and wipes the node's
/// attributes. A fenced primary counts as lost, so WAL that only it had blocks no election.
fn record_before_fencing(cx: &Context) {
    if final_position::seen_as_primary(cx).is_none() {
        final_position::record(cx, Ended::Never, false);
    }
}

/// Returns whether this transition restarts the instance.
fn begin_stop(cx: &Context) -> bool {
    let restarts = cx.notes.load().transition.is_start_planned();
    cx.notes.forget_on(if restarts { Event::StopForRestart } else { Event::FinalStop });
    if !restarts && cx.request.in_cluster() {
        exclusion::note_loss_of_quorum(cx);
    }
    restarts
}
