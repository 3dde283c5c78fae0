//! What one monitor leaves for the next about a standby that is too far behind. Without it, that is tried again.
//!
//! And what a promotion leaves for the rewind of the last primary. Without it, that node's kept directory stays.

use serde::{Deserialize, Serialize};

use crate::agent::event::Event;
use crate::agent::timer::Timer;
use crate::types::Timeline;

/// What was tried for a standby that is too far behind, and how this node was promoted.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct RejoinNotes {
    /// It was cloned because it was too far behind, and was neither seen streaming nor started by an action since.
    pub(super) cloned_behind: bool,
    /// How far this standby was when its archive last supplied WAL that the primary no longer has.
    pub(super) archive: Option<ArchiveNote>,
    /// The timeline of this node's last promotion, if that obeyed a record of synchronous commits with a copy on a standby.
    covered_timeline: Option<u32>,
}

impl RejoinNotes {
    pub fn note_promotion(&mut self, timeline: Timeline, is_covered: bool) {
        self.covered_timeline = is_covered.then_some(timeline.0);
    }

    pub fn is_covered(&self, timeline: Timeline) -> bool {
        self.covered_timeline == Some(timeline.0)
    }

    pub fn forget_on(&mut self, event: Event) {
        // A WAL receiver that is about to be refused its WAL also streams for a moment.
        if matches!(event, Event::Start | Event::Streaming { has_lasted: true }) {
            self.cloned_behind = false;
        }
    }
}

/// A standby that catches up from its archive.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct ArchiveNote {
    /// How far it had replayed.
    pub(super) replayed: u64,
    /// When that was seen first.
    #[serde(rename = "since_ms")]
    pub(super) since: Timer,
}
