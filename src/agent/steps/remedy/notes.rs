//! What one monitor leaves for the next about a standby's replay. Without it, the wait for a stall begins again.

use serde::{Deserialize, Serialize};

use crate::agent::event::Event;
use crate::policy::standby::standby_health::Progress;
use crate::types::Lsn;

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct ReplayNotes {
    /// Where replay stands, while it is behind.
    #[serde(rename = "replay_progress")]
    pub(super) progress: Option<Progress>,
    /// Where it had stalled when the server was last restarted for that.
    pub(super) restarted_at: Option<Lsn>,
}

impl ReplayNotes {
    pub fn forget_on(&mut self, event: Event) {
        if event == Event::Start {
            self.progress = None;
        }
    }
}
