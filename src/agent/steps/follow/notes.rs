//! What one action leaves for the next about `primary_conninfo`. Without it, the cluster is asked again.

use serde::{Deserialize, Serialize};

use crate::agent::event::Event;
use crate::agent::timer::Timer;

/// When `primary_conninfo` is checked again.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct FollowNotes {
    /// When this standby last asked the cluster whom to follow.
    #[serde(rename = "asked_whom_to_follow_ms")]
    pub(super) asked: Option<Timer>,
    /// This standby follows a candidate, which may not have been promoted; or `follow` may have just been switched on.
    pub(super) follows_candidate: bool,
    /// What keeps this standby from following the promoted node, as already logged.
    #[serde(rename = "follow_problem")]
    pub(super) problem: Option<String>,
}

impl FollowNotes {
    /// The upstream may be another standby, so the next monitor asks whom to follow even if this one streams.
    pub fn doubt_upstream(&mut self) {
        (self.follows_candidate, self.asked) = (true, None);
    }

    pub fn forget_on(&mut self, event: Event) {
        if let Event::ParametersChanged { follows_promoted } = event {
            self.follows_candidate |= follows_promoted;
            self.asked = None;
        }
    }
}
