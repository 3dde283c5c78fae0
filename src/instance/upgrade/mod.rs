//! This node's part of `pgbaton upgrade`.
//!
//! Every node is [`prepare`]d while its server runs. The primary's node then runs [`pg_upgrade`], and leaves a
//! [`bundle`] of what that has not linked. The first start with the new paths sets the old directory [`aside`]. A
//! standby's new one is empty then, and is filled by the worker for clones, which may [`link`] instead of copying.
//! After a [`rollback`], the first start with the old paths turns that round.

pub(crate) mod aside;
mod bundle;
mod configuration;
pub(crate) mod database;
pub(super) mod link;
pub(crate) mod marker;
pub(crate) mod pg_upgrade;
pub(crate) mod plans;
pub(crate) mod prepare;
mod programs;
pub(crate) mod rollback;
