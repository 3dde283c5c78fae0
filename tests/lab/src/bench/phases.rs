//! The profile of a switchover or a failover: each millisecond belongs to one phase.

use std::collections::BTreeMap;
use std::fmt;
use std::time::SystemTime;

use serde::{Deserialize, Serialize};

use super::client::Span;
use crate::error::{Error, Result};

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Phase {
    PreDemote,
    Demote,
    PostDemote,
    StopNotifications,
    AddressStop,
    PrePromote,
    Promote,
    PostPromote,
    AddressStart,
    OtherActions,
    /// No action runs, and the address has not started yet.
    Pacemaker,
    /// The address has started: the client connects, and its commit may wait for a standby.
    Client,
}

impl Phase {
    pub(super) fn title(self) -> &'static str {
        match self {
            Self::PreDemote => "pre-demote notify",
            Self::Demote => "demote",
            Self::PostDemote => "post-demote notify",
            Self::StopNotifications => "stop notify",
            Self::AddressStop => "address stop",
            Self::PrePromote => "pre-promote notify",
            Self::Promote => "promote",
            Self::PostPromote => "post-promote notify",
            Self::AddressStart => "address start",
            Self::OtherActions => "other actions",
            Self::Pacemaker => "Pacemaker, in between",
            Self::Client => "client's first commit",
        }
    }
}

/// One run of an agent on one node.
#[derive(Debug, Clone, Copy)]
pub(super) struct Action {
    pub(super) phase: Phase,
    pub(super) span: Span,
}

pub(super) fn begin_of(phase: Phase, actions: &[Action]) -> Result<SystemTime> {
    let begin = actions.iter().filter(|action| action.phase == phase).map(|action| action.span.begin).min();
    begin.ok_or_else(|| Error::Unexpected(format!("Pacemaker's logs have no {}", phase.title())))
}

/// The milliseconds of each phase in one round.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(super) struct Phases(pub(super) BTreeMap<Phase, f64>);

impl Phases {
    /// Where actions overlap, the time belongs to the one that ends last, because Pacemaker waits for that one. Other
    /// actions, such as the start of a fence device, count only while they run alone.
    pub(super) fn of(whole: Span, actions: &[Action]) -> Result<Self> {
        let edges = actions.iter().flat_map(|action| [action.span.begin, action.span.end]);
        let mut edges: Vec<_> = edges.filter(|edge| (whole.begin..whole.end).contains(edge)).collect();
        edges.extend([whole.begin, whole.end]);
        edges.sort();
        edges.dedup();
        // Without an address, the client waits only for the promotion.
        let last_step = begin_of(Phase::AddressStart, actions).or_else(|_| begin_of(Phase::Promote, actions))?;
        let mut phases = Self::default();
        for pair in edges.windows(2) {
            let (begin, end) = (pair[0], pair[1]);
            let running = actions.iter().filter(|action| action.span.begin <= begin && end <= action.span.end);
            let phase = match running.max_by_key(|action| (action.phase != Phase::OtherActions, action.span.end)) {
                Some(action) => action.phase,
                None if begin >= last_step => Phase::Client,
                None => Phase::Pacemaker,
            };
            *phases.0.entry(phase).or_default() += Span { begin, end }.ms()?;
        }
        Ok(phases)
    }

    pub(super) fn total(&self) -> f64 {
        self.0.values().sum()
    }

    /// The round with the median total, or the slower of two. Medians of the single phases would not add up.
    pub(super) fn median(rounds: &[Self]) -> Option<&Self> {
        let mut sorted: Vec<_> = rounds.iter().collect();
        sorted.sort_by(|one, other| one.total().total_cmp(&other.total()));
        sorted.get(sorted.len() / 2).copied()
    }
}

impl fmt::Display for Phases {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let parts: Vec<_> = self.0.iter().map(|(phase, ms)| format!("{} {ms:.0}", phase.title())).collect();
        f.write_str(&parts.join("; "))
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    #[test]
    fn each_millisecond_is_counted_once() {
        let at = |ms| SystemTime::UNIX_EPOCH + Duration::from_millis(ms);
        let actions = [
            (Phase::Demote, 0, 30),
            (Phase::AddressStop, 35, 60),
            (Phase::Promote, 40, 70),
            (Phase::OtherActions, 50, 72),
            (Phase::AddressStart, 75, 90),
        ];
        let actions =
            actions.map(|(phase, begin, end)| Action { phase, span: Span { begin: at(begin), end: at(end) } });
        assert_eq!(
            Phases::of(Span { begin: at(10), end: at(100) }, &actions).unwrap().to_string(),
            "demote 20; address stop 5; promote 30; address start 15; other actions 2; Pacemaker, in between 8; \
             client's first commit 10"
        );
    }
}
