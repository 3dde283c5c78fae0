//! Fetching the backup while the old data is still in its place. The cluster is stopped only once the command writes
//! files, so a repository that cannot be reached, or has no backup for the target, costs no outage.
//!
//! It goes into `<datadir>.restore-fetch`. Nothing is stored about that: what a command that was killed has left is removed by the next.

use std::fs::File;
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};

use nix::fcntl::{FcntlArg, FdFlag, Flock, FlockArg, fcntl};

use super::files::{Wish, is_unfinished, on_disk};
use super::reporter::Reporter;
use crate::instance::Instance;
use crate::instance::directories::paths::resolve;
use crate::instance::directories::staging::{self, Staging};
use crate::instance::directories::tree;
use crate::instance::files::io::{beside, create_directories};
use crate::instance::files::layout;
use crate::instance::rejoin::from_backup;
use crate::policy::restore::{backup_time, expanded};
use crate::sys::now;
use crate::types::Failure;

/// A backup that waits for its place.
pub struct Fetched {
    /// The name of its staging directories.
    pub(super) name: String,
    pub(super) copy: PathBuf,
    _lock: Flock<File>,
}

/// Whether there is old data that a failing command must not put out of service. Not with tablespaces: Barman, for one,
/// would overwrite one that the command does not map.
pub fn is_possible(instance: &Instance) -> bool {
    let home = resolve(instance.data_directory());
    !is_unfinished(instance) && layout::is_in_use(&home) && layout::entries(&home.join("pg_tblspc")).is_empty()
}

/// Runs the command, and calls `begun` once, as soon as that has written something.
pub fn fetch(
    instance: &Instance,
    wish: &Wish,
    command: &str,
    say: &dyn Fn(&str),
    begun: &mut dyn FnMut() -> Result<(), String>,
) -> Result<Fetched, Failure> {
    let fetched = on_disk(instance, prepare)?;
    let command = expanded(command, &fetched.copy, &backup_time(Some(&wish.target), now()));
    let (mut has_begun, mut reporter) = (false, Reporter::begin(say));
    let meanwhile = || {
        if !has_begun && !layout::entries(&fetched.copy).is_empty() {
            has_begun = true;
            begun()?;
        }
        reporter.report_if_due(instance, Staging { name: fetched.name.clone(), places: vec![place(instance)] });
        Ok(())
    };
    let mut result = from_backup::run_attended(instance, &command, wish.timeline, meanwhile);
    if result.is_ok() && !fetched.copy.join("backup_label").is_file() {
        result = Err("the command has left no backup_label in %p; it must restore a base backup there".to_owned());
    }
    if let Err(why) = result {
        drop(fetched);
        remove_leftovers(instance)?;
        return Err(Failure::generic(why));
    }
    Ok(fetched)
}

/// Removes what was fetched and has not been put in place.
pub fn remove_leftovers(instance: &Instance) -> Result<(), Failure> {
    on_disk(instance, |data| {
        let home = resolve(data);
        let _lock = match lock(&directory(&home)) {
            Err(error) if error.kind() == ErrorKind::NotFound => return Ok(()),
            lock => lock?,
        };
        tree::remove(&directory(&home))
    })
}

fn place(instance: &Instance) -> PathBuf {
    directory(&resolve(instance.data_directory()))
}

fn directory(home: &Path) -> PathBuf {
    beside(home, ".restore-fetch")
}

fn prepare(data: &Path) -> io::Result<Fetched> {
    let (directory, name) = (directory(&resolve(data)), staging::new_name()?);
    let copy = directory.join(&name);
    create_directories(&copy)?;
    let lock = lock(&directory)?;
    // The backup program outlives a command that is killed, and then keeps the next one away.
    fcntl(&*lock, FcntlArg::F_SETFD(FdFlag::empty()))?;
    Ok(Fetched { name, copy, _lock: lock })
}

/// Not the lock of a rejoin, whose holders the agent's `stop` ends.
fn lock(directory: &Path) -> io::Result<Flock<File>> {
    let busy = |_| {
        io::Error::other(format!(
            "a backup is being fetched here; wait, or end what 'fuser {}' names",
            directory.display()
        ))
    };
    Flock::lock(File::open(directory)?, FlockArg::LockExclusiveNonblock).map_err(busy)
}
