//! Finds another node with this instance's data, for steps that are taken only if such a node can take over.

use crate::agent::context::Context;
use crate::agent::notes::Notebook;
use crate::cluster::{Cluster, scores};
use crate::ocf::Request;
use crate::policy::lifecycle::elsewhere::successor;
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

    /// A node that has this instance's data, is in the cluster and may be promoted. It is one of `close` or, with no
    /// server to ask, one of those the last monitor saw. `None` also if that cannot be determined.
    pub(crate) fn successor(&self, close: Option<&[String]>) -> Option<NodeName> {
        if !self.request.in_cluster() {
            return None;
        }
        let noted = self.notes.load().close;
        let close = close.unwrap_or(&noted);
        let own = self.node.name().ok()?;
        let scores = scores::read(self.cluster, self.deadline.at_most(QUESTION)).ok()?;
        successor(&own, close, &scores).cloned()
    }
}
