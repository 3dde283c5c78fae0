//! Work on files with the owner's rights: root must not be led anywhere by a link in a directory that is
//! not root's.

use std::any::Any;
use std::io;
use std::sync::mpsc;

use crate::instance::Instance;
use crate::sys::{Deadline, IdentityError};

/// Why the work was not done.
#[derive(Debug, thiserror::Error)]
pub enum AsOwnerError {
    /// The owner is unknown.
    #[error(transparent)]
    Owner(#[from] IdentityError),
    /// It failed.
    #[error("{0}")]
    Failed(io::Error),
    /// The file system did not answer.
    #[error("it took too long; is the file system stuck?")]
    Timeout,
}

/// What some work has made.
type Made = Box<dyn Any + Send>;

/// Does the work in a thread that is the owner. A file system that hangs keeps the thread, not the caller, and its
/// process, for which nobody waits ([`crate::sys::apart`]).
pub(crate) fn as_owner<T: Send + 'static>(
    instance: &Instance,
    work: impl FnOnce() -> io::Result<T> + Send + 'static,
    deadline: Deadline,
) -> Result<T, AsOwnerError> {
    let work = move || work().map(|made| Box::new(made) as Made);
    let made = made_by_owner(instance, Box::new(work), deadline)?.downcast();
    made.map(|made| *made).map_err(|_| AsOwnerError::Failed(io::ErrorKind::InvalidData.into()))
}

/// Of one type, whatever is made: the thread and its channel are in the program once.
fn made_by_owner(
    instance: &Instance,
    work: Box<dyn FnOnce() -> io::Result<Made> + Send>,
    deadline: Deadline,
) -> Result<Made, AsOwnerError> {
    let (sender, done) = mpsc::channel();
    let work = move |became: io::Result<()>| drop(sender.send(became.and_then(|()| work())));
    instance.owner()?.spawn_thread(Box::new(work)).map_err(AsOwnerError::Failed)?;
    match done.recv_timeout(deadline.remaining()) {
        Ok(result) => result.map_err(AsOwnerError::Failed),
        Err(_) => Err(AsOwnerError::Timeout),
    }
}
