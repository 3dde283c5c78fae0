//! Standbys go, as planned or not, and the primary stays: how long do its commits wait?

use std::time::{Duration, Instant};

use super::{ANY_ONE, ON, SHORT_BOUND, SHORT_TIMEOUT, STRICT, assert_record_written};
use crate::error::{Result, unexpected};
use crate::harness::sync::Rule;
use crate::harness::{Client, Lab};
use crate::scenario::Verdict;

/// A commit that waits for no missing standby.
const NO_WAIT: Duration = Duration::from_millis(300);
/// The default timeout, the primary's monitor interval, and a second for the agent's steps.
const DEFAULT_BOUND: Duration = Duration::from_secs(13);
/// `2026-01-31 12:00:00.000`, with which a server's log lines begin. All nodes have the same clock.
const STAMP: usize = 23;

pub(crate) fn standby_stopped_as_planned(lab: &Lab) -> Verdict {
    let [primary, leaving, staying] = &lab.cast()?;
    lab.use_sync(ANY_ONE, &[ON])?;
    let client = lab.patient_client()?;

    stop_as_planned(lab, &client, leaving, ANY_ONE, &[primary, staying])?;

    lab.standby_mode(leaving, false)?;
    lab.wait_until_all_in_sync(ANY_ONE)?;
    lab.finish(client)?;
    lab.assert_no_failures()
}

pub(crate) fn last_standby_stopped_as_planned(lab: &Lab) -> Verdict {
    let [primary, first, last] = &lab.cast()?;
    lab.stop_standby(first)?;
    lab.use_sync(ANY_ONE, &[ON])?;
    let client = lab.patient_client()?;

    stop_as_planned(lab, &client, last, Rule::Alone, &[primary])?;
    lab.wait_for_words(primary, "primary, not in sync")?;

    lab.standby_mode(last, false)?;
    lab.wait_for_sync(ANY_ONE, &[primary, last])?;
    lab.finish(client)?;
    lab.assert_no_failures()
}

/// The setting changes before the server is told to stop, no commit waits, and the CIB is written once.
fn stop_as_planned(lab: &Lab, client: &Client, standby: &str, then: Rule, staying: &[&String]) -> Verdict {
    let primary = lab.primary()?;
    let logged = (lab.server_log(&primary)?.len(), lab.server_log(standby)?.len());
    let (before, mark, from) = (lab.cib()?, lab.mark_logs()?, client.acknowledged());

    lab.stop_standby(standby)?;

    lab.assert_commits_below(client, from, "at the stop", NO_WAIT)?;
    lab.wait_for_sync(then, staying)?;
    let changed = first_logged_at(lab, &primary, logged.0, "parameter \"synchronous_standby_names\"")?;
    let stopped = first_logged_at(lab, standby, logged.1, "shutdown request")?;
    if changed > stopped {
        return unexpected(format!("{standby} was stopped at {stopped}, before the setting changed at {changed}"));
    }
    lab.wait_until_logged(&mark, super::RECORD_IS_NOW)?;
    assert_record_written(lab, &mark, 1)?;
    let now = lab.cib()?;
    // One change is the request. A node that has been away for long is disqualified meanwhile, with or without `sync`.
    let (writes, entries) = (now.epoch.saturating_sub(before.epoch + 1), now.changed_since(&before));
    match writes == 1 || entries.iter().any(|name| name.contains("-lacks")) {
        true => Ok(()),
        false => unexpected(format!("one write of the CIB expected, there were {writes}, of {entries:?}")),
    }
}

fn first_logged_at(lab: &Lab, node: &str, from: usize, words: &str) -> Result<String> {
    let log = lab.server_log(node)?;
    let line = log.get(from..).unwrap_or_default().lines().find(|line| line.contains(words));
    match line.and_then(|line| line.get(..STAMP)) {
        Some(stamp) => Ok(stamp.to_owned()),
        None => unexpected(format!("the server on {node} has not logged '{words}'")),
    }
}

/// Whichever comes first ends the wait: the timeout, or Pacemaker's recovery of the standby.
pub(crate) fn last_standby_killed(lab: &Lab) -> Verdict {
    let [primary, first, last] = &lab.cast()?;
    lab.stop_standby(first)?;
    lab.use_sync(ANY_ONE, &[ON])?;
    let client = lab.patient_client()?;
    let from = client.acknowledged();

    lab.signal_server(last, "KILL")?;

    lab.assert_commits_below(&client, from, "after the kill", DEFAULT_BOUND)?;
    lab.wait_for_failure("monitor", last)?;
    lab.wait_until_streaming(last, DEFAULT_BOUND * 2)?;
    lab.wait_for_sync(ANY_ONE, &[primary, last])?;
    lab.finish(client)?;
    lab.assert_only_failure("monitor", last)
}

/// It stays connected, and PostgreSQL would wait for it until `wal_sender_timeout`.
pub(crate) fn standby_receiver_suspended(lab: &Lab) -> Verdict {
    let [primary, first, second] = &lab.cast()?;
    lab.use_sync(Rule::First(1), &[SHORT_TIMEOUT, ("sync_method", "first"), ON])?;
    let client = lab.patient_client()?;

    suspend(lab, &client, first, "with FIRST and its standby suspended", SHORT_BOUND)?;
    lab.wait_for_sync(Rule::First(1), &[primary, second])?;
    lab.signal_server(first, "CONT")?;
    lab.wait_until_all_in_sync(Rule::First(1))?;

    lab.change_sync(&[("sync_method", "any")])?;
    lab.wait_until_all_in_sync(ANY_ONE)?;
    suspend(lab, &client, second, "with ANY and one suspended", NO_WAIT)?;
    suspend(lab, &client, first, "with ANY and both suspended", SHORT_BOUND)?;
    lab.wait_for_sync(Rule::Alone, &[primary])?;
    [first, second].iter().try_for_each(|standby| lab.signal_server(standby, "CONT"))?;
    lab.wait_until_all_in_sync(ANY_ONE)?;

    lab.finish(client)?;
    lab.assert_no_failures()
}

fn suspend(lab: &Lab, client: &Client, standby: &str, when: &str, bound: Duration) -> Verdict {
    let from = client.acknowledged();
    lab.signal_process(standby, "walreceiver", "STOP")?;
    lab.assert_commits_below(client, from, when, bound)
}

/// The standby that comes back is not the one that the commit has been waiting for.
pub(crate) fn strict_waits(lab: &Lab) -> Verdict {
    let [primary, first, last] = &lab.cast()?;
    lab.stop_standby(first)?;
    lab.use_sync(ANY_ONE, &[SHORT_TIMEOUT, STRICT])?;
    let (client, mark) = (lab.patient_client()?, lab.mark_logs()?);

    lab.stop_standby(last)?;

    client.assert_waits("sync=strict has no standby", SHORT_BOUND)?;
    lab.wait_until_logged(&mark, "commits wait: sync=strict needs")?;
    lab.wait_for_words(primary, "primary, commits wait")?;
    assert_record_written(lab, &mark, 0)?;

    let start = Instant::now();
    lab.standby_mode(first, false)?;
    lab.wait_for_sync(ANY_ONE, &[primary, first])?;
    client.wait_for_rows(1)?;
    lab.remark(format!("in sync again {} ms after a standby was let start", start.elapsed().as_millis()));
    lab.finish(client)?;
    lab.assert_no_failures()
}
