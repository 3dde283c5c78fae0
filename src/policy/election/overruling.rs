//! How can an administrator overrule a refusal of the election?
//!
//! | the refusal | is overruled by |
//! |---|---|
//! | a stopped node has more WAL | giving up its final position |
//! | a running node has more WAL, which cannot be fetched | stopping its instance, which then has a final position |
//! | the candidate is disqualified | reinstating it |
//! | it lacks the last timeline, or is on one that was made by hand | removing the record of the last primary |
//! | acknowledged commits may be missing | removing the record of synchronous commits |
//! | an entry cannot be read | removing it |
//! | any other | nothing: it ends by itself, or another node may take writes |

use super::candidacy::Objection;
use super::rules::Verdict;
use crate::types::{NodeName, Position, Stored};

/// One change to what the election goes by.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Overruling {
    GiveUp(NodeName, Position),
    /// The node has WAL at least up to that position.
    Stop(NodeName, Position),
    Reinstate(NodeName),
    Remove(Stored),
}

impl Overruling {
    pub fn of(verdict: &Verdict, candidate: &NodeName) -> Option<Self> {
        match verdict {
            Verdict::DataElsewhere { node, theirs, .. } => Some(Self::GiveUp(node.clone(), *theirs)),
            Verdict::DataInFork { node, theirs, .. } | Verdict::Hidden { node, theirs, .. } => {
                Some(Self::Stop(node.clone(), *theirs))
            }
            Verdict::Barred { objection } => Self::of_objection(objection, candidate),
            Verdict::Promote(_)
            | Verdict::Yield { .. }
            | Verdict::CatchUp { .. }
            | Verdict::Wait { .. }
            | Verdict::Replays { .. }
            | Verdict::AnotherPrimary { .. } => None,
        }
    }

    fn of_objection(objection: &Objection, candidate: &NodeName) -> Option<Self> {
        match objection {
            Objection::Disqualified(_) => Some(Self::Reinstate(candidate.clone())),
            Objection::LacksTimeline { .. } | Objection::MadeByHand { .. } => Some(Self::Remove(Stored::Record)),
            Objection::Unreadable { entry, .. } => Some(Self::Remove(entry.clone())),
            Objection::Uncovered { .. } | Objection::UnreadableSyncRecord { .. } => {
                Some(Self::Remove(Stored::SyncRecord))
            }
            Objection::InMaintenance { .. } => None,
        }
    }
}
