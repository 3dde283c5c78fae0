//! What one monitor leaves for the next about the archive. Without it, the files and the cluster are read again.

use serde::{Deserialize, Serialize};

use crate::agent::event::Event;
use crate::agent::timer::Timer;
use crate::policy::archive::ArchiveMode;
use crate::policy::archive::readings::ArchiveReadings;
use crate::types::{Lsn, Timeline};

/// What keeps the archive whole across a promotion.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct ArchivingNotes {
    /// The load time of the server's configuration, for which the next two hold.
    pub(super) loaded_at: String,
    pub(super) mode: ArchiveMode,
    pub(super) segment: u64,
    #[serde(rename = "due_ms")]
    pub(super) due: Timer,
    /// The timeline on which this primary has taken over its predecessor's WAL.
    pub(super) inherited_on: Option<Timeline>,
    /// The text of the attribute; `None` if the cluster may have lost it.
    pub(super) published_extent: Option<String>,
    /// When a worker may be started again.
    #[serde(rename = "worker_due_ms")]
    pub(super) worker_due: Timer,
    /// When the primary next reads what the standbys offer.
    #[serde(rename = "offers_due_ms")]
    pub(super) offers_due: Timer,
    /// The standbys that had files for it then.
    pub(super) offering: Vec<String>,
    /// Whether this standby has published an offer.
    pub(super) has_offer: bool,
    pub(super) readings: ArchiveReadings,
    /// Since when this standby streams while no other node publishes an extent.
    #[serde(rename = "unpublished_since_ms")]
    pub(super) unpublished_since: Option<Timer>,
    /// Since when it lacks the oldest segment that waits on the primary.
    #[serde(rename = "not_retained_since_ms")]
    pub(super) not_retained_since: Option<Timer>,
    /// The oldest WAL that this standby retains for the archive.
    pub(super) retained_from: Option<Lsn>,
    /// How much it has replayed since then, in bytes.
    pub(super) retained: u64,
}

impl ArchivingNotes {
    /// The oldest WAL that this standby retains for the archive.
    pub fn retained_from(&self) -> Option<Lsn> {
        self.retained_from
    }

    pub fn retained_bytes(&self) -> u64 {
        self.retained
    }

    /// What `status` is to say about the archive.
    pub fn readings(&self) -> &ArchiveReadings {
        &self.readings
    }

    pub fn forget_on(&mut self, event: Event) {
        if matches!(event, Event::Start | Event::AttributesLost) {
            self.due = Timer::DUE;
        }
        if event == Event::Start {
            self.unpublished_since = None;
        }
        if event == Event::AttributesLost {
            self.published_extent = None;
        }
    }
}
