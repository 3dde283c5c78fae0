//! Starting and stopping the local server.

pub(crate) mod deferred_start;
pub(crate) mod liveness;
pub(crate) mod notes;
pub(crate) mod overrides;
pub(crate) mod primary_history;
pub(crate) mod recovery;
pub(crate) mod relaunch;
pub(crate) mod rollback;
pub(crate) mod startup;
pub(crate) mod stopping;
pub(crate) mod takeover;
pub(crate) mod torn_record;
pub(crate) mod unlogged;
