//! What the parameter `request` asks of one node.

use std::fmt;

use super::node::NodeName;
use super::text::stable_hash;

/// The value of the parameter `request`: `TIME restart NODE [in-place]`, `TIME clone NODE [SOURCE]` or
/// `TIME release NODE STANDBY`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Order {
    /// When it was given, in seconds since 1970 by the clock of `node`.
    pub time: u64,
    /// The node that is to act.
    pub node: NodeName,
    /// What it is to do.
    pub task: Task,
}

/// What an [`Order`] asks for.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Task {
    /// Restart a standby. A node that has been promoted meanwhile refuses.
    Restart,
    /// Restart the primary, which keeps its role.
    RestartInPlace,
    /// Replace a standby's data by a base backup of this node, or else of the primary.
    Clone(Option<NodeName>),
    /// Have the primary take this standby out of its synchronous commits for a minute, as before a planned stop.
    Release(NodeName),
}

impl Order {
    /// Reads the parameter's value. The orders to reload and to drain are not among those that this type can hold.
    #[must_use]
    pub fn parse(text: &str) -> Option<Order> {
        NodeOrder::parse(text)?.as_released()
    }

    /// The number by which notes and replies refer to it.
    #[must_use]
    pub fn id(&self) -> u64 {
        NodeOrder::from(self).id()
    }
}

impl fmt::Display for Order {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        NodeOrder::from(self).fmt(f)
    }
}

/// Any value of the parameter `request`: an [`Order`], `TIME discard NODE`, `TIME reload NODE`,
/// `TIME drain NODE SECONDS` or `TIME upgrade NODE STEP PLAN`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct NodeOrder {
    pub time: u64,
    pub node: NodeName,
    pub task: NodeTask,
}

/// All that a node can be asked for. [`Task`] is public, and so cannot grow; new tasks go here. An agent that does not
/// know one logs it as malformed, and does not reply.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum NodeTask {
    Restart,
    RestartInPlace,
    Clone(Option<NodeName>),
    /// Clone the primary, and give up the old data instead of keeping it aside.
    Discard,
    Release(NodeName),
    /// Have the server read its configuration files and certificates again.
    Reload,
    /// Have a standby fail the health checks for so long, or until it is stopped.
    Drain {
        seconds: u64,
    },
    /// Take a step of the major upgrade whose plan has this ID.
    Upgrade(UpgradeStep, u64),
}

/// What a node does for a major upgrade while its instance runs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum UpgradeStep {
    /// Try the new version out, and leave nothing.
    Check,
    Prepare,
    Cancel,
    /// Tell whether it has all of the old data, for a rollback. It changes nothing.
    Vouch,
}

impl UpgradeStep {
    pub(crate) fn parse(word: &str) -> Option<Self> {
        [UpgradeStep::Check, UpgradeStep::Prepare, UpgradeStep::Cancel, UpgradeStep::Vouch]
            .into_iter()
            .find(|step| step.word() == word)
    }

    pub(crate) fn word(self) -> &'static str {
        match self {
            UpgradeStep::Check => "check",
            UpgradeStep::Prepare => "prepare",
            UpgradeStep::Cancel => "cancel",
            UpgradeStep::Vouch => "vouch",
        }
    }
}

impl NodeOrder {
    pub(crate) fn parse(text: &str) -> Option<NodeOrder> {
        let words: Vec<_> = text.split_whitespace().collect();
        let [time, kind, node, rest @ ..] = words.as_slice() else { return None };
        let task = match (*kind, rest) {
            ("restart", []) => NodeTask::Restart,
            ("restart", ["in-place"]) => NodeTask::RestartInPlace,
            ("clone", []) => NodeTask::Clone(None),
            ("clone", [source]) => NodeTask::Clone(Some(source.parse().ok()?)),
            ("discard", []) => NodeTask::Discard,
            ("release", [standby]) => NodeTask::Release(standby.parse().ok()?),
            ("reload", []) => NodeTask::Reload,
            ("upgrade", [step, plan]) => NodeTask::Upgrade(UpgradeStep::parse(step)?, plan.parse().ok()?),
            ("drain", [seconds]) => NodeTask::Drain { seconds: seconds.parse().ok()? },
            _ => return None,
        };
        Some(NodeOrder { time: time.parse().ok()?, node: node.parse().ok()?, task })
    }

    /// The number by which notes and replies refer to it.
    pub(crate) fn id(&self) -> u64 {
        stable_hash(&self.to_string())
    }

    /// The same as the public type, if that has its task.
    pub(crate) fn as_released(&self) -> Option<Order> {
        let task = match self.task.clone() {
            NodeTask::Restart => Task::Restart,
            NodeTask::RestartInPlace => Task::RestartInPlace,
            NodeTask::Clone(source) => Task::Clone(source),
            NodeTask::Release(standby) => Task::Release(standby),
            NodeTask::Discard | NodeTask::Reload | NodeTask::Drain { .. } | NodeTask::Upgrade(..) => return None,
        };
        Some(Order { time: self.time, node: self.node.clone(), task })
    }
}

impl From<&Order> for NodeOrder {
    fn from(order: &Order) -> Self {
        let task = match order.task.clone() {
            Task::Restart => NodeTask::Restart,
            Task::RestartInPlace => NodeTask::RestartInPlace,
            Task::Clone(source) => NodeTask::Clone(source),
            Task::Release(standby) => NodeTask::Release(standby),
        };
        NodeOrder { time: order.time, node: order.node.clone(), task }
    }
}

impl fmt::Display for NodeOrder {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let NodeOrder { time, node, task } = self;
        match task {
            NodeTask::Restart => write!(f, "{time} restart {node}"),
            NodeTask::RestartInPlace => write!(f, "{time} restart {node} in-place"),
            NodeTask::Clone(None) => write!(f, "{time} clone {node}"),
            NodeTask::Clone(Some(source)) => write!(f, "{time} clone {node} {source}"),
            NodeTask::Discard => write!(f, "{time} discard {node}"),
            NodeTask::Release(standby) => write!(f, "{time} release {node} {standby}"),
            NodeTask::Reload => write!(f, "{time} reload {node}"),
            NodeTask::Upgrade(step, plan) => write!(f, "{time} upgrade {node} {} {plan}", step.word()),
            NodeTask::Drain { seconds } => write!(f, "{time} drain {node} {seconds}"),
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
        for text in ["7 restart srv1", "7 restart srv1 in-place", "7 clone srv1", "7 clone srv1 srv2", "7 release a b"]
        {
            assert_eq!(Order::parse(text).unwrap().to_string(), text);
        }
        for text in ["7 discard srv1", "7 reload srv1", "7 drain srv1 150"] {
            assert_eq!(NodeOrder::parse(text).unwrap().to_string(), text);
        }
        for text in ["", "restart srv1", "now restart srv1", "7 restart srv1 srv2", "7 stop srv1", "v2 7 clone srv1"] {
            assert_eq!(Order::parse(text), None, "{text}");
        }
    }
}
