//! Synchronous commits: the primary's upkeep, and what standbys and candidates do. [`crate::policy::sync`] decides.

pub mod candidate;
pub mod copies;
pub mod mode;
pub mod notes;
mod orders;
pub mod queries;
pub mod restoration;
pub mod upkeep;
mod zones;
