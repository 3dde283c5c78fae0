//! Replication slots.

pub mod failover;
pub mod hold;
pub mod members;
pub mod plan;
pub mod primary_slot;
pub mod rejoin_slot;
pub mod rejoining;
pub mod view;
