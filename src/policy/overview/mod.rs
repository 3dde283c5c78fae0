//! The whole cluster as one node sees it, and what follows from that for an administrator.

pub mod advice;
pub mod definition;
pub mod facts;
pub mod forecast;
pub mod outlook;
pub mod pacemaker;
pub mod reinit;
#[cfg(test)]
pub(crate) mod sample;
pub(crate) mod schedule;
pub(crate) mod silence_kind;
pub mod switchover;
pub(crate) mod zones;
