//! What one monitor leaves for the next about the WAL that is kept. Without it, server and cluster are asked again.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::agent::event::Event;
use crate::agent::timer::Timer;
use crate::policy::slots::keep_size::Limits;
use crate::types::NodeName;

/// The replication slots.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct SlotNotes {
    /// The nodes that the cluster knew when it was asked last.
    pub(super) nodes: Vec<String>,
    /// Those that had an instance of the resource.
    pub(super) instances: Vec<String>,
    /// When the cluster was asked for its nodes; `None` when it must be asked again.
    #[serde(rename = "nodes_asked_ms")]
    pub(super) nodes_asked: Option<Timer>,
    /// Slots of nodes that the cluster does not know, with the time at which that was first seen.
    pub(super) left: BTreeMap<String, Timer>,
    /// The hold that this primary last published.
    pub(super) published: Option<String>,
    /// When the primary's hold was last read to decide about this node's own slot.
    #[serde(rename = "name_asked_ms")]
    pub(super) name_asked: Option<Timer>,
    /// When it was last read for slots that hold back `VACUUM`.
    #[serde(rename = "rows_asked_ms")]
    pub(super) rows_asked: Option<Timer>,
    /// The replay position when the primary's hold was last read.
    pub(super) looked_at: Option<String>,
    /// When reading it last found no usable hold.
    #[serde(rename = "look_failed_ms")]
    pub(super) look_failed: Option<Timer>,
    /// Since when no WAL receiver is streaming.
    #[serde(rename = "unfed_since_ms")]
    pub(super) not_streaming_since: Option<Timer>,
    /// A value of `primary_slot_name` that was written, and the one that was in effect then and still is.
    pub(super) written_name: Option<(String, String)>,
    /// What could not be done, with the time of the last try.
    pub(super) refused: BTreeMap<String, Timer>,
    /// The number of usable failover slots that this node has published.
    pub(super) published_copies: Option<u32>,
    /// That of each other node, and when they were read.
    pub(super) copies: BTreeMap<NodeName, u32>,
    #[serde(rename = "copies_read_ms")]
    pub(super) copies_read: Option<Timer>,
    /// When a slot was given up for lack of disk space.
    #[serde(rename = "gave_up_ms")]
    pub(super) gave_up: Option<Timer>,
}

impl SlotNotes {
    /// For a `primary_slot_name` that may no longer be the one that the last monitor has written.
    pub fn forget_slot_name(&mut self) {
        (self.written_name, self.name_asked) = (None, None);
    }

    pub fn forget_on(&mut self, event: Event) {
        let has_new_parameters = matches!(event, Event::ParametersChanged { .. });
        if has_new_parameters || event.may_change_instances() {
            (self.nodes_asked, self.name_asked, self.look_failed) = (None, None, None);
        }
        if has_new_parameters {
            self.refused.clear();
        }
        if event == Event::AttributesLost {
            self.published = None;
        }
        if matches!(event, Event::Probe | Event::AttributesLost) {
            self.published_copies = None;
        }
    }
}

/// The WAL that is kept without slots.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct KeepSizeNotes {
    /// The load time of the server's configuration and the digest of the parameters, for which the next two hold.
    pub(super) read_at: Option<(String, u64)>,
    /// `None` if the agent leaves `wal_keep_size` alone.
    pub(super) limits: Option<Limits>,
    /// The agent's value in bytes.
    pub(super) size: u64,
    /// The end of this primary's WAL when each other node had last caught up.
    pub(super) caught_up_at: BTreeMap<String, u64>,
    /// An action may have been killed between its change of the file and the reload.
    pub(super) is_reload_due: bool,
    /// The last attempt failed, which was logged.
    pub(super) has_failed: bool,
}

impl KeepSizeNotes {
    pub fn forget_on(&mut self, event: Event) {
        if event == Event::Start {
            self.read_at = None;
        }
    }
}
