//! Is a scheduled command still to be run?
//!
//! | at its time | |
//! |---|---|
//! | it has been cancelled, or has begun before | nothing happens |
//! | more than five minutes have passed, as after a jump of the clock | it is not run: its window may be over |
//! | it is a switchover, and the primary is another than it was | it is not run: it might undo a failover |
//! | otherwise | it is run, with all its checks |

use std::time::Duration;

use crate::types::{Moment, NodeName, span};

pub const LATE: Duration = Duration::from_secs(300);

/// The outcome of a command that has not ended.
pub const BEGUN: &str = "it has begun, and not ended";

/// A `switchover` or `restart` that waits for its time, or has not succeeded.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Scheduled {
    pub at: Moment,
    /// The node whose timer waits.
    pub node: NodeName,
    pub user: String,
    /// The node that must still be the primary.
    pub primary: Option<NodeName>,
    /// The command and its arguments, none of which has a blank.
    pub command: String,
    pub reason: Option<String>,
    /// `None` until its time.
    pub outcome: Option<String>,
}

impl Scheduled {
    pub fn verb(&self) -> &str {
        self.command.split(' ').next().unwrap_or_default()
    }

    pub fn in_words(&self) -> String {
        format!("{} at {} UTC", self.command, self.at.plain())
    }

    /// The line for `status`, while it waits.
    pub fn announcement(&self, now: Moment) -> Option<String> {
        let reason = self.reason.as_ref().map(|reason| format!(": {reason}")).unwrap_or_default();
        let text =
            format!("{}, in {} ({}@{}{reason})", self.in_words(), span(self.at.since(now)), self.user, self.node);
        (self.outcome.is_none() && now.since(self.at) <= LATE).then_some(text)
    }

    /// Why it is not to be run now.
    pub fn objection(&self, now: Moment, primary: Option<&NodeName>) -> Option<String> {
        if now.since(self.at) > LATE {
            return Some(format!("{} has missed that time", self.node));
        }
        self.primary
            .as_ref()
            .filter(|then| Some(*then) != primary)
            .map(|then| format!("{then} is no longer the primary"))
    }

    /// Whether the command has begun, and has not ended.
    pub fn has_begun(&self) -> bool {
        self.outcome.as_deref() == Some(BEGUN)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::policy::overview::sample::node;

    #[test]
    fn a_switchover_is_run_only_in_time_and_from_the_same_primary() {
        let (user, command, primary) = ("root".to_owned(), "switchover".to_owned(), Some(node("a")));
        let it = Scheduled { at: Moment(100), node: node("c"), user, primary, command, reason: None, outcome: None };
        let runs = |(now, primary)| it.objection(Moment(now), Some(&node(primary))).is_none();
        assert_eq!([(100, "a"), (400, "a"), (401, "a"), (100, "b")].map(runs), [true, true, false, false]);
    }
}
