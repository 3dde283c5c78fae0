//! How clients reach the primary and the standbys: addresses, health checks and PgBouncer.

pub mod address;
pub mod connections;
pub mod health;
pub mod listening;
pub mod pgbouncer;
