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
pub mod findings;
pub mod hba;
pub mod logs;
pub mod machine;
pub mod monitoring;
pub mod next_start;
pub mod node;
pub mod overview;
pub mod own_warnings;
mod pause;
pub mod peers;
pub mod pgbouncer;
pub mod placement;
pub mod planned_move;
pub mod position;
pub mod primary;
pub mod records;
pub mod rejoin;
mod replay_time;
pub mod requirements;
pub mod sbd;
pub mod server;
mod server_messages;
pub mod site;
pub mod snapshot;
pub mod standby_health;
pub mod subscriptions;
pub mod sync;
pub mod timeline;
mod unlogged;
pub mod warnings;
