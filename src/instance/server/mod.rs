//! The running server, asked by SQL.

pub mod archiver;
pub mod clients;
pub mod connect;
pub mod error;
pub mod failover_slots;
pub mod loaded;
pub(in crate::instance) mod locked;
pub mod login;
pub mod observe;
pub mod reads;
pub mod replay;
pub mod row;
pub mod session;
pub mod slot_copying;
pub mod slots;
pub mod standbys;
pub mod subscriptions;
pub mod sync;
pub mod temporary_upstream;
pub mod upstream;
pub mod warnings;
