//! Rejoining an instance that cannot follow the primary: its own data is kept aside, then it is rewound or cloned.
//!
//! That may take longer than any action, so a worker process does it (`pgbaton rejoin`, as the instance's system user,
//! in its own session). The agent starts the worker, reports its progress, and terminates it when the resource is
//! stopped. The two communicate through the [`Marker`].

pub mod abandon;
pub mod basebackup;
mod complaints;
mod control_file;
mod from_backup;
pub mod hold;
pub mod inventory;
pub mod keep_aside;
mod kept;
pub mod lock;
pub mod marker;
pub(crate) mod obstacles;
pub mod outside;
pub mod own_files;
pub mod own_wal;
mod paths;
pub(crate) mod restore;
pub(crate) mod restored;
pub mod rewind;
pub mod shape;
pub mod source;
pub mod staging;
pub mod supervisor;
mod tablespaces;
pub mod target_archive;
mod tree;
pub(crate) mod upgrade;
pub mod worker;

pub use marker::{Found, Marker, Phase, Task};
pub use worker::work;

// The paths of earlier releases.
#[doc(hidden)]
pub use self::source as passfile;
#[doc(hidden)]
pub use supervisor::Rejoining;
