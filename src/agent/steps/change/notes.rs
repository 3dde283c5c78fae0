//! What one action leaves for the next about parameters, requests and configuration files.
//!
//! Without [`RequestNotes`], a pending request is declined. Without the others, the files are examined again.

use std::path::PathBuf;

use serde::{Deserialize, Serialize};

use crate::agent::event::Event;
use crate::agent::timer::Timer;

/// The requests that must not be obeyed twice.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct RequestNotes {
    /// The ids of the last orders for this node, newest first; `None` until an action has looked for one.
    pub(super) orders: Option<Vec<u64>>,
}

/// The attribute `-about`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct AboutNotes {
    /// The text for the attribute `-about`.
    #[serde(rename = "about")]
    pub(super) text: String,
    /// The attribute has that text.
    #[serde(rename = "about_published")]
    pub(super) published: bool,
}

impl AboutNotes {
    pub fn forget_on(&mut self, event: Event) {
        if matches!(event, Event::Probe | Event::AttributesLost | Event::StateAttributeLost) {
            self.published = false;
        }
    }
}

/// The parameters and settings that are applied.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct ConfigurationNotes {
    /// The digest of the parameters that the last monitor or reload had.
    pub(super) parameters: Option<u64>,
    /// When the server had read its configuration, as far as that has been looked into.
    #[serde(rename = "settings_loaded_at")]
    pub(super) loaded_at: Option<String>,
    /// The digest of the shared settings with which the server did not start, and why.
    pub(super) unstartable: Option<(u64, String)>,
    /// Why the parameter `settings` is not applied, as already logged.
    pub(super) settings_refused: Option<String>,
}

impl ConfigurationNotes {
    pub fn forget_on(&mut self, event: Event) {
        if matches!(event, Event::ParametersChanged { .. }) {
            self.loaded_at = None;
        }
    }
}

/// `pg_hba.conf` as it was last looked at.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct HbaNotes {
    pub(super) path: PathBuf,
    /// The time of the file's last change.
    pub(super) changed_at: Option<(i64, i64)>,
    /// When to look again although nothing has changed.
    #[serde(rename = "due_ms")]
    pub(super) due: Option<Timer>,
    /// The text for the attribute `-about`.
    pub(super) report: String,
}

/// What the configuration files would bring about.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct NextStartNotes {
    /// When the server is next asked whether its files have changed.
    #[serde(rename = "ask_ms")]
    pub(super) question_due: Timer,
    /// When they are next examined although they have not.
    #[serde(rename = "examine_ms")]
    pub(super) examination_due: Timer,
    /// What they were like at the last examination.
    pub(super) digest: Option<u64>,
    /// Whether that has found a mistake.
    pub(super) has_mistake: bool,
    /// The text for the attribute `-about`.
    pub(super) fields: String,
}

impl NextStartNotes {
    /// Whether the last examination has found a mistake in the files.
    pub fn has_mistake(&self) -> bool {
        self.has_mistake
    }

    pub fn forget_on(&mut self, event: Event) {
        if event == Event::Start {
            self.digest = None;
        }
    }
}
