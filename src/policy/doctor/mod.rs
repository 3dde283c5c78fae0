//! The rules about a cluster's setup. `findings::table` lists them, and pgbaton-doctor(7) explains them.
//!
//! | a check | is |
//! |---|---|
//! | finds what loses data, or keeps a node from starting, following or taking over | an error |
//! | finds what makes a failure longer, or a repair manual | a warning |
//! | finds a legitimate choice that has a price | a note |
//! | finds nothing, and lacks a fact about any node | not checked |
//! | finds nothing, and lacks nothing | ok |

pub(crate) mod clients;
pub(crate) mod corosync;
pub mod facts;
pub(crate) mod fencing;
pub(crate) mod former_manager;
pub(crate) mod hba;
pub(crate) mod node;
pub(crate) mod operations;
pub(crate) mod pacemaker;
pub(crate) mod pgbouncer;
pub(crate) mod postgresql;
pub(crate) mod replication;
pub(crate) mod site;
#[cfg(test)]
pub(crate) mod tests;
pub(crate) mod unequal_settings;
pub(crate) mod zones;

// The paths of earlier releases.
#[doc(hidden)]
pub mod checks {
    pub use crate::compat::findings::{ALL, Report, examine};
    pub use crate::policy::findings::row::Check;
}
#[doc(hidden)]
pub mod sheet {
    pub use crate::compat::findings::Finding;
    pub use crate::policy::findings::sheet::Grade;
}
