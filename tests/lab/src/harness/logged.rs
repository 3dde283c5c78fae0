//! What the agent has logged since some moment, on whichever node.

use std::collections::BTreeMap;
use std::time::Duration;

use super::lab::Lab;
use crate::error::Result;
use crate::wait::{self, Seen};

/// The boot of a node, the fencing of another and an election fit in.
const LIMIT: Duration = Duration::from_secs(75);
const LAST_LINES: usize = 8;

/// How long each node's log was.
#[derive(Debug, Clone, Default)]
pub(crate) struct Mark(BTreeMap<String, usize>);

impl Mark {
    /// What that node's log has gained.
    pub(super) fn since<'a>(&self, node: &str, log: &'a str) -> &'a str {
        log.get(self.0.get(node).copied().unwrap_or(0)..).unwrap_or(log)
    }
}

impl Lab {
    pub(crate) fn mark_logs(&self) -> Result<Mark> {
        let lengths = self.nodes().into_iter().map(|node| self.syslog(&node).map(|log| (node, log.len())));
        lengths.collect::<Result<_>>().map(Mark)
    }

    /// The agent's lines with these words; each begins with its node's name.
    pub(crate) fn logged(&self, since: &Mark, words: &str) -> Result<Vec<String>> {
        let mut found = Vec::new();
        for (node, length) in &since.0 {
            let log = self.syslog(node)?;
            let lines = log.get(*length..).unwrap_or_default().lines();
            let lines = lines.filter(|line| line.contains("pgbaton") && line.contains(words));
            found.extend(lines.map(|line| format!("{node}: {line}")));
        }
        Ok(found)
    }

    /// Waits for a line with these words, and gives it back.
    pub(crate) fn wait_until_logged(&self, since: &Mark, words: &str) -> Result<String> {
        wait::until(&format!("'{words}' in the agent's log"), LIMIT, || {
            Ok(match self.logged(since, words)?.into_iter().next() {
                Some(line) => Seen::Yes(line),
                None => Seen::NotYet(self.last_logged(since)?),
            })
        })
    }

    fn last_logged(&self, since: &Mark) -> Result<String> {
        let all = self.logged(since, "")?;
        let mut text = String::new();
        for node in since.0.keys() {
            let own: Vec<_> = all.iter().filter(|line| line.starts_with(&format!("{node}: "))).collect();
            text.extend(own.iter().skip(own.len().saturating_sub(LAST_LINES)).map(|line| format!("\n        {line}")));
        }
        Ok(text)
    }
}
