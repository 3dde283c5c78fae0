//! The whole cluster as one node sees it, and what follows from that for an administrator.

pub(crate) mod commits;
pub mod definition;
pub(crate) mod drain;
pub mod facts;
pub mod forecast;
pub(crate) mod loss;
pub(crate) mod moves;
pub mod outlook;
pub(crate) mod own_commits;
pub mod pacemaker;
pub mod reinit;
#[cfg(test)]
pub(crate) mod sample;
pub(crate) mod schedule;
pub(crate) mod silence_kind;
pub mod switchover;
pub(crate) mod unreachable;
pub(crate) mod votes;

// The paths of earlier releases.
#[doc(hidden)]
pub mod advice {
    pub use super::moves::clear_command;
    pub use crate::compat::findings::{Issue, issues};
}
