//! The facts for `pgbaton doctor`.

mod configuration;
pub mod gather;
mod machine;
mod servers;
