//! Starting and stopping the local server.

pub mod deferred_start;
pub mod last_words;
pub mod liveness;
pub mod notes;
pub mod overrides;
pub mod primary_history;
pub mod recovery;
pub mod relaunch;
pub mod reserve;
pub mod rollback;
pub mod startup;
pub mod stopping;
pub mod takeover;
pub mod torn_record;
pub mod unlogged;
