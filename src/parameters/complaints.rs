//! What is wrong with the parameters that are kept as they were given.

use std::fmt::Display;
use std::path::{Path, PathBuf};

use super::parsers::malformed;
use crate::types::{ExitCode, Failure, SharedHba, SharedSettings};

/// Unlike the other parsers, those of `settings` and `hba` have reasons of their own.
pub(super) fn of_shared(settings: &str, hba: &str) -> Vec<Failure> {
    let reasons = [("settings", SharedSettings::typed(settings).err()), ("hba", SharedHba::of_parameter(hba).err())];
    reasons.into_iter().filter_map(|(name, why)| Some(rejected(name, why?))).collect()
}

fn rejected(name: &str, why: impl Display) -> Failure {
    Failure::new(ExitCode::Arguments, format!("parameter {name}: {why}"))
}

/// One failure for each relative path: the agent, the server and the commands all have different working directories.
pub(super) fn of_paths(bindir: &Path, pgdata: &Path, datadir: Option<PathBuf>, file: Option<PathBuf>) -> Vec<Failure> {
    let paths = [
        ("bindir", Some(bindir.to_owned())),
        ("pgdata", Some(pgdata.to_owned())),
        ("datadir", datadir),
        ("start_opts: config_file", file),
    ];
    let relative = paths.into_iter().filter_map(|(name, path)| Some((name, path.filter(|it| it.is_relative())?)));
    relative.map(|(name, path)| malformed(name, &path.to_string_lossy(), "an absolute path")).collect()
}
