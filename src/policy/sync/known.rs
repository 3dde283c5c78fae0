//! The part of the cluster configuration that concerns synchronous commits.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::policy::election::durable::Durable;
use crate::types::{NodeName, Rank, Recorded};

/// What the cluster configuration says.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Known {
    /// The record.
    pub recorded: Recorded,
    /// The cluster nodes. Remote and guest nodes may be many, and are named only once they run an instance.
    pub nodes: Vec<NodeName>,
    /// Their attributes.
    pub ranks: BTreeMap<NodeName, Rank>,
}

impl Known {
    /// From all that is on record.
    #[must_use]
    pub fn of(durable: &Durable) -> Self {
        Known { recorded: durable.claim.clone(), nodes: durable.nodes.clone(), ranks: durable.ranks.clone() }
    }
}
