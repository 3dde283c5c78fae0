//! Synchronous commits that the agent manages, and what these stories have in common.

pub(super) mod cost;
pub(super) mod five_nodes;
pub(super) mod interrupted;
pub(super) mod meddling;
pub(super) mod new_default;
pub(super) mod operating;
pub(super) mod primary_lost;
pub(super) mod replaced;
pub(super) mod standbys;
pub(super) mod versions;
pub(super) mod zones;

use std::time::Duration;

use super::Verdict;
use crate::error::{Result, unexpected};
use crate::harness::sync::Rule;
use crate::harness::{Lab, Mark};

const ANY_ONE: Rule = Rule::Any(1);
const ON: (&str, &str) = ("sync", "on");
const STRICT: (&str, &str) = ("sync", "strict");
const OFF: (&str, &str) = ("sync", "off");
/// The least that the agent takes.
const SHORT_TIMEOUT: (&str, &str) = ("sync_timeout", "6");
/// That timeout, the primary's monitor interval, and a second for the agent's steps.
const SHORT_BOUND: Duration = Duration::from_secs(9);
/// A standby's monitor interval and a second: a candidate that was refused has stood again in this time.
const SECOND_ATTEMPT: Duration = Duration::from_secs(11);
/// What the agent logs with each write of the record.
const RECORD_IS_NOW: &str = "record of synchronous commits is now";

/// The nodes lose their power, and fencing does not give it back.
fn lose_for_now(lab: &Lab, nodes: &[&str]) -> Verdict {
    nodes.iter().try_for_each(|node| lab.stays_off_after_fencing(node))?;
    nodes.iter().try_for_each(|node| lab.power_off(node))
}

fn bring_back(lab: &Lab, node: &str) -> Verdict {
    lab.boots_after_fencing(node)?;
    lab.power_on(node)
}

/// A promotion is refused with these words, and again at the next attempt. Gives back the line.
fn wait_for_refusal(lab: &Lab, since: &Mark, words: &str) -> Result<String> {
    let line = lab.wait_until_logged(since, words)?;
    lab.watch_nobody_takes_writes(&format!("the agent said: {line}"), SECOND_ATTEMPT)?;
    Ok(line)
}

fn assert_record_written(lab: &Lab, since: &Mark, times: usize) -> Verdict {
    match lab.logged(since, RECORD_IS_NOW)? {
        lines if lines.len() == times => Ok(()),
        lines => unexpected(format!("{times} writes of the record expected, logged are: {lines:#?}")),
    }
}

/// The record that a primary leaves when it goes on alone.
fn record_of_one(lab: &Lab, node: &str) -> Result<String> {
    Ok(format!("{} 1 {node}", lab.system_identifier(node)?))
}
