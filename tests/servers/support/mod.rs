//! What the tests of the agent share: a real PostgreSQL in a temporary directory, scripted cluster tools
//! that know several nodes, and calls of the agent as Pacemaker makes them.
//!
//! The tests run as root, because the agent does, and on a system whose PID 1 reaps orphans.

pub(crate) mod agent;
pub(crate) mod archive;
pub(crate) mod attributes;
pub(crate) mod cluster;
pub(crate) mod node;
pub(crate) mod processes;
pub(crate) mod rejoin;
pub(crate) mod synchronous;
pub(crate) mod tools;
pub(crate) mod trace;
pub(crate) mod transition;
pub(crate) mod volume;

use std::io::Write;
use std::time::{Duration, Instant};

/// Waits for a condition, in steps of milliseconds, and never longer than a minute.
pub(crate) fn wait_until(what: &str, mut holds: impl FnMut() -> bool) {
    let begin = Instant::now();
    let mut look = begin;
    while !holds() {
        assert!(begin.elapsed() < Duration::from_secs(60), "waited 60 s in vain: {what}");
        // A look that logs in costs a process, and takes the processor from what it waits for.
        std::thread::sleep((look.elapsed() * 3).clamp(Duration::from_millis(5), Duration::from_millis(50)));
        look = Instant::now();
    }
}

/// Runs the same work on every item at the same time and returns the results in their order.
pub(crate) fn at_once<T: Sync, R: Send>(items: &[T], work: impl Fn(&T) -> R + Sync) -> Vec<R> {
    std::thread::scope(|scope| {
        let threads: Vec<_> = items.iter().map(|item| scope.spawn(|| work(item))).collect();
        threads.into_iter().map(|thread| thread.join().unwrap_or_else(|e| std::panic::resume_unwind(e))).collect()
    })
}

/// Reports what the installed PostgreSQL cannot show. The harness ignores tests only at compile time, and hides what
/// a passing test prints, so this writes past it.
pub(crate) fn report_skipped(reason: &str) {
    let line = format!("SKIPPED in {}: {reason}\n", std::thread::current().name().unwrap());
    std::io::stderr().write_all(line.as_bytes()).unwrap();
}
