//! Synchronous replication that the agent manages.

mod default;
mod misconfigured;
mod promotion;
mod standby_names;
mod subscriptions;
mod waiting_commits;
mod zones;
