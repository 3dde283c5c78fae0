//! The signal files in the data directory. They are changed only as the instance's system user: root must never follow
//! a link in a directory that root does not own.
//!
//! The presence of `standby.signal` is what makes a starting server a standby.

use std::fs;
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};

use super::as_owner::{self, AsOwnerError};
use super::io::{create_new, remove_file, sync_directory};
use crate::instance::Instance;
use crate::sys::{Deadline, IdentityError};

/// The file that turns the next start into an archive recovery.
pub(in crate::instance) const RECOVERY_SIGNAL: &str = "recovery.signal";

/// Why a file could not be prepared for a start.
#[derive(Debug, thiserror::Error)]
pub enum SignalFileError {
    /// The instance's system user is unknown.
    #[error(transparent)]
    Owner(#[from] IdentityError),
    /// Something other than a regular file has that name.
    #[error("{0} is not a regular file; remove it")]
    Foreign(PathBuf),
    /// The file cannot be made or removed.
    #[error("cannot create or remove {path}: {cause}")]
    Access {
        /// The file.
        path: PathBuf,
        /// The error from the system.
        cause: io::Error,
    },
    /// The file system did not answer.
    #[error("creating or removing {0} timed out; check whether the file system is stuck")]
    Timeout(PathBuf),
}

/// Whether `recovery.signal` exists: a backup was restored here and its recovery has not finished.
pub fn has_recovery_signal(instance: &Instance) -> bool {
    fs::symlink_metadata(instance.data_directory().join(RECOVERY_SIGNAL)).is_ok()
}

/// Whether the server is, or was, started as a standby. A promotion removes the file when it completes.
pub fn has_standby_signal(instance: &Instance) -> bool {
    instance.data_directory().join("standby.signal").exists()
}

/// Whether a promotion was requested that the startup process has not picked up yet. It removes the file when it does
/// (`CheckForStandbyTrigger` in xlogrecovery.c), and so does a starting postmaster.
pub fn has_promote_signal(instance: &Instance) -> bool {
    instance.data_directory().join("promote").exists()
}

/// Creates `standby.signal` and syncs it to disk.
pub fn write_standby_signal(instance: &Instance, deadline: Deadline) -> Result<(), SignalFileError> {
    in_data_directory(instance, "standby.signal", make_standby, deadline)
}

/// Removes `standby.signal` durably, so that the next start makes a primary.
pub fn remove_standby_signal(instance: &Instance, deadline: Deadline) -> Result<(), SignalFileError> {
    let remove = |data: &Path| remove_file(&data.join("standby.signal")).and_then(|()| sync_directory(data));
    in_data_directory(instance, "standby.signal", remove, deadline)
}

pub(in crate::instance) fn in_data_directory(
    instance: &Instance,
    name: &str,
    work: impl FnOnce(&Path) -> io::Result<()> + Send + 'static,
    deadline: Deadline,
) -> Result<(), SignalFileError> {
    let directory = instance.data_directory().to_owned();
    let path = directory.join(name);
    as_owner::run(instance, move || work(&directory), deadline).map_err(|error| match error {
        AsOwnerError::Owner(error) => SignalFileError::Owner(error),
        AsOwnerError::Failed(cause) if cause.kind() == ErrorKind::InvalidInput => SignalFileError::Foreign(path),
        AsOwnerError::Failed(cause) => SignalFileError::Access { path, cause },
        AsOwnerError::Timeout => SignalFileError::Timeout(path),
    })
}

/// Creates `standby.signal` and removes any `recovery.signal`. PostgreSQL ignores the latter while the former exists,
/// and a promotion removes only the file it used (`readRecoverySignalFile` in xlog.c and xlogrecovery.c). A leftover
/// would turn the next start without `standby.signal` into an archive recovery.
pub(in crate::instance) fn make_standby(directory: &Path) -> io::Result<()> {
    create(directory)?;
    match fs::remove_file(directory.join(RECOVERY_SIGNAL)) {
        Err(error) if error.kind() != ErrorKind::NotFound => Err(error),
        Err(_) => Ok(()),
        Ok(()) => sync_directory(directory),
    }
}

/// The file is empty, so there is no half-written state. A link with its name, even a dangling one,
/// is refused: PostgreSQL would not see a dangling link and would start as a primary.
fn create(directory: &Path) -> io::Result<()> {
    let path = directory.join("standby.signal");
    match create_new(&path) {
        Ok(file) => file.sync_all()?,
        Err(error) if error.kind() == ErrorKind::AlreadyExists => {
            if !fs::symlink_metadata(&path)?.is_file() {
                return Err(ErrorKind::InvalidInput.into());
            }
        }
        Err(error) => return Err(error),
    }
    sync_directory(directory)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_file_is_made_once_and_a_link_is_refused() {
        let directory = tempfile::tempdir().unwrap();
        fs::write(directory.path().join(RECOVERY_SIGNAL), "").unwrap();
        make_standby(directory.path()).unwrap();
        make_standby(directory.path()).unwrap();
        assert!(!directory.path().join(RECOVERY_SIGNAL).exists());
        let path = directory.path().join("standby.signal");
        fs::remove_file(&path).unwrap();
        std::os::unix::fs::symlink("/tmp/elsewhere", &path).unwrap();
        assert_eq!(create(directory.path()).unwrap_err().kind(), ErrorKind::InvalidInput);
    }
}
