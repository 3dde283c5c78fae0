//! A `postmaster.pid` left by a crash. It keeps the server from starting if its process id now belongs to another process.

use std::fs;
use std::path::{Path, PathBuf};

use super::processes;
use crate::instance::Instance;
use crate::instance::files::io::read_small;
use crate::instance::files::pidfile;
use crate::instance::files::signal_file::{SignalFileError, in_data_directory};
use crate::sys::Deadline;

/// Removes the `postmaster.pid` of a server that is gone; the caller has found no server process. PostgreSQL overwrites
/// a file whose process is gone, but refuses to start when the same user has a process with that id (`CreateLockFile`).
/// That may be another program after a reboot, a thread of the agent, or a postmaster that was killed and not yet
/// reaped.
///
/// # Errors
/// When the file is in the way and cannot be removed.
pub fn remove(instance: &Instance, deadline: Deadline) -> Result<(), SignalFileError> {
    let Some(pid) = pidfile::read(instance).and_then(|file| file.pid) else { return Ok(()) };
    if processes::is_running(instance) {
        return Ok(());
    }
    log::info!("removing postmaster.pid: process {pid} is not a server of {}", instance.data_directory().display());
    let socket_lock = stale_socket_lock(instance);
    let remove = |directory: &Path| {
        socket_lock.map_or(Ok(()), fs::remove_file)?;
        fs::remove_file(directory.join("postmaster.pid"))
    };
    in_data_directory(instance, "postmaster.pid", remove, deadline)
}

/// The dead server's socket lock file, recognized by this data directory in line 2.
fn stale_socket_lock(instance: &Instance) -> Option<PathBuf> {
    let file = pidfile::read(instance)?;
    let lock = file.socket_directory?.join(format!(".s.PGSQL.{}.lock", file.port?));
    let text = read_small(&lock).ok()?;
    let ours = text.lines().nth(1).is_some_and(|line| Path::new(line) == instance.data_directory());
    ours.then_some(lock)
}
