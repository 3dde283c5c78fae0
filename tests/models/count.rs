//! The agent's count of an election, for the models in which every voter reports its position at once.

use std::convert::Infallible;

use pgbaton::internals::policy::election::ballots::vote_of;
use pgbaton::internals::policy::election::candidacy::{Disqualification, OnRecord};
use pgbaton::internals::policy::election::count::{Questions, Round, verdict};
use pgbaton::internals::policy::election::records::Records;
use pgbaton::internals::policy::election::rules::Verdict;
use pgbaton::internals::types::{Ballot, NodeName, SystemId, Timeline, Vote};

/// Whether the candidate, which is one of the voters, is promoted with the WAL that it has.
pub(crate) fn elects(candidate: &NodeName, votes: Vec<(NodeName, Vote)>, records: &Records, system: SystemId) -> bool {
    let among: Vec<_> = votes.iter().map(|(node, _)| node.clone()).collect();
    let ballots = votes.into_iter().map(|(node, vote)| (node, Ballot::Vote(Vec::new(), vote))).collect();
    let vote = &vote_of(candidate, &ballots);
    let round = Round { candidate, vote, among: &among, ballots: &ballots, records, insists: false };
    matches!(verdict(round, &Answers(system)), Ok(Verdict::Promote(_)))
}

/// A disqualification that never lapses.
pub(crate) fn disqualification() -> Disqualification {
    Disqualification { from: None, since: String::new(), why: String::new() }
}

struct Answers(SystemId);

impl Questions for Answers {
    type Error = Infallible;

    fn is_sending(&self, _: &NodeName) -> bool {
        false
    }

    fn system(&self) -> Option<SystemId> {
        Some(self.0)
    }

    fn timed_out(&self, _: &[(NodeName, Vote)]) -> bool {
        true
    }

    /// So no candidate fetches WAL.
    fn major_version(&self) -> Option<u32> {
        None
    }

    fn on_record(&self, records: &Records, _: impl Iterator<Item = Timeline>) -> Result<OnRecord, Infallible> {
        Ok(records.on_record())
    }
}
