//! Does a standby have commits that no other node has? `reinit --discard` says so before it asks.
//!
//! | the instance | such commits |
//! |---|---|
//! | streams, is too far behind, or is empty | none: all its WAL is the primary's |
//! | has diverged, by its state or by the report of its failed start | any in its WAL beyond the fork |
//! | cannot be cloned | as its node reports |
//! | any other | not known |

use crate::policy::instance_state::Activity;
use crate::policy::overview::facts::Overview;
use crate::policy::overview::pacemaker::Member;
use crate::policy::rejoin::reported_wal::ReportedWal;
use crate::types::{Lsn, NodeName};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OwnCommits {
    None,
    /// With the fork, if the node shows it.
    BeyondFork(Option<Lsn>),
    Unknown,
}

impl OwnCommits {
    /// `reported` is what the node says in its present state, or with a failure if its instance is down.
    pub fn of(overview: &Overview, member: &Member, reported: ReportedWal) -> OwnCommits {
        if overview.streams(member) {
            return OwnCommits::None;
        }
        if member.role.is_none() {
            return OwnCommits::while_down(reported);
        }
        match member.instance_state() {
            Some(state) if *state.activity() == Activity::CloningFails => OwnCommits::by_report(reported),
            Some(state) => OwnCommits::by_state(state.activity()),
            None => OwnCommits::Unknown,
        }
    }

    /// Its state is from before it went down, and so may be a failure: neither can show that nothing is lost.
    fn while_down(reported: ReportedWal) -> OwnCommits {
        match reported {
            ReportedWal::Diverged => OwnCommits::BeyondFork(None),
            ReportedWal::AllOnPrimary | ReportedWal::Unreported => OwnCommits::Unknown,
        }
    }

    fn by_report(reported: ReportedWal) -> OwnCommits {
        match reported {
            ReportedWal::Diverged => OwnCommits::BeyondFork(None),
            ReportedWal::AllOnPrimary => OwnCommits::None,
            ReportedWal::Unreported => OwnCommits::Unknown,
        }
    }

    fn by_state(activity: &Activity) -> OwnCommits {
        use Activity::*;
        match activity {
            TooFarBehind | Empty | WaitingToClone => OwnCommits::None,
            DivergedAt(fork) => OwnCommits::BeyondFork(Some(*fork)),
            DivergedOnTimeline(_) | Diverged | CannotBeRewound | RewindingFails | WaitingForConnection(_) => {
                OwnCommits::BeyondFork(None)
            }
            _ => OwnCommits::Unknown,
        }
    }

    pub fn in_words(self, node: &NodeName, primary: &NodeName) -> String {
        let lost = "lost for good, and so is WAL that it has not archived";
        match self {
            OwnCommits::None => format!("{node} has no commit that {primary} lacks"),
            OwnCommits::BeyondFork(fork) => {
                let from = fork.map(|fork| format!(" from {fork} on")).unwrap_or_default();
                format!("{node} has WAL{from} that {primary} lacks; any commit in it is {lost}")
            }
            OwnCommits::Unknown => {
                format!("it is unknown whether {node} has commits that no other node has; any such commit is {lost}")
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_clone_that_fails_is_harmless_only_if_its_running_agent_reports_that() {
        for (reported, running, down) in [
            (ReportedWal::Unreported, OwnCommits::Unknown, OwnCommits::Unknown),
            (ReportedWal::AllOnPrimary, OwnCommits::None, OwnCommits::Unknown),
            (ReportedWal::Diverged, OwnCommits::BeyondFork(None), OwnCommits::BeyondFork(None)),
        ] {
            assert_eq!((OwnCommits::by_report(reported), OwnCommits::while_down(reported)), (running, down));
        }
    }

    #[test]
    fn a_state_that_does_not_tell_is_not_taken_for_harmless() {
        for (activity, expected) in [
            (Activity::TooFarBehind, OwnCommits::None),
            (Activity::DivergedAt(Lsn(7)), OwnCommits::BeyondFork(Some(Lsn(7)))),
            (Activity::CannotBeRewound, OwnCommits::BeyondFork(None)),
            (Activity::NotStreaming, OwnCommits::Unknown),
            (Activity::Streaming, OwnCommits::Unknown),
            (Activity::Other, OwnCommits::Unknown),
        ] {
            assert_eq!(OwnCommits::by_state(&activity), expected, "{activity}");
        }
    }
}
