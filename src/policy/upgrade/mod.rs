//! A major upgrade of PostgreSQL: where the new version goes, what rules it out, how far it is, and when a standby may
//! link its own files.

pub mod checks;
pub mod linking;
pub mod output;
pub mod plan;
pub mod progress;
pub mod rollback;
pub mod room;
