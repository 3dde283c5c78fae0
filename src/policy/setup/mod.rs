//! What `create` and `node` decide: the configuration of a new server, SBD's timeouts, and whether nodes may come or go.

pub(crate) mod admission;
pub(crate) mod commits;
pub(crate) mod configuration;
pub(crate) mod corosync;
pub(crate) mod duties;
pub(crate) mod membership;
pub(crate) mod patroni;
pub(crate) mod sbd;
