//! What one monitor leaves for the next about the warnings. Without it, a sample is taken at once.

use serde::{Deserialize, Serialize};

use crate::agent::notes::{Event, Timer};
use crate::policy::loaded_certificate::CertificateMemory;

/// The last sample of what may lead to an outage.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct WarningNotes {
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
}

impl WarningNotes {
    /// For a reading that has changed since the last sample.
    pub(crate) fn make_sample_due(&mut self) {
        self.due = Timer::DUE;
    }

    pub(crate) fn forget_on(&mut self, event: Event) {
        if matches!(event, Event::Probe | Event::AttributesLost) {
            (self.published, self.due) = (None, Timer::DUE);
        }
    }
}
