//! Fetching the backup while the old data is still in its place. The cluster is stopped only once the command writes
//! files, so a repository that cannot be reached, or has no backup for the target, costs no outage.
//!
//! The data directory's part goes into `<datadir>.restore-fetch`, and each tablespace's into its location. Nothing is
//! stored about them: what a command that was killed has left is removed by the next.

use std::fs::File;
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};
use std::time::Duration;

use nix::fcntl::{Flock, FlockArg};

use super::files::{Wish, is_unfinished, on_disk};
use super::reporter::Reporter;
use crate::instance::Instance;
use crate::instance::files::io::{beside, create_directories};
use crate::instance::files::layout;
use crate::instance::rejoin::paths::resolve;
use crate::instance::rejoin::staging::{self, Staging};
use crate::instance::rejoin::{from_backup, outside, tree};
use crate::policy::restore::{backup_time, expanded};
use crate::sys::{Deadline, now};
use crate::types::Failure;

/// A command that has neither written nor failed by then is taken to be at work.
const SILENT: Duration = Duration::from_secs(30);

/// A backup that waits for its place.
pub(crate) struct Fetched {
    /// The name of its staging directories.
    pub(super) name: String,
    /// The data directory's part.
    pub(super) copy: PathBuf,
    _lock: Flock<File>,
}

/// Whether there is old data that a failing command must not put out of service.
pub(crate) fn is_possible(instance: &Instance) -> bool {
    !is_unfinished(instance) && layout::is_in_use(&resolve(instance.data_directory()))
}

/// Runs the command, and calls `begun` once, as soon as that has written something.
pub(crate) fn fetch(
    instance: &Instance,
    wish: &Wish,
    command: &str,
    say: &dyn Fn(&str),
    begun: &mut dyn FnMut() -> Result<(), String>,
) -> Result<Fetched, Failure> {
    let fetched = on_disk(instance, prepare)?;
    let command = expanded(command, &fetched.copy, &backup_time(Some(&wish.target), now()));
    let (silence, mut has_begun, mut reporter) = (Deadline::after(SILENT), false, Reporter::begin(say));
    let meanwhile = || {
        if !has_begun && (silence.has_passed() || !layout::entries(&fetched.copy).is_empty()) {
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
pub(crate) fn remove_leftovers(instance: &Instance) -> Result<(), Failure> {
    on_disk(instance, |data| {
        let home = resolve(data);
        let _lock = match lock(&directory(&home)) {
            Err(error) if error.kind() == ErrorKind::NotFound => return Ok(()),
            lock => lock?,
        };
        // The staging directories of a restore that has begun are its own to remove.
        if !super::files::path(data).exists() {
            let places = outside::find(&home).unwrap_or_default().0.into_iter().map(|it| it.place).collect();
            Staging { name: String::new(), places }.remove()?;
        }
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
    Ok(Fetched { name, copy, _lock: lock(&directory)? })
}

/// Not the lock of a rejoin, whose holders the agent's `stop` ends.
fn lock(directory: &Path) -> io::Result<Flock<File>> {
    let busy = |_| io::Error::other("another pgbaton restore is fetching a backup here; wait for it, or end it");
    Flock::lock(File::open(directory)?, FlockArg::LockExclusiveNonblock).map_err(busy)
}
