//! The copy of a node that is not in the cluster yet, from a backup. It is staged and checked like a clone's.

use std::io;
use std::path::{Path, PathBuf};
use std::time::Duration;

use super::from_backup;
use crate::instance::Instance;
use crate::instance::directories::outside::{Outside, Places};
use crate::instance::directories::paths::resolve;
use crate::instance::directories::staging::{self, Staging};
use crate::instance::files::io::create_directories;
use crate::instance::files::{as_owner, auto_conf};
use crate::instance::process::shell;
use crate::policy::restore::{backup_time, expanded, without_recovery};
use crate::sys::{Deadline, now};

const SHORT: Duration = Duration::from_secs(30);
/// The backup's files are synced one by one.
const LONG: Duration = Duration::from_hours(24);
const BETWEEN_REPORTS: Duration = Duration::from_secs(5);

/// Where the backup goes, and what it must be of.
pub struct Wanted<'a> {
    pub command: &'a str,
    /// It does not exist yet, and becomes the instance's data directory later.
    pub directory: &'a Path,
    pub tablespaces: &'a [PathBuf],
    pub waldir: Option<&'a Path>,
    pub system: &'a str,
}

/// Refuses a command that the system user's shell cannot run.
pub fn refuse_mistyped(instance: &Instance, command: &str) -> Result<(), String> {
    shell::refuse_mistyped(instance, command, Deadline::after(SHORT))
}

/// Runs the command, and leaves what `pg_basebackup` would. `ask` runs a replication command on the primary, and
/// `report` gets the bytes so far.
pub fn fetch(
    instance: &Instance,
    wanted: &Wanted<'_>,
    ask: &dyn Fn(&str) -> Result<String, String>,
    report: &dyn Fn(u64),
) -> Result<(), String> {
    let directory = wanted.directory.to_owned();
    // The directory comes first: only beside it does the next run take the others' contents for leftovers.
    let mut places = vec![directory.clone()];
    places.extend(wanted.tablespaces.iter().cloned().chain(wanted.waldir.map(Path::to_owned)));
    let staging = on_disk(instance, move || stage(&places))?;
    let copy = staging.of(&resolve(&directory));

    let mut due = Deadline::after(BETWEEN_REPORTS);
    let meanwhile = || {
        if due.has_passed() {
            report(staging.size());
            due = Deadline::after(BETWEEN_REPORTS);
        }
        Ok(())
    };
    from_backup::run_attended(instance, &expanded(wanted.command, &copy, &backup_time(None, now())), None, meanwhile)?;

    let wal = wanted.waldir.map(|place| Outside { link: "pg_wal".into(), place: resolve(place) });
    let (data, system) = (instance.data_directory().to_owned(), wanted.system.to_owned());
    on_disk(instance, move || {
        let outside = from_backup::adopt(&directory, &staging, &Places(Vec::from_iter(wal)), &system)?;
        put_in_place(&staging, outside, &resolve(&directory), &data)
    })?;
    from_backup::require_history(wanted.directory, ask).map(drop)
}

/// The name is new each time, so the command of a run that was killed cannot write into this one's copy.
fn stage(places: &[PathBuf]) -> Result<Staging, String> {
    for parent in places.iter().filter_map(|place| place.parent()) {
        create_directories(parent).map_err(|e| format!("cannot create {}: {e}", parent.display()))?;
    }
    let name = staging::new_name().map_err(|e| format!("cannot read random bytes: {e}"))?;
    let staging = Staging { name, places: places.iter().map(|place| resolve(place)).collect() };
    staging.make().map(|()| staging)
}

fn put_in_place(staging: &Staging, mut outside: Places, directory: &Path, data: &Path) -> Result<(), String> {
    staging.fit(&staging.of(directory), &mut outside, None)?;
    // First, since its link to pg_wal tells the next run whose WAL that is.
    staging.move_up(directory)?;
    for Outside { place, .. } in &outside.0 {
        staging.move_up(place)?;
    }
    let tidy = || {
        // A tablespace that is newer than the backup has stayed empty.
        staging.remove()?;
        auto_conf::write(directory, &without_recovery(&auto_conf::read(directory)?, directory, data))
    };
    tidy().map_err(|e| format!("cannot prepare {}: {e}", directory.display()))
}

fn on_disk<T: Send + 'static>(
    instance: &Instance,
    work: impl FnOnce() -> Result<T, String> + Send + 'static,
) -> Result<T, String> {
    as_owner::run(instance, move || work().map_err(io::Error::other), Deadline::after(LONG)).map_err(|e| e.to_string())
}
