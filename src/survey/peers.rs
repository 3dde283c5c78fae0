//! Which other nodes could take over from this one.

use std::time::Duration;

use super::node::{Fact, Node, ONE_LOOK, Unknown};
use super::primary::{LOOK, Primaries};
use crate::cluster::{Cluster, members, scores};
use crate::instance::server::standbys;
use crate::instance::{Receiver, Session};
use crate::policy::election::scores::Connected;
use crate::policy::lifecycle::progress::close_standbys;
use crate::policy::lifecycle::start::gives_way;
use crate::sys::Deadline;
use crate::types::{Lsn, NodeName};

/// The time limit for one query, to the server or to the cluster.
pub const QUESTION: Duration = Duration::from_secs(2);

/// Looks at the other nodes.
#[derive(Debug)]
pub struct Peers<'a> {
    node: &'a Node,
    cluster: &'a Cluster,
    deadline: Deadline,
}

impl<'a> Peers<'a> {
    /// For this node.
    pub fn new(node: &'a Node) -> Self {
        Self { node, cluster: &node.cluster, deadline: node.deadline }
    }

    /// The standbys that this primary currently reports as at most `but_for` bytes behind.
    pub fn close_standbys(&self, session: &Session, but_for: u64) -> Fact<Vec<String>> {
        let sending = standbys::sending(session, self.deadline.at_most(QUESTION));
        let sending = sending.map_err(|e| Unknown(format!("cannot see how far the standbys are: {e}")))?;
        let named =
            sending.receivers.iter().filter_map(|receiver| Some(connected_as(receiver.name.parse().ok()?, receiver)));
        Ok(names_of_close(&named.collect::<Vec<_>>(), sending.end, but_for))
    }

    /// Whether another running node could take over. One that is found counts even if a query has failed. It has its
    /// own time limit because the action's may have expired: some time is always kept for the answer.
    pub fn can_another_take_over(&self) -> Fact<bool> {
        let unknown = |why: String| Unknown(format!("cannot see whether another node could take over: {why}"));
        let deadline = Deadline::after(self.deadline.remaining().clamp(ONE_LOOK / 2, 2 * ONE_LOOK));
        let lists = [members::standbys(self.cluster, deadline), Primaries::new(self.node).promoted_nodes(deadline)];
        let scores = scores::read(self.cluster, deadline);
        let own = self.node.name().map_err(|e| unknown(e.to_string()))?;
        let scores = scores.map_err(|e| unknown(e.to_string()))?;
        let running: Vec<_> = lists.iter().flatten().flatten().cloned().collect();
        if gives_way(&own, &running, &scores) {
            return Ok(true);
        }
        lists.into_iter().find_map(Result::err).map_or(Ok(false), |e| Err(unknown(e.to_string())))
    }

    /// How many other nodes have a score that allows promotion.
    pub fn other_candidates(&self) -> Fact<usize> {
        let unknown = |why: String| Unknown(format!("cannot see which nodes may be promoted: {why}"));
        let own = self.node.name().map_err(|e| unknown(e.to_string()))?;
        let scores = scores::read(self.cluster, self.deadline.at_most(LOOK)).map_err(|e| unknown(e.to_string()))?;
        Ok(scores.iter().filter(|(node, score)| **node != own && score.allows_promotion()).count())
    }
}

/// The names of the standbys at most `but_for` bytes behind `end`. Receivers choose their own names; in the end only a
/// node with a promotion score counts.
pub fn names_of_close(connected: &[Connected], end: Lsn, but_for: u64) -> Vec<String> {
    close_standbys(connected, end, but_for).iter().map(ToString::to_string).collect()
}

/// The WAL receiver as the connected standby of node `name`.
pub fn connected_as(name: NodeName, receiver: &Receiver) -> Connected {
    Connected { name, state: receiver.state, flushed: receiver.flushed, replayed: receiver.replayed }
}
