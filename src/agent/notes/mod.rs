//! What one action leaves for the next on this node, until the node's next boot.
//!
//! Each subject in `steps` owns its parts, in its file `notes.rs`. Their fields are private to it: other subjects call
//! a part's functions, or announce an [`Event`].
//!
//! In the file most parts are merged into one JSON object, as every release reads it, so a stored name must be unique
//! among all parts. Unknown names are ignored: a new field needs no new format. [`notebook`] reads and writes the file.

mod logged;
pub(super) mod notebook;

use serde::{Deserialize, Serialize};

use super::event::Event;
use super::steps::archive::notes::ArchivingNotes;
use super::steps::change::notes::{AboutNotes, ConfigurationNotes, HbaNotes, NextStartNotes, RequestNotes};
use super::steps::clients::notes::ClientNotes;
use super::steps::election::notes::{ElectionNotes, PresenceNotes, StreamNotes};
use super::steps::follow::notes::FollowNotes;
use super::steps::primary::notes::{AbsenceNotes, HistoryNotes, OriginNotes, PublishedNotes, ScoringNotes, WalNotes};
use super::steps::reachability::notes::ReachabilityNotes;
use super::steps::rejoin::notes::RejoinNotes;
use super::steps::remedy::notes::ReplayNotes;
use super::steps::report::notes::ReportNotes;
use super::steps::server::notes::{ServerNotes, TransitionNotes};
use super::steps::site::notes::SiteNotes;
use super::steps::slots::notes::{KeepSizeNotes, SlotNotes};
use super::steps::subscriptions::notes::SubscriptionNotes;
use super::steps::sync::notes::{StandbyNamesNotes, SyncNotes};
use super::steps::warnings::notes::WarningNotes;

/// The format of the notes. Those without one are in format 1.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
struct Version(u32);

impl Default for Version {
    fn default() -> Self {
        Version(1)
    }
}

/// The notes of one resource on this node. A time that a policy judges is in milliseconds since boot; any other is a
/// [`Timer`](super::timer::Timer).
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct Notes {
    version: Version,
    #[serde(flatten)]
    logged: logged::Logged,

    pub archiving: ArchivingNotes,
    #[serde(flatten)]
    pub requests: RequestNotes,
    #[serde(flatten)]
    pub about: AboutNotes,
    #[serde(flatten)]
    pub configuration: ConfigurationNotes,
    pub hba: HbaNotes,
    pub next_start: NextStartNotes,
    pub clients: ClientNotes,
    #[serde(flatten)]
    pub election: ElectionNotes,
    #[serde(flatten)]
    pub presence: PresenceNotes,
    #[serde(flatten)]
    pub stream: StreamNotes,
    #[serde(flatten)]
    pub follow: FollowNotes,
    #[serde(flatten)]
    pub origin: OriginNotes,
    #[serde(flatten)]
    pub wal: WalNotes,
    #[serde(flatten)]
    pub absences: AbsenceNotes,
    #[serde(flatten)]
    pub scoring: ScoringNotes,
    #[serde(flatten)]
    pub published: PublishedNotes,
    #[serde(flatten)]
    pub history: HistoryNotes,
    pub reachability: ReachabilityNotes,
    #[serde(flatten)]
    pub rejoin: RejoinNotes,
    #[serde(flatten)]
    pub replay: ReplayNotes,
    #[serde(flatten)]
    pub report: ReportNotes,
    #[serde(flatten)]
    pub server: ServerNotes,
    #[serde(flatten)]
    pub transition: TransitionNotes,
    pub site: SiteNotes,
    pub slots: SlotNotes,
    pub keep_size: KeepSizeNotes,
    pub subscriptions: SubscriptionNotes,
    #[serde(flatten)]
    pub sync: SyncNotes,
    #[serde(flatten)]
    pub standby_names: StandbyNamesNotes,
    pub warnings: WarningNotes,
}

impl Notes {
    /// The parts that a later action had better miss than find outdated.
    fn safety(&self) -> impl PartialEq {
        let Notes { origin, wal, presence, absences, requests, transition, sync, .. } = self;
        (origin, wal, presence, absences, requests, transition, sync)
    }

    /// Has each part forget what the event makes obsolete.
    pub fn forget_on(&mut self, event: Event) {
        self.archiving.forget_on(event);
        self.about.forget_on(event);
        self.configuration.forget_on(event);
        self.next_start.forget_on(event);
        self.clients.forget_on(event);
        self.election.forget_on(event);
        self.presence.forget_on(event);
        self.stream.forget_on(event);
        self.follow.forget_on(event);
        self.origin.forget_on(event);
        self.wal.forget_on(event);
        self.absences.forget_on(event);
        self.scoring.forget_on(event);
        self.published.forget_on(event);
        self.history.forget_on(event);
        self.rejoin.forget_on(event);
        self.replay.forget_on(event);
        self.report.forget_on(event);
        self.server.forget_on(event);
        self.transition.forget_on(event);
        self.slots.forget_on(event);
        self.keep_size.forget_on(event);
        self.sync.forget_on(event);
        self.standby_names.forget_on(event);
        self.warnings.forget_on(event);
    }
}

#[cfg(test)]
mod tests;
