//! How long a command waits for one look at the cluster.
//!
//! `status` has to answer soon, and says what it could not find out. A command that changes something has minutes, and
//! giving up leaves its work half done. So it repeats a look that has run out of time with twice as much, and
//! keeps that factor for its later looks and writes: the node is busy.

use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

use super::error::{Error, Exit};
use crate::cluster::{ClusterError, allow_calls_of};
use crate::policy::findings::facts::ClusterFacts;
use crate::sys::{Deadline, interruptions};

/// The greatest factor, which makes 40 s of the usual five.
const SLOWEST: u32 = 8;

/// The factor for asking the servers a second time.
const FOR_BUSY_NODES: u32 = 4;

/// The time limits of one command.
pub struct Timeouts {
    /// From `--timeout`.
    given: Option<Duration>,
    /// By which the usual times are multiplied; 0 while no look is repeated.
    factor: AtomicU32,
}

impl Timeouts {
    pub fn new(given: Option<Duration>) -> Self {
        Timeouts { given, factor: AtomicU32::new(0) }
    }

    /// The end of a look that begins now and takes at most so many seconds, unless `--timeout` says otherwise or the
    /// node has proved to be busy.
    pub fn deadline(&self, seconds: u64) -> Deadline {
        Deadline::after(self.given.unwrap_or(Duration::from_secs(seconds) * self.factor.load(Ordering::Relaxed).max(1)))
    }

    /// Runs a command whose looks are repeated, unless its user has set the limit.
    pub fn repeating_late_looks<T>(&self, command: impl FnOnce() -> T) -> T {
        self.factor.store(self.given.is_none().into(), Ordering::Relaxed);
        let outcome = command();
        self.factor.store(0, Ordering::Relaxed);
        outcome
    }

    /// Takes a look, which must change nothing.
    pub fn look<T, E: Into<Error>>(
        &self,
        first: Deadline,
        take: impl Fn(Deadline) -> Result<T, E>,
    ) -> Result<T, Error> {
        let (mut time, mut factor) = (first.remaining(), self.factor.load(Ordering::Relaxed));
        loop {
            allow_calls_of(time);
            let deadline = Deadline::after(time);
            let seen = take(deadline).map_err(Into::into);
            let is_late = deadline.has_passed() && seen.as_ref().is_err_and(|error| error.exit == Exit::CannotTell);
            if !is_late || !(1..SLOWEST).contains(&factor) || interruptions() > 0 {
                return seen;
            }
            (time, factor) = (2 * time, 2 * factor);
            self.factor.fetch_max(factor, Ordering::Relaxed);
            log::debug!("a look has run out of time; repeating it with {time:?}");
        }
    }

    /// Like [`Self::look`], but it also asks again if a node may only have been too busy to answer, since that would be
    /// a refusal.
    pub fn gather_facts(
        &self,
        first: Deadline,
        gather: impl Fn(Deadline) -> Result<ClusterFacts, ClusterError>,
    ) -> Result<ClusterFacts, Error> {
        let (time, facts) = (first.remaining(), self.look(first, &gather)?);
        let may_repeat = self.factor.load(Ordering::Relaxed) > 0 && interruptions() == 0;
        if may_repeat && !facts.busy_nodes().is_empty() {
            // Only once, because a server that hangs uses all the time up.
            return self.look(Deadline::after(FOR_BUSY_NODES * time), gather);
        }
        Ok(facts)
    }
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;

    use super::*;
    use crate::sys::Program;

    #[test]
    fn only_a_late_look_of_a_changing_command_is_repeated_and_not_for_ever() {
        let timeouts = Timeouts::new(None);
        let factor = || timeouts.factor.load(Ordering::Relaxed).max(1);
        let attempts = |milliseconds, script: &str| {
            let count = Cell::new(0);
            let seen = timeouts.look(Deadline::after(Duration::from_millis(milliseconds)), |deadline| {
                count.set(count.get() + 1);
                Program::new("sh").args(["-c", script]).run(deadline).map_err(ClusterError::from)
            });
            assert!(seen.is_err());
            (count.get(), factor())
        };
        assert_eq!(attempts(10, "exec sleep 60"), (1, 1));
        assert_eq!(timeouts.repeating_late_looks(|| attempts(60_000, "exit 1")), (1, 1));
        assert_eq!(timeouts.repeating_late_looks(|| attempts(10, "exec sleep 60")), (4, SLOWEST));
        assert_eq!(factor(), 1);
    }
}
