//! Upkeep of the replication slots by the monitor. Nothing here fails the monitor.
//!
//! A failure is logged once as a warning and retried after [`keeper::RETRY`], so that neither the agent's log nor the
//! server's fills up.

pub(crate) mod copies;
mod failover;
pub(crate) mod keep_size;
mod keeper;
pub(crate) mod notes;
mod orders;
pub(crate) mod senders;
mod upkeep;

pub(crate) use upkeep::{begin_withdrawing_hold, finish_withdrawing_hold, maintain, name_own_slot};
