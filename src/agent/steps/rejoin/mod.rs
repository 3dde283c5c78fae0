//! Rejoining an instance that cannot follow the primary.

pub mod entry;
pub mod marker;
pub mod monitor;
pub mod notes;
pub mod plan;
pub mod repair;
pub mod requested;
pub mod worker;
