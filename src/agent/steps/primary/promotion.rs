//! Promoting a running standby: confirming the election, requesting the promotion, and waiting for the server.

use std::fmt::Display;
use std::time::{Duration, Instant};

use super::notes::PromotionNote;
use crate::agent::context::{Context, out_of_time};
use crate::agent::event::Event;
use crate::agent::steps::election::confirmation::{self, Confirmation, Elected};
use crate::agent::steps::election::poll;
use crate::agent::steps::election::reservation::{self, Reserved};
use crate::agent::steps::server::overrides;
use crate::agent::steps::server::recovery::{self, HELD_UP};
use crate::agent::steps::server::relaunch::{self, Launching};
use crate::agent::steps::slots::{keep_size, senders};
use crate::instance::archive;
use crate::instance::files::{data_directory, volume};
use crate::instance::process::{processes, progress};
use crate::instance::server::{loaded, replay, standbys};
use crate::instance::{Sending, Session};
use crate::policy::lifecycle::progress::STALLED;
use crate::policy::lifecycle::promote::{CLIENTS_FIRST, Followers, Prospect, Step, next, prospect, waits_for_receiver};
use crate::policy::lifecycle::raised::Lower;
use crate::survey::node::ONE_LOOK;
use crate::sys::{Pace, now};
use crate::types::ReasonKind;
use crate::types::{Failure, NodeName, Position, SenderState, Timeline, start_option};

/// How long a postmaster may take to exit after its startup process has.
const EXITING: Duration = Duration::from_secs(3);

/// How an attempt to promote the server has ended, unless it has failed.
#[derive(Debug)]
pub enum Attempt {
    /// The server takes writes.
    Promoted,
    /// The server was stopped. It must be started with the new options, and the attempt repeated.
    StoppedForRestart,
}

/// Like `Attempt`, while the server still runs.
#[derive(Debug)]
enum Promotion {
    Done,
    RestartFirst(Obstacle),
}

/// Why the server cannot be promoted without a restart.
#[derive(Debug)]
enum Obstacle {
    /// The server would discard WAL beyond its recovery target, or WAL that only its archive has.
    GivesUpWal,
    /// The server has to be restarted for commits to wait for standbys.
    CommitsWouldNotWait,
    /// The agent has not started the server, so it runs `restore_command` itself. It waits for that, or has exited.
    UncheckedArchive,
    /// The server waits for its WAL receiver, which does not exit.
    ReceiverHangs,
    /// The server is on this timeline, but its recovery targets an abandoned one.
    TargetsAbandoned(Timeline),
    /// Replay has reached a change of the primary's settings, and cannot continue with this server's lower values.
    LowerSettings(Vec<Lower>),
}

/// Promotes the standby, or stops it if it must be restarted with other options first. `elected` carries the result
/// of the election from one attempt to the next.
pub fn promote_standby(
    cx: &Context,
    session: Option<&Session>,
    launched: &mut Launching,
    elected: &mut Option<Elected>,
) -> Result<Attempt, Failure> {
    let obstacle = match obstacle_to_replay(cx, session) {
        Some(obstacle) => obstacle,
        None => match elect_and_promote(cx, session, elected)? {
            Promotion::Done => return Ok(Attempt::Promoted),
            Promotion::RestartFirst(obstacle) => obstacle,
        },
    };
    log::debug!("the promotion needs a restart first: {obstacle:?}");
    match obstacle {
        Obstacle::GivesUpWal | Obstacle::CommitsWouldNotWait => relaunch::stop_for_relaunch(cx, launched)?,
        Obstacle::UncheckedArchive => {
            relaunch::warn_of_unchecked_archive();
            relaunch::stop_for_relaunch(cx, launched)?;
        }
        Obstacle::ReceiverHangs => relaunch::leave_upstream(cx, launched)?,
        Obstacle::TargetsAbandoned(own) => relaunch::keep_to(cx, launched, own)?,
        Obstacle::LowerSettings(lower) => relaunch::raise(cx, launched, lower)?,
    }
    // If this action runs out of time, the next one need not find the obstacle again.
    relaunch::note_relaunch(cx, launched);
    Ok(Attempt::StoppedForRestart)
}

/// What keeps the server from replaying all the WAL within its reach. It is looked for before the election, which
/// must count that WAL.
fn obstacle_to_replay(cx: &Context, session: Option<&Session>) -> Option<Obstacle> {
    let lower = lower_settings(cx, session);
    if !lower.is_empty() {
        return Some(Obstacle::LowerSettings(lower));
    }
    if let Some(target) = replay::target_in_effect(cx.instance(), session, cx.deadline().at_most(ONE_LOOK)) {
        log::warn!(
            "the server was started with {target}, where a promotion would end recovery and discard all later WAL; \
             restarting it without that target"
        );
        return Some(Obstacle::GivesUpWal);
    }
    if let Some(own) = position_behind_unused_archive(cx, session) {
        log::warn!(
            "the server was started without its archive, which has WAL beyond {own}; restarting it with the archive"
        );
        return Some(Obstacle::GivesUpWal);
    }
    None
}

/// The server's position, if it was started without its archive, and the archive has more WAL.
fn position_behind_unused_archive(cx: &Context, session: Option<&Session>) -> Option<Position> {
    let session = session?;
    // A restart would not take back what `start_opts` says.
    let is_wanted = start_option(&cx.request.parameters.start_opts, "restore_command").is_some();
    if is_wanted || !overrides::runs_without_archive(cx) {
        return None;
    }
    let own = cx.positions().current_position(session)?;
    if archive::has_more_in_archive(cx.instance(), own, cx.deadline()) { Some(own) } else { None }
}

/// The settings that made this server pause replay. It would shut down if asked to promote.
fn lower_settings(cx: &Context, session: Option<&Session>) -> Vec<Lower> {
    loaded::pausing(cx.instance(), session, cx.deadline().at_most(ONE_LOOK))
}

fn elect_and_promote(
    cx: &Context,
    session: Option<&Session>,
    elected: &mut Option<Elected>,
) -> Result<Promotion, Failure> {
    // Before the confirmation, so that a refusal for lack of space uses up neither the votes nor a timeline ID.
    await_free_space(cx)?;

    if !cx.request.in_cluster() {
        log::warn!("promoting without an election: Pacemaker does not run this resource as a promotable clone");
        return promote_server(cx, session, &[], None);
    }
    match confirmation::confirm(cx, session, elected)? {
        Confirmation::Confirmed { stand_ins, reserved } => promote_server(cx, session, &stand_ins, Some(&reserved)),
        Confirmation::RestartFirst => Ok(Promotion::RestartFirst(Obstacle::CommitsWouldNotWait)),
    }
}

/// Requests the promotion, and waits until the server takes writes. Without an election nothing is `reserved`.
fn promote_server(
    cx: &Context,
    session: Option<&Session>,
    stand_ins: &[NodeName],
    reserved: Option<&Reserved>,
) -> Result<Promotion, Failure> {
    if let Some(session) = session {
        // Only now is the server's timeline certain: the election may have fetched WAL from another node.
        if let Some(own) = relaunch::targets_abandoned(cx, session) {
            return Ok(Promotion::RestartFirst(Obstacle::TargetsAbandoned(own)));
        }
        // The checkpoint after the promotion removes WAL that the other nodes may still need.
        keep_size::ensure(cx, session);
        senders::end_all_dead(cx, session);
    }

    // Noted before the request: however this action ends, a demotion has to know about it.
    note_request_to_promote(cx);
    if let Some(session) = session {
        resume_replay_on_version_12(cx, session);
    }
    // A promotion begun by an earlier, interrupted action may complete right now. Then this request fails, and only
    // the server's own answer counts.
    let runs_command_itself = processes::runs_restore_command_itself(cx.instance());
    let requested = processes::promote(cx.instance(), cx.deadline());
    let promotion = unblock_until_promoted(cx, session, requested, stand_ins, runs_command_itself)?;
    if let Promotion::RestartFirst(obstacle) = promotion {
        return Ok(Promotion::RestartFirst(obstacle));
    }

    // The server takes writes, so nothing below may fail the action.
    if let Some(reserved) = reserved {
        reservation::reserve_what_was_taken(cx, session, reserved);
        reservation::announce_what_is_not_noted(cx, reserved);
    }
    cx.notes.change(|notes| {
        notes.forget_on(Event::Promoted);
        notes.history.promoted_at_ms = now_ms();
    });
    log::info!("promoted, the server accepts writes");
    Ok(Promotion::Done)
}

/// PostgreSQL 12 does not promote while its replay is paused. Later versions resume it by themselves.
fn resume_replay_on_version_12(cx: &Context, session: &Session) {
    if data_directory::major_version(cx.instance()) != Some(12) {
        return;
    }
    if let Err(error) = replay::resume(session, cx.deadline().at_most(ONE_LOOK)) {
        log::warn!("cannot resume replay: {error}");
    }
}

/// Notes that the cluster promoted this server, and, for a demotion, that the promotion may still complete.
fn note_request_to_promote(cx: &Context) {
    let server = progress::postmaster_identity(cx.instance());
    cx.notes.change(|notes| {
        notes.origin.promotion = server.map(|postmaster| PromotionNote { postmaster, hangs: false });
        notes.origin.promoted_server = server;
        notes.history.promoted_at_ms = now_ms();
        notes.origin.by_hand = false;
    });
}

fn note_that_it_hangs(cx: &Context) {
    let server = progress::postmaster_identity(cx.instance());
    cx.notes.change(|notes| {
        notes.origin.promotion = server.map(|postmaster| PromotionNote { postmaster, hangs: true });
    });
}

/// Fails if the server makes no progress, and either another node has as much WAL or a restart would help. Such a
/// candidate is no better than a lost one. In the first case the scores are changed in favour of the other node.
pub fn yield_if_stuck(cx: &Context, idle: Duration, stand_ins: &[NodeName], waits_for: &str) -> Result<(), Failure> {
    // This runs every few milliseconds of every promotion, so the processes are examined only after a stall.
    let suspended = if idle < STALLED { None } else { progress::suspended_follower(cx.instance()) };
    let verdict = prospect(idle, stand_ins, suspended.is_some());
    let stand_in = match verdict {
        Prospect::Waits => return Ok(()),
        Prospect::Yields(other) => Some(other),
        Prospect::Restarts => None,
    };
    log::debug!("verdict on a stalled server: {verdict:?}, from {idle:?} idle, {stand_ins:?}, suspended {suspended:?}");
    note_that_it_hangs(cx);
    let seconds = idle.as_secs();
    let who = progress::startup_in_words(cx.instance());
    let Some(other) = stand_in else {
        let (pid, title) = suspended.unwrap_or_default();
        return Err(Failure::generic(format!(
            "{waits_for}, and has made no progress for {seconds} s: process {pid} ({title}) is suspended by a signal \
             or a debugger; the server needs a restart, which loses no data"
        )));
    };
    // By the present scores, Pacemaker would pick this node again.
    if let Err(failure) = poll::yield_to(cx, other) {
        log::warn!("cannot change the promotion scores in favour of {other}: {failure}");
    }
    Err(Failure::generic(format!(
        "{waits_for}; its startup process ({who}) has made no progress for {seconds} s, and {other} has as much WAL: \
         {other} is to be promoted; check the server log and the disk on this node"
    )))
}

/// Waits for free space. A server without space for its new timeline exits, and after a few such attempts Pacemaker
/// would give up on this node, which may have the most WAL.
fn await_free_space(cx: &Context) -> Result<(), Failure> {
    let mut pace = Pace::up_to(Duration::from_millis(500));
    let time_limit = confirmation::before_promotion(cx);
    let mut reported = false;
    while let Some(lack) = volume::lack_of_space_to_promote(cx.instance(), cx.deadline()) {
        let has_time = pace.step(time_limit);
        if !has_time {
            return Err(Failure::generic(lack).with_kind(ReasonKind::VolumeFull));
        }
        if !reported {
            log::warn!("waiting for free space: {lack}");
            reported = true;
        }
    }
    Ok(())
}

/// Waits until the server has left recovery, or needs a restart to do so. An open connection survives the
/// promotion. Terminates clients that block the replay.
fn unblock_until_promoted(
    cx: &Context,
    session: Option<&Session>,
    requested: Result<(), Failure>,
    stand_ins: &[NodeName],
    runs_command_itself: bool,
) -> Result<Promotion, Failure> {
    const WAITS_FOR: &str = "the server was asked to promote but is still in recovery";
    let mut pace = Pace::up_to(Duration::from_millis(8));
    let mut watch = progress::watch_startup(cx.instance());
    let requested_at = Instant::now();
    let mut looked_for_clients = Instant::now();
    loop {
        match is_promoted(cx, session) {
            Ok(true) => return Ok(Promotion::Done),
            Ok(false) => {}
            Err(_) if has_exited(cx) && overrides::depends_on_archive(cx, runs_command_itself) => {
                return Ok(Promotion::RestartFirst(Obstacle::UncheckedArchive));
            }
            Err(failure) => return Err(failure),
        }
        if let Err(failure) = &requested {
            return Err(failure.clone());
        }

        // PostgreSQL replays all its WAL before it leaves recovery, and a change of settings may be part of that.
        if session.is_some() && watch.idle_for() >= HELD_UP {
            let lower = lower_settings(cx, session);
            if !lower.is_empty() {
                return Ok(Promotion::RestartFirst(Obstacle::LowerSettings(lower)));
            }
        }
        recovery::terminate_blocking_clients(cx, session, watch.idle_for(), &mut looked_for_clients);

        if runs_command_itself && requested_at.elapsed() >= HELD_UP && overrides::waits_for_archive(cx) {
            return Ok(Promotion::RestartFirst(Obstacle::UncheckedArchive));
        }
        // One reading for both verdicts, which fall due at the same moment. Without a name server every standby is held
        // up alike, so yielding to another would not help.
        let idle = watch.idle_for();
        if is_held_by_receiver(cx, idle) {
            log::warn!(
                "the server was asked to promote but waits for its WAL receiver, which does not exit: it may be \
                 resolving the host in primary_conninfo while no name server answers; restarting the server without \
                 an upstream"
            );
            return Ok(Promotion::RestartFirst(Obstacle::ReceiverHangs));
        }
        yield_if_stuck(cx, idle, stand_ins, WAITS_FOR)?;

        let has_time = pace.step(cx.deadline());
        if !has_time {
            return Err(out_of_time(&cx.request, &format!("{WAITS_FOR}, probably replaying")));
        }
    }
}

fn is_held_by_receiver(cx: &Context, idle: Duration) -> bool {
    waits_for_receiver(idle, || Followers {
        streams: progress::streams_by_title(cx.instance()),
        is_suspended: progress::suspended_follower(cx.instance()).is_some(),
    })
}

/// Fails if the server is lost, or the connection to it.
fn is_promoted(cx: &Context, session: Option<&Session>) -> Result<bool, Failure> {
    let failed = |why: &dyn Display| Failure::generic(format!("the server failed during its promotion: {why}"));
    match session {
        Some(session) => session.is_in_recovery(cx.deadline()).map(|it| !it).map_err(|error| failed(&error)),
        None if !processes::is_running(cx.instance()) => Err(failed(&"it has exited")),
        None => Ok(next(&cx.node.state()) == Step::Done),
    }
}

/// A server's clients lose their connections a moment before it is gone.
fn has_exited(cx: &Context) -> bool {
    let (mut pace, time_limit) = (Pace::up_to(Duration::from_millis(20)), cx.deadline().at_most(EXITING));
    while processes::is_running(cx.instance()) {
        if !pace.step(time_limit) {
            return false;
        }
    }
    true
}

/// Holds back the first monitor, which Pacemaker runs beside the start of the address. Its calls of Pacemaker's tools
/// would take the processors from that, and from the standby that commits wait for.
pub fn let_clients_go_first(cx: &Context, session: &Session) {
    let since = cx.notes.load().history.promoted_at_ms.and_then(|promoted| now_ms()?.checked_sub(promoted));
    let Some(left) = since.and_then(|ms| CLIENTS_FIRST.checked_sub(Duration::from_millis(ms))) else { return };
    let (mut pace, time_limit) = (Pace::up_to(Duration::from_millis(25)), cx.deadline().at_most(left));
    let has_no_stream = |sending: Sending| sending.receivers.iter().all(|it| it.state != SenderState::Streaming);
    while standbys::sending(session, cx.deadline()).is_ok_and(has_no_stream) && pace.step(time_limit) {}
}

pub(super) fn now_ms() -> Option<u64> {
    now().as_millis().try_into().ok()
}
