//! What `create` and `node` decide: the configuration of a new server, SBD's timeouts, and whether nodes may come or go.

pub mod admission;
pub mod commits;
pub mod configuration;
pub mod corosync;
pub mod duties;
pub mod fence_timeouts;
pub mod membership;
pub mod patroni;
pub mod sbd;
pub mod speed;
