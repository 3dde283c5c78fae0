//! Stopping the server in the gentlest way that the time allows.

use std::time::{Duration, Instant};

use nix::sys::signal::Signal;

use super::outsiders::Outsiders;
use super::procfs::{is_gone, is_suspended, receiver_in, title};
use super::scanner::Processes;
use super::{connections, left_behind, processes, progress};
use crate::instance::files::{control, signal_file};
use crate::instance::{Instance, address};
use crate::policy::lifecycle::progress::STALLED;
use crate::policy::lifecycle::stop::{Budget, Stall, after_giving_up, gives_up};
use crate::policy::slots::senders::{Death, death};
use crate::sys::{Deadline, Pace};

/// Between two looks for WAL senders that are cut off. Most shutdowns are over before the first.
const BETWEEN_LOOKS: Duration = Duration::from_millis(500);

/// A WAL sender that decodes WAL for a logical replication client.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Decoding {
    /// Its id.
    pub pid: i32,
    /// It has sent nearly all WAL.
    pub is_near: bool,
}

/// The WAL senders that may delay a shutdown only briefly.
#[derive(Clone, Debug, Default)]
pub struct Senders {
    /// Those of logical replication clients.
    pub decoding: Vec<Decoding>,
    /// Those whose receivers are not nodes of the cluster.
    pub outside: Vec<i32>,
}

/// How the server ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Ending {
    /// By a fast shutdown.
    Fast,
    /// By a fast shutdown that was cut short after its checkpoint was on disk. Some standbys may not have received the
    /// checkpoint.
    CutShort,
    /// By an immediate shutdown or by SIGKILL: its next start recovers from the WAL.
    Forced,
}

/// What became of a fast shutdown.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Fast {
    Ended,
    /// It made no progress, and nothing depends on it.
    GivenUp,
    NotInTime,
}

/// Server processes survived SIGKILL.
#[derive(Debug, thiserror::Error)]
#[error("server processes {0:?} of {1} survive SIGKILL; they are probably waiting for the disk")]
pub struct EndError(Vec<i32>, String);

/// Stops the server within the budget: fast, then immediate, then SIGKILL. Needs no SQL. A fast shutdown that makes no
/// progress is abandoned early if nothing depends on it; only then is `is_elsewhere` asked whether another node has
/// this node's WAL. The `decoding` senders are terminated if they delay it; their slots keep their position.
///
/// Fails when a process survives SIGKILL, which means that it hangs in the kernel.
pub fn stop(
    instance: &Instance,
    budget: Budget,
    decoding: &[Decoding],
    is_elsewhere: &dyn Fn() -> bool,
) -> Result<Ending, EndError> {
    stop_despite(instance, budget, &Senders { decoding: decoding.to_vec(), outside: Vec::new() }, is_elsewhere)
}

/// Like [`stop`], with all the senders that are terminated if they delay it.
pub fn stop_despite(
    instance: &Instance,
    budget: Budget,
    senders: &Senders,
    is_elsewhere: &dyn Fn() -> bool,
) -> Result<Ending, EndError> {
    let begin = Instant::now();
    if processes::postmaster(instance).is_some_and(is_suspended) {
        return kill_all(instance, Deadline::after(budget.kill)).map(|()| Ending::Forced);
    }
    let fast = stop_fast(instance, budget, senders, is_elsewhere);
    let budget = match fast {
        Fast::Ended => return Ok(Ending::Fast),
        Fast::GivenUp => after_giving_up(budget, begin.elapsed(), signal_file::has_standby_signal(instance)),
        Fast::NotInTime => budget,
    };
    force(instance, begin, budget)?;
    Ok(how_it_ended(instance))
}

/// Stops a server that is known to hang, without trying a fast shutdown.
pub fn stop_by_force(instance: &Instance, budget: Budget) -> Result<Ending, EndError> {
    force(instance, Instant::now(), after_giving_up(budget, Duration::ZERO, false)).map(|()| Ending::Forced)
}

/// The immediate shutdown, then SIGKILL.
fn force(instance: &Instance, begin: Instant, budget: Budget) -> Result<(), EndError> {
    let until = |end: Duration| Deadline::after(end.saturating_sub(begin.elapsed()));
    if signal_postmaster(instance, Signal::SIGQUIT) {
        log::warn!("escalating to an immediate shutdown after {} ms", begin.elapsed().as_millis());
        await_postmaster(instance, until(budget.immediate));
    }
    kill_all(instance, until(budget.kill))
}

/// A shutdown that was cut short after its checkpoint was on disk is still clean: only senders and the archiver were
/// left.
fn how_it_ended(instance: &Instance) -> Ending {
    if has_shutdown_checkpoint(instance) { Ending::CutShort } else { Ending::Forced }
}

fn stop_fast(instance: &Instance, budget: Budget, senders: &Senders, is_elsewhere: &dyn Fn() -> bool) -> Fast {
    let processes = processes::of(instance);
    let (deadline, mut watch) = (Deadline::after(budget.fast), progress::watch_shutdown(instance));
    let (mut archiving, mut is_last_file) = (progress::watch_archiver(instance), false);
    if !signal_postmaster(instance, Signal::SIGINT) {
        // Its remaining processes may be waiting for a disk, and the other nodes for this one to be fenced.
        return if is_elsewhere() { Fast::GivenUp } else { Fast::NotInTime };
    }
    let logical = senders.decoding.iter().map(|sender| (sender.pid, sender.is_near));
    let mut outsiders = Outsiders::watch(instance, logical, &senders.outside);
    let (mut pace, mut next_look) = (Pace::up_to(Duration::from_millis(10)), Deadline::after(BETWEEN_LOOKS));
    while processes::postmaster(instance).is_some() {
        if next_look.has_passed() {
            end_senders_without_address(instance);
            next_look = Deadline::after(BETWEEN_LOOKS);
        }
        outsiders.iter_mut().for_each(Outsiders::disconnect_overdue);
        let (idle, archives) = (watch.idle_for(), archiving.idle_for() < STALLED);
        if is_last_file && !archives {
            return Fast::GivenUp;
        }
        if is_last_file && !progress::is_archiving(instance) {
            // The server is about to exit, unless something else delays it.
            is_last_file = false;
            watch.restart();
        }
        if idle >= STALLED && !is_last_file {
            is_last_file = match has_stalled(instance, idle, is_elsewhere) {
                true if archives && progress::is_archiving(instance) && has_shutdown_checkpoint(instance) => {
                    progress::terminate_archiver(instance);
                    true
                }
                true => return Fast::GivenUp,
                false => false,
            };
            watch.restart();
        }
        if !pace.step(deadline) {
            return Fast::NotInTime;
        }
    }
    left_behind::terminate(instance);
    if await_end(&processes, deadline) { Fast::Ended } else { Fast::NotInTime }
}

/// The shutdown waits for each WAL sender, and one whose virtual address has left this node gets no answer any more. It
/// may block on its last message, until the next look signals it again.
fn end_senders_without_address(instance: &Instance) {
    let Ok(port) = instance.parameters.pgport() else { return };
    for pid in processes::of(instance).all() {
        let Some(connection) = receiver_in(&title(pid)).and_then(|receiver| connections::find(receiver, port)) else {
            continue;
        };
        if let Some(why @ Death::AddressLeft(_)) = death(&connection, address::is_here(connection.local.ip())) {
            log::warn!("the shutdown does not wait for the WAL sender {pid}: {why}");
            processes::terminate(instance, pid);
        }
    }
}

/// Whether to abandon the fast shutdown. Called only after a period without progress, because it runs programs.
fn has_stalled(instance: &Instance, idle: Duration, is_elsewhere: &dyn Fn() -> bool) -> bool {
    let is_standby = signal_file::has_standby_signal(instance);
    let checkpoint_is_written = has_shutdown_checkpoint(instance);
    let is_elsewhere = !is_standby && !checkpoint_is_written && is_elsewhere();
    let stall = Stall { idle, is_standby, checkpoint_is_written, is_elsewhere };
    let gives_up = gives_up(&stall);
    log::debug!("verdict on giving up the fast shutdown: {gives_up}, from {stall:?}");
    let (ms, who) = (idle.as_millis(), progress::workers_in_words(instance));
    let why = match (is_standby, checkpoint_is_written, is_elsewhere) {
        (true, ..) => "it is a standby, nothing is lost",
        (_, true, _) => "its checkpoint is on disk; unarchived WAL is kept and archived later",
        (_, _, true) => "another node has this node's WAL",
        _ => "still waiting, since no other node is known to have this node's WAL",
    };
    log::warn!("the fast shutdown has made no progress for {ms} ms and waits for {who}: {why}");
    gives_up
}

fn has_shutdown_checkpoint(instance: &Instance) -> bool {
    let control = control::read(instance, Deadline::after(Duration::from_secs(1)));
    control.is_ok_and(|control| control.was_stopped_cleanly())
}

/// Terminates server processes that have no postmaster. Does nothing if there is one.
pub fn terminate_orphans(instance: &Instance, deadline: Deadline) -> Result<(), EndError> {
    if processes::postmaster(instance).is_some() { Ok(()) } else { kill_all(instance, deadline) }
}

fn kill_all(instance: &Instance, deadline: Deadline) -> Result<(), EndError> {
    let ended = kill_server(instance, deadline);
    left_behind::terminate(instance);
    ended
}

fn kill_server(instance: &Instance, deadline: Deadline) -> Result<(), EndError> {
    let processes = processes::of(instance);
    let left = processes.all();
    if left.is_empty() {
        return Ok(());
    }
    log::warn!("terminating server processes {left:?} of {}", instance.data_directory().display());
    left.iter().for_each(|pid| processes.send(*pid, Signal::SIGQUIT));
    let mut pace = Pace::up_to(Duration::from_millis(20));
    let mild = deadline.at_most(Duration::from_millis(300).min(deadline.remaining() / 2));
    while !processes.all().is_empty() && pace.step(mild) {}
    let reaped = deadline.at_most(Duration::from_millis(500));
    let seen = left;
    loop {
        let left = processes.all();
        if left.is_empty() {
            while !seen.iter().all(|pid| is_gone(*pid)) && pace.step(reaped) {}
            return Ok(());
        }
        left.iter().for_each(|pid| processes.send(*pid, Signal::SIGKILL));
        if !pace.step(deadline) {
            return Err(EndError(left, instance.data_directory().display().to_string()));
        }
    }
}

fn signal_postmaster(instance: &Instance, signal: Signal) -> bool {
    let postmaster = processes::postmaster(instance);
    if let Some(pid) = postmaster {
        processes::of(instance).send(pid, signal);
    }
    postmaster.is_some()
}

fn await_postmaster(instance: &Instance, deadline: Deadline) -> bool {
    let mut pace = Pace::up_to(Duration::from_millis(20));
    while processes::postmaster(instance).is_some() {
        if !pace.step(deadline) {
            return false;
        }
    }
    true
}

/// Waits until no server process is left. After the postmaster's end the logging collector and WAL senders may need a
/// moment. False when the postmaster died and left others.
fn await_end(processes: &Processes, deadline: Deadline) -> bool {
    let mut pace = Pace::up_to(Duration::from_millis(10));
    let moment = deadline.at_most(Duration::from_secs(2));
    while !processes.all().is_empty() {
        if !pace.step(moment) {
            return false;
        }
    }
    true
}
