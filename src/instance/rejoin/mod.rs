//! The way back of an instance that cannot follow: kept aside, then rewound or cloned.
//!
//! It may take longer than any action, so a process of its own does it (`pgbaton rejoin`, as the owner, in a
//! session of its own); the agent starts it, tells how far it is, and ends it when the resource is stopped. What the
//! two know of each other is in the [`Marker`].

pub mod abandon;
pub mod basebackup;
pub mod hold;
pub mod keep_aside;
pub mod lock;
pub mod marker;
pub mod nursery;
pub mod outside;
pub mod own_files;
pub mod own_wal;
pub mod passfile;
pub mod rewind;
pub mod shape;
pub mod source;
pub mod supervisor;
pub mod target_archive;
pub mod worker;

pub use abandon::was_abandoned;
pub use marker::{Found, Marker, Phase, Task};
pub(crate) use marker::{identity, marker_path};
pub use worker::work;
