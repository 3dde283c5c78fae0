//! What one monitor leaves for the next about the state that it has reported. Without it, that is reported again.

use serde::{Deserialize, Serialize};

use crate::agent::event::Event;
use crate::agent::timer::Timer;

/// What Pacemaker was told about this instance.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct ReportNotes {
    /// The state that the last monitor saw.
    pub(super) state_seen: Option<String>,
    /// The state that the node attribute shows.
    pub(super) state_shown: Option<String>,
    /// When that attribute was last verified.
    #[serde(rename = "state_checked_ms")]
    pub(super) state_checked: Timer,
    /// Why the last monitor found the instance degraded.
    pub(super) degraded_seen: Option<String>,
    /// What the last monitor reported to Pacemaker about that.
    #[serde(rename = "degraded_told")]
    pub(super) degraded_reported: Option<String>,
    /// The interval of the deep monitor that ran last, in milliseconds.
    pub(super) deep_interval_ms: Option<u64>,
    /// That report was withdrawn, and the monitor that made it has not returned another result since. Pacemaker only
    /// learns of a result that differs from the previous one.
    pub(super) degraded_withdrawn: bool,
    /// When a degraded result was removed from the failed actions: [`Timer::DUE`] when that is due, `None` when there
    /// was no such result.
    #[serde(rename = "degraded_unlisted_ms")]
    pub(super) degraded_unlisted: Option<Timer>,
    /// The fingerprint of the kept directories that the cluster was last told about.
    pub(super) kept_listed: String,
    /// The cluster may have another list, from before a boot.
    pub(super) kept_in_doubt: bool,
    /// Why the server refuses the agent's login, as already logged.
    #[serde(rename = "shut_out")]
    pub(super) login_refused: Option<String>,
    /// Writing the attribute failed, and this has been logged.
    #[serde(rename = "state_untold")]
    pub(super) has_failed: bool,
}

impl ReportNotes {
    /// Another attribute of this node's was found. They vanish together, so the state need not be asked for.
    pub fn note_attributes_found(&mut self) {
        self.state_checked = Timer::now();
    }

    pub fn forget_on(&mut self, event: Event) {
        if event == Event::Probe {
            self.kept_in_doubt = true;
        }
        if event == Event::Start {
            self.state_seen = None;
        }
        if matches!(event, Event::Start | Event::AttributesLost) {
            self.state_shown = None;
        }
        if matches!(event, Event::SteppedDown | Event::ParametersChanged { .. }) {
            self.deep_interval_ms = None;
        }
        // A change in the cluster may have brought a new DC, to which every node reports its remembered results again.
        if matches!(event, Event::Completed(_)) && self.degraded_unlisted.is_some() {
            self.degraded_unlisted = Some(Timer::DUE);
        }
    }
}
