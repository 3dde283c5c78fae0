//! What a failover would do, for `explain`, `status` and the commands that have to know.

pub mod forecast;
pub mod outlook;
