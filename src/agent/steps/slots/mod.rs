//! Upkeep of the replication slots by the monitor. Nothing here fails the monitor.
//!
//! A failure is logged once as a warning and retried after [`keeper::RETRY`], so that neither the agent's log nor the
//! server's fills up.

pub mod copies;
mod failover;
pub mod keep_size;
mod keeper;
pub mod notes;
mod orders;
pub mod senders;
mod upkeep;

pub use upkeep::{begin_withdrawing_hold, finish_withdrawing_hold, maintain, name_own_slot};
