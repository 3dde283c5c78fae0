//! One command at a time changes a lab, or makes what all labs of a checkout share.

use std::fs::{self, File};
use std::os::unix::fs::MetadataExt;

use nix::fcntl::{Flock, FlockArg};

use crate::error::{Doing, Error, Result, unexpected};
use crate::paths;

/// Held while the lab as a whole is being changed.
#[derive(Debug)]
pub(crate) struct Lock {
    _held: Flock<File>,
}

impl Lock {
    pub(crate) fn take() -> Result<Self> {
        loop {
            let file = File::create(paths::lock()).doing(|| format!("open {}", paths::lock().display()))?;
            let held = Flock::lock(file, FlockArg::LockExclusiveNonblock).map_err(|(_, errno)| {
                Error::Unexpected(format!(
                    "another lab command is at work (lock {}: {errno}); wait until it has ended",
                    paths::lock().display()
                ))
            })?;
            // The holder before may have removed the file between our open and our lock.
            match same_file(&held)? {
                true => return Ok(Self { _held: held }),
                false => continue,
            }
        }
    }

    /// Waits until no other lab makes the shared thing of this name.
    pub(crate) fn wait_for(name: &str) -> Result<Self> {
        fs::create_dir_all(paths::lab()).doing(|| format!("make {}", paths::lab().display()))?;
        let path = paths::lab().join(format!("{name}.lock"));
        let file = File::create(&path).doing(|| format!("open {}", path.display()))?;
        let held = Flock::lock(file, FlockArg::LockExclusive).map_err(|(_, errno)| errno);
        Ok(Self { _held: held.doing(|| format!("lock {}", path.display()))? })
    }

    /// Removes the lock's file as well: nothing of the lab stays.
    pub(crate) fn remove(self) -> Result<()> {
        match fs::remove_file(paths::lock()) {
            Err(error) if error.kind() != std::io::ErrorKind::NotFound => {
                unexpected(format!("remove {}: {error}", paths::lock().display()))
            }
            _ => Ok(()),
        }
    }
}

fn same_file(held: &File) -> Result<bool> {
    let ours = held.metadata().doing(|| format!("look at {}", paths::lock().display()))?;
    Ok(fs::metadata(paths::lock()).is_ok_and(|there| there.ino() == ours.ino()))
}
