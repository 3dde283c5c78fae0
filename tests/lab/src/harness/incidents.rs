//! Failed actions and fencing, read from the logs. Pacemaker's own list forgets a failure after `failure-timeout`, at a
//! cleanup, and when its node boots.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::{ErrorKind, Read, Seek, SeekFrom};
use std::path::{Path, PathBuf};

use super::lab::Lab;
use crate::cluster::state::RESOURCE;
use crate::error::{Doing, Result, unexpected};
use crate::paths;

const PACEMAKERS_LOG: &str = "pacemaker/pacemaker.log";
/// The exit codes of OCF agents.
const SUCCESS: u8 = 0;
const NOT_RUNNING: u8 = 7;
const PROMOTED: u8 = 8;
const DEGRADED: u8 = 190;
const DEGRADED_PROMOTED: u8 = 191;

/// How often one fault may make an operation fail: Pacemaker tries it again while the fault lasts.
const ATTEMPTS: usize = 3;
/// The same for a start, by the examples' `migration-threshold`.
const MIGRATION_THRESHOLD: usize = 5;

fn attempts(operation: &str) -> usize {
    if operation == "start" { MIGRATION_THRESHOLD } else { ATTEMPTS }
}

/// What a scenario's faults explain.
#[derive(Debug, Clone, Default)]
pub(super) struct Expected {
    /// How long each log was when the scenario began.
    start: BTreeMap<PathBuf, u64>,
    /// How often an operation may fail, by its resource, name and node.
    failures: BTreeMap<[String; 3], usize>,
    /// How often the agent may restart each node's server of its own accord.
    pub(super) restarts: BTreeMap<String, usize>,
    /// How often each node may be fenced.
    fencings: BTreeMap<String, usize>,
    /// How many of those times by a drill.
    drills: BTreeMap<String, usize>,
}

/// An action that has ended.
#[derive(Debug, PartialEq, Eq)]
struct Action<'a> {
    resource: &'a str,
    operation: &'a str,
    node: &'a str,
    has_failed: bool,
}

impl Lab {
    /// What the logs have so far belongs to earlier scenarios.
    pub(crate) fn skip_earlier_incidents(&self) {
        let of_nodes =
            self.nodes().into_iter().flat_map(|node| [PACEMAKERS_LOG, "syslog"].map(|log| paths::log(&node, log)));
        for log in of_nodes.chain([paths::power_log()]) {
            let length = fs::metadata(&log).map_or(0, |file| file.len());
            self.notes().expected.start.insert(log, length);
        }
    }

    /// The scenario makes that operation of the agent fail on that node.
    pub(crate) fn expect_failure(&self, operation: &str, node: &str) {
        self.expect_failures(operation, node, attempts(operation));
    }

    /// The same so many times.
    pub(crate) fn expect_failures(&self, operation: &str, node: &str, times: usize) {
        *self.notes().expected.failures.entry([RESOURCE, operation, node].map(str::to_owned)).or_default() += times;
    }

    /// The same for any resource, where Pacemaker chooses the node.
    pub(crate) fn expect_failures_of(&self, resource: &str, operation: &str) {
        for node in self.nodes() {
            let failure = [resource.to_owned(), operation.to_owned(), node];
            *self.notes().expected.failures.entry(failure).or_default() += attempts(operation);
        }
    }

    /// The scenario gives the cluster a reason to fence that node once more.
    pub(crate) fn expect_fencing(&self, node: &str) {
        *self.notes().expected.fencings.entry(node.to_owned()).or_default() += 1;
    }

    /// The fencer reports a fencing that `stonith_admin` has ordered only once Corosync has formed a new membership. The
    /// DC hears of the lost node at the same moment, and may order a fencing of its own.
    pub(crate) fn expect_drill(&self, node: &str) {
        self.expect_fencing(node);
        *self.notes().expected.drills.entry(node.to_owned()).or_default() += 1;
    }

    pub(super) fn was_struck(&self, node: &str) -> bool {
        self.notes().expected.fencings.contains_key(node)
    }

    /// The lines of the failed actions, by resource, operation and node.
    pub(crate) fn failed_actions(&self) -> Result<BTreeMap<[String; 3], Vec<String>>> {
        let expected = self.notes().expected.clone();
        let mut failed = BTreeMap::<_, Vec<_>>::new();
        for node in self.nodes() {
            for line in expected.gained(&paths::log(&node, PACEMAKERS_LOG))?.lines() {
                let Some(Action { resource, operation, node, has_failed: true }) = action(line) else { continue };
                failed.entry([resource, operation, node].map(str::to_owned)).or_default().push(line.to_owned());
            }
        }
        Ok(failed)
    }

    pub(super) fn assert_only_expected_failures(&self) -> Result<()> {
        let mut others = Vec::new();
        for (failure, lines) in self.failed_actions()? {
            let allowed = self.notes().expected.failures.get(&failure).copied().unwrap_or(0);
            if lines.len() > allowed {
                others.push(format!("{} times, and the scenario explains {allowed}: {}", lines.len(), lines[allowed]));
            }
        }
        if others.is_empty() {
            return Ok(());
        }
        unexpected(format!("actions have failed unexpectedly:\n        {}", others.join("\n        ")))
    }

    pub(super) fn assert_only_expected_fencing(&self) -> Result<()> {
        let expected = self.notes().expected.clone();
        let log = expected.gained(&paths::power_log())?;
        let mut pacemakers = String::new();
        for node in self.nodes() {
            pacemakers += &expected.gained(&paths::log(&node, PACEMAKERS_LOG))?;
        }
        for node in self.nodes() {
            let repeats = expected.drills.get(&node).copied().unwrap_or(0).min(ordered_by_dc(&pacemakers, &node));
            let (seen, allowed) = (fencings(&log, &node), expected.fencings.get(&node).copied().unwrap_or(0) + repeats);
            if seen > allowed {
                return unexpected(format!("{node} was fenced {seen} times, and the scenario explains {allowed}"));
            }
        }
        Ok(())
    }

    /// A version of Pacemaker that logs elsewhere, or in other words, would otherwise never seem to fail.
    pub(super) fn assert_logs_are_understood(&self) -> Result<()> {
        for node in self.nodes() {
            if read_from(&paths::log(&node, PACEMAKERS_LOG), 0)?.lines().any(|line| result(line).is_some()) {
                return Ok(());
            }
        }
        unexpected(format!("no node's /var/log/{PACEMAKERS_LOG} has the result of an action in the known words"))
    }
}

impl Expected {
    pub(super) fn start_of(&self, log: &Path) -> u64 {
        self.start.get(log).copied().unwrap_or(0)
    }

    fn gained(&self, log: &Path) -> Result<String> {
        read_from(log, self.start_of(log))
    }
}

/// A machine that has never run Pacemaker has no such log.
fn read_from(log: &Path, offset: u64) -> Result<String> {
    let mut file = match File::open(log) {
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(String::new()),
        opened => opened.doing(|| format!("open {}", log.display()))?,
    };
    let mut bytes = Vec::new();
    file.seek(SeekFrom::Start(offset)).doing(|| format!("seek in {}", log.display()))?;
    file.read_to_end(&mut bytes).doing(|| format!("read {}", log.display()))?;
    // The last line may be half written.
    bytes.truncate(bytes.iter().rposition(|byte| *byte == b'\n').unwrap_or(0));
    Ok(String::from_utf8_lossy(&bytes).into_owned())
}

fn action(line: &str) -> Option<Action<'_>> {
    result(line).or_else(|| wrong_role(line))
}

/// What the controller of the action's own node logs. A timeout has no exit code.
fn result(line: &str) -> Option<Action<'_>> {
    let (operation, rest) = line.split_once(": Result of ")?.1.split_once(" operation for ")?;
    let (resource, rest) = rest.split_once(" on ")?;
    let (node, outcome) = rest.split_once(": ")?;
    let good: &[u8] = match operation {
        "probe" => &[SUCCESS, NOT_RUNNING, PROMOTED, DEGRADED, DEGRADED_PROMOTED],
        "monitor" => &[SUCCESS, PROMOTED, DEGRADED, DEGRADED_PROMOTED],
        _ => &[SUCCESS],
    };
    let is_good = outcome.starts_with("Cancelled") || code(outcome, " rc=").is_some_and(|code| good.contains(&code));
    Some(Action { resource, operation, node, has_failed: !is_good })
}

/// Only the DC knows which role a recurring monitor should have found.
fn wrong_role(line: &str) -> Option<Action<'_>> {
    let (before, outcome) = line.split_once("): expected '")?;
    let (key, node) = before.rsplit_once('(')?.1.split_once(" on ")?;
    let (resource, interval) = key.rsplit_once("_monitor_")?;
    let codes = (code(outcome, " target-rc=")?, code(outcome, " rc=")?);
    let has_failed = interval != "0" && matches!(codes, (SUCCESS, PROMOTED) | (PROMOTED, SUCCESS));
    Some(Action { resource, operation: "monitor", node, has_failed })
}

fn code(text: &str, label: &str) -> Option<u8> {
    text.rsplit_once(label)?.1.split_whitespace().next()?.parse().ok()
}

fn ordered_by_dc(log: &str, node: &str) -> usize {
    let target = format!(" node {node} ");
    log.lines().filter(|line| line.contains("Requesting fencing (") && line.contains(&target)).count()
}

/// How many of the node's boots a fence device or its watchdog has ended, by the power switch's log.
fn fencings(log: &str, node: &str) -> usize {
    let (mut count, mut is_fenced_and_off) = (0, false);
    for line in log.lines() {
        let Some((before, answer)) = line.split_once(&format!(" {node}: ")) else { continue };
        match before.rsplit(' ').next().unwrap_or_default() {
            // Such an order may be logged before the reboot that has given the node its power.
            "on" | "on-without-services" | "fence-on" if answer == "ok on already" => {}
            "on" | "on-without-services" | "fence-on" => is_fenced_and_off = false,
            "fence-reboot" | "fence-off" | "sbd-reboot" | "sbd-power-off" | "sbd-watchdog" => {
                count += usize::from(!is_fenced_and_off);
                is_fenced_and_off = answer.ends_with("off");
            }
            _ => {}
        }
    }
    count
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_exit_code_is_judged_by_its_operation() {
        for (operation, outcome, has_failed) in [
            ("probe", "not running | call=21 key=pgsql_monitor_0 rc=7", false),
            ("monitor", "not running | call=21 key=pgsql_monitor_2000 rc=7", true),
            ("monitor", "promoted | call=28 key=pgsql_monitor_2000 rc=8", false),
            ("monitor", "Cancelled | call=28 key=pgsql_monitor_2000", false),
            ("start", "error (it said rc=0 once) | call=23 key=pgsql_start_0 rc=1", true),
            ("promote", "Timed Out after 1m | call=26 key=pgsql_promote_0", true),
        ] {
            let line = format!("notice: Result of {operation} operation for pgsql on srv3: {outcome}");
            assert_eq!(action(&line), Some(Action { resource: "pgsql", operation, node: "srv3", has_failed }));
        }
    }

    #[test]
    fn only_a_probe_may_find_the_other_role() {
        for (interval, has_failed) in [(0, false), (10000, true)] {
            let line = format!(
                "action 3 (pgsql_monitor_{interval} on srv1): expected 'ok' but got 'promoted' | target-rc=0 rc=8 call-id=9"
            );
            assert_eq!(action(&line).unwrap().has_failed, has_failed);
        }
    }

    #[test]
    fn a_node_that_stays_off_is_fenced_once() {
        let log = "1 off srv1: ok off\n2 fence-reboot srv1: ok stays off\n3 fence-reboot srv1: ok stays off\n\
                   4 on srv1: ok on\n5 sbd-watchdog srv1: off, and boots soon\n6 fence-reboot srv10: ok on\n";
        assert_eq!(["srv1", "srv10", "srv2"].map(|node| fencings(log, node)), [2, 1, 0]);
    }

    #[test]
    fn an_order_that_has_booted_nothing_adds_no_fencing() {
        let log = "1 fence-off srv1: ok off\n2 on srv1: ok on already\n3 fence-reboot srv1: ok on\n";
        assert_eq!(fencings(log, "srv1"), 1);
    }
}
