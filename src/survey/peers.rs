//! Which other nodes could go on in place of this one.

use std::time::Duration;

use super::fact::{Fact, Unknown};
use super::node::{Node, ONE_LOOK};
use super::primary::LOOK;
use crate::cluster::{Cluster, members, scores};
use crate::instance::server::standbys;
use crate::instance::{Receiver, Session};
use crate::policy::election::scores::Connected;
use crate::policy::lifecycle::elsewhere::close;
use crate::policy::lifecycle::start::gives_way;
use crate::sys::Deadline;
use crate::types::{Lsn, NodeName};

/// How long the question may take, of the server and of the cluster each.
pub(crate) const QUESTION: Duration = Duration::from_secs(2);

/// Looks at the other nodes.
#[derive(Debug)]
pub struct Peers<'a> {
    node: &'a Node,
    cluster: &'a Cluster,
    deadline: Deadline,
}

impl<'a> Peers<'a> {
    /// For this node.
    #[must_use]
    pub fn new(node: &'a Node) -> Self {
        Self { node, cluster: &node.cluster, deadline: node.deadline }
    }

    /// The standbys that have what this primary has, but for so many bytes at most, by what it says now.
    pub fn close_standbys(&self, session: &Session, but_for: u64) -> Vec<String> {
        let Ok(sending) = standbys::sending(session, self.deadline.at_most(QUESTION)) else { return Vec::new() };
        let named =
            sending.receivers.iter().filter_map(|receiver| Some(connected_as(receiver.name.parse().ok()?, receiver)));
        names_of_close(&named.collect::<Vec<_>>(), sending.end, but_for)
    }

    /// Not knowing is as good as no. The action's own time may be over: some is kept for its answer.
    pub fn can_another_go_on(&self) -> bool {
        let deadline = Deadline::after(self.deadline.remaining().clamp(ONE_LOOK / 2, 2 * ONE_LOOK));
        let running = [members::standbys(self.cluster, deadline), members::promoted(self.cluster, deadline)];
        let running: Vec<_> = running.into_iter().flatten().flatten().collect();
        let scores = scores::read(self.cluster, deadline).unwrap_or_default();
        self.node.name().is_ok_and(|own| gives_way(&own, &running, &scores))
    }

    /// How many other nodes may be promoted by their scores.
    pub fn other_candidates(&self) -> Fact<usize> {
        let unknown = |why: String| Unknown(format!("cannot see which nodes may be promoted: {why}"));
        let own = self.node.name().map_err(|e| unknown(e.to_string()))?;
        let scores = scores::read(self.cluster, self.deadline.at_most(LOOK)).map_err(|e| unknown(e.to_string()))?;
        Ok(scores.iter().filter(|(node, score)| **node != own && score.allows_promotion()).count())
    }
}

/// The names are whatever the receivers chose; only a node with a promotion score counts in the end.
pub(crate) fn names_of_close(connected: &[Connected], end: Lsn, but_for: u64) -> Vec<String> {
    close(connected, end, but_for).iter().map(ToString::to_string).collect()
}

pub(crate) fn connected_as(name: NodeName, receiver: &Receiver) -> Connected {
    Connected { name, state: receiver.state.clone(), flushed: receiver.flushed, replayed: receiver.replayed }
}
