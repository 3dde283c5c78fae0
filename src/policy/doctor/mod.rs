//! The rules about a cluster's setup. `findings::table` lists them, and pgbaton-troubleshooting(7) explains them.
//!
//! | a check | is |
//! |---|---|
//! | finds what loses data, or keeps a node from starting, following or taking over | an error |
//! | finds what makes a failure longer, or a repair manual | a warning |
//! | finds a legitimate choice that has a price | a note |
//! | finds nothing, and lacks a fact about any node | not checked |
//! | finds nothing, and lacks nothing | ok |

pub mod clients;
pub mod corosync;
pub mod facts;
pub mod fencing;
pub mod former_manager;
pub mod hba;
pub mod node;
pub mod operations;
pub mod pacemaker;
pub mod pgbouncer;
pub mod postgresql;
pub mod replication;
pub mod site;
#[cfg(test)]
pub mod tests;
pub mod unequal_settings;
pub mod zones;
