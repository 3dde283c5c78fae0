//! The facts that a policy needs, gathered from the instance and the cluster. Nothing here changes anything or logs: a
//! fact that is unavailable is a value, [`fact::Unknown`].
//!
//! What the readers in `instance` and `cluster` pass over on the way is a value too: [`node::Node::remarks`].

pub mod advice;
pub mod directory;
pub mod doctor;
pub mod election;
pub mod fact;
pub mod health;
pub mod ledger;
pub mod metrics;
pub mod node;
pub mod overview;
pub mod peers;
pub mod position;
pub mod primary;
pub mod published;
pub mod rejoin;
pub mod requirements;
pub mod server;
pub mod snapshot;
pub mod stage;
pub mod sync;
pub mod timeline;
