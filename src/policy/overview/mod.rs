//! The whole cluster as one node sees it.

pub mod commits;
pub mod definition;
pub mod drain;
pub mod facts;
pub mod moves;
pub mod pacemaker;
pub mod placement;
#[cfg(test)]
pub mod sample;
pub mod unreachable;
pub mod votes;
