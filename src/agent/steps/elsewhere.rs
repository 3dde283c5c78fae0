//! Who else has what this instance has: for what is given up here only where somebody can go on instead.

use crate::agent::context::Context;
use crate::agent::notes::Notebook;
use crate::cluster::{Cluster, scores};
use crate::ocf::Request;
use crate::survey::node::Node;
use crate::survey::peers::QUESTION;
use crate::sys::Deadline;
use crate::types::NodeName;

/// Finds a node that could take over.
pub(crate) struct Elsewhere<'a> {
    request: &'a Request,
    node: &'a Node,
    cluster: &'a Cluster,
    notes: &'a Notebook,
    deadline: Deadline,
}

impl<'a> Elsewhere<'a> {
    pub(crate) fn new(context: &'a Context) -> Self {
        Self {
            request: &context.request,
            node: &context.node,
            cluster: &context.node.cluster,
            notes: &context.notes,
            deadline: context.node.deadline,
        }
    }

    /// A node that has what this instance has, that is in the cluster and may be promoted: one of these, or without a server
    /// to ask, of those that the last monitor saw. Not knowing is as good as none.
    pub(crate) fn successor(&self, close: Option<&[String]>) -> Option<NodeName> {
        if !self.request.in_cluster() {
            return None;
        }
        let noted = self.notes.load().close;
        let close = close.unwrap_or(&noted);
        let own = self.node.name().ok()?;
        let scores = scores::read(self.cluster, self.deadline.at_most(QUESTION)).ok()?;
        let is = |name: &str, node: &NodeName| name == node.as_str() || name == node.application_name();
        let may_be = |node: &&NodeName| close.iter().any(|name| is(name, node)) && **node != own;
        scores.iter().filter(|(_, score)| score.allows_promotion()).map(|(node, _)| node).find(may_be).cloned()
    }
}
