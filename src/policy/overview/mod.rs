//! The whole cluster as one node sees it, and what follows from that for an administrator.

pub mod commits;
pub mod definition;
pub mod drain;
pub mod facts;
pub mod forecast;
pub mod loss;
pub mod moves;
pub mod outlook;
pub mod own_commits;
pub mod pacemaker;
pub mod reinit;
#[cfg(test)]
pub mod sample;
pub mod schedule;
pub mod switchover;
pub mod unreachable;
pub mod votes;
