//! What the data directory is: its version, whether it is empty, and what is missing to run a server on it.

use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use super::io::{is_absence, read_small, unreadable};
use super::layout::{is_in_use, was_abandoned};
use super::settings;
use crate::instance::{Instance, LOST_AND_FOUND};
use crate::sys::Deadline;

const CHECK: &str = "check that file and its volume";

/// The major version of the data directory, as written in `PG_VERSION`; empty if that cannot be read.
pub fn version(instance: &Instance) -> String {
    let text = read_small(&instance.data_directory().join("PG_VERSION"));
    text.unwrap_or_default().trim().to_owned()
}

/// Like `version`, or why it is not known.
pub fn read_version(instance: &Instance) -> Result<String, String> {
    let path = instance.data_directory().join("PG_VERSION");
    let text = read_small(&path).map_err(|error| format!("{}; {CHECK}", unreadable(&path, &error)))?;
    if !text.trim().starts_with(|c: char| c.is_ascii_digit()) {
        return Err(format!("{} holds no version; {CHECK}", path.display()));
    }
    Ok(text.trim().to_owned())
}

/// The major version as a number, if `PG_VERSION` holds one.
pub fn major_version(instance: &Instance) -> Option<u32> {
    version(instance).split('.').next()?.parse().ok()
}

/// Whether the data directory is ready to be filled: it is empty, or only its parent exists.
pub fn is_empty(instance: &Instance) -> bool {
    let data = instance.data_directory();
    match std::fs::read_dir(data) {
        Ok(_) => !is_in_use(data),
        Err(error) => is_absence(&error) && !data.exists() && data.parent().is_some_and(Path::is_dir),
    }
}

/// What is missing on this node, if anything: the data directory, or a program.
pub fn missing(instance: &Instance) -> Option<String> {
    let data = instance.data_directory();
    let path = data.join("PG_VERSION");
    let has_version = match std::fs::metadata(&path) {
        Ok(found) => found.is_file(),
        Err(error) if is_absence(&error) => false,
        Err(error) => return Some(format!("{}; {CHECK}", unreadable(&path, &error))),
    };
    if !has_version {
        if was_abandoned(data) {
            return Some(format!(
                "{} is half rewound or cloned, and its rejoin was ended by 'pgbaton abandon'; put a copy of the database \
                 there, or empty the directory and set rejoin=clone",
                data.display()
            ));
        }
        let entries = std::fs::read_dir(data).into_iter().flatten().flatten();
        let names: Vec<_> = entries.take(2).map(|entry| entry.file_name()).collect();
        let data = data.display();
        if names == [LOST_AND_FOUND] {
            return Some(format!(
                "{data} is a new volume: remove its {LOST_AND_FOUND}, which PostgreSQL's programs reject, or use a subdirectory"
            ));
        }
        return Some(format!(
            "{data} is not a data directory: it has no PG_VERSION; mount it, or correct pgdata or datadir"
        ));
    }
    missing_program(instance)
}

/// Names `pg_wal` if it is gone, or if it is a link that leads nowhere.
pub fn missing_wal(instance: &Instance) -> Option<PathBuf> {
    let path = instance.data_directory().join("pg_wal");
    std::fs::metadata(&path).is_err_and(|error| is_absence(&error)).then_some(path)
}

/// Names a missing server program. A node without the programs is in the cluster for other resources, or for quorum.
pub fn missing_program(instance: &Instance) -> Option<String> {
    let programs = ["postgres", "pg_ctl", "pg_controldata"];
    let missing = programs.iter().map(|name| instance.program(name)).find(|path| !path.is_file())?;
    Some(format!("{} is missing; install the PostgreSQL server, or correct bindir", missing.display()))
}

/// Refuses a configuration with which the server would run in another directory: the agent would neither make it a
/// standby nor find it. With a configuration that cannot be read, no server starts anywhere.
pub fn refuse_another(instance: &Instance, deadline: Deadline) -> Result<(), String> {
    let Some(configured) = settings::read_one(instance, "data_directory", deadline) else { return Ok(()) };
    let (theirs, ours) = (Path::new(&configured), instance.data_directory());
    let identity = |path: &Path| std::fs::metadata(path).ok().map(|found| (found.dev(), found.ino()));
    if theirs == ours || identity(theirs).is_some_and(|theirs| Some(theirs) == identity(ours)) {
        return Ok(());
    }
    Err(format!(
        "data_directory is {configured} in the server's configuration, but the resource has {}; correct pgdata or \
         datadir, or that setting",
        ours.display()
    ))
}
