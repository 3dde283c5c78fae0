//! The states of instances and the causes of disqualifications, as text.

use crate::policy::election::candidacy::{OnRecord, cause_on_return};
use crate::policy::instance_state::InstanceState;
use crate::types::NodeName;

/// The state of a standby whose WAL volume is full.
pub const NO_SPACE: &str = "no space for WAL";

/// Whether a standby that shows this state was receiving WAL from another server.
#[must_use]
pub fn shows_streaming(words: &str) -> bool {
    InstanceState::parse(words).is_streaming()
}

/// Whether an instance that shows this state may have no server.
#[must_use]
pub fn shows_no_server(words: &str) -> bool {
    InstanceState::parse(words).may_have_no_server()
}

/// Whether an instance that shows this state is being rewound or cloned, or waits for that.
#[must_use]
pub fn shows_rejoin(words: &str) -> bool {
    InstanceState::parse(words).is_rejoining()
}

/// Whether this state tells of a trouble that the server does not show to anybody else.
#[must_use]
pub fn shows_hidden_trouble(words: &str) -> bool {
    InstanceState::parse(words).has_hidden_trouble()
}

/// Whether only a new copy helps an instance that shows this state.
#[must_use]
pub fn shows_need_of_clone(words: &str) -> bool {
    InstanceState::parse(words).needs_clone()
}

/// The reason with which a node disqualifies itself when the cluster may have gone on without it.
#[must_use]
pub fn came_back(own: &NodeName, on_record: &OnRecord) -> String {
    cause_on_return(own, on_record).to_string()
}
