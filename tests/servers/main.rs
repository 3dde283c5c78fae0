//! The agent against real PostgreSQL servers, with scripted cluster tools.
//!
//! These tests run as root, mount file systems and install the agent, so plain `cargo test` does not build them:
//! `make test-agent` runs them in the lab's sandbox. Those marked `#[ignore = "long"]` are left out by `SHORT=1`.
//!
//! All tests share that sandbox. Servers listen on Unix sockets; one that needs TCP takes a loopback address that no
//! other test uses.

#![allow(clippy::unwrap_used, clippy::expect_used, reason = "a test that cannot go on fails")]

mod election;
mod failover_slots;
mod hba;
mod kept_wal;
mod lifecycle;
mod operator;
mod rejoin;
mod slots;
mod support;
mod sync;
mod typed_input;
