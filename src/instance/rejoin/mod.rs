//! Rejoining an instance that cannot follow the primary: its own data is kept aside, then it is rewound or cloned.
//!
//! That may take longer than any action, so a worker process does it (`pgbaton rejoin`, as the instance's system user,
//! in its own session). The agent starts the worker, reports its progress, and terminates it when the resource is
//! stopped. The two communicate through the [`Marker`].

pub mod abandon;
pub mod basebackup;
mod complaints;
mod discard;
pub mod first_copy;
pub(super) mod from_backup;
pub mod hold;
pub mod inventory;
mod lost_commits;
pub mod marker;
pub mod own_wal;
pub mod progress;
pub mod rewind;
pub mod shape;
pub mod source;
mod space;
pub mod supervisor;
pub mod target_archive;
mod transfer;
mod trial;
pub mod worker;

pub use marker::{Found, Marker};
