//! Changes to a running cluster: orders, cluster-wide settings, restarts.

pub mod effect;
pub mod orders;
pub mod pending;
pub mod restarts;
