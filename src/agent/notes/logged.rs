//! What was logged already. Without these notes a message is repeated.

use serde::{Deserialize, Serialize};

/// The messages that the next monitor need not repeat.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Logged {
    /// The last warning of `Notebook::warn_once`.
    #[serde(rename = "refused")]
    pub warning: Option<String>,
    /// Names of WAL receivers that are not cluster nodes and have already been logged.
    #[serde(rename = "ignored")]
    pub ignored_receivers: Vec<String>,
    /// The monitor's database role is not allowed to see the standbys' positions, and this has been logged.
    #[serde(rename = "unseen")]
    pub positions_hidden: bool,
    /// What keeps this standby from following the promoted node, as already logged.
    pub follow_problem: Option<String>,
    /// Why the server refuses the agent's login, as already logged.
    #[serde(rename = "shut_out")]
    pub login_refused: Option<String>,
    /// Writing that attribute failed, and this has been logged.
    #[serde(rename = "state_untold")]
    pub report_failed: bool,
    /// Why the parameter `settings` is not applied, as already logged.
    pub settings_refused: Option<String>,
}
