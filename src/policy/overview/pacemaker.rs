//! What Pacemaker knows about the nodes and the resource, and what it would do.

use std::fmt;

use super::definition::Pairs;
use crate::policy::instance_state::{Activity, InstanceState};
use crate::types::{NodeName, Role, Score};

/// The cluster's status.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Status {
    /// Whether this partition has a DC, and quorum.
    pub has_quorum: bool,
    /// `stonith-enabled`.
    pub has_fencing: bool,
    /// `maintenance-mode`.
    pub in_maintenance: bool,
    /// Whether Pacemaker leaves the whole resource alone, for whatever reason.
    pub is_unmanaged: bool,
    /// All nodes, present or not.
    pub members: Vec<Member>,
    /// The failed actions of all resources.
    pub failures: Vec<FailedAction>,
    /// The fence devices that are disabled, or have failed and do not run.
    pub broken_devices: Vec<String>,
    /// The other primitives, each with a node that it runs on.
    pub others: Vec<(String, Option<NodeName>)>,
}

impl Status {
    /// Whether Pacemaker leaves any instance alone.
    pub fn has_unwatched(&self) -> bool {
        self.is_unmanaged || self.members.iter().any(|member| member.in_maintenance)
    }

    /// Whether Pacemaker leaves that node's instance alone.
    pub fn is_unwatched(&self, node: &str) -> bool {
        self.is_unmanaged || self.member(node).is_some_and(|member| member.in_maintenance)
    }

    /// The node of this name.
    pub fn member(&self, name: &str) -> Option<&Member> {
        self.members.iter().find(|member| member.name.as_str() == name)
    }

    /// The promoted node, if there is exactly one and it is not lost.
    pub fn promoted(&self) -> Option<&Member> {
        let mut promoted = self.members.iter().filter(|member| member.role == Some(Role::Primary));
        promoted.next().filter(|member| promoted.next().is_none() && member.presence == Presence::Online)
    }
}

/// One node, and the resource's instance on it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Member {
    /// Its name.
    pub name: NodeName,
    /// Whether it is in the cluster.
    pub presence: Presence,
    /// Whether it is a remote or guest node, which has no vote for quorum.
    pub is_remote: bool,
    /// Whether it is in Pacemaker's standby mode, and so runs no resources.
    pub in_standby_mode: bool,
    /// Whether it is in maintenance mode.
    pub in_maintenance: bool,
    /// The instance's role according to Pacemaker; `None` if it is stopped.
    pub role: Option<Role>,
    /// The action under way, as in `starting` or `demoting`.
    pub doing: Option<String>,
    /// Whether the instance has failed and is not recovered yet.
    pub has_failed: bool,
    /// Whether its failures have reached `migration-threshold`, so that it is not started again.
    pub is_given_up: bool,
    /// A constraint that keeps the instance from running here.
    pub banned_by: Option<String>,
    /// A constraint that keeps it from being promoted here.
    pub unpromotable_by: Option<String>,
    /// Its promotion score.
    pub score: Option<Score>,
    /// The attribute `<resource>-state`.
    pub state: Option<String>,
    /// Where its server is reached.
    pub address: String,
    /// All its public attributes, while it is online.
    pub attributes: Pairs,
}

impl Member {
    /// What its agent has last said about the instance.
    pub fn instance_state(&self) -> Option<InstanceState> {
        self.state.as_deref().map(InstanceState::parse)
    }

    /// Whether that is this activity, with whatever remarks.
    pub fn shows(&self, activity: &Activity) -> bool {
        self.instance_state().is_some_and(|state| state.activity() == activity)
    }

    /// Whether a server is known to run there. An instance counts as running without one while it rejoins.
    pub fn holds_its_port(&self) -> bool {
        let is_up = self.role.is_some() && !matches!(self.doing.as_deref(), Some("starting" | "stopping"));
        self.presence == Presence::Online
            && is_up
            && !self.has_failed
            && !self.instance_state().is_some_and(|state| state.may_have_no_server())
    }
}

/// Whether a node is in the cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Presence {
    /// It is a member.
    Online,
    /// Corosync runs there, but Pacemaker has not joined.
    Pending,
    /// It is lost and not fenced, so anything may run there.
    Unclean,
    /// It has left, or was fenced.
    Offline,
    /// The configuration comes without a status.
    Unknown,
}

impl fmt::Display for Presence {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Presence::Online => "online",
            Presence::Pending => "pending",
            Presence::Unclean => "unclean",
            Presence::Offline => "offline",
            Presence::Unknown => "unknown",
        })
    }
}

/// An entry of "Failed Resource Actions".
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FailedAction {
    /// The primitive.
    pub resource: String,
    /// The action.
    pub action: String,
    /// The node.
    pub node: String,
    /// The agent's exit reason, else Pacemaker's words.
    pub reason: String,
    /// Whether it only reports a degraded instance.
    pub is_degraded: bool,
    /// The executor's number of the call, which tells two like failures apart.
    pub call: String,
}

/// One step of Pacemaker's plan.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Planned {
    /// `fence`, `start`, `stop`, `promote`, `demote`, `move`, `restart`, `recover`, `reload` and the like.
    pub verb: String,
    /// The primitive; empty for an action on a node.
    pub resource: String,
    /// The node where the step ends.
    pub node: String,
    /// Whether the instance is promoted afterwards.
    pub ends_promoted: bool,
    /// Whether something keeps the step from being taken.
    pub is_blocked: bool,
}

impl Planned {
    /// Whether this primitive is promoted on the step's node afterwards.
    pub fn promotes(&self, resource: &str) -> bool {
        self.resource == resource && self.ends_promoted
    }
}

impl fmt::Display for Planned {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Planned { verb, resource, node, .. } = self;
        let blocked = if self.is_blocked { " (blocked)" } else { "" };
        match verb.as_str() {
            _ if resource.is_empty() => write!(f, "{verb} {node}{blocked}"),
            "move" | "migrate" => write!(f, "{verb} {resource} to {node}{blocked}"),
            _ => write!(f, "{verb} {resource} on {node}{blocked}"),
        }
    }
}

/// A plan as what follows "Pacemaker would".
pub fn in_words(plan: &[Planned]) -> String {
    let steps: Vec<_> = plan.iter().map(ToString::to_string).collect();
    if steps.is_empty() { "do nothing".to_owned() } else { steps.join(", ") }
}
