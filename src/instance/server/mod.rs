//! The running server, asked by SQL.

pub mod conflict;
pub mod connect;
pub mod detour;
pub mod first_words;
pub mod following;
pub mod login;
pub mod observe;
pub mod position;
pub mod replication;
pub mod session;
pub mod sizes;
pub mod slots;
pub mod standbys;
pub mod upstream;
