//! Gathers the facts of an election and passes them to its rules.

use super::ledger::Ledger;
use super::node::Node;
use crate::cluster::{Cluster, ClusterError, record};
use crate::instance::Instance;
use crate::instance::files::control;
use crate::instance::files::data_directory;
use crate::instance::process::progress;
use crate::policy::election::ballots::{Ballots, final_positions, others_among, unheard_primary};
use crate::policy::election::durable::Durable;
use crate::policy::election::final_position::fork_binds;
use crate::policy::election::rules::{Poll, Verdict, binding, has_diverged, judge};
use crate::policy::election::unreadable::{objection_before_votes, unreadable_objection};
use crate::policy::follow::FIRST_RELOADABLE_VERSION;
use crate::sys::Deadline;
use crate::types::{Failure, NodeName, Vote};

/// One attempt to promote a node.
#[derive(Clone, Copy, Debug)]
pub struct Round<'a> {
    /// The node that Pacemaker picked.
    pub candidate: &'a NodeName,
    /// Its vote.
    pub vote: &'a Vote,
    /// The nodes that take part.
    pub among: &'a [NodeName],
    /// What all nodes have published.
    pub ballots: &'a Ballots,
    /// What is on record.
    pub durable: &'a Durable,
    /// Pacemaker picks the candidate although the scores prefer another node.
    pub insists: bool,
}

/// Whether `election_timeout` has expired, given the other nodes' votes.
pub type TimedOut<'a> = &'a dyn Fn(&[(NodeName, Vote)]) -> bool;

/// Counts the ballots.
#[derive(Debug)]
pub struct Count<'a> {
    instance: &'a Instance,
    cluster: &'a Cluster,
    deadline: Deadline,
    ledger: Ledger<'a>,
}

impl<'a> Count<'a> {
    /// For this node.
    #[must_use]
    pub fn new(node: &'a Node) -> Self {
        Self { instance: &node.instance, cluster: &node.cluster, deadline: node.deadline, ledger: Ledger::new(node) }
    }

    /// The verdict on the candidate, from the other nodes' votes, the final positions of stopped nodes, and the record.
    ///
    /// # Errors
    /// When the timeline reservations are needed and cannot be read.
    pub fn verdict(&self, round: Round<'_>, timed_out: TimedOut<'_>) -> Result<Verdict, Failure> {
        let Round { candidate, vote: own, among, ballots, durable, insists } = round;
        let votes = others_among(candidate, among, ballots);
        let newer = objection_before_votes(among, ballots, durable);
        if let Some(objection) = newer.or_else(|| unreadable_objection(candidate, &votes, durable)) {
            return Ok(Verdict::Barred { objection });
        }
        if let Some(verdict) = unheard_primary(ballots, durable, |node| self.is_sending(node)) {
            return Ok(verdict);
        }
        let system = || Some(control::read(self.instance, self.deadline).ok()?.system);
        let mut left = final_positions(ballots, durable, system);
        left.extend(durable.had_at_fork().filter(|_| fork_binds(&votes)));
        let left = binding(&left, candidate, &votes);
        let absent: Vec<_> =
            durable.nodes.iter().filter(|node| *node != candidate && !among.contains(node)).cloned().collect();
        let timed_out = timed_out(&votes);
        let is_reloadable =
            data_directory::major_version(self.instance).is_some_and(|major| major >= FIRST_RELOADABLE_VERSION);
        let record = durable.record.as_ref().map(|record| &record.history);
        let can_fetch = is_reloadable && !has_diverged(own, &votes, record);
        let poll = Poll { own, votes: &votes, left: &left, absent: &absent, timed_out, insists, can_fetch };
        let reaches = votes.iter().map(|(_, vote)| vote).chain([own]).filter_map(Vote::reach);
        let on_record = self.ledger.on_record_for(durable, reaches.map(|reach| reach.position.timeline));
        Ok(judge(candidate, &poll, &on_record.map_err(Failure::of)?))
    }

    /// Whether this standby is streaming, and `node` publishes that it is a primary. A claim that cannot be read may be that node's.
    fn is_sending(&self, node: &NodeName) -> bool {
        let says_so = || match record::published(self.cluster, self.deadline) {
            Ok(primaries) => primaries.iter().any(|it| it.primary == *node),
            Err(error) => matches!(error, ClusterError::Unreadable(_)),
        };
        progress::streams_by_title(self.instance) == Some(true) && says_so()
    }
}
