//! The position of the instance, from each of its three sources: SQL, a replication connection, and the files.

pub mod by_files;
pub mod by_replication;
pub mod by_server;
