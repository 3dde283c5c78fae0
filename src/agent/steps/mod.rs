//! What the actions do, as functions by subject.

pub mod archive;
pub mod change;
pub mod checks;
pub mod clients;
pub mod election;
pub mod follow;
pub mod login_refused;
pub mod pgbouncer;
pub mod primary;
pub mod reachability;
pub mod rejoin;
pub mod remedy;
pub mod report;
pub mod restored;
pub mod server;
pub mod site;
pub mod slots;
pub mod standby;
pub mod subscriptions;
pub mod sync;
pub mod warnings;
