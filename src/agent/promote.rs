//! `promote`: the last guard of the election, then the promotion itself.

use std::time::{Duration, Instant};

use super::context::{Context, Outcome, out_of_time};
use super::steps::clients::{listing, waking};
use super::steps::election::{confirmation, poll};
use super::steps::primary::promotion::{self, Attempt};
use super::steps::primary::{origin, resumption, second_promotion};
use super::steps::server::relaunch::{self, Launching};
use super::steps::server::takeover::{self, Check};
use super::steps::server::{overrides, startup};
use crate::instance::process::progress;
use crate::instance::server::observe;
use crate::instance::{Session, Watch};
use crate::policy::election::origin::Origin;
use crate::policy::lifecycle::progress::STALLED;
use crate::policy::lifecycle::promote::{Step, next};
use crate::policy::lifecycle::start::{self, RECOVERY};
use crate::sys::Pace;
use crate::types::{ExitCode, Failure, NodeName, State};

/// How often to check whether a server that accepts no connections has replayed its WAL.
const BETWEEN_LOOKS: Duration = Duration::from_secs(1);

/// What became of a server that is not a standby yet.
#[derive(Debug, PartialEq, Eq)]
enum Recovery {
    GoesOn,
    /// The next pass of the loop starts it again.
    StoppedForRestart,
}

/// A last primary that has stayed down for its unlogged tables is started as a primary, if the election allows that.
/// Any other instance is promoted.
pub fn run(cx: &Context) -> Outcome {
    let has_resumed = resumption::resume(cx).inspect_err(|_| poll::stop_waiting_for_new_votes(cx))?;
    if has_resumed { Ok(ExitCode::Success) } else { start_and_promote(cx) }
}

/// Makes this standby the primary. Starts the server if it is down and waits for its recovery, then has the
/// election confirmed and promotes. A stuck server fails the action early if another node can take over.
/// An existing primary is accepted only if the agent promoted it.
fn start_and_promote(cx: &Context) -> Outcome {
    cx.notes.change(|notes| notes.transition.cancel_deferred_start());
    let mut launched = relaunch::as_noted(cx);
    let mut pace = Pace::up_to(Duration::from_millis(25));
    // A restart ends the watch on the startup process. The election outlasts it, since the server keeps its WAL.
    let mut watch = None;
    let mut stand_ins = None;
    let mut elected = None;
    let mut next_look = Instant::now() + RECOVERY;
    let mut answered = Instant::now();
    loop {
        let found = observe::observe(cx.instance(), cx.deadline().at_most(Duration::from_secs(2)));
        takeover::fail_if_unresponsive(cx, &found.state, &mut answered, Check::Nothing)?;
        let mut step = next(&found.state);
        log::debug!("verdict of promote: {step:?}, from {:?}", found.state);

        // An ordinary recovery is over by now, so this server may never accept connections.
        if found.state == State::Starting && Instant::now() >= next_look {
            next_look = Instant::now() + BETWEEN_LOOKS;
            let was_stopped = relaunch::leave_foreign_timeline(cx, &mut launched)?;
            if was_stopped {
                watch = None;
                continue;
            }
            // A standby may need a snapshot that only a primary can give it (`STANDBY_SNAPSHOT_PENDING`).
            if cx.positions().is_replayed_but_closed() {
                log::warn!("the server has replayed its WAL but accepts no connections yet; promoting it anyway");
                step = Step::Elect;
            }
        }

        let session = found.session.as_ref();
        let waits_for = match step {
            Step::Done => return settle_existing_primary(cx, session),
            Step::Elect => match promotion::promote_standby(cx, session, &mut launched, &mut elected) {
                Ok(Attempt::Promoted) => {
                    waking::begin(cx);
                    listing::after_promotion(cx);
                    return Ok(ExitCode::Success);
                }
                Ok(Attempt::StoppedForRestart) => {
                    watch = None;
                    answered = Instant::now();
                    continue;
                }
                Err(failure) => {
                    poll::stop_waiting_for_new_votes(cx);
                    return Err(failure);
                }
            },
            Step::Start(step) => {
                if step == start::Step::Launch {
                    relaunch::begin_without_primary(cx, &mut launched);
                }
                startup::take_step(cx, step, Check::Nothing, &mut launched)?
            }
        };

        let startup = watch.get_or_insert_with(|| progress::watch_startup(cx.instance()));
        let recovery = unblock_recovery(cx, startup, &mut launched, &mut stand_ins, &waits_for)?;
        if recovery == Recovery::StoppedForRestart {
            watch = None;
            continue;
        }
        let has_time = pace.step(cx.deadline());
        if !has_time {
            return Err(out_of_time(&cx.request, &waits_for));
        }
    }
}

/// Deals with a recovery that makes no progress. Nobody takes writes meanwhile, so the action's timeout is too long
/// to wait for.
fn unblock_recovery(
    cx: &Context,
    startup: &mut Watch,
    launched: &mut Launching,
    stand_ins: &mut Option<Vec<NodeName>>,
    waits_for: &str,
) -> Result<Recovery, Failure> {
    if startup.idle_for() < STALLED {
        return Ok(Recovery::GoesOn);
    }
    if overrides::waits_for_archive(cx) {
        relaunch::warn_of_unchecked_archive();
        return relaunch::stop_for_relaunch(cx, launched).map(|()| Recovery::StoppedForRestart);
    }
    // Without a primary no node's WAL grows, so the votes are read only once.
    let stand_ins = stand_ins.get_or_insert_with(|| confirmation::stand_ins_by_votes(cx));
    promotion::yield_if_stuck(cx, startup.idle_for(), stand_ins, waits_for)?;
    Ok(Recovery::GoesOn)
}

/// Succeeds if an earlier action requested the promotion. Fails for a manual one, which bypassed the election.
fn settle_existing_primary(cx: &Context, session: Option<&Session>) -> Outcome {
    if !cx.request.in_cluster() {
        return Ok(ExitCode::Success);
    }
    // A primary that refuses the agent's login cannot be asked for its timeline.
    if let Some(session) = session {
        let origin = origin::settle(cx, session, cx.deadline())?;
        log::debug!("verdict on who promoted the running primary: {origin:?}");
        match origin {
            Origin::Ours => {}
            Origin::ByHand => return Err(Failure::generic(origin::by_hand_in_words(cx))),
        }
    }
    // The standbys have voted as for any promotion. Their WAL goes on growing, so no later election may count that.
    second_promotion::discard_votes(cx);
    Ok(ExitCode::Success)
}
