//! The decisions. Nothing here reads, writes, waits or logs: facts come in by reference, an enum goes
//! out. One file per subject, which opens with its rules.

pub mod archive;
pub mod change;
pub mod clients;
pub mod commands;
pub mod condition;
pub mod constraints;
pub mod doctor;
pub mod election;
pub mod failover;
pub mod findings;
pub mod instance_state;
pub mod lifecycle;
pub mod loaded_certificate;
pub mod login;
pub mod next_start;
pub mod overview;
pub mod reachability;
pub mod rejoin;
pub mod report;
pub mod restore;
pub mod server_messages;
pub mod settings;
pub mod setup;
pub mod silence;
pub mod site;
pub mod slots;
pub mod standby;
pub mod subscriptions;
pub mod succession;
pub mod sync;
pub mod upgrade;
pub mod wal_end;
pub mod warnings;
