//! The operating system: programs, privileges, time, logging. The only place with `unsafe`.

mod apart;
mod cgroup;
mod concurrently;
mod deadline;
mod detached;
mod identity;
mod journal;
mod json;
mod log_file;
mod mounts;
mod ownership;
mod process_handle;
mod program;
mod remarks;
mod small_file;
mod terminal;
mod utc;
mod volume;

pub use apart::apart;
pub use cgroup::take_out_of_sessions;
pub use concurrently::concurrently;
pub use deadline::{Deadline, Pace, ms_since_boot, since_boot};
pub use detached::detach;
pub use identity::{IdentityError, Owner, runs_as};
pub use journal::{flush_log, start_log};
pub use json::read_object;
pub use log_file::{cut_log_file, open_log_file};
pub use mounts::{has_mount_point, is_mount_point, is_on_another_server, served_below};
pub use ownership::Ownership;
pub use process_handle::ProcessHandle;
pub use program::{Output, Program, ProgramError, Running};
pub use remarks::Remarks;
pub use small_file::read_text;
pub use terminal::for_terminal;
pub use utc::now;
pub use volume::{sync_filesystem_of, sync_reports_errors};
