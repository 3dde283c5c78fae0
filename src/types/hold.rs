//! How far back the primary wants WAL kept for each member.

use std::collections::BTreeMap;

use super::lsn::Lsn;
use super::node::NodeName;

/// The members that have a slot on the primary, with the position at which their WAL is to be held, if it is.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Hold(pub BTreeMap<NodeName, Option<Lsn>>);

impl Hold {
    /// Whether the primary has a slot for the node.
    #[must_use]
    pub fn lists(&self, node: &NodeName) -> bool {
        self.0.contains_key(node)
    }

    /// The same with the node whose word it is.
    #[must_use]
    pub fn by(mut self, primary: NodeName) -> Hold {
        self.0.entry(primary).or_insert(None);
        self
    }

    /// The nodes whose WAL is to be held, and from where on.
    pub fn held(&self) -> impl Iterator<Item = (&NodeName, Lsn)> {
        self.0.iter().filter_map(|(node, at)| Some((node, (*at)?)))
    }
}
