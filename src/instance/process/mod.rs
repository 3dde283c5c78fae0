//! The server's processes: starting, watching and stopping them.

pub mod connections;
pub mod environment;
pub mod launch;
pub mod left_behind;
pub mod marks;
mod outsiders;
pub mod processes;
pub mod procfs;
pub mod progress;
pub mod scanner;
pub(in crate::instance) mod shell;
pub mod shutdown;
