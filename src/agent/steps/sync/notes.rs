//! What one action leaves for the next about synchronous commits. Safety depends on [`SyncNotes`]:
//!
//! | without | the effect |
//! |---|---|
//! | `memory` | a stopped primary's unacknowledged WAL keeps the others from promotion |
//! | `commits_wait_on` | the checkpointer is asked again |

use serde::{Deserialize, Serialize};

use crate::agent::event::Event;
use crate::agent::steps::server::notes::Postmaster;
use crate::agent::timer::Timer;
use crate::ocf::Operation;
use crate::policy::election::records::Records;
use crate::policy::sync::memory::Memory;
use crate::sys::ms_since_boot;
use crate::types::{NodeName, Position, SyncRecord};

/// What this node knows of the commits that have waited on it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct SyncNotes {
    #[serde(rename = "sync")]
    pub(super) memory: Memory,
    /// The postmaster whose checkpointer has read a `synchronous_standby_names` that is not empty.
    pub(super) commits_wait_on: Option<Postmaster>,
}

impl SyncNotes {
    /// How far the standbys have confirmed this node's WAL, as long as commits have waited for them.
    pub fn confirmed(&self) -> Option<Position> {
        self.memory.confirmed
    }

    /// For when commits may have gone beyond that position without this node's knowledge.
    pub fn forget_confirmed(&mut self) {
        self.memory.confirmed = None;
    }

    /// See [`Memory::begin_anew`].
    pub fn begin_anew(&mut self, ours: Position, sync_record: Option<&SyncRecord>, was_last_primary: bool) {
        self.memory.begin_anew(ours, sync_record, was_last_primary);
    }

    /// Takes in the records, which a monitor has read for another reason.
    pub fn note_records(&mut self, records: &Records) {
        self.memory.refresh(records);
    }

    pub fn note_started(&mut self, nodes: &[NodeName]) {
        self.memory.note_started(nodes);
    }

    /// Notes that a command is about to restart or clone this standby.
    pub fn note_released(&mut self, standby: &NodeName) {
        self.memory.note_released(standby, ms_since_boot());
    }

    pub fn forget_on(&mut self, event: Event) {
        if matches!(event, Event::ParametersChanged { .. }) {
            self.memory.warning.checked = None;
        }
        // The next monitor then asks Pacemaker where instances run, which may now be on a remote node.
        if event == Event::Completed(Operation::Start) {
            self.memory.known = None;
        }
    }
}

/// The `synchronous_standby_names` that a standby keeps ready for its promotion.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct StandbyNamesNotes {
    /// When this standby last read the record of synchronous commits.
    #[serde(rename = "asked_for_claim_ms")]
    pub(super) record_read: Option<Timer>,
}

impl StandbyNamesNotes {
    pub fn forget_on(&mut self, event: Event) {
        if matches!(event, Event::Completed(Operation::Promote) | Event::ParametersChanged { .. }) {
            self.record_read = None;
        }
    }
}
