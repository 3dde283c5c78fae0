//! The agent's own configuration file, which holds the parameter `settings`.
//!
//! It lies in `conf.d` beside `postgresql.conf`, or directly beside it, whichever the server reads. PostgreSQL checks the
//! values before they are written, so a killed action never leaves a file that it cannot parse. Some values fail only
//! when the server starts. For those, the file of the last start is kept until another start has succeeded.

use std::fs;
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};

use super::io::{beside, read_up_to, remove_file, replace};
use super::{as_owner, settings};
use crate::instance::Instance;
use crate::instance::process::shell;
use crate::sys::Deadline;
use crate::types::{SharedSettings, quoted};

/// It sorts after `pgbaton.conf`, which administrators may have given their own file.
pub const NAME: &str = "pgbaton_settings.conf";

/// The file sets this to its digest, so that any role can see whether the server has read it.
pub(in crate::instance) const MARK: &str = "pgbaton.settings";

const LAST_STARTED: &str = ".last-started";
const LONGEST: u64 = 1 << 16;

/// Makes the file hold these settings, and returns whether it had others. Without settings there is no file.
///
/// The error says why the settings cannot be used. The server's configuration is then as it was.
pub fn install(instance: &Instance, wanted: &SharedSettings, deadline: Deadline) -> Result<bool, String> {
    let (text, found) = (text_of(wanted), existing(instance, ""));
    let before = found.as_ref().map_or(Ok(String::new()), |path| read(instance, path, deadline))?;
    if before == text {
        return Ok(false);
    }
    check(instance, wanted, deadline)?;
    if let Some(path) = found {
        return change(instance, &path, (before, text), deadline).map(|()| true);
    }
    let mut problem = not_included(instance);
    for path in places(instance).iter().filter(|path| path.parent().is_some_and(Path::is_dir)) {
        match change(instance, path, (String::new(), text.clone()), deadline) {
            Ok(()) if settings::read_one(instance, MARK, deadline).is_some() => return Ok(true),
            Ok(()) => remove(instance, vec![path.clone(), beside(path, LAST_STARTED)], deadline)?,
            Err(why) => problem = why,
        }
    }
    Err(problem)
}

/// Has PostgreSQL check the names and values, except those of extensions.
pub fn check(instance: &Instance, wanted: &SharedSettings, deadline: Deadline) -> Result<(), String> {
    let options: Vec<_> = wanted.values().iter().map(|(name, value)| format!("{name}={value}")).collect();
    let options: Vec<_> = options.iter().flat_map(|option| ["-c", option]).collect();
    if options.is_empty() {
        return Ok(());
    }
    // The startup process exits if the shell does not find the program, so each standby would at the next failover.
    if let Some(command) = wanted.values().get("restore_command") {
        let checked = shell::refuse_mistyped(instance, command, deadline);
        checked
            .and_then(|()| shell::refuse_unrunnable(instance, command, deadline))
            .map_err(|why| format!("restore_command: {why}"))?;
    }
    let program = settings::question(instance, &instance.parameters.pgdata, "port").map_err(|e| e.to_string())?;
    let output = program.args(options).output(deadline).map_err(|e| e.to_string())?;
    let said: Vec<_> = output.stderr.lines().map(|line| line.split_once(":  ").map_or(line, |(_, it)| it)).collect();
    if output.status.success() { Ok(()) } else { Err(said.join("; ")) }
}

/// Makes sure that a reload would give the server the file with this digest, or none.
pub fn require_included(instance: &Instance, digest: Option<u64>, deadline: Deadline) -> Result<(), String> {
    settings::read(instance, &["port"], deadline).map_err(|error| error.to_string())?;
    let found = settings::read_one(instance, MARK, deadline).and_then(|mark| mark.parse().ok());
    if found == digest { Ok(()) } else { Err(not_included(instance)) }
}

fn not_included(instance: &Instance) -> String {
    let path = existing(instance, "").unwrap_or(NAME.into());
    let (path, main) = (path.display(), instance.parameters.config_file());
    format!(
        "the server does not read the agent's file; add include_if_exists = '{path}' at the end of {}",
        main.display()
    )
}

/// Puts back the file of the last start. Returns whether that is another one.
pub fn fall_back(instance: &Instance, deadline: Deadline) -> bool {
    let Some(path) = existing(instance, LAST_STARTED) else { return false };
    let work = move || {
        let last = read_or_empty(&beside(&path, LAST_STARTED))?;
        let differs = last != read_or_empty(&path)?;
        write_or_remove(&path, &last).map(|()| differs)
    };
    as_owner::run(instance, work, deadline).unwrap_or(false)
}

/// Notes that the server has started with the present file. If that fails, a fallback only goes further back.
pub fn note_started(instance: &Instance, deadline: Deadline) {
    if let Some(path) = existing(instance, LAST_STARTED) {
        let _ = remove(instance, vec![beside(&path, LAST_STARTED)], deadline);
    }
}

/// The settings in the file, which may have come with a copy from another cluster.
pub fn installed(instance: &Instance, deadline: Deadline) -> Result<SharedSettings, String> {
    let text = existing(instance, "").map_or(Ok(String::new()), |path| read(instance, &path, deadline))?;
    settings_of(&text).ok_or_else(|| format!("{NAME} was edited by hand; remove it, or copy it anew"))
}

fn settings_of(text: &str) -> Option<SharedSettings> {
    let lines: Vec<_> = text.lines().filter(|line| !line.starts_with('#') && !line.starts_with(MARK)).collect();
    let settings = lines.join("; ").replace(r"\\", r"\").parse().ok()?;
    (text_of(&settings) == text).then_some(settings)
}

fn text_of(settings: &SharedSettings) -> String {
    if settings.values().is_empty() {
        return String::new();
    }
    let head = format!("# Do not edit: see pgbaton-settings(7).\n{MARK} = '{}'\n", settings.digest());
    settings.values().iter().fold(head, |text, (name, value)| format!("{text}{name} = {}\n", quoted(value)))
}

fn places(instance: &Instance) -> [PathBuf; 2] {
    let main = instance.parameters.config_file();
    [main.with_file_name("conf.d").join(NAME), main.with_file_name(NAME)]
}

/// The place that has the file with this suffix.
fn existing(instance: &Instance, suffix: &str) -> Option<PathBuf> {
    places(instance).into_iter().find(|path| fs::symlink_metadata(beside(path, suffix)).is_ok())
}

fn read(instance: &Instance, path: &Path, deadline: Deadline) -> Result<String, String> {
    let file = path.to_owned();
    let text = as_owner::run(instance, move || read_or_empty(&file), deadline);
    text.map_err(|error| format!("cannot read {}: {error}", path.display()))
}

fn change(instance: &Instance, path: &Path, (old, new): (String, String), deadline: Deadline) -> Result<(), String> {
    let (file, last) = (path.to_owned(), beside(path, LAST_STARTED));
    let work = move || {
        if !last.exists() {
            write(&last, &old)?;
        }
        write_or_remove(&file, &new)
    };
    as_owner::run(instance, work, deadline).map_err(|error| format!("cannot write {}: {error}", path.display()))
}

fn remove(instance: &Instance, paths: Vec<PathBuf>, deadline: Deadline) -> Result<(), String> {
    let work = move || paths.iter().try_for_each(|path| remove_file(path));
    as_owner::run(instance, work, deadline).map_err(|error| format!("cannot remove {NAME}: {error}"))
}

fn read_or_empty(path: &Path) -> io::Result<String> {
    read_up_to(path, LONGEST).or_else(|e| if e.kind() == ErrorKind::NotFound { Ok(String::new()) } else { Err(e) })
}

fn write_or_remove(path: &Path, text: &str) -> io::Result<()> {
    if text.is_empty() { remove_file(path) } else { write(path, text) }
}

/// A backup program may read the data directory as a member of its group.
fn write(path: &Path, text: &str) -> io::Result<()> {
    replace(path, &beside(path, ".pgbaton-new"), 0o640, text.as_bytes())
}
