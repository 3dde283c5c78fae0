//! The settings that the instance would start with, from its configuration files and `start_opts`.

use std::path::{Path, PathBuf};

use super::as_owner;
use super::io::read_up_to;
use crate::instance::Instance;
use crate::policy::settings::Settings;
use crate::sys::{Deadline, IdentityError, Program, ProgramError, Running};
pub(in crate::instance) use crate::types::split_words;

/// The size limit for reading `pg_hba.conf`.
const LONGEST_HBA: u64 = 1 << 20;

/// Why a setting is not known.
#[derive(Debug, thiserror::Error)]
pub enum SettingsError {
    /// The instance's system user is unknown.
    #[error(transparent)]
    Owner(#[from] IdentityError),
    /// `start_opts` cannot be split into words.
    #[error("parameter start_opts has an unclosed quote; close it")]
    Options,
    /// The server's configuration cannot be read.
    #[error("{cause}; cannot read setting {name}")]
    Read {
        /// The setting.
        name: String,
        /// What `postgres -C` said.
        cause: ProgramError,
    },
}

/// Asks `postgres -C` for each setting, all at the same time. The server itself reads its files,
/// so includes and `postgresql.auto.conf` count as they will at the start.
pub fn read(instance: &Instance, names: &[&str], deadline: Deadline) -> Result<Settings, SettingsError> {
    read_in(instance, &instance.parameters.pgdata, &[], names, deadline)
}

/// The value of one setting; `None` when it is empty or cannot be read.
pub fn read_one(instance: &Instance, name: &'static str, deadline: Deadline) -> Option<String> {
    read(instance, &[name], deadline).ok()?.remove(name).filter(|value| !value.is_empty())
}

/// The path and text of `pg_hba.conf`, if the instance's system user can read it.
pub fn hba_file(instance: &Instance, deadline: Deadline) -> Option<(PathBuf, String)> {
    let path = PathBuf::from(read_one(instance, "hba_file", deadline)?);
    let read = path.clone();
    let text = as_owner::run(instance, move || read_up_to(&read.canonicalize()?, LONGEST_HBA), deadline).ok()?;
    Some((path, text))
}

/// Like [`read`], for another data directory. That overrides a `data_directory` in the configuration, which Debian
/// sets.
pub(in crate::instance) fn read_for(
    instance: &Instance,
    data: &Path,
    names: &[&str],
    deadline: Deadline,
) -> Result<Settings, SettingsError> {
    let is_apart = instance.parameters.pgdata != instance.data_directory();
    let pgdata = if is_apart { &instance.parameters.pgdata } else { data };
    let place = format!("data_directory={}", data.display());
    read_in(instance, pgdata, &["-c", &place], names, deadline)
}

/// The program that prints one setting.
pub(super) fn question(instance: &Instance, pgdata: &Path, name: &str) -> Result<Program, SettingsError> {
    let program = Program::new(instance.program("postgres")).owned_by(&instance.owner()?);
    let options = split_words(&instance.parameters.start_opts).ok_or(SettingsError::Options)?;
    Ok(program.args(["-C", name, "-D"]).arg(pgdata).args(&options))
}

/// What the server says about its configuration files as it reads them.
pub(in crate::instance) fn complaints(instance: &Instance, deadline: Deadline) -> Result<String, SettingsError> {
    let output = question(instance, &instance.parameters.pgdata, "port")?.output(deadline);
    output.map(|output| output.stderr).map_err(|cause| SettingsError::Read { name: "port".to_owned(), cause })
}

/// Whether the files have a mistake for which a reload applies none of their settings. A wrong value costs only itself.
/// PostgreSQL finds the former before it sets `lc_messages` (`ProcessConfigFileInternal`), so they are in English.
pub fn blocks_reloads(instance: &Instance, deadline: Deadline) -> bool {
    const MISTAKES: [&str; 8] = [
        "syntax error in file",
        "unrecognized configuration parameter",
        "could not open configuration",
        "could not open file",
        "could not stat file",
        "could not access the server configuration file",
        "empty configuration",
        "configuration file recursion",
    ];
    complaints(instance, deadline).is_ok_and(|said| MISTAKES.iter().any(|words| said.contains(words)))
}

fn read_in(
    instance: &Instance,
    pgdata: &Path,
    besides: &[&str],
    names: &[&str],
    deadline: Deadline,
) -> Result<Settings, SettingsError> {
    let ask = |name: &str| -> Result<(String, Running), SettingsError> {
        let program = question(instance, pgdata, name)?.args(besides);
        program
            .spawn()
            .map(|running| (name.to_owned(), running))
            .map_err(|cause| SettingsError::Read { name: name.to_owned(), cause })
    };
    let asked: Vec<_> = names.iter().map(|name| ask(name)).collect::<Result<_, _>>()?;
    let answers = asked.into_iter().map(|(name, running)| {
        let value = running.finish(deadline).map_err(|cause| SettingsError::Read { name: name.clone(), cause })?;
        Ok((name, value.trim_end_matches('\n').to_owned()))
    });
    answers.collect()
}
