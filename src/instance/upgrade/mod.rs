//! This node's part of `pgbaton upgrade`.
//!
//! Every node is [`prepare`]d while its server runs. The primary's node then runs [`pg_upgrade`], and leaves a
//! [`bundle`] of what that has not linked. The first start with the new paths sets the old directory [`aside`]. A
//! standby's new one is empty then, and is filled by the worker for clones, which may [`link`] instead of copying.
//! After a [`rollback`], the first start with the old paths turns that round.

pub mod aside;
mod bundle;
mod configuration;
pub mod database;
pub(super) mod link;
pub mod marker;
pub mod pg_upgrade;
pub mod plans;
pub mod prepare;
mod programs;
pub mod rollback;
