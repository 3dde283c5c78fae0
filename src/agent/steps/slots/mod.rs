//! The replication slots, looked after by the monitor. Nothing here fails it.
//!
//! What cannot be done is a warning in the log, once, and is tried again after [`RETRY`], so that neither the log nor
//! the server's fills up.

pub(crate) mod keeper;
pub(crate) mod knowledge;
pub(crate) mod orders;
pub(crate) mod upkeep;
