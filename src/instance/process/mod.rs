//! The server's processes: starting, watching and ending them.

pub mod environment;
pub mod launch;
pub mod options;
pub mod processes;
pub mod progress;
pub mod shutdown;
