//! The running server, asked by SQL.

pub mod archiver;
pub mod conflict;
pub mod connect;
pub mod error;
pub mod failover_slots;
pub mod first_reply;
pub mod following;
pub mod loaded;
pub mod login;
pub mod observe;
pub mod replay;
pub mod row;
pub mod session;
pub mod sizes;
pub mod slots;
pub mod standbys;
mod statements;
pub mod sync;
pub mod temporary_upstream;
pub mod upstream;
