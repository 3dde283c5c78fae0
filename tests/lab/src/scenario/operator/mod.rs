//! The administrator's commands.

pub(super) mod accept_loss;
pub(super) mod access;
pub(super) mod archive;
pub(super) mod backups;
pub(super) mod bad_input;
pub(super) mod broken;
pub(super) mod causes;
pub(super) mod convert;
pub(super) mod doctor;
pub(super) mod drain;
pub(super) mod findings;
pub(super) mod history;
pub(super) mod ignoring;
pub(super) mod interrupted;
pub(super) mod large_copies;
pub(super) mod monitoring;
pub(super) mod pgbouncer;
pub(super) mod prediction;
pub(super) mod reinit;
pub(super) mod reload;
pub(super) mod report;
pub(super) mod restores;
pub(super) mod settings;
pub(super) mod status;
pub(super) mod switchover;
pub(super) mod together;
