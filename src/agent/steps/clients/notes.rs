//! What one monitor leaves for the next about the clients. Without it, their list is sent again.

use std::net::IpAddr;

use serde::{Deserialize, Serialize};

use crate::agent::event::Event;
use crate::agent::timer::Timer;
use crate::types::NodeName;

/// The list of connections that this primary has given to the other nodes.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct ClientNotes {
    #[serde(rename = "list_due_ms")]
    pub(super) list_due: Timer,
    pub(super) digest: Option<u64>,
    /// When the next two are read again.
    #[serde(rename = "query_due_ms")]
    pub(super) query_due: Timer,
    /// The virtual addresses that go with the primary.
    pub(super) addresses: Vec<IpAddr>,
    /// The nodes that run a standby.
    pub(super) nodes: Vec<NodeName>,
}

impl ClientNotes {
    pub fn forget_on(&mut self, event: Event) {
        if event.may_change_instances() || event == Event::AttributesLost {
            self.query_due = Timer::DUE;
        }
    }
}
