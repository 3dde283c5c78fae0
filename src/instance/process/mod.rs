//! The server's processes: starting, watching and stopping them.

pub(crate) mod connections;
pub mod environment;
pub mod launch;
pub(crate) mod left_behind;
pub(crate) mod marks;
mod outsiders;
pub mod processes;
pub mod procfs;
pub mod progress;
pub mod scanner;
pub(in crate::instance) mod shell;
pub mod shutdown;

// The paths of earlier releases.
#[doc(hidden)]
pub use self::{processes as options, processes as pg_ctl};
#[doc(hidden)]
pub use crate::compat::mandate;
#[doc(hidden)]
pub mod stale_pid {
    pub use crate::instance::process::launch::remove_stale_pid_file as remove;
}
