//! Which timeline this instance is on, and who created it.

use std::time::Duration;

use super::node::{Fact, Node, Unknown};
use crate::cluster::{Cluster, reserved, safety_records};
use crate::instance::Instance;
use crate::instance::files::{control, promise};
use crate::instance::wal::timelines;
use crate::policy::election::origin::goes_on;
use crate::policy::election::records::Records;
use crate::sys::Deadline;
use crate::types::{History, Timeline};

/// The time limit for the queries about a timeline.
pub const QUESTIONS: Duration = Duration::from_secs(4);

/// Looks at this instance's timelines.
#[derive(Debug)]
pub struct Timelines<'a> {
    node: &'a Node,
    instance: &'a Instance,
    cluster: &'a Cluster,
    deadline: Deadline,
}

impl<'a> Timelines<'a> {
    /// For this node.
    pub fn new(node: &'a Node) -> Self {
        Self { node, instance: &node.instance, cluster: &node.cluster, deadline: node.deadline }
    }

    /// The latest timeline of this instance, according to its files.
    pub fn own_timeline(&self, deadline: Deadline) -> Fact<Timeline> {
        let control = control::read(self.instance, deadline).map_err(|e| Unknown(e.to_string()))?;
        Ok(timelines::youngest_timeline(self.instance, &control))
    }

    /// Whether an administrator ran the last primary's database while the cluster was stopped.
    pub fn continues_from_stop(&self, timeline: Timeline, deadline: Deadline) -> bool {
        let (Ok(records), Ok(own)) =
            (safety_records::read(self.cluster, deadline), timelines::lineage_of(self.instance, timeline))
        else {
            return false;
        };
        self.is_of_last_primary(&own, &records)
    }

    /// Whether this node is the last primary and `history` continues from where the cluster stopped. On another node
    /// such a timeline may be just a trial.
    pub fn is_of_last_primary(&self, history: &History, records: &Records) -> bool {
        let Some(record) = &records.record else { return false };
        let left: Vec<_> = records.final_positions.iter().map(|(_, left, _)| *left).collect();
        goes_on(history, &record.history, &left) && self.node.name().is_ok_and(|own| own == record.primary)
    }

    /// The history of one of this instance's timelines, with the identity of the promotion that created it, if known.
    pub fn identified(&self, timeline: Timeline, deadline: Deadline) -> Fact<History> {
        let control = control::read(self.instance, deadline).map_err(|e| e.to_string());
        let history = control.and_then(|control| {
            timelines::history_of(self.instance, timeline, control.segment_size, deadline).map_err(|e| e.to_string())
        });
        history.map_err(|why| unknown_maker(timeline, &why))
    }

    /// The history of a timeline without the identity of its promotion; this runs no external program.
    pub fn lineage(&self, timeline: Timeline) -> Fact<History> {
        timelines::lineage_of(self.instance, timeline).map_err(|e| unknown_maker(timeline, &e.to_string()))
    }

    /// Whether the agent reserved this timeline for a promotion, according to this node's file, to what is on record,
    /// or to the reservations on the nodes that are present.
    pub fn is_promised(&self, timeline: Timeline, records: &Records) -> Fact<bool> {
        if promise::promised_timeline(self.instance).max(records.announced) >= Some(timeline) {
            return Ok(true);
        }
        let reserved = reserved::by_node(self.cluster, self.deadline.at_most(QUESTIONS));
        let reserved = reserved.map_err(|e| Unknown(format!("cannot see which timelines are reserved: {e}")))?;
        Ok(reserved.values().any(|reserved| *reserved >= timeline))
    }
}

fn unknown_maker(timeline: Timeline, why: &str) -> Unknown {
    Unknown(format!("cannot see who created timeline {timeline}: {why}"))
}
