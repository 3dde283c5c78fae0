//! Synchronous replication that the agent manages.

mod misconfigured;
mod promotion;
mod standby_names;
mod waiting_commits;
mod zones;
