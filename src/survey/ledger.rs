//! What nodes have published and what is on record in the cluster configuration.

use std::time::Duration;

use super::node::Node;
use crate::cluster::{Cluster, ClusterError, ballots, ledger, members, record};
use crate::instance::Instance;
use crate::instance::files::control;
use crate::instance::process::progress;
use crate::policy::election::ballots::{Ballots, ballot_of};
use crate::policy::election::candidacy::{
    Objection, OnRecord, speaks_for_absent, struck_itself_off, takes_itself_back,
};
use crate::policy::election::durable::Durable;
use crate::policy::election::final_position::last_before;
use crate::policy::election::rules::Verdict;
use crate::sys::Deadline;
use crate::types::{Ballot, Failure, NodeName, Position, Record, SystemId, Timeline, Vote};

/// What a node has published of its position, and of which database, where that is told.
pub(crate) type Told = (Position, Option<SystemId>);

/// How long each step of it may take.
pub(crate) const STEP: Duration = Duration::from_secs(1);

/// Reads ballots and what is on record.
#[derive(Debug)]
pub struct Ledger<'a> {
    instance: &'a Instance,
    cluster: &'a Cluster,
    deadline: Deadline,
}

impl<'a> Ledger<'a> {
    /// For this node.
    #[must_use]
    pub fn new(node: &'a Node) -> Self {
        Self { instance: &node.instance, cluster: &node.cluster, deadline: node.deadline }
    }

    /// What is on record, and not who witnessed what, which costs a program.
    pub fn on_record(durable: &Durable) -> OnRecord {
        let last = durable.record.as_ref().map(|last| (last.primary.clone(), last.history.last().timeline));
        OnRecord { lacks: durable.lacks.clone(), last, witnessed: Default::default() }
    }

    /// The same with the witnesses, where one of these timelines is older than the last primary's.
    pub fn on_record_for(
        &self,
        durable: &Durable,
        mut timelines: impl Iterator<Item = Timeline>,
    ) -> Result<OnRecord, ClusterError> {
        let mut on_record = Self::on_record(durable);
        let last = on_record.last.as_ref().map(|(_, timeline)| *timeline);
        if timelines.any(|timeline| Some(timeline) < last) {
            on_record.witnessed = record::witnessed(self.cluster, self.deadline)?;
        }
        Ok(on_record)
    }

    /// Asked only by the last primary after it came back alone.
    pub fn nobody_is_away(
        &self,
        own: &NodeName,
        durable: &Durable,
        on_record: &OnRecord,
        deadline: Deadline,
    ) -> Result<bool, Failure> {
        if !struck_itself_off(own, on_record) {
            return Ok(false);
        }
        let mut standbys = members::standbys(self.cluster, deadline).map_err(Failure::of)?;
        let here = ballots::here(self.cluster, deadline).map_err(Failure::of)?;
        standbys.retain(|node| here.contains(node));
        Ok(takes_itself_back(own, &durable.nodes, &standbys, on_record))
    }

    /// Whether the last primary tells what it has ([`speaks_for_absent`]), or may yet.
    pub fn last_primary_speaks(
        &self,
        (own, ours): (&NodeName, Option<Position>),
        among: &[NodeName],
        durable: &Durable,
    ) -> Result<bool, Failure> {
        let Some(Record { primary: last, history, .. }) = &durable.record else { return Ok(false) };
        // What a promotion has made since was never the last primary's to have.
        let ours = ours.filter(|ours| ours.timeline <= history.last().timeline);
        let ballots = ballots::all(self.cluster, self.deadline).map_err(Failure::of)?;
        let left = durable.left.iter().find(|(node, ..)| node == last).map(|(_, at, _)| *at);
        Ok(match ballots.iter().find(|(node, _)| node == last).map(|(_, ballot)| ballot) {
            _ if last == own => true,
            Some(Ballot::Vote(_, vote)) => speaks_for_absent(Some(vote), left, ours),
            _ if among.contains(last) => true,
            Some(Ballot::Final(at, _)) => speaks_for_absent(None, left.max(Some(*at)), ours),
            None => speaks_for_absent(None, left, ours),
        })
    }

    /// Does something else while what is on record is read.
    pub fn while_reading_durable<T>(&self, work: impl FnOnce() -> T) -> (T, Result<Durable, Failure>) {
        let (done, durable) = std::thread::scope(|scope| {
            let durable = scope.spawn(|| ledger::query(self.cluster, self.deadline));
            (work(), durable.join())
        });
        (done, durable.unwrap_or(Err(ClusterError::Output("cibadmin"))).map_err(Failure::of))
    }

    /// The refusal where the last primary has told nothing, and may be one still. Pacemaker forgets that at a refresh, and plans a promotion
    /// beside the probe where it is to start nothing on that node. What a node has published goes when it is lost.
    pub fn unheard_primary(&self, ballots: &Ballots, durable: &Durable) -> Option<Verdict> {
        let last = durable.record.as_ref().map(|record| &record.primary);
        let node = last.filter(|last| ballot_of(last, ballots).is_none() && !durable.tells_of(last))?.clone();
        if durable.in_maintenance.contains(&node) {
            return Some(Verdict::Barred { objection: Objection::InMaintenance { primary: node } });
        }
        let says_so =
            || record::primaries(self.cluster, self.deadline).is_ok_and(|all| all.iter().any(|it| it.primary == node));
        (progress::streams_by_title(self.instance) == Some(true) && says_so())
            .then_some(Verdict::AnotherPrimary { node })
    }

    /// What stopped nodes have, which nobody has given up.
    pub fn final_positions(&self, ballots: &Ballots, durable: &Durable) -> Vec<(NodeName, Position)> {
        let private = ballots.iter().filter_map(|(node, ballot)| match ballot {
            Ballot::Final(position, system) => Some((node.clone(), *position, *system)),
            Ballot::Vote(..) => None,
        });
        let left: Vec<_> = private.chain(durable.left.iter().cloned()).collect();
        let system = || Some(control::control_data(self.instance, self.deadline).ok()?.system);
        let own = if left.is_empty() { None } else { system() };
        left.into_iter().filter(|left| durable.counts(left, own)).map(|(node, at, _)| (node, at)).collect()
    }

    /// What is on record is nothing where the cluster does not answer.
    pub fn told_and_on_record(&self, own: &NodeName) -> (Option<Told>, Durable) {
        std::thread::scope(|scope| {
            let durable = scope.spawn(|| ledger::query(self.cluster, self.deadline.at_most(STEP)));
            (self.told(own), durable.join().ok().and_then(Result::ok).unwrap_or_default())
        })
    }

    /// What this node has published of its position since the last promotion.
    pub fn told(&self, own: &NodeName) -> Option<Told> {
        let ballots = ballots::all(self.cluster, self.deadline.at_most(STEP));
        let ballots =
            ballots.map_err(|e| log::warn!("cannot see what this node has told of its position: {e}")).ok()?;
        ballots.into_iter().find(|(node, _)| node == own).and_then(|(_, ballot)| match ballot {
            Ballot::Final(position, system) => Some((position, system)),
            Ballot::Vote(_, Vote::Fork(until)) => Some((last_before(until), None)),
            Ballot::Vote(_, vote) => Some((last_before(vote.at_least()?), None)),
        })
    }

    /// What is on record. Unknown is `None`.
    pub fn durable(&self) -> Option<Durable> {
        let durable = ledger::query(self.cluster, self.deadline.at_most(Duration::from_secs(5)));
        durable.map_err(|error| log::warn!("what is on record in the cluster configuration is not known: {error}")).ok()
    }
}
