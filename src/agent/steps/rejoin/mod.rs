//! Rejoining an instance that cannot follow the primary.

pub(crate) mod entry;
pub(crate) mod marker;
pub(crate) mod monitor;
pub(crate) mod notes;
pub(crate) mod plan;
pub(crate) mod repair;
pub(crate) mod requested;
pub(crate) mod worker;
