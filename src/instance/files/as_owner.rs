//! File access as the instance's system user: root must never follow a link in a directory that root does not own.

use std::io;
use std::sync::mpsc;

use crate::instance::Instance;
use crate::sys::{Deadline, IdentityError};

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
/// and its process, which nobody waits for ([`crate::sys::apart`]), but not the caller.
pub(crate) fn run<T: Send + 'static>(
    instance: &Instance,
    work: impl FnOnce() -> io::Result<T> + Send + 'static,
    deadline: Deadline,
) -> Result<T, AsOwnerError> {
    let (sender, done) = mpsc::channel();
    let work = move |became: io::Result<()>| drop(sender.send(became.and_then(|()| work())));
    instance.owner()?.spawn_thread(Box::new(work)).map_err(AsOwnerError::Failed)?;
    match done.recv_timeout(deadline.remaining()) {
        Ok(result) => result.map_err(AsOwnerError::Failed),
        Err(_) => Err(AsOwnerError::Timeout),
    }
}
