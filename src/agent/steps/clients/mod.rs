//! Waking the clients of a lost primary, as [`crate::policy::connections`] describes. Nothing here fails an action.

pub(crate) mod listing;
pub(crate) mod notes;
pub(crate) mod waking;
