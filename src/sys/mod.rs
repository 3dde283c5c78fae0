//! The operating system: programs, privileges, time, logging. The only place with `unsafe`.

mod apart;
mod atomic;
mod before_exec;
pub mod calendar;
mod captured;
mod cgroup;
mod clock;
mod debug;
pub mod environment;
mod filesystems;
mod group;
mod identity;
mod journal;
mod log_file;
mod memory_file;
pub mod oom;
mod ownership;
mod program;
mod redact;
mod remarks;
pub mod repeats;
pub mod selinux;
pub mod server_log;
mod signals;
mod small_file;
mod terminal;
mod threads;
mod untrusted;

pub use apart::{apart, exit};
pub use atomic::{replace_atomically, write_new};
pub use before_exec::detach;
pub use cgroup::take_out_of_sessions;
pub use clock::{Deadline, Pace, ms_since_boot, now, since_boot};
pub use debug::{Timing, ask_for_debug_log};
pub use filesystems::{
    has_mount_point, is_mount_point, is_on_another_server, served_below, sync_filesystem_of, sync_reports_errors,
};
pub use group::{Group, Progress};
pub use identity::{IdentityError, Owner, runs_as};
pub use journal::log_for_absent_user;
pub use journal::{flush_log, start_command_log, start_log};
pub use log_file::{cut_log_file, open_log_file};
pub use memory_file::MemoryFile;
pub use ownership::Ownership;
pub use program::start_own_command;
pub use program::{Output, Program, ProgramError, Running};
pub use remarks::Remarks;
pub use signals::{Interrupts, ProcessHandle};
pub use signals::{interruptions, spawn_uninterrupted};
pub use small_file::{Memo, read_text};
pub use terminal::for_terminal;
pub use threads::each_concurrently;
pub use threads::{Background, concurrently, in_time};
pub use untrusted::{open_untrusted, read_as, read_untrusted};
