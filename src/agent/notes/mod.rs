//! What one action leaves for the next on this node, until the node's next boot.
//!
//! The parts are of three kinds: what [`safety`] depends on, [`caches`], and what was [`logged`] already. In the file they
//! are one flat JSON object, as every release reads it, so a stored name must be unique among all parts. Unknown names
//! are ignored: a new field needs no new format. [`notebook`] reads and writes the file.

mod caches;
mod logged;
pub(super) mod notebook;
mod safety;
mod site;

use std::time::Duration;

use serde::{Deserialize, Serialize};

pub(super) use caches::{
    ArchiveNote, ArchivingNotes, ClientNotes, HbaNotes, KeepSizeNotes, ReachabilityNotes, RecoveryNote, RelaunchNote,
    Roster, ScoreMemory, SlotNotes,
};
pub(super) use safety::{DeferredStart, NotStreamingNote, PromotionNote};

use crate::policy::sync::memory::Memory;
use crate::sys::ms_since_boot;

/// The format of the notes. Those without one are in format 1.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
struct Version(u32);

impl Default for Version {
    fn default() -> Self {
        Version(1)
    }
}

/// The notes of one resource on this node. Times are milliseconds since boot; signed ones may lie before it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct Notes {
    version: Version,

    #[serde(flatten)]
    pub origin: safety::OriginNotes,
    #[serde(flatten)]
    pub wal: safety::WalNotes,
    #[serde(flatten)]
    pub presence: safety::PresenceNotes,
    #[serde(flatten)]
    pub absences: safety::AbsenceNotes,
    #[serde(flatten)]
    pub checkpointer: safety::CheckpointerNotes,
    #[serde(flatten)]
    pub requests: safety::RequestNotes,
    #[serde(flatten)]
    pub transition: safety::TransitionNotes,
    pub sync: Memory,

    #[serde(flatten)]
    pub election: caches::ElectionNotes,
    #[serde(flatten)]
    pub scoring: caches::ScoringNotes,
    #[serde(flatten)]
    pub published: caches::PublishedNotes,
    #[serde(flatten)]
    pub history: caches::HistoryNotes,
    #[serde(flatten)]
    pub server: caches::ServerNotes,
    #[serde(flatten)]
    pub standby: caches::StandbyNotes,
    #[serde(flatten)]
    pub follow: caches::FollowNotes,
    #[serde(flatten)]
    pub rejoin: caches::RejoinNotes,
    #[serde(flatten)]
    pub report: caches::ReportNotes,
    #[serde(flatten)]
    pub about: caches::AboutNotes,
    #[serde(flatten)]
    pub configuration: caches::ConfigurationNotes,
    pub hba: caches::HbaNotes,
    pub next_start: caches::NextStartNotes,
    pub reachability: caches::ReachabilityNotes,
    pub clients: caches::ClientNotes,
    pub slots: caches::SlotNotes,
    pub site: site::SiteNotes,
    pub keep_size: caches::KeepSizeNotes,
    pub archiving: caches::ArchivingNotes,
    pub warnings: caches::WarningNotes,

    #[serde(flatten)]
    pub logged: logged::Logged,
}

impl Notes {
    /// The parts that a later action had better miss than find outdated.
    fn safety(&self) -> impl PartialEq {
        let Notes { origin, wal, presence, absences, checkpointer, requests, transition, sync, .. } = self;
        (origin, wal, presence, absences, checkpointer, requests, transition, sync)
    }

    /// For a start: forgets what was true of the server that ran before.
    pub(crate) fn forget_last_run(&mut self) {
        self.origin.by_hand = false;
        self.wal.handed_to.clear();
        self.presence.established = false;
        self.keep_size.read_at = None;
        (self.archiving.due_ms, self.archiving.unpublished_since_ms) = (0, None);
        self.next_start.digest = None;
        self.rejoin.cloned_behind = false;
        self.standby.followed_timeline = None;
        self.standby.replay_progress = None;
        (self.standby.looks_without_stream, self.standby.upstream_trusted_until_ms) = (0, 0);
        (self.report.state_seen, self.report.state_shown) = (None, None);
    }

    /// Makes this node publish everything again, because the cluster may have lost it.
    pub(crate) fn publish_all_again(&mut self) {
        self.published.lag.clear();
        self.warnings.published_ms = None;
        self.warnings.due_ms = 0;
        self.clients.query_due_ms = 0;
        self.slots.published_copies = None;
        (self.archiving.published_extent, self.archiving.due_ms) = (None, 0);
        (self.published.timeline, self.about.published) = (None, false);
        self.published.oldest = self.published.oldest.take().map(|_| String::new());
        (self.report.state_shown, self.slots.published) = (None, None);
        (self.scoring.scores, self.scoring.roster) = (None, None);
        (self.presence.established, self.standby.upstream_trusted_until_ms) = (false, 0);
    }

    /// A change in the cluster may have brought a new DC, to which every node reports its remembered results again.
    pub(crate) fn unlist_degraded_again(&mut self) {
        self.report.degraded_unlisted_ms = self.report.degraded_unlisted_ms.map(|_| 0);
    }
}

pub(super) fn time_since(ms: impl Into<i128>) -> Duration {
    let since = i128::from(ms_since_boot()).saturating_sub(ms.into());
    Duration::from_millis(u64::try_from(since).unwrap_or(0))
}

pub(super) fn now() -> i64 {
    i64::try_from(ms_since_boot()).unwrap_or(i64::MAX)
}

#[cfg(test)]
mod tests;
