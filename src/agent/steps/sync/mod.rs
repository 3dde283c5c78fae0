//! Synchronous commits: the primary's upkeep, and what standbys and candidates do. [`crate::policy::sync`] decides.

pub(crate) mod candidate;
pub(crate) mod copies;
pub(crate) mod mode;
pub(crate) mod notes;
mod orders;
pub(crate) mod queries;
pub(crate) mod restoration;
pub(crate) mod upkeep;
mod zones;
