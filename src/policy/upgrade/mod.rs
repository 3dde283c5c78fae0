//! A major upgrade of PostgreSQL: where the new version goes, what rules it out, how far it is, and when a standby may
//! link its own files.

pub(crate) mod checks;
pub(crate) mod linking;
pub(crate) mod output;
pub(crate) mod plan;
pub(crate) mod progress;
pub(crate) mod rollback;
pub(crate) mod room;
