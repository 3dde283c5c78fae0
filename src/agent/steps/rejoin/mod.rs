//! Rejoining an instance that cannot follow the primary.

pub(crate) mod archive;
pub(crate) mod entry;
pub(crate) mod mending;
pub(crate) mod monitor;
pub(crate) mod plan;
mod stage;
pub(crate) mod waiting;
pub(crate) mod words;
