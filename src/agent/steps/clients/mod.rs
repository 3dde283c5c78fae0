//! Waking the clients of a lost primary, as [`crate::policy::clients::connections`] describes. Nothing here fails an
//! action.

pub mod listing;
pub mod notes;
pub mod waking;
