//! `demote`: the primary becomes a standby, and its final position is put on record.

use std::time::Duration;

use super::context::{Context, Outcome, out_of_time};
use super::steps::election::final_position;
use super::steps::primary::{disqualifications, publication};
use super::steps::server::relaunch::{self, Launching};
use super::steps::server::{deferred_start, stopping, takeover};
use super::steps::{archive, slots, sync};
use crate::instance::files::signal_file;
use crate::instance::process::{left_behind, progress, shutdown};
use crate::instance::server::observe;
use crate::instance::upgrade::aside::is_stopping_for_upgrade;
use crate::instance::{Ending, Session};
use crate::policy::lifecycle::demote::{
    Manner, Promotion, Step, gone_counts_as_demoted, is_the_clusters_primary, next, promotion, recovering,
};
use crate::policy::lifecycle::progress::{CLOSE, STALLED};
use crate::policy::lifecycle::stop::budget;
use crate::survey::node::ONE_LOOK;
use crate::sys::{Pace, Running};
use crate::types::{ExitCode, Failure};

/// The running tools that withdraw what this node published as the primary.
struct Withdrawing {
    /// Withdraws the hold on the slots.
    hold: Option<Running>,
    /// Withdraw what was published about its WAL, or bring it up to date for the successor.
    published: Vec<Running>,
}

/// Turns the primary into a standby. PostgreSQL can do that only by a restart: shut down, by force if the server is
/// stuck, record the final position, and start as a standby, unless a virtual address has to leave first. Meanwhile,
/// withdraw what the primary published. A server that is recovering or shutting down is dealt with first, and the state
/// is then observed again.
pub fn run(cx: &Context) -> Outcome {
    let time = cx.deadline().remaining();
    let mut pace = Pace::up_to(Duration::from_millis(50));
    let mut elsewhere = None;
    loop {
        let found = observe::observe(cx.instance(), cx.deadline().at_most(ONE_LOOK));
        let has_standby_signal = signal_file::has_standby_signal(cx.instance());
        let promotion = pending_promotion(cx);
        let step = match next(&found.state, has_standby_signal, promotion) {
            Step::Recovering => {
                let is_elsewhere = elsewhere.get_or_insert_with(|| takeover::find_successor(cx, None)).is_some();
                recovering(is_elsewhere, cx.deadline().remaining(), time)
            }
            step => step,
        };
        log::debug!(
            "verdict on the demotion: {step:?}, from {:?}, standby.signal {has_standby_signal}, promotion {promotion:?}, \
             successor {elsewhere:?}",
            found.state
        );
        match step {
            Step::Done => return Ok(ExitCode::Success),
            Step::Gone | Step::RefuseAbsent(_) if cx.directory().is_being_rebuilt() => {
                return Ok(ExitCode::Success);
            }
            Step::Gone if deferred_start::is_pending(cx) => return Ok(ExitCode::Success),
            Step::Gone => return step_down_without_server(cx),
            Step::Restart(Manner::Fast) => return restart_as_standby(cx, found.session.as_ref()),
            Step::Restart(Manner::Force) => return restart_what_is_stuck(cx),
            Step::TerminateOrphans => {
                // They may be blocked on a disk. The stop that follows decides how long to tolerate that.
                let ended = shutdown::terminate_orphans(cx.instance(), cx.deadline().at_most(STALLED));
                ended?;
            }
            Step::StopSilent => {
                log::warn!("the server does not answer; stopping it");
                let time = cx.deadline().remaining().min(Duration::from_secs(10));
                let ended =
                    shutdown::stop(cx.instance(), budget(time), &[], &|| takeover::find_successor(cx, None).is_some());
                ended?;
            }
            Step::FinishShutdown => stopping::finish_shutdown(cx)?,
            Step::RefuseAbsent(what) => return Err(Failure::new(ExitCode::NotInstalled, what)),
            Step::Recovering | Step::Wait if pace.step(cx.deadline()) => {}
            Step::Recovering | Step::Wait => {
                return Err(out_of_time(&cx.request, "the server is still in recovery"));
            }
        }
    }
}

/// Whether the running server was ordered to promote, by the agent or by an administrator.
fn pending_promotion(cx: &Context) -> Promotion {
    promotion(
        cx.notes.load().origin.pending_promotion(),
        || progress::postmaster_identity(cx.instance()),
        || signal_file::has_promote_signal(cx.instance()),
    )
}

/// Withdraws the hold of a server that is down, and answers for it.
fn step_down_without_server(cx: &Context) -> Outcome {
    left_behind::terminate(cx.instance());
    slots::finish_withdrawing_hold(cx, slots::begin_withdrawing_hold(cx));
    if gone_counts_as_demoted(cx.notes.load().transition.stop_planned()) {
        log::info!("there is no server to demote; it is stopped");
        return Ok(ExitCode::Success);
    }
    Err(Failure::new(
        ExitCode::NotRunning,
        "there is no server to demote: it is stopped; the cluster will start it as a standby",
    ))
}

/// Shuts the primary down and starts it as a standby. The shutdown gets most of the time, but not all.
fn restart_as_standby(cx: &Context, session: Option<&Session>) -> Outcome {
    let time = cx.deadline().remaining() * 6 / 10;
    let close = session.map(|session| cx.peers().close_standbys(session, CLOSE).unwrap_or_default());
    let is_elsewhere = || takeover::find_successor(cx, close.as_deref()).is_some();
    let handed = session.map(|session| disqualifications::disqualified_but_streaming(cx, session)).unwrap_or_default();
    let senders = session.map(|session| stopping::outside_senders(cx, session)).unwrap_or_default();
    session.iter().for_each(|session| sync::upkeep::warn_of_waiters(cx, session));
    session.iter().for_each(|session| slots::name_own_slot(cx, session));
    let is_last = is_the_last_primary(cx);
    let withdrawing = begin_stepping_down(cx);
    archive::end_archiver(cx);
    let ending = stopping::end(cx, time, &senders, &is_elsewhere)?;
    // A clean shutdown waits until all receivers have everything (`WalSndDone` in walsender.c).
    cx.notes.change(|notes| notes.wal.note_handed_to(if ending == Ending::Fast { handed } else { Vec::new() }));
    let is_handed_over = is_last && ending == Ending::Fast;
    let launching = if is_handed_over { Launching::already_compared() } else { relaunch::as_noted(cx) };
    let has_all_wal = if is_handed_over { close.unwrap_or_default() } else { Vec::new() };
    start_after(cx, ending, launching, has_all_wal, withdrawing)
}

fn is_the_last_primary(cx: &Context) -> bool {
    let notes = cx.notes.load();
    is_the_clusters_primary(
        notes.origin.promoted_server(),
        || progress::postmaster_identity(cx.instance()),
        notes.published.timeline().is_some(),
        || cx.node.name().is_ok_and(|own| cx.is_the_only_primary(&own)),
    )
}

/// Forces down a server whose promotion or recovery hangs, or whose recovery is not worth waiting for, and restarts
/// it. If the same transition stops this node, the restart is skipped: it would only delay the next promotion.
fn restart_what_is_stuck(cx: &Context) -> Outcome {
    let withdrawing = begin_stepping_down(cx);
    cx.notes.change(|notes| notes.wal.note_handed_to(Vec::new()));
    log::warn!("stopping the server immediately: {}", progress::startup_in_words(cx.instance()));
    let ending = shutdown::stop_by_force(cx.instance(), budget(cx.deadline().remaining() * 6 / 10));
    let ending = ending?;
    // The planned stop publishes this node's final position.
    if cx.notes.load().transition.is_stop_planned() {
        slots::finish_withdrawing_hold(cx, withdrawing.hold);
        return step_down_without_server(cx);
    }
    start_after(cx, ending, relaunch::as_noted(cx), Vec::new(), withdrawing)
}

/// Starts withdrawing what was published. The tools run while the server stops and starts, so they add no downtime.
fn begin_stepping_down(cx: &Context) -> Withdrawing {
    Withdrawing { hold: slots::begin_withdrawing_hold(cx), published: publication::begin_withdrawing(cx) }
}

fn start_after(
    cx: &Context,
    ending: Ending,
    launching: Launching,
    has_all_wal: Vec<String>,
    mut withdrawing: Withdrawing,
) -> Outcome {
    if ending == Ending::Forced {
        log::warn!("demoted by force; the next election compares positions before promoting");
    }
    withdrawing.published.extend(archive::begin_handing_over(cx));
    let left = final_position::record_checkpoint(cx, ending);
    let stays_down = cx.notes.load().transition.is_stop_planned() && is_stopping_for_upgrade(cx.instance());
    let started = if stays_down { Ok(()) } else { deferred_start::start_or_defer(cx, ending, launching, has_all_wal) };
    final_position::finish_publishing(cx, left);
    publication::finish_withdrawing(cx, withdrawing.published);
    slots::finish_withdrawing_hold(cx, withdrawing.hold);
    started.map(|()| ExitCode::Success)
}
