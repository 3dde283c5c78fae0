//! What the transition that Pacemaker has planned means for this node.

use crate::agent::context::Context;
use crate::ocf::Request;
use crate::survey::node::Node;
use crate::types::NodeName;

/// This node's part in the transition.
pub(crate) struct Transition<'a> {
    request: &'a Request,
    node: &'a Node,
}

impl<'a> Transition<'a> {
    pub(crate) fn new(context: &'a Context) -> Self {
        Self { request: &context.request, node: &context.node }
    }

    /// Whether the transition promotes this node.
    pub(crate) fn is_candidate(&self) -> bool {
        self.node.name().is_ok_and(|own| self.request.notification.promote.contains(&own))
    }

    /// Whether Pacemaker knows of no primary but this node. If there are several, the current scores decide which
    /// stays.
    pub(crate) fn is_the_only_primary(&self, own: &NodeName) -> bool {
        matches!(&self.request.notification.promoted[..], [one] if one == own)
    }
}
