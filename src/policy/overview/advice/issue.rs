//! One thing that needs attention.

use crate::types::NodeName;

/// What is wrong, and what to type next.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Issue {
    /// A name that scripts may rely on.
    pub id: &'static str,
    /// Whether the database is without a primary, or without the protection of the cluster.
    pub is_error: bool,
    /// The cause, with its values.
    pub text: String,
    /// The next command. It never gives data up.
    pub command: String,
    /// The node to type it on, if that matters.
    pub on: Option<NodeName>,
}

impl Issue {
    pub(super) fn warning(id: &'static str, text: String, command: String) -> Self {
        Issue { id, is_error: false, text, command, on: None }
    }

    pub(super) fn error(id: &'static str, text: String, command: String) -> Self {
        Issue { is_error: true, ..Issue::warning(id, text, command) }
    }

    pub(super) fn on(self, node: &NodeName) -> Self {
        Issue { on: Some(node.clone()), ..self }
    }
}
