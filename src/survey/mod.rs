//! The facts that a policy needs, gathered from the instance and from the cluster. Nothing here orders or logs: a fact that cannot be
//! had is a value, [`fact::Unknown`].

pub mod directory;
pub mod election;
pub mod fact;
pub mod ledger;
pub mod node;
pub mod peers;
pub mod position;
pub mod primary;
pub mod rejoin;
pub mod timeline;
