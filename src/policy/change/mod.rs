//! Changes to a running cluster: orders, cluster-wide settings, restarts.

pub mod comeback;
pub mod cure;
pub mod hba;
pub mod orders;
pub mod pending;
pub mod restarts;
