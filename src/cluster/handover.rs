//! What the next primary is told for its entry in the ledger, in two private attributes.
//!
//! | attribute | text | meaning |
//! |---|---|---|
//! | `pgbaton-<resource>-handover` | `<timeline> <ms since the epoch>` | this timeline's primary still served when its demotion was due |
//! | `pgbaton-<resource>-intent` | `<timeline> <until> <who> [<why>]` | a person has asked this timeline's primary to hand over |
//!
//! Both are set on the successor, since the old primary's node may be leaving. After a promotion they need no removal:
//! they name a timeline that is over.

use std::time::Duration;

use super::formats::free_text;
use super::{Cluster, ClusterError, attributes, complete};
use crate::sys::Deadline;
use crate::types::{Intent, NodeName, Timeline};

/// Tells `successor` that the primary of a timeline is demoted at this time. `None` takes that back.
///
/// # Errors
/// When the write fails.
pub fn announce(
    cluster: &Cluster,
    successor: &NodeName,
    handover: Option<(Timeline, Duration)>,
    deadline: Deadline,
) -> Result<(), ClusterError> {
    let text = handover.map(|(timeline, at)| format!("{timeline} {}", at.as_millis()));
    complete(attributes::begin_writing(cluster, &name(cluster), text.as_deref(), Some(successor), true), deadline)
}

/// The handovers that were announced to any node.
///
/// # Errors
/// When the attribute daemon does not answer.
pub fn announced(cluster: &Cluster, deadline: Deadline) -> Result<Vec<(Timeline, Duration)>, ClusterError> {
    let parse = |text: &str| {
        let mut words = text.split(' ');
        Some((words.next()?.parse().ok()?, Duration::from_millis(words.next()?.parse().ok()?)))
    };
    Ok(attributes::read(&name(cluster), deadline)?.iter().filter_map(|entry| parse(&entry.value)).collect())
}

/// Tells `target` who asks for a switchover, and why. `None` takes that back.
///
/// # Errors
/// When the write fails.
pub fn set_intent(
    cluster: &Cluster,
    target: &NodeName,
    intent: Option<&Intent>,
    deadline: Deadline,
) -> Result<(), ClusterError> {
    let text = intent.map(intent_text);
    complete(attributes::begin_writing(cluster, &intent_name(cluster), text.as_deref(), Some(target), true), deadline)
}

/// The intents that were left with any node.
///
/// # Errors
/// When the attribute daemon does not answer.
pub fn intents(cluster: &Cluster, deadline: Deadline) -> Result<Vec<Intent>, ClusterError> {
    Ok(attributes::read(&intent_name(cluster), deadline)?.iter().filter_map(|entry| intent(&entry.value)).collect())
}

fn intent_text(Intent { leaving, until, who, why }: &Intent) -> String {
    let (who, why) = (free_text(who).replace(' ', "_"), free_text(why.as_deref().unwrap_or_default()));
    format!("{leaving} {until} {who} {why}").trim_end().to_owned()
}

fn intent(text: &str) -> Option<Intent> {
    let mut words = text.splitn(4, ' ');
    Some(Intent {
        leaving: words.next()?.parse().ok()?,
        until: words.next()?.parse().ok()?,
        who: words.next()?.to_owned(),
        why: words.next().map(str::to_owned),
    })
}

fn name(cluster: &Cluster) -> String {
    format!("pgbaton-{}-handover", cluster.resource)
}

fn intent_name(cluster: &Cluster) -> String {
    format!("pgbaton-{}-intent", cluster.resource)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_intent_is_written_as_it_was_read() {
        for text in ["8 2026-11-24T03:22:09Z root@srv3 kernel update", "8 2026-11-24T03:22:09Z root@srv3"] {
            assert_eq!(intent_text(&intent(text).unwrap()), text);
            assert_eq!(intent(&format!("v2 {text}")), None);
        }
    }
}
