//! A program in a session of its own, which a command waits for. The terminal's Ctrl-C does not reach it, so the command
//! passes that on.

use std::io;
use std::process::{Child, ChildStderr, Command, ExitStatus};
use std::time::Duration;

use nix::sys::signal::{Signal, killpg};
use nix::unistd::Pid;

use super::before_exec::{detach, in_own_session};
use super::clock::{Deadline, Pace};
use super::debug::Timing;
use super::program::Program;
use super::signals::{Interrupts, interruptions, last_interruption};

/// How long the processes may take to clean up before they are killed.
const GRACE: Duration = Duration::from_secs(10);

/// The program and all that it starts.
#[derive(Debug)]
pub struct Group {
    leader: Child,
    _held: Interrupts,
    /// How many interrupts it outlasts.
    outlasts: usize,
    timing: Timing,
    /// What the group gets in place of this process's signal.
    instead: Option<Signal>,
}

/// What has become of a program.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Progress {
    Runs,
    Exited(ExitStatus),
    /// This process got a signal, and has ended the group with it.
    Interrupted,
}

impl Group {
    /// Starts the program. `connect` sets its standard streams, which otherwise lead nowhere.
    pub fn start(program: &Program, connect: impl FnOnce(&mut Command)) -> io::Result<Group> {
        let mut command = program.command();
        connect(&mut command);
        // Root's programs keep the umask, since they write files that others read.
        if program.is_owned() {
            detach(&mut command, None);
        } else {
            in_own_session(&mut command);
        }
        // Held before the start, so that no signal can end this process and leave the program behind.
        let _held = Interrupts::hold()?;
        let leader = Interrupts::release_in(&mut command).spawn()?;
        Ok(Group { leader, _held, outlasts: 0, timing: program.timing(), instead: None })
    }

    /// Has any interrupt end the group by `SIGTERM`. `pg_ctl start` would pass a `SIGINT` on to its server.
    pub fn terminated_on_interrupt(self) -> Self {
        Group { instead: Some(Signal::SIGTERM), ..self }
    }

    /// For a program that should not be left halfway: only a second Ctrl-C ends it.
    pub fn finished_on_interrupt(self) -> Self {
        Group { outlasts: 1, ..self }
    }

    pub fn take_stderr(&mut self) -> Option<ChildStderr> {
        self.leader.stderr.take()
    }

    /// Waits for the end of the program or for a signal, until the deadline.
    pub fn wait(&mut self, deadline: Deadline) -> io::Result<Progress> {
        let mut pace = Pace::up_to(Duration::from_millis(50));
        loop {
            if interruptions() > self.outlasts {
                self.end(self.instead.unwrap_or_else(last_interruption));
                return Ok(Progress::Interrupted);
            }
            if let Some(status) = self.leader.try_wait()? {
                self.timing.end(|| status);
                return Ok(Progress::Exited(status));
            }
            if !pace.step(deadline) {
                return Ok(Progress::Runs);
            }
        }
    }

    /// Sends the signal to all processes. Those that are left after some seconds, or at the next Ctrl-C, are killed: the
    /// WAL receiver of `pg_basebackup`, for one, would run for ever.
    pub fn end(&mut self, signal: Signal) {
        let Ok(group) = i32::try_from(self.leader.id()).map(Pid::from_raw) else { return };
        let _ = killpg(group, signal);
        let before = interruptions();
        let (grace, mut pace) = (Deadline::after(GRACE), Pace::up_to(Duration::from_millis(50)));
        // The leader counts as a member until it is reaped.
        while self.leader.try_wait().is_ok() && killpg(group, None).is_ok() {
            if interruptions() > before || !pace.step(grace) {
                let _ = killpg(group, Signal::SIGKILL);
                break;
            }
        }
        self.timing.end(|| format!("ended by {signal}"));
    }
}
