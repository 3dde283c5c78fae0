//! When the agent runs on any node, and how fast clients are served while it does not.

use std::collections::BTreeSet;
use std::ops::Range;
use std::time::{Duration, UNIX_EPOCH};
use std::{fs, thread};

use super::lab::Lab;
use crate::cgroup::Group;
use crate::error::{Result, unexpected};
use crate::switch;

/// Shorter than any monitor.
const STEP: Duration = Duration::from_millis(5);
/// Counts as the agent's, before and after it is seen: Pacemaker starts it, and its backend exits after it.
const MARGIN: Duration = Duration::from_millis(30);

/// The times since the epoch in which an agent ran, in order and without overlap.
#[derive(Debug, Default)]
pub(crate) struct Activity(Vec<Range<Duration>>);

impl Activity {
    fn note(&mut self, seen: Duration) {
        let span = seen.saturating_sub(MARGIN)..seen + MARGIN;
        match self.0.last_mut() {
            Some(last) if last.end >= span.start => last.end = span.end,
            _ => self.0.push(span),
        }
    }

    /// Commits per second, by their times in order: overall, and while no agent ran.
    pub(crate) fn rates(&self, commits: &[Duration]) -> Result<(f64, f64)> {
        let ([first, .., last], false) = (commits, self.0.is_empty()) else {
            return unexpected(format!("{} commits and {} agents were seen", commits.len(), self.0.len()));
        };
        let before = |time: Duration| commits.partition_point(|commit| *commit < time);
        let spans = || self.0.iter().map(|span| span.start.clamp(*first, *last)..span.end.clamp(*first, *last));
        let busy: Duration = spans().map(|span| span.end - span.start).sum();
        let meanwhile: usize = spans().map(|span| before(span.end) - before(span.start)).sum();
        let rate = |count: usize, time: Duration| count as f64 / time.as_secs_f64();
        Ok((rate(before(*last), *last - *first), rate(before(*last) - meanwhile, *last - *first - busy)))
    }
}

impl Lab {
    /// Does the work, and notes meanwhile when the agent runs.
    pub(crate) fn watch_agents<T: Send>(&self, work: impl FnOnce() -> Result<T> + Send) -> Result<(T, Activity)> {
        let groups = self.nodes().iter().map(|node| switch::group(node)).collect::<Result<Vec<_>>>()?;
        let (resident, mut activity) = (processes(&groups)?, Activity::default());
        thread::scope(|scope| {
            let work = scope.spawn(work);
            while !work.is_finished() {
                if processes(&groups)?.difference(&resident).any(|pid| executes_pgbaton(*pid)) {
                    activity.note(UNIX_EPOCH.elapsed().unwrap_or_default());
                }
                thread::sleep(STEP);
            }
            Ok((work.join().unwrap_or_else(|_| unexpected("the work has panicked"))?, activity))
        })
    }
}

fn processes(groups: &[Group]) -> Result<BTreeSet<i32>> {
    Ok(groups.iter().map(Group::processes).collect::<Result<Vec<_>>>()?.into_iter().flatten().collect())
}

fn executes_pgbaton(pid: i32) -> bool {
    fs::read_link(format!("/proc/{pid}/exe")).is_ok_and(|program| program.ends_with("pgbaton"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_agent_that_stalls_the_clients_lowers_only_the_overall_rate() {
        let commits: Vec<_> = (0..500).chain(600..=1000).map(Duration::from_millis).collect();
        let mut activity = Activity::default();
        assert!(activity.rates(&commits).is_err());
        [510, 550, 590, 2000].into_iter().for_each(|ms| activity.note(Duration::from_millis(ms)));
        let (overall, own) = activity.rates(&commits).unwrap();
        assert_eq!([overall.round(), own.round()], [900.0, 1000.0]);
    }
}
