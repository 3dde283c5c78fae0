//! Does a standby have commits that no other node has? `reinit --discard` says so before it asks.
//!
//! | the instance | such commits |
//! |---|---|
//! | streams, is too far behind, or is empty | none: all its WAL is the primary's |
//! | has diverged, by its state or by the reason of its failed start | any in its WAL beyond the fork |
//! | cannot be cloned | as its reason says |
//! | any other | not known |

use super::facts::Overview;
use super::pacemaker::Member;
use crate::policy::instance_state::Activity;
use crate::policy::rejoin::discard::HAS_NO_OWN_COMMITS;
use crate::policy::rejoin::standing::HAS_DIVERGED;
use crate::types::{Lsn, NodeName};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum OwnCommits {
    None,
    /// With the fork, if the node shows it.
    BeyondFork(Option<Lsn>),
    Unknown,
}

impl OwnCommits {
    /// `reason` is what the node has published for its present state.
    pub(crate) fn of(overview: &Overview, member: &Member, reason: &str) -> OwnCommits {
        if overview.streams(member) {
            return OwnCommits::None;
        }
        // The state of an instance that is down is from before that.
        if member.role.is_some() {
            return match member.instance_state() {
                Some(state) if *state.activity() == Activity::CloningFails => OwnCommits::by_reason(reason),
                Some(state) => OwnCommits::by_state(state.activity()),
                None => OwnCommits::Unknown,
            };
        }
        let mut failures = overview.status.failures.iter().filter(|it| overview.definition.concerns(&it.resource));
        if failures.any(|it| it.node == member.name.as_str() && it.reason.contains(HAS_DIVERGED)) {
            OwnCommits::BeyondFork(None)
        } else {
            OwnCommits::Unknown
        }
    }

    fn by_reason(reason: &str) -> OwnCommits {
        if reason.contains(HAS_DIVERGED) {
            OwnCommits::BeyondFork(None)
        } else if reason.contains(HAS_NO_OWN_COMMITS) {
            OwnCommits::None
        } else {
            OwnCommits::Unknown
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

    pub(crate) fn in_words(self, node: &NodeName, primary: &NodeName) -> String {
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
    fn a_clone_that_fails_is_harmless_only_if_its_reason_says_so() {
        let advice = "no space; or give up the old data";
        assert_eq!(OwnCommits::by_reason(advice), OwnCommits::Unknown);
        assert_eq!(OwnCommits::by_reason(&format!("{advice}, since {HAS_NO_OWN_COMMITS}")), OwnCommits::None);
        assert_eq!(OwnCommits::by_reason(&format!("{advice}, although {HAS_DIVERGED}")), OwnCommits::BeyondFork(None));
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
