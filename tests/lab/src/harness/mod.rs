//! What a scenario has in its hands: the lab, a writing client, and a cluster at full strength to begin with.

mod activity;
mod ambush;
mod ballast;
mod changes;
mod cib;
pub(crate) mod client;
mod commits;
mod constraints;
pub(crate) mod evidence;
mod expectations;
pub(crate) mod full_strength;
mod guests;
pub(crate) mod history;
mod kept;
mod kills;
pub(crate) mod lab;
mod logged;
mod neighbour;
pub(crate) mod operator;
mod pgbench;
mod processes;
mod rejoin;
mod replication;
mod session;
mod slots;
pub(crate) mod sync;
mod wal_bytes;
mod wal_volume;

pub(crate) use ambush::Moment;
pub(crate) use ballast::{KEEP_LITTLE_WAL, KEEP_WAL_IN_SLOTS};
pub(crate) use client::Client;
pub(crate) use history::Report;
pub(crate) use kept::Kept;
pub(crate) use lab::Lab;
pub(crate) use logged::Mark;
pub(crate) use wal_bytes::rows_of;
