//! What one monitor leaves for the next about the warnings. Without it, a sample is taken at once.

use serde::{Deserialize, Serialize};

use crate::agent::event::Event;
use crate::agent::timer::Timer;
use crate::policy::loaded_certificate::CertificateMemory;
use crate::types::NodeName;

/// The last sample of what may lead to an outage.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct WarningNotes {
    /// When the next sample is due.
    #[serde(rename = "due_ms")]
    pub(super) due: Timer,
    /// When the server had read its configuration, as of the last sample.
    pub(super) loaded_at: String,
    /// The text of the attribute `-warnings`.
    pub(super) text: String,
    /// When it was written; `None` if the cluster may have lost it.
    #[serde(rename = "published_ms")]
    pub(super) published: Option<Timer>,
    pub(super) certificates: CertificateMemory,
    pub(super) password: PasswordNotes,
    /// The nodes that have reported other collation versions than this primary.
    pub(super) other_collations: Vec<String>,
    /// When their reports are read again.
    #[serde(rename = "comparison_due_ms")]
    pub(super) comparison_due: Timer,
}

/// The last login with this node's password for replication. It spares a healthy cluster the next.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct PasswordNotes {
    /// The versions of the role and of the passfile then. It has nothing of a password.
    pub(super) tried: String,
    /// When it is repeated even if they are the same.
    #[serde(rename = "again_ms")]
    pub(super) again: Option<Timer>,
    pub(super) refused_role: Option<String>,
}

impl WarningNotes {
    pub fn other_collations(&self) -> Vec<NodeName> {
        self.other_collations.iter().filter_map(|name| name.parse().ok()).collect()
    }

    /// For a reading that has changed since the last sample.
    pub fn make_sample_due(&mut self) {
        self.due = Timer::DUE;
    }

    pub fn forget_on(&mut self, event: Event) {
        if matches!(event, Event::Probe | Event::AttributesLost) {
            (self.published, self.due) = (None, Timer::DUE);
        }
    }
}
