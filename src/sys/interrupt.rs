//! Signals that ask a command to end, for one that has to clean up first.

use std::io;
use std::time::Duration;

use nix::sys::signal::{SigSet, Signal};
use nix::sys::signalfd::{SfdFlags, SignalFd};

use super::deadline::{Deadline, Pace};

/// While this exists, Ctrl-C, a hangup and SIGTERM are only noted. Programs that are started meanwhile inherit the
/// mask, so the terminal does not kill them halfway either.
#[derive(Debug)]
pub struct Interrupts(SignalFd);

impl Interrupts {
    /// Begins to note them. No other thread may be running.
    ///
    /// # Errors
    /// When descriptors are short.
    pub fn hold() -> io::Result<Self> {
        let held = Interrupts(SignalFd::with_flags(&signals(), SfdFlags::SFD_NONBLOCK | SfdFlags::SFD_CLOEXEC)?);
        signals().thread_block()?;
        Ok(held)
    }

    /// Waits for one, and returns whether it has come since the last call.
    #[must_use]
    pub fn comes_before(&self, deadline: Deadline) -> bool {
        let mut pace = Pace::up_to(Duration::from_millis(50));
        while !matches!(self.0.read_signal(), Ok(Some(_))) {
            if !pace.step(deadline) {
                return false;
            }
        }
        true
    }
}

impl Drop for Interrupts {
    fn drop(&mut self) {
        let _ = signals().thread_unblock();
    }
}

fn signals() -> SigSet {
    Signal::SIGINT | Signal::SIGTERM | Signal::SIGHUP
}
