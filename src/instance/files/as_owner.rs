//! File access as the instance's system user: root must never follow a link in a directory that root does not own.

use std::fs::{DirBuilder, File};
use std::io;
use std::os::unix::fs::DirBuilderExt;
use std::path::{Path, PathBuf};
use std::sync::{Arc, OnceLock, mpsc};
use std::time::Duration;

use nix::fcntl::{Flock, FlockArg};

use crate::instance::Instance;
use crate::sys::{Deadline, IdentityError, Pace};
use crate::types::stable_hash;

const TRACES: &str = "/run/pgbaton-hung";

/// Why the work was not done.
#[derive(Debug, thiserror::Error)]
pub enum AsOwnerError {
    /// The instance's system user is unknown.
    #[error(transparent)]
    Owner(#[from] IdentityError),
    /// It failed.
    #[error("{0}")]
    Failed(io::Error),
    /// The file system did not answer.
    #[error("timed out; check whether the file system is stuck")]
    Timeout,
}

/// Runs `work` in a thread with the rights of the instance's system user. A file system that hangs blocks that thread
/// and its process, which nobody waits for ([`crate::sys::apart`]), but not the caller. The same work is not begun
/// again until that thread has ended.
pub fn run<T: Send + 'static>(
    instance: &Instance,
    work: impl FnOnce() -> io::Result<T> + Send + 'static,
    deadline: Deadline,
) -> Result<T, AsOwnerError> {
    let trace = trace_of(instance, std::any::type_name_of_val(&work));
    await_earlier_attempt(&trace, deadline)?;
    let (sender, done) = mpsc::channel();
    // The thread has the other reference, so the lock lasts for as long as the thread does.
    let lock = Arc::new(OnceLock::new());
    let threads = Arc::clone(&lock);
    let work = move |became: io::Result<()>| {
        let result = became.and_then(|()| work());
        drop(threads);
        let _ = sender.send(result);
    };
    instance.owner()?.spawn_thread(Box::new(work)).map_err(AsOwnerError::Failed)?;
    match done.recv_timeout(deadline.remaining()) {
        Ok(result) => result.map_err(AsOwnerError::Failed),
        Err(_) => {
            let _ = lock.set(lock_trace(&trace));
            Err(AsOwnerError::Timeout)
        }
    }
}

/// The file that is locked while this kind of work hangs. Each closure has a type of its own, so a write that hangs on a
/// frozen file system keeps nobody from reading.
fn trace_of(instance: &Instance, kind: &str) -> PathBuf {
    let hash = stable_hash(&format!("{} {kind}", instance.data_directory().display()));
    Path::new(TRACES).join(format!("{hash:016x}"))
}

/// Otherwise each monitor would leave one more process behind that no signal ends.
fn await_earlier_attempt(trace: &Path, deadline: Deadline) -> Result<(), AsOwnerError> {
    let is_locked = || File::open(trace).is_ok_and(|file| Flock::lock(file, FlockArg::LockSharedNonblock).is_err());
    let mut pace = Pace::up_to(Duration::from_millis(20));
    while is_locked() {
        if !pace.step(deadline) {
            return Err(AsOwnerError::Timeout);
        }
    }
    Ok(())
}

/// Only root can. A worker of the system user's is a single process in any case.
fn lock_trace(trace: &Path) -> Option<Flock<File>> {
    DirBuilder::new().recursive(true).mode(0o700).create(TRACES).ok()?;
    Flock::lock(File::create(trace).ok()?, FlockArg::LockExclusiveNonblock).ok()
}
