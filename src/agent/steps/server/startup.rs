//! Bringing the instance up: for `start`, and within `demote`, `promote` and `monitor`. With two exceptions, which use
//! [`launch_primary`], it becomes a standby.

use std::process::ExitStatus;
use std::time::{Duration, Instant};

use super::relaunch::{self, Launching};
use super::takeover::{self, Check};
use super::{overrides, recovery, stopping, unlogged};
use crate::agent::context::{Context, out_of_time};
use crate::agent::event::Event;
use crate::agent::steps::change::configuration;
use crate::agent::steps::rejoin::entry::Preparation;
use crate::agent::steps::{archive, checks, rejoin, restored, sync};
use crate::instance::ControlData;
use crate::instance::files::{control, data_directory, signal_file};
use crate::instance::process::{launch, progress, shutdown};
use crate::instance::server::{loaded, observe};
use crate::instance::wal::{first_segment, history_files};
use crate::instance::{Session, restore, upgrade};
use crate::policy::lifecycle::progress::STALLED;
use crate::policy::lifecycle::start::{self, AfterExit, Recovery, Step, after_exit, is_left_to_itself};
use crate::survey::node::ONE_LOOK;
use crate::sys::Pace;
use crate::types::ReasonKind;
use crate::types::{ExitCode, Failure, State};

/// Takes the steps of [`start::next`] until the instance is a standby that answers, or is about to become one: a
/// rewind or clone may outlast this action.
pub fn become_standby(cx: &Context, check: Check) -> Result<(), Failure> {
    launch_standby(cx, check, relaunch::as_noted(cx))
}

/// Like [`become_standby`], with the given launch options.
pub fn launch_standby(cx: &Context, check: Check, mut launched: Launching) -> Result<(), Failure> {
    cx.notes.change(|notes| (notes.transition.departure, notes.transition.deferred_start) = (None, None));
    defer_to_restore_or_upgrade(cx)?;
    launched.stays_standby = true;
    let mut pace = Pace::up_to(Duration::from_millis(10));
    let begin = Instant::now();
    let time = cx.deadline().remaining();
    let (mut recovery, mut answered) = (None, begin);
    let mut hot_standby_asked = check == Check::Nothing;
    loop {
        let found = observe::observe(cx.instance(), cx.deadline().at_most(ONE_LOOK));
        let step = start::next(&found.state);
        log::debug!("verdict on the start: {step:?}, from {:?}", found.state);
        let is_down = matches!(step, Step::Launch | Step::RefuseAbsent(_));
        if is_down && launched.server.is_none() && !launched.is_compared {
            takeover::await_volumes(cx, check)?;
            refuse_recovery_signal(cx, check)?;
            match rejoin::entry::prepare(cx)? {
                Preparation::UnderWay => return Ok(()),
                Preparation::Launch(overrides) => launched.overrides = launched.overrides.or(overrides),
            }
            restored::note_if_by_hand(cx)?;
            // An empty directory may have been filled.
            if matches!(step, Step::RefuseAbsent(_)) && data_directory::missing(cx.instance()).is_none() {
                continue;
            }
        }
        if step == Step::Done {
            return finish_launch(cx, check, &launched, found.session.as_ref());
        }
        let waits_for = take_step(cx, step, check, &mut launched)?;
        if launched.may_await_election && unlogged::is_waiting(cx) {
            return Ok(());
        }
        takeover::fail_if_unresponsive(cx, &found.state, &mut answered, check)?;
        if !hot_standby_asked && launched.server.is_some() && begin.elapsed() > ONE_LOOK {
            hot_standby_asked = true;
            checks::stop_if_not_hot_standby(cx)?;
        }
        if found.state == State::Starting {
            let (since, watch) =
                recovery.get_or_insert_with(|| (Instant::now(), progress::watch_recovery(cx.instance())));
            if relaunch::leave_foreign_timeline(cx, &mut launched)? {
                recovery = None;
                continue;
            }
            let fetches = progress::fetches_for(cx.instance()).is_some();
            let recovery = Recovery { waited: since.elapsed(), idle: watch.idle_for(), fetches };
            if launched.returns_at_once || is_left_to_itself(recovery, time, cx.deadline().remaining()) {
                launched.server.iter().for_each(|_| configuration::note_started(cx));
                recovery::note_recovery(cx);
                log::debug!("verdict on the recovery: left to itself, from {recovery:?}");
                log::info!(
                    "recovery continues in the background, tracked by monitor; the instance joins when it is done"
                );
                return Ok(());
            }
        }
        if !pace.step(cx.deadline()) {
            return Err(out_of_time(&cx.request, &waits_for));
        }
    }
}

fn finish_launch(cx: &Context, check: Check, launched: &Launching, session: Option<&Session>) -> Result<(), Failure> {
    launched.server.iter().for_each(|_| configuration::note_started(cx));
    rejoin::marker::forget_rejoin(cx);
    cx.notes.forget_on(Event::Recovered);
    let as_configured = launched.server.is_some() && launched.overrides.is_none() && !launched.without_upstream;
    let unchecked = check == Check::Configuration && as_configured;
    if unchecked { checks::stop_if_misconfigured(cx, session) } else { Ok(()) }
}

fn defer_to_restore_or_upgrade(cx: &Context) -> Result<(), Failure> {
    if restore::is_unfinished(cx.instance()) {
        let failure = Failure::generic("a restore is unfinished here; run pgbaton restore --cancel");
        return Err(failure.with_kind(ReasonKind::UnfinishedRestore));
    }
    Ok(upgrade::aside::before_start(cx.instance())?)
}

/// Refuses a backup restored with `recovery.signal`: it would become a standby instead of reaching its recovery
/// target, which is an administrator's decision. For a server that was just running, the file is only a leftover.
fn refuse_recovery_signal(cx: &Context, check: Check) -> Result<(), Failure> {
    if check == Check::Nothing || !signal_file::has_recovery_signal(cx.instance()) {
        return Ok(());
    }
    let data = cx.instance().data_directory().display();
    Err(Failure::generic(format!(
        "{data} has a recovery.signal, like a restored backup: either finish the restore without the \
         cluster (pg_ctl \
         start, wait until it accepts writes, pg_ctl stop), or remove {data}/recovery.signal to start it \
         as a standby"
    )))
}

/// Takes one step and returns what is being waited for next.
pub fn take_step(cx: &Context, step: Step, check: Check, launched: &mut Launching) -> Result<String, Failure> {
    match step {
        Step::Done => Ok(String::new()),
        Step::Wait(what) => Ok(what),
        Step::RefuseAbsent(what) => {
            rejoin::entry::refuse_half_made(cx)?;
            Err(Failure::new(ExitCode::NotInstalled, what))
        }
        Step::RefusePrimary => Err(Failure::generic(
            "the instance already runs as a primary, and start only makes standbys; stop it, then let the \
             cluster start it",
        )),
        Step::TerminateOrphans => {
            shutdown::terminate_orphans(cx.instance(), cx.deadline())?;
            Ok("terminating the processes of a dead postmaster".to_owned())
        }
        Step::FinishShutdown => stopping::finish_shutdown(cx).map(|()| "the server was shutting down".to_owned()),
        Step::Launch => launch_once(cx, check, launched),
    }
}

/// Launches the server. If it exits, this action relaunches it only with different options; otherwise the server's
/// own output is the exit reason.
fn launch_once(cx: &Context, check: Check, launched: &mut Launching) -> Result<String, Failure> {
    let waiting = Ok("the server was started and has not answered yet".to_owned());
    if let Some(server) = &mut launched.server {
        let Some(status) = server.ended() else { return waiting };
        let words = launch::last_words(cx.instance(), server);
        launch_otherwise(cx, launched, status, &words)?;
    }
    if check == Check::Configuration {
        checks::refuse_bad_environment(cx)?;
    }
    rejoin::entry::refuse_half_made(cx)?;
    // This action may have filled the directory since it began.
    upgrade::aside::before_start(cx.instance())?;
    refuse_without_wal(cx)?;
    // A primary loses the archive status of its WAL only in a power failure.
    let was_primary = check == Check::Configuration && !signal_file::has_standby_signal(cx.instance());
    takeover::write_standby_signal(cx, check)?;
    let begin = Instant::now();
    let control = control::read(cx.instance(), cx.deadline());
    let control = control.map_err(|why| log::warn!("{why}; starting the server without checking its WAL")).ok();
    if launched.may_await_election && control.as_ref().is_some_and(|control| unlogged::wait_at_start(cx, control)) {
        return waiting;
    }
    launched.may_await_election = false;
    prepare_files(cx, control.as_ref(), was_primary).map_err(|failure| match begin.elapsed() >= STALLED {
        true => takeover::fail_for_another(cx, check, &failure.to_string()).err().unwrap_or(failure),
        false => failure,
    })?;
    if launched.server.is_none() {
        configuration::prepare_launch(cx);
    }
    if launched.stays_standby {
        sync::candidate::prepare_launch(cx);
    }
    // The new server shows what the files have, from which a rewind or a clone has removed `primary_slot_name`.
    cx.notes.change(|notes| notes.slots.forget_slot_name());
    let log = cx.instance().log_file().display();
    log::info!("starting the server as a standby; its output until the logging collector runs goes to {log}");
    let server = launch::spawn(cx.instance(), &launched.options(cx));
    launched.server = Some(server?);
    waiting
}

/// A hard error: Pacemaker would retry any other up to `migration-threshold` times, and an election waits for each start.
fn refuse_without_wal(cx: &Context) -> Result<(), Failure> {
    let Some(wal) = data_directory::missing_wal(cx.instance()) else { return Ok(()) };
    let why = format!(
        "{} is missing, or its volume is not mounted; if it is lost, clone the instance with 'pgbaton reinit NODE'",
        wal.display()
    );
    Err(Failure::new(ExitCode::NotInstalled, why).with_kind(ReasonKind::Incomplete))
}

fn prepare_files(cx: &Context, control: Option<&ControlData>, was_primary: bool) -> Result<(), Failure> {
    launch::remove_stale_pid_file(cx.instance(), cx.deadline())?;
    if let Some(control) = control {
        clear_way_for_recovery(cx, control)?;
    }
    archive::set_aside(cx, was_primary)
}

/// Chooses other options for a server that exited, or fails if none would help.
fn launch_otherwise(cx: &Context, launched: &mut Launching, status: ExitStatus, words: &str) -> Result<(), Failure> {
    let lower = loaded::configured_lower(cx.instance(), cx.deadline().at_most(ONE_LOOK));
    let verdict = after_exit(&lower, &launched.raised, launched.again);
    log::debug!("verdict on a server that has exited: {verdict:?}, from {lower:?}, raised {:?}", launched.raised);
    let again = match verdict {
        AfterExit::Raise => {
            launched.note_raised(lower);
            return Ok(());
        }
        AfterExit::SecondTry => overrides::overrides_after_exit(cx, launched.overrides, words),
        AfterExit::Fail => None,
    };
    if again.is_none() && configuration::fall_back(cx, words) {
        return Ok(());
    }
    let log = cx.instance().log_file().display();
    let ended = || Failure::generic(format!("{words}; the server exited during startup ({status}); see {log}"));
    (launched.overrides, launched.again) = (again.ok_or_else(ended)?, true);
    Ok(())
}

/// Removes from `pg_wal` what would keep the server from starting or lead it to the wrong timeline.
fn clear_way_for_recovery(cx: &Context, control: &ControlData) -> Result<(), Failure> {
    let misleading = history_files::remove_misleading_histories(cx.instance(), control, cx.deadline());
    let misleading = misleading.map_err(|e| {
        Failure::generic(format!("cannot remove the history files of timelines foreign to this instance: {e}"))
    })?;
    for path in misleading {
        log::warn!(
            "removed {}: that timeline is foreign to this instance, and the server would target it",
            path.display()
        );
    }
    set_first_segment_aside(cx, control);
    Ok(())
}

/// Sets aside the incomplete first segment of a timeline. If the check fails, the server is started anyway.
fn set_first_segment_aside(cx: &Context, control: &ControlData) {
    match first_segment::set_first_segment_aside(cx.instance(), control, cx.deadline().at_most(ONE_LOOK)) {
        Ok(None) => {}
        Ok(Some(aside)) => log::warn!(
            "the server went down while receiving the first segment of a timeline and would not start from it; \
             the incomplete segment is set aside as {} and will be fetched again",
            aside.display()
        ),
        Err(why) => {
            log::warn!("cannot check whether the first segment of a timeline is incomplete: {why}")
        }
    }
}

/// Starts a server that has no `standby.signal`. Waits until it answers, or returns its last words.
pub fn launch_primary(cx: &Context) -> Result<Option<String>, Failure> {
    launch::remove_stale_pid_file(cx.instance(), cx.deadline())?;
    log::info!("starting the server again as the primary");
    let mut server = launch::spawn(cx.instance(), &[])?;
    let time_limit = cx.deadline().at_most(cx.deadline().remaining().saturating_sub(ONE_LOOK));
    let mut pace = Pace::up_to(Duration::from_millis(25));
    while !matches!(cx.node.state(), State::Running(_) | State::Restricted { .. }) {
        if server.ended().is_some() {
            return Ok(Some(launch::last_words(cx.instance(), &server)));
        }
        if !pace.step(time_limit) {
            return Err(out_of_time(&cx.request, "the server is still starting"));
        }
    }
    Ok(None)
}
