//! Gathers the facts of an election and passes them to its rules.

use super::node::Node;
use super::primary::Primaries;
use super::records::RecordReader;
use crate::cluster::ClusterError;
use crate::instance::Instance;
use crate::instance::files::{control, data_directory};
use crate::instance::process::progress;
use crate::policy::election::candidacy::OnRecord;
use crate::policy::election::count::{Questions, Round, verdict};
use crate::policy::election::records::Records;
use crate::policy::election::rules::Verdict;
use crate::sys::Deadline;
use crate::types::{Failure, NodeName, SystemId, Timeline, Vote};

/// Whether `election_timeout` has expired, given the other nodes' votes.
pub type TimedOut<'a> = &'a dyn Fn(&[(NodeName, Vote)]) -> bool;

/// Counts the ballots.
#[derive(Debug)]
pub struct Count<'a> {
    instance: &'a Instance,
    deadline: Deadline,
    reader: RecordReader<'a>,
    primaries: Primaries<'a>,
}

impl<'a> Count<'a> {
    /// For this node.
    pub fn new(node: &'a Node) -> Self {
        Self {
            instance: &node.instance,
            deadline: node.deadline,
            reader: RecordReader::new(node),
            primaries: Primaries::new(node),
        }
    }

    /// The verdict on the candidate, from the other nodes' votes, the final positions of stopped nodes, and the record.
    pub fn verdict(&self, round: Round<'_>, timed_out: TimedOut<'_>) -> Result<Verdict, Failure> {
        verdict(round, &Inquiry { count: self, timed_out })
    }
}

/// Answers the questions of one count.
struct Inquiry<'a> {
    count: &'a Count<'a>,
    timed_out: TimedOut<'a>,
}

impl Questions for Inquiry<'_> {
    type Error = Failure;

    /// A record that cannot be read may be that node's.
    fn is_sending(&self, node: &NodeName) -> bool {
        let says_so = || match self.count.primaries.all_published(self.count.deadline) {
            Ok(primaries) => primaries.iter().any(|it| it.primary == *node),
            Err(error) => matches!(error, ClusterError::Unreadable(_)),
        };
        progress::streams_by_title(self.count.instance) == Some(true) && says_so()
    }

    fn system(&self) -> Option<SystemId> {
        Some(control::read(self.count.instance, self.count.deadline).ok()?.system)
    }

    fn timed_out(&self, votes: &[(NodeName, Vote)]) -> bool {
        (self.timed_out)(votes)
    }

    fn major_version(&self) -> Option<u32> {
        data_directory::major_version(self.count.instance)
    }

    fn on_record(&self, records: &Records, timelines: impl Iterator<Item = Timeline>) -> Result<OnRecord, Failure> {
        self.count.reader.on_record_for(records, timelines).map_err(Failure::of)
    }
}
