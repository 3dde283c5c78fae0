//! Replication slots.

pub mod copying;
pub mod failover;
pub mod hold;
pub mod keep_size;
pub mod plan;
pub mod primary_slot;
pub mod senders;
pub mod view;
