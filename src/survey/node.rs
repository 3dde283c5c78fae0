//! What every survey shares: this node, and the type of a fact that may be missing.

use std::time::Duration;

use crate::cluster::{Cluster, members};
use crate::instance::Instance;
use crate::instance::server::observe;
use crate::parameters::Parameters;
use crate::sys::{Deadline, Remarks};
use crate::types::{Failure, NodeName, State};

/// The time limit for one check of a running server, after which the agent tries again.
pub const ONE_LOOK: Duration = Duration::from_secs(2);

/// This node during one action or command: its instance, and its view of the cluster.
#[derive(Debug)]
pub struct Node {
    /// The resource's parameters.
    pub parameters: Parameters,
    /// The local PostgreSQL.
    pub instance: Instance,
    /// Pacemaker.
    pub cluster: Cluster,
    /// When the answer is due.
    pub deadline: Deadline,
}

impl Node {
    /// The node for `resource`; `name` is the node name, if Pacemaker has passed it. Nothing is queried yet.
    pub fn new(resource: &str, parameters: &Parameters, name: Option<NodeName>, deadline: Deadline) -> Self {
        let (instance, cluster) = (Instance::new(parameters, resource), Cluster::new(resource).seen_from(name));
        Self { parameters: parameters.clone(), instance, cluster, deadline }
    }

    /// This node's name.
    pub fn name(&self) -> Result<NodeName, Failure> {
        members::own_name(self.cluster.given_name(), self.deadline).map_err(Failure::of)
    }

    /// What the readers of the instance, and those of the cluster, have passed over or worked around.
    pub fn remarks(&self) -> [&Remarks; 2] {
        [self.instance.remarks(), self.cluster.remarks()]
    }

    /// The state of the instance, determined within [`ONE_LOOK`].
    pub fn state(&self) -> State {
        observe::observe(&self.instance, self.deadline.at_most(ONE_LOOK)).state
    }
}

/// A value, or the reason why it is not known.
pub type Fact<T> = Result<T, Unknown>;

/// Why a fact is not known, as a message for an administrator. The caller decides what to assume instead, and whether
/// to log it.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct Unknown(pub String);
