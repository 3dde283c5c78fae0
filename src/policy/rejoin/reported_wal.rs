//! What a node has reported of its own WAL, with a failed start or a clone that keeps failing.

use crate::types::ReasonKind;

/// How an instance's WAL relates to the primary's, by its node's report.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ReportedWal {
    Diverged,
    AllOnPrimary,
    Unreported,
}

impl ReportedWal {
    pub fn of(kind: ReasonKind) -> ReportedWal {
        match kind {
            ReasonKind::Diverged => ReportedWal::Diverged,
            ReasonKind::TooFarBehind => ReportedWal::AllOnPrimary,
            ReasonKind::VolumeFull
            | ReasonKind::ServerExited
            | ReasonKind::OldPaths(_)
            | ReasonKind::UnfinishedUpgrade
            | ReasonKind::UnfinishedRestore
            | ReasonKind::Incomplete
            | ReasonKind::Other => ReportedWal::Unreported,
        }
    }

    /// The advice to give up this node's old data.
    pub fn advice_to_discard(self, node: &str) -> String {
        let advice = format!("give up the old data with 'pgbaton reinit {node} --discard'");
        match self {
            ReportedWal::Diverged => format!("{advice}, although it has diverged"),
            ReportedWal::AllOnPrimary => format!("{advice}, since it has no commit of its own"),
            ReportedWal::Unreported => advice,
        }
    }
}
