//! How long a command that changes something waits for one look at the cluster.
//!
//! `status` has to answer soon, and says what it could not find out. Such a command has minutes, and giving up leaves
//! its work half done. So it repeats a look that has run out of time with twice as much, and keeps that factor for its
//! later looks and writes: the node is busy.

use std::sync::atomic::{AtomicU32, Ordering};

use super::error::{Error, Exit};
use crate::cluster::{ClusterError, allow_calls_of};
use crate::policy::findings::facts::Facts;
use crate::sys::{Deadline, interruptions};

/// The greatest factor, which makes 40 s of the usual five.
const SLOWEST: u32 = 8;

/// The factor for asking the servers a second time.
const FOR_BUSY_NODES: u32 = 4;

/// 0 while no look is repeated.
static FACTOR: AtomicU32 = AtomicU32::new(0);

/// Runs a command whose looks are repeated.
pub(super) fn during<T>(command: impl FnOnce() -> T) -> T {
    FACTOR.store(1, Ordering::Relaxed);
    let outcome = command();
    FACTOR.store(0, Ordering::Relaxed);
    outcome
}

/// By which the usual times are multiplied.
pub(super) fn factor() -> u32 {
    FACTOR.load(Ordering::Relaxed).max(1)
}

/// Takes a look, which must change nothing.
pub(super) fn look<T, E: Into<Error>>(first: Deadline, take: impl Fn(Deadline) -> Result<T, E>) -> Result<T, Error> {
    let (mut time, mut factor) = (first.remaining(), FACTOR.load(Ordering::Relaxed));
    loop {
        allow_calls_of(time);
        let deadline = Deadline::after(time);
        let seen = take(deadline).map_err(Into::into);
        let is_late = deadline.has_passed() && seen.as_ref().is_err_and(|error| error.exit == Exit::CannotTell);
        if !is_late || !(1..SLOWEST).contains(&factor) || interruptions() > 0 {
            return seen;
        }
        (time, factor) = (2 * time, 2 * factor);
        FACTOR.fetch_max(factor, Ordering::Relaxed);
        log::debug!("a look has run out of time; repeating it with {time:?}");
    }
}

/// Like [`look`], but it also asks again if a node may only have been too busy to answer, since that would be a refusal.
pub(super) fn gather_facts(
    first: Deadline,
    gather: impl Fn(Deadline) -> Result<Facts, ClusterError>,
) -> Result<Facts, Error> {
    let (time, facts) = (first.remaining(), look(first, &gather)?);
    let may_repeat = FACTOR.load(Ordering::Relaxed) > 0 && interruptions() == 0;
    if may_repeat && !facts.busy_nodes().is_empty() {
        // Only once, because a server that hangs uses all the time up.
        return look(Deadline::after(FOR_BUSY_NODES * time), gather);
    }
    Ok(facts)
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;
    use std::time::Duration;

    use super::*;
    use crate::sys::Program;

    #[test]
    fn only_a_late_look_of_a_changing_command_is_repeated_and_not_for_ever() {
        let attempts = |milliseconds, script: &str| {
            let count = Cell::new(0);
            let seen = look(Deadline::after(Duration::from_millis(milliseconds)), |deadline| {
                count.set(count.get() + 1);
                Program::new("sh").args(["-c", script]).run(deadline).map_err(ClusterError::from)
            });
            assert!(seen.is_err());
            (count.get(), factor())
        };
        assert_eq!(attempts(10, "exec sleep 60"), (1, 1));
        assert_eq!(during(|| attempts(60_000, "exit 1")), (1, 1));
        assert_eq!(during(|| attempts(10, "exec sleep 60")), (4, SLOWEST));
        assert_eq!(factor(), 1);
    }
}
