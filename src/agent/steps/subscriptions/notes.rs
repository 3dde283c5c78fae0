//! What one monitor leaves for the next about subscriptions. Without it, a failed change is tried and logged again.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::agent::timer::Timer;

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct SubscriptionNotes {
    /// The databases in which a subscription could not be changed, with the time of the last try.
    pub(super) failed: BTreeMap<String, Timer>,
}
