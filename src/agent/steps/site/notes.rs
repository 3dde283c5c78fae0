//! What one action leaves for the next about the other site. Without it, that site is asked again.

use serde::{Deserialize, Serialize};

use crate::agent::timer::Timer;

/// The last answers of the other site.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct SiteNotes {
    /// When this primary last found that the other site takes no writes.
    #[serde(rename = "asked_ms")]
    pub(super) asked: Option<Timer>,
    /// The last promotion of this node was refused on account of the ticket or the other site.
    pub(super) promotion_refused: bool,
    /// What is wrong between the sites, as already logged.
    pub(super) logged: Option<String>,
}
