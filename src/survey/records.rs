//! The safety records in the cluster configuration, and the ballots and scores that the nodes have published.

use std::time::Duration;

use super::node::{Fact, Node, Unknown};
use crate::cluster::{Cluster, ClusterError, ballots, heartbeats, members, reserved, safety_records, scores};
use crate::policy::election::ballots::{Ballots, Reported, as_final_position, ballot_of, last_primary_covers_absent};
use crate::policy::election::candidacy::{OnRecord, disqualified_itself, reinstates_itself};
use crate::policy::election::records::Records;
use crate::policy::election::scores::Scores;
use crate::sys::{Deadline, concurrently};
use crate::types::{Failure, NodeName, Position, Timeline};

/// The time limit for one short cluster query or write.
pub const STEP: Duration = Duration::from_secs(1);

/// Reads ballots and what is on record.
#[derive(Debug)]
pub struct RecordReader<'a> {
    cluster: &'a Cluster,
    deadline: Deadline,
}

impl<'a> RecordReader<'a> {
    /// For this node.
    pub fn new(node: &'a Node) -> Self {
        Self { cluster: &node.cluster, deadline: node.deadline }
    }

    /// What is on record. Includes the timelines reserved on each node if one of `timelines` is older than the last
    /// primary's.
    pub fn on_record_for(
        &self,
        records: &Records,
        mut timelines: impl Iterator<Item = Timeline>,
    ) -> Result<OnRecord, ClusterError> {
        let mut on_record = records.on_record();
        let last = on_record.last.as_ref().map(|(_, timeline)| *timeline);
        if timelines.any(|timeline| Some(timeline) < last) {
            on_record.witnessed = reserved::by_node(self.cluster, self.deadline)?;
        }
        Ok(on_record)
    }

    /// Whether this node is the last primary, disqualified itself after coming back alone, and all other nodes are back
    /// now.
    ///
    /// Fails when the running standbys or their attributes cannot be read. They are read only if the first two
    /// conditions hold.
    pub fn may_reinstate_itself(
        &self,
        own: &NodeName,
        records: &Records,
        on_record: &OnRecord,
        deadline: Deadline,
    ) -> Result<bool, Failure> {
        if !disqualified_itself(own, on_record) {
            return Ok(false);
        }
        let mut standbys = members::standbys(self.cluster, deadline)?;
        let here = heartbeats::started_nodes(self.cluster, deadline)?;
        standbys.retain(|node| here.contains(node));
        Ok(reinstates_itself(own, &records.nodes, &standbys, on_record))
    }

    /// Whether the last primary has reported, or may still report, a position that covers the absent standbys.
    pub fn last_primary_covers_absent(
        &self,
        own: (&NodeName, Option<Position>),
        among: &[NodeName],
        records: &Records,
    ) -> Result<bool, Failure> {
        if records.record.is_none() {
            return Ok(false);
        }
        Ok(last_primary_covers_absent(own, among, &self.ballots()?, records))
    }

    /// What every node has published for an election.
    pub fn ballots(&self) -> Result<Ballots, Failure> {
        ballots::read_all(self.cluster, self.deadline).map_err(Failure::of)
    }

    /// The promotion scores.
    pub fn scores(&self) -> Result<Scores, Failure> {
        scores::read(self.cluster, self.deadline).map_err(Failure::of)
    }

    /// What is on record, for a decision that cannot do without it.
    pub fn required_records(&self) -> Result<Records, Failure> {
        safety_records::read(self.cluster, self.deadline).map_err(Failure::of)
    }

    /// Runs `work` while another thread reads what is on record.
    pub fn while_reading_records<T>(&self, work: impl FnOnce() -> T) -> (T, Result<Records, Failure>) {
        let (records, done) = concurrently(|| self.required_records(), work);
        (done, records)
    }

    /// This node's published position and what is on record, read concurrently.
    pub fn published_and_on_record(&self, own: &NodeName) -> (Fact<Option<Reported>>, Fact<Records>) {
        let read = || self.records_within(STEP);
        let (records, reported) = concurrently(read, || self.reported(own));
        (reported, records)
    }

    /// The position that this node has published since the last promotion.
    pub fn reported(&self, own: &NodeName) -> Fact<Option<Reported>> {
        let ballots = ballots::read_all(self.cluster, self.deadline.at_most(STEP));
        let ballots =
            ballots.map_err(|e| Unknown(format!("cannot read the position that this node has published: {e}")))?;
        Ok(ballot_of(own, &ballots).and_then(as_final_position))
    }

    /// What is on record.
    pub fn records(&self) -> Fact<Records> {
        self.records_within(Duration::from_secs(5))
    }

    fn records_within(&self, time: Duration) -> Fact<Records> {
        let records = safety_records::read(self.cluster, self.deadline.at_most(time));
        records.map_err(|e| Unknown(format!("cannot read what is on record in the cluster configuration: {e}")))
    }
}
