//! What `pgbaton report` may take from a log.

pub mod log_time;
pub mod secrets;
