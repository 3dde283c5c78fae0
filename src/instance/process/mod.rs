//! The server's processes: starting, watching and stopping them.

pub mod environment;
pub mod launch;
pub mod mandate;
pub mod options;
pub mod pg_ctl;
pub mod processes;
pub mod procfs;
pub mod progress;
pub mod scanner;
pub mod shutdown;
pub mod stale_pid;
