//! What the actions do, as functions by subject.

pub(crate) mod archive;
pub(crate) mod change;
pub(crate) mod checks;
pub(crate) mod clients;
pub(crate) mod election;
pub(crate) mod follow;
pub(crate) mod login_refused;
pub(crate) mod pgbouncer;
pub(crate) mod primary;
pub(crate) mod reachability;
pub(crate) mod rejoin;
pub(crate) mod remedy;
pub(crate) mod report;
pub(crate) mod restored;
pub(crate) mod server;
pub(crate) mod site;
pub(crate) mod slots;
pub(crate) mod standby;
pub(crate) mod subscriptions;
pub(crate) mod sync;
pub(crate) mod warnings;
