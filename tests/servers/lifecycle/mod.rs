//! Starting, monitoring, reloading and stopping an instance, whatever state it is in.

mod debug_log;
mod deferred_start;
mod degraded;
mod exit_reasons;
mod follow;
mod frozen_storage;
mod hostile_input;
mod hung_processes;
mod killed_agent;
mod lower_settings;
mod other_users;
mod reconnection;
mod refused_login;
mod reload;
mod restore_command;
mod slow_logins;
mod standby_health;
mod states;
mod validate;
