//! Replication slots.

pub mod hold;
pub mod plan;
pub mod primary_slot;
pub mod return_slot;
pub mod view;
