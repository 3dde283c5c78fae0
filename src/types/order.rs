//! What the parameter `request` asks of one node.

use std::fmt;

use super::node::NodeName;
use super::text::stable_hash;

/// The value of the parameter `request`: `TIME restart NODE [in-place]`, `TIME clone NODE [SOURCE]`, `TIME discard
/// NODE`, `TIME release NODE STANDBY`, `TIME reload NODE`, `TIME drain NODE SECONDS` or `TIME upgrade NODE STEP PLAN`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Order {
    /// When it was given, in seconds since 1970 by the clock of `node`.
    pub time: u64,
    /// The node that is to act.
    pub node: NodeName,
    pub task: Task,
}

/// What an [`Order`] asks for. An agent that does not know the task logs the order as malformed, and does not reply.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Task {
    /// Restart a standby. A node that has been promoted meanwhile refuses.
    Restart,
    /// Restart the primary, which keeps its role.
    RestartInPlace,
    /// Replace a standby's data by a base backup of this node, or else of the primary.
    Clone(Option<NodeName>),
    /// Clone the primary, and give up the old data instead of keeping it aside.
    Discard,
    /// Have the primary take this standby out of its synchronous commits for a minute, as before a planned stop.
    Release(NodeName),
    /// Have the server read its configuration files and certificates again.
    Reload,
    /// Have a standby fail the health checks for so long, or until it is stopped.
    Drain { seconds: u64 },
    /// Take a step of the major upgrade whose plan has this ID.
    Upgrade(UpgradeStep, u64),
}

/// What a node does for a major upgrade while its instance runs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum UpgradeStep {
    /// Try the new version out, and leave nothing.
    Check,
    Prepare,
    Cancel,
    /// Tell whether it has all of the old data, for a rollback. It changes nothing.
    Vouch,
}

impl UpgradeStep {
    pub fn parse(word: &str) -> Option<Self> {
        [UpgradeStep::Check, UpgradeStep::Prepare, UpgradeStep::Cancel, UpgradeStep::Vouch]
            .into_iter()
            .find(|step| step.word() == word)
    }

    pub fn word(self) -> &'static str {
        match self {
            UpgradeStep::Check => "check",
            UpgradeStep::Prepare => "prepare",
            UpgradeStep::Cancel => "cancel",
            UpgradeStep::Vouch => "vouch",
        }
    }
}

impl Order {
    pub fn parse(text: &str) -> Option<Order> {
        let words: Vec<_> = text.split_whitespace().collect();
        let [time, kind, node, rest @ ..] = words.as_slice() else { return None };
        let task = match (*kind, rest) {
            ("restart", []) => Task::Restart,
            ("restart", ["in-place"]) => Task::RestartInPlace,
            ("clone", []) => Task::Clone(None),
            ("clone", [source]) => Task::Clone(Some(source.parse().ok()?)),
            ("discard", []) => Task::Discard,
            ("release", [standby]) => Task::Release(standby.parse().ok()?),
            ("reload", []) => Task::Reload,
            ("upgrade", [step, plan]) => Task::Upgrade(UpgradeStep::parse(step)?, plan.parse().ok()?),
            ("drain", [seconds]) => Task::Drain { seconds: seconds.parse().ok()? },
            _ => return None,
        };
        Some(Order { time: time.parse().ok()?, node: node.parse().ok()?, task })
    }

    /// The number by which notes and replies refer to it.
    pub fn id(&self) -> u64 {
        stable_hash(&self.to_string())
    }
}

impl fmt::Display for Order {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Order { time, node, task } = self;
        match task {
            Task::Restart => write!(f, "{time} restart {node}"),
            Task::RestartInPlace => write!(f, "{time} restart {node} in-place"),
            Task::Clone(None) => write!(f, "{time} clone {node}"),
            Task::Clone(Some(source)) => write!(f, "{time} clone {node} {source}"),
            Task::Discard => write!(f, "{time} discard {node}"),
            Task::Release(standby) => write!(f, "{time} release {node} {standby}"),
            Task::Reload => write!(f, "{time} reload {node}"),
            Task::Upgrade(step, plan) => write!(f, "{time} upgrade {node} {} {plan}", step.word()),
            Task::Drain { seconds } => write!(f, "{time} drain {node} {seconds}"),
        }
    }
}

/// What became of an [`Order`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Reply {
    /// The server was restarted or reloaded, or the clone or the release has begun.
    Done,
    /// Nothing was changed, for this reason.
    Refused(String),
    /// It was begun, and failed for this reason.
    Failed(String),
    /// Nothing was changed, because the order's time is too far from this reading of the node's clock.
    Untimely(u64),
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_order_is_read_as_it_is_written() {
        for text in [
            "7 restart srv1",
            "7 restart srv1 in-place",
            "7 clone srv1",
            "7 clone srv1 srv2",
            "7 release a b",
            "7 discard srv1",
            "7 reload srv1",
            "7 drain srv1 150",
        ] {
            assert_eq!(Order::parse(text).unwrap().to_string(), text);
        }
        for text in ["", "restart srv1", "now restart srv1", "7 restart srv1 srv2", "7 stop srv1", "v2 7 clone srv1"] {
            assert_eq!(Order::parse(text), None, "{text}");
        }
    }
}
