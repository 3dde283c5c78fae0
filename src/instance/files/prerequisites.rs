//! The libraries and directories that the settings name, and without which the server does not start. Neither a reload
//! nor `postgres -C` looks for them.

use std::fs;

use super::io::is_absence;
use super::{scratch, settings};
use crate::instance::Instance;
use crate::policy::next_start::{LIBRARIES, LIBRARY_PATH, SOCKET_DIRECTORIES};
use crate::policy::settings::Settings;
use crate::sys::Deadline;

/// As the last library, it ends the trial before the server has shared memory or a background worker.
const END: &str = "pgbaton_end_of_check";

/// How the loader's complaints begin (dfmgr.c). A library's own may be about the trial's settings or empty directory.
const UNLOADABLE: [&str; 3] = ["could not access file", "could not load library", "incompatible library"];

/// What is known to be missing, with the cure.
pub fn lack(instance: &Instance, configured: &Settings, deadline: Deadline) -> Option<String> {
    let value = |name| configured.get(name).map_or("", |value| value.trim());
    lack_of_directory(value(SOCKET_DIRECTORIES)).or_else(|| lack_of_library(instance, value(LIBRARIES), deadline))
}

fn lack_of_directory(list: &str) -> Option<String> {
    // A quoted name may have a comma, and is passed over.
    let mut paths = list.split(',').map(str::trim).filter(|it| it.starts_with('/') && !it.ends_with('"'));
    let missing = paths.find(|path| fs::metadata(path).is_err_and(|error| is_absence(&error)))?;
    Some(format!("{missing} does not exist; create it, or correct {SOCKET_DIRECTORIES}"))
}

/// Only loading a library shows that it is for this version, and has the libraries that it needs itself.
fn lack_of_library(instance: &Instance, list: &str, deadline: Deadline) -> Option<String> {
    if list.is_empty() {
        return None;
    }
    let path = settings::read(instance, &[LIBRARY_PATH], deadline).ok()?.remove(LIBRARY_PATH)?;
    let options = [format!("--{LIBRARIES}={list},{END}"), format!("--{LIBRARY_PATH}={path}")];
    let log = scratch::start(instance, &options, deadline).inspect_err(|why| log::debug!("{why}")).ok()?;
    let fatal = log.lines().find_map(|line| line.strip_prefix("FATAL:"))?.trim();
    let is_unloadable = !fatal.contains(END) && UNLOADABLE.iter().any(|words| fatal.starts_with(words));
    is_unloadable.then(|| format!("{fatal}; install that library, or correct {LIBRARIES}"))
}
