//! Synchronous commits.
//!
//! Two things must agree at every instant, and cannot be changed together: the server's `synchronous_standby_names`,
//! and the [`SyncRecord`](crate::types::SyncRecord) in the cluster configuration, on which elections rely. [`guards`]
//! says which change keeps the record true. [`standbys`] decides who counts, [`target`] makes a setting of them, and
//! [`next`] picks the one step towards it. `tests/models/sync` explores these functions exhaustively.

pub mod checks;
pub mod default;
pub mod guards;
pub mod memory;
pub mod next;
pub mod plan;
pub mod rollback;
pub mod sending;
pub mod standbys;
pub mod target;
pub mod words;
pub mod zones;
