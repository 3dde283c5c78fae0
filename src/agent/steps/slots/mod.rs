//! Upkeep of the replication slots by the monitor. Nothing here fails the monitor.
//!
//! A failure is logged once as a warning and retried after [`keeper::RETRY`], so that neither the agent's log nor the
//! server's fills up.

mod failover;
pub(crate) mod keeper;
pub(crate) mod knowledge;
pub(crate) mod orders;
pub(crate) mod upkeep;
