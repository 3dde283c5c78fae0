//! How far back the primary wants WAL kept for each member.

use std::collections::BTreeMap;

use super::lsn::Lsn;
use super::node::NodeName;

/// The members that have a slot on the primary, each with the LSN from which WAL is kept for it, if any.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Hold(pub BTreeMap<NodeName, Option<Lsn>>);

impl Hold {
    /// Whether the primary has a slot for the node.
    #[must_use]
    pub fn lists(&self, node: &NodeName) -> bool {
        self.0.contains_key(node)
    }

    /// Adds the primary that published this hold as a member.
    #[must_use]
    pub fn by(mut self, primary: NodeName) -> Hold {
        self.0.entry(primary).or_insert(None);
        self
    }

    /// The nodes for which WAL is kept, each with the LSN from which it is kept.
    pub fn held(&self) -> impl Iterator<Item = (&NodeName, Lsn)> {
        self.0.iter().filter_map(|(node, at)| Some((node, (*at)?)))
    }
}
