//! The operating system: programs, privileges, time, logging. The only place with `unsafe`.

mod apart;
mod atomic;
mod cgroup;
mod concurrently;
mod deadline;
mod detached;
mod identity;
mod in_time;
mod interrupt;
mod journal;
mod log_file;
mod memo;
mod memory_file;
mod mounts;
mod ownership;
mod process_handle;
mod program;
mod remarks;
mod small_file;
mod terminal;
mod utc;
mod volume;

pub use apart::{apart, exit};
pub(crate) use atomic::{replace_atomically, write_new};
pub use cgroup::take_out_of_sessions;
pub use concurrently::concurrently;
pub use deadline::{Deadline, Pace, ms_since_boot, since_boot};
pub use detached::detach;
pub use identity::{IdentityError, Owner, runs_as};
pub use in_time::{Background, in_time};
pub use interrupt::Interrupts;
pub use journal::{flush_log, start_log};
pub use log_file::{cut_log_file, open_log_file};
pub use memo::Memo;
pub use memory_file::MemoryFile;
pub use mounts::{has_mount_point, is_mount_point, is_on_another_server, served_below};
pub use ownership::Ownership;
pub use process_handle::ProcessHandle;
pub use program::{Output, Program, ProgramError, Running};
pub use remarks::Remarks;
pub use small_file::read_text;
pub use terminal::for_terminal;
pub use utc::now;
pub use volume::{sync_filesystem_of, sync_reports_errors};

// Kept for users of earlier releases of the library.
#[doc(hidden)]
pub fn read_object<T: serde::de::DeserializeOwned>(text: &str) -> serde_json::Result<T> {
    serde_json::from_str::<serde_json::Map<_, _>>(text).and_then(|_| serde_json::from_str(text))
}
