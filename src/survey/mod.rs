//! The facts that a policy needs, gathered from the instance and the cluster. Nothing here changes anything or logs: a
//! fact that is unavailable is a value, [`node::Unknown`].
//!
//! What the readers in `instance` and `cluster` pass over on the way is a value too: [`node::Node::remarks`].

mod access;
mod configuration;
mod databases;
pub mod directory;
pub mod doctor;
pub mod election;
mod failures;
pub(crate) mod findings;
pub(crate) mod forewarning;
pub(crate) mod hba;
pub(crate) mod logs;
pub mod monitoring;
pub(crate) mod next_start;
pub mod node;
pub mod overview;
mod pause;
pub mod peers;
pub(crate) mod pgbouncer;
pub(crate) mod planned_move;
pub mod position;
pub mod primary;
pub mod records;
pub mod rejoin;
mod replay_time;
pub mod requirements;
pub(crate) mod sbd;
pub mod server;
mod server_messages;
pub(crate) mod site;
pub mod snapshot;
pub(crate) mod standby_health;
pub(crate) mod subscriptions;
pub mod sync;
pub mod timeline;
mod unlogged;
pub(crate) mod warnings;

// The paths of earlier releases.
#[doc(hidden)]
pub use self::{directory as stage, node as fact};
#[doc(hidden)]
pub mod ledger {
    pub use crate::survey::records::Records as Ledger;
}
#[doc(hidden)]
pub mod health {
    pub use crate::survey::monitoring::health_facts as gather;
}
#[doc(hidden)]
pub mod metrics {
    pub use crate::survey::monitoring::{Readings, metrics as gather};
}
#[doc(hidden)]
pub mod published {
    pub use crate::survey::overview::gather_published as gather;
}
#[doc(hidden)]
pub mod advice {}
