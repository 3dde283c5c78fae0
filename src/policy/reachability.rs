//! Do the nodes reach each other's PostgreSQL?
//!
//! Corosync may have a link of its own, and a firewall may spare it, or the connections that exist already. So neither
//! membership nor a stream tells, and no node can try its own port from outside. Each agent tries a TCP handshake with
//! the servers that it depends on, and publishes those that fail twice in a row:
//!
//! | the agent of | tries | and a failure |
//! |---|---|---|
//! | a standby | the host in its `primary_conninfo` | is an issue, if all standbys have it |
//! | a standby without a primary | the other standbys | keeps it from a promotion for which it would fetch their WAL |
//! | the primary | each standby that streams from it | is an issue, and costs that standby its promotion score |
//!
//! A primary that reaches no standby may be at fault itself, so it leaves their scores alone.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::election::rules::Verdict;
use super::election::words::UNREACHED;
use crate::types::NodeName;

/// A server that a node cannot connect to.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Unreached {
    pub node: NodeName,
    /// The standby that tells this had no stream. Once it has one, this is out of date.
    pub is_cut_off: bool,
    /// Only the host in `primary_conninfo` fails. The node's own address may be on another network.
    pub has_other_route: bool,
}

/// What each node has published.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Reachability(pub BTreeMap<NodeName, Vec<Unreached>>);

impl Reachability {
    pub fn failure(&self, from: &NodeName, to: &NodeName) -> Option<&Unreached> {
        self.0.get(from)?.iter().find(|it| it.node == *to)
    }

    pub fn has_no_route(&self, from: &NodeName, to: &NodeName) -> bool {
        self.failure(from, to).is_some_and(|it| !it.has_other_route)
    }

    /// The verdict, or a refusal if it counts on a fetch that cannot succeed.
    pub fn applied_to(&self, verdict: Verdict, candidate: &NodeName) -> Verdict {
        let cannot_fetch = matches!(&verdict, Verdict::CatchUp { from, .. } if self.has_no_route(candidate, from));
        if cannot_fetch { without_fetch(verdict) } else { verdict }
    }
}

/// The refusal in place of a fetch from a node that the candidate cannot reach.
pub fn without_fetch(verdict: Verdict) -> Verdict {
    let Verdict::CatchUp { from, theirs, ours, .. } = verdict else { return verdict };
    Verdict::Hidden { node: from, theirs, why: UNREACHED.to_owned(), ours }
}
