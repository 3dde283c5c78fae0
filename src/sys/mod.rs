//! The operating system: programs, privileges, time, logging. The only place with `unsafe`.

mod apart;
mod atomic;
pub(crate) mod calendar;
mod captured;
mod cgroup;
mod clock;
mod debug;
mod filesystems;
mod group;
mod identity;
mod journal;
mod log_file;
mod memory_file;
pub(crate) mod oom;
mod ownership;
mod program;
mod redact;
mod remarks;
pub(crate) mod repeats;
pub(crate) mod selinux;
pub(crate) mod server_log;
mod signals;
mod small_file;
mod terminal;
mod threads;
mod untrusted;

pub use apart::{apart, exit};
pub(crate) use atomic::{replace_atomically, write_new};
pub use cgroup::take_out_of_sessions;
pub use clock::{Deadline, Pace, ms_since_boot, now, since_boot};
pub(crate) use debug::Timing;
pub use filesystems::{
    has_mount_point, is_mount_point, is_on_another_server, served_below, sync_filesystem_of, sync_reports_errors,
};
pub(crate) use group::{Group, Progress};
pub use identity::{IdentityError, Owner, runs_as};
pub(crate) use journal::log_for_absent_user;
pub use journal::{flush_log, start_command_log, start_log};
pub use log_file::{cut_log_file, open_log_file};
pub use memory_file::MemoryFile;
pub use ownership::Ownership;
pub(crate) use program::start_own_command;
pub use program::{Output, Program, ProgramError, Running, detach};
pub use remarks::Remarks;
pub use signals::{Interrupts, ProcessHandle};
pub(crate) use signals::{interruptions, spawn_uninterrupted};
pub use small_file::{Memo, read_text};
pub use terminal::for_terminal;
pub(crate) use threads::each_concurrently;
pub use threads::{Background, concurrently, in_time};
pub(crate) use untrusted::{open_untrusted, read_as, read_untrusted};

// Kept for users of earlier releases of the library.
#[doc(hidden)]
pub fn read_object<T: serde::de::DeserializeOwned>(text: &str) -> serde_json::Result<T> {
    serde_json::from_str::<serde_json::Map<_, _>>(text).and_then(|_| serde_json::from_str(text))
}
#[doc(hidden)]
pub use filesystems::sync_reports_errors as sync_tells_errors;
