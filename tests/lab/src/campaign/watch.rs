//! One watcher per node asks its instance again and again what it is and how far its WAL reaches. It comes from the node's own
//! network, so that a cut node is watched as well, and is nothing but one session more to the server.

use std::fs::File;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::thread::{self, JoinHandle};
use std::time::Duration;

use nix::sched::{CloneFlags, setns};
use postgres::{Client, Error};

use super::Clock;
use super::clients::TIMELINE;
use super::line::{self, Line};
use super::record::Sight;
use crate::error::{Doing, Error as LabError, Result};
use crate::harness::Lab;
use crate::{switch, wait};

/// Between two looks.
const PAUSE: Duration = Duration::from_millis(100);
/// After a look that failed: the node is off, or its instance down.
const RETRY_PAUSE: Duration = Duration::from_millis(250);
const ANSWER_LIMIT: Duration = Duration::from_secs(1);
/// A server whose processes are stopped wakes up with each attempt in its queue.
const SILENCE_PAUSE: Duration = Duration::from_secs(1);
/// How long a watcher may take to see a server that is known to run.
const SIGHT_LIMIT: Duration = Duration::from_secs(30);
/// The classes of SQLSTATE that no fault explains: the question itself is wrong.
const OWN_MISTAKES: [&str; 3] = ["0A", "22", "42"];

/// What one watcher has to tell.
#[derive(Debug, Default)]
struct Log {
    sights: Vec<Sight>,
    /// Most are the work of a fault, so one is told only if the server was not seen when it had to be.
    last_error: String,
    mistake: Option<String>,
}

#[derive(Debug)]
struct Watcher {
    node: String,
    log: Arc<Mutex<Log>>,
    thread: JoinHandle<()>,
}

/// The watchers of all nodes.
#[derive(Debug)]
pub(super) struct Watch {
    clock: Clock,
    stop: Arc<AtomicBool>,
    watchers: Vec<Watcher>,
    failures: Vec<String>,
}

impl Watch {
    pub(super) fn start(lab: &Lab, clock: Clock) -> Self {
        Self::of(lab.nodes(), clock, watch)
    }

    fn of(nodes: Vec<String>, clock: Clock, work: fn(Clock, &str, &AtomicBool, &Mutex<Log>)) -> Self {
        let stop = Arc::<AtomicBool>::default();
        let watcher = |node: String| {
            let log = Arc::<Mutex<Log>>::default();
            let (name, stop, shared) = (node.clone(), Arc::clone(&stop), Arc::clone(&log));
            Watcher { node, log, thread: thread::spawn(move || work(clock, &name, &stop, &shared)) }
        };
        let watchers = nodes.into_iter().map(watcher).collect();
        Self { clock, stop, watchers, failures: Vec::new() }
    }

    /// For a moment at which all servers run: waits until each is seen anew. The checker's rules find nothing wrong
    /// with a node that nobody has seen.
    pub(super) fn demand_sights(&mut self, when: &str) {
        let since = self.clock.now();
        for Watcher { node, log, thread } in &self.watchers {
            let is_seen = || locked(log).sights.last().is_some_and(|sight| sight.asked >= since);
            let waited = wait::until_true("a sight", SIGHT_LIMIT, || Ok(is_seen() || thread.is_finished()));
            if waited.is_err() || !is_seen() {
                self.failures.push(format!("{node} was not seen {when}: {}", locked(log).last_error));
            }
        }
    }

    /// What they saw, in the order of time, and where they have failed.
    pub(super) fn stop(mut self) -> (Vec<Sight>, Vec<String>) {
        self.stop.store(true, Ordering::Relaxed);
        let (mut sights, mut failures) = (Vec::new(), std::mem::take(&mut self.failures));
        for Watcher { node, log, thread } in self.watchers.drain(..) {
            if thread.join().is_err() {
                failures.push(format!("the watcher of {node} has panicked"));
            }
            let mut log = locked(&log);
            failures
                .extend(log.mistake.take().map(|text| format!("{node} has refused the watcher's question: {text}")));
            sights.append(&mut log.sights);
        }
        sights.sort_by_key(|sight| sight.asked);
        (sights, failures)
    }
}

fn locked(log: &Mutex<Log>) -> MutexGuard<'_, Log> {
    log.lock().unwrap_or_else(PoisonError::into_inner)
}

impl Drop for Watch {
    fn drop(&mut self) {
        self.stop.store(true, Ordering::Relaxed);
    }
}

fn watch(clock: Clock, node: &str, stop: &AtomicBool, log: &Mutex<Log>) {
    let mut open = None;
    while !stop.load(Ordering::Relaxed) {
        let line = match open.take().map_or_else(|| enter(node), Ok) {
            Ok(line) => line,
            Err(error) => {
                locked(log).last_error = error.to_string();
                thread::sleep(RETRY_PAUSE);
                continue;
            }
        };
        let asked = clock.now();
        match line.ask(ANSWER_LIMIT, look) {
            Ok(sight) => {
                locked(log).sights.push(Sight { node: node.to_owned(), asked, answered: clock.now(), ..sight });
                open = Some(line);
                thread::sleep(PAUSE);
            }
            Err(trouble) => {
                let text = trouble.text();
                if OWN_MISTAKES.iter().any(|class| text.starts_with(class)) {
                    locked(log).mistake = Some(text.clone());
                }
                locked(log).last_error = text;
                thread::sleep(if matches!(trouble, line::Trouble::Silence) { SILENCE_PAUSE } else { RETRY_PAUSE });
            }
        }
    }
}

/// Each boot of a node is another network namespace; the connection's own thread inherits that of this one.
pub(super) fn enter(node: &str) -> Result<Line> {
    let path = format!("/proc/{}/ns/net", switch::order(&format!("pid {node}"))?);
    let namespace = File::open(&path).doing(|| format!("open {path}"))?;
    setns(namespace, CloneFlags::CLONE_NEWNET).doing(|| format!("enter the network of node '{node}'"))?;
    Line::open(&line::config("127.0.0.1", "postgres", "campaign-watch")).map_err(|trouble| {
        if matches!(trouble, line::Trouble::Silence) {
            thread::sleep(SILENCE_PAUSE);
        }
        LabError::Unexpected(trouble.text())
    })
}

fn look(server: &mut Client) -> std::result::Result<Sight, Error> {
    let ask = format!(
        "select pg_postmaster_start_time()::text, pg_is_in_recovery(), {TIMELINE}, \
         (case when pg_is_in_recovery() \
          then greatest(pg_last_wal_receive_lsn(), pg_last_wal_replay_lsn(), '0/0') \
          else pg_current_wal_flush_lsn() end - '0/0')::bigint"
    );
    let row = server.query_one(&ask, &[])?;
    Ok(Sight {
        node: String::new(),
        asked: 0,
        answered: 0,
        server_started: row.try_get(0)?,
        standby: row.try_get(1)?,
        timeline: u32::try_from(row.try_get::<_, i32>(2)?).unwrap_or_default(),
        lsn: u64::try_from(row.try_get::<_, i64>(3)?).unwrap_or_default(),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_watcher_that_sees_nothing_or_panics_is_reported() {
        let mut watch = Watch::of(vec!["db1".to_owned()], Clock::start(), |_, _, _, log| {
            locked(log).last_error = "no route".to_owned();
            panic!("on purpose");
        });
        watch.demand_sights("at first");
        assert_eq!(watch.stop().1, ["db1 was not seen at first: no route", "the watcher of db1 has panicked"]);
    }
}
