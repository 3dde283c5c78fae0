//! Changes to a running cluster: orders, cluster-wide settings, restarts.

pub mod orders;
