//! Who else has what this instance has: for what is given up here only where somebody can go on instead.

use std::time::Duration;

use super::Agent;
use super::notes::Notes;
use super::scores::connected_as;
use crate::cluster::scores;
use crate::instance::Session;
use crate::instance::server::standbys;
use crate::policy::election::scores::Connected;
use crate::policy::lifecycle::elsewhere::close;
use crate::types::{Lsn, NodeName};

/// How long the question may take, of the server and of the cluster each.
const QUESTION: Duration = Duration::from_secs(2);

impl Agent {
    /// The standbys that have what this primary has, but for so many bytes at most, by what it says now.
    pub(super) fn close_standbys(&self, session: &Session, but_for: u64) -> Vec<String> {
        let Ok(sending) = standbys::sending(session, self.deadline.at_most(QUESTION)) else { return Vec::new() };
        let named =
            sending.receivers.iter().filter_map(|receiver| Some(connected_as(receiver.name.parse().ok()?, receiver)));
        names_of_close(&named.collect::<Vec<_>>(), sending.end, but_for)
    }

    /// A node that has what this instance has, that is in the cluster and may be promoted: one of these, or without a server
    /// to ask, of those that the last monitor saw. Not knowing is as good as none.
    pub(super) fn has_it_elsewhere(&self, close: Option<&[String]>) -> Option<NodeName> {
        if !self.in_cluster() {
            return None;
        }
        let noted = Notes::load(&self.notes_path()).close;
        let close = close.unwrap_or(&noted);
        let own = self.own_name().ok()?;
        let scores = scores::read(&self.cluster, self.deadline.at_most(QUESTION)).ok()?;
        let is = |name: &str, node: &NodeName| name == node.as_str() || name == node.application_name();
        let may_be = |node: &&NodeName| close.iter().any(|name| is(name, node)) && **node != own;
        scores.iter().filter(|(_, score)| score.allows_promotion()).map(|(node, _)| node).find(may_be).cloned()
    }
}

/// The names are whatever the receivers chose; only a node with a promotion score counts in the end.
pub(super) fn names_of_close(connected: &[Connected], end: Lsn, but_for: u64) -> Vec<String> {
    close(connected, end, but_for).iter().map(ToString::to_string).collect()
}
