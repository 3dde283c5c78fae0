//! Filling the staging directories by an administrator's command, for a clone or a restore.

use std::fs;
use std::io::{self, BufRead, BufReader};
use std::path::Path;
use std::process::{ChildStderr, ExitStatus, Stdio};
use std::time::Duration;

use nix::sys::signal::Signal;

use super::source::Source;
use crate::instance::Instance;
use crate::instance::directories::outside::{self, Outside, Places};
use crate::instance::directories::paths::{entries, resolve};
use crate::instance::directories::staging::Staging;
use crate::instance::directories::{own_files, restored, tree};
use crate::instance::files::io::{
    create_directories, is_absence, read_bytes, read_if_there, remove_file, sync_directory, unreadable,
};
use crate::instance::files::{auto_conf, layout, settings};
use crate::instance::process::shell;
use crate::policy::restore::{TIMELINE_VARIABLE, is_on_history, start_of, with_archive_command, without_recovery};
use crate::sys::{Background, Deadline, Group, Owner, Pace, Program, Progress};
use crate::types::{History, Position};

const BETWEEN_REPORTS: Duration = Duration::from_secs(10);

/// What a backup program may leave, and would decide how the server starts.
const LEFTOVERS: [&str; 5] = ["recovery.signal", "standby.signal", "promote", "postmaster.pid", "tablespace_map"];

/// Whether the configuration of this directory can be read, and has no `restore_command`.
pub(in crate::instance) fn lacks_archive(instance: &Instance, data: &Path) -> bool {
    let read = settings::read_for(instance, data, &["restore_command"], Deadline::after(Duration::from_secs(30)));
    read.is_ok_and(|settings| settings.get("restore_command").is_none_or(String::is_empty))
}

fn program_for(instance: &Instance, command: &str, timeline: Option<u32>) -> Result<Program, String> {
    let timeline = timeline.map_or("latest".to_owned(), |timeline| timeline.to_string());
    Ok(shell::program(instance)?.variable(TIMELINE_VARIABLE, timeline).arg("-c").arg(format!("exec >&2\n{command}")))
}

/// Runs the expanded command as the system user, for as long as it takes, and calls `report` now and then. It stays in the
/// worker's process group.
pub(super) fn run(instance: &Instance, command: &str, mut report: impl FnMut()) -> Result<(), String> {
    let program = program_for(instance, command, None)?;
    let timing = program.timing();
    let started = program.command().stderr(Stdio::piped()).spawn();
    let mut child = started.map_err(|cause| program.not_started(cause).to_string())?;
    let said = listen(child.stderr.take());
    let (mut pace, mut next) = (Pace::up_to(Duration::from_millis(200)), Deadline::after(BETWEEN_REPORTS));
    loop {
        if let Some(status) = child.try_wait().map_err(|e| e.to_string())? {
            timing.end(|| status);
            return result_of(status, said);
        }
        if !pace.step(next) {
            report();
            next = Deadline::after(BETWEEN_REPORTS);
        }
    }
}

/// Like [`run`], for an administrator who waits for it and may press Ctrl-C. `meanwhile` is called several times a
/// second, and its error ends the command.
pub(in crate::instance) fn run_attended(
    instance: &Instance,
    command: &str,
    timeline: Option<u32>,
    mut meanwhile: impl FnMut() -> Result<(), String>,
) -> Result<(), String> {
    let program = program_for(instance, command, timeline)?;
    let started = Group::start(&program, |command| {
        command.stderr(Stdio::piped());
    });
    let mut group = started.map_err(|cause| program.not_started(cause).to_string())?;
    let said = listen(group.take_stderr());
    loop {
        match group.wait(Deadline::after(Duration::from_millis(200))).map_err(|e| e.to_string())? {
            Progress::Exited(status) => return result_of(status, said),
            Progress::Interrupted => return Err("the command was interrupted".to_owned()),
            Progress::Runs => meanwhile().inspect_err(|_| group.end(Signal::SIGTERM))?,
        }
    }
}

fn listen(pipe: Option<ChildStderr>) -> Background<Option<String>> {
    Background::begin(move || pipe.map(|pipe| cause_in(BufReader::new(pipe))))
}

fn result_of(status: ExitStatus, said: Background<Option<String>>) -> Result<(), String> {
    if status.success() {
        return Ok(());
    }
    // A daemon that the command has started may keep the pipe open.
    let cause = said.wait(Deadline::after(Duration::from_secs(1))).flatten().unwrap_or_default();
    Err(format!("the command failed ({status}): {cause}"))
}

/// The first line that speaks of an error, or else the last.
fn cause_in(output: impl BufRead) -> String {
    let lines = output.split(b'\n').map_while(Result::ok);
    let lines = lines.map(|line| String::from_utf8_lossy(&line).trim().chars().take(400).collect::<String>());
    let is_error = |line: &str| line.to_lowercase().contains("error");
    lines.fold(String::new(), |kept, line| if is_error(&kept) || line.is_empty() { kept } else { line })
}

/// Checks what the command has left, and makes it like a copy by `pg_basebackup`. `system` may be empty. Returns the
/// external directories, with the tablespaces that only the backup has.
pub(in crate::instance) fn adopt(
    data: &Path,
    staging: &Staging,
    known: &Places,
    system: &str,
) -> Result<Places, String> {
    let copy = &staging.of(&resolve(data));
    let needed = ["PG_VERSION", "backup_label", "global/pg_control"];
    if let Some(name) = needed.iter().find(|name| !copy.join(name).is_file()) {
        return Err(format!("the command has left no {name} in %p; it must restore a base backup there"));
    }
    let path = copy.join("global/pg_control");
    let control = read_bytes(&path, 8192).map_err(|error| unreadable(&path, &error))?;
    let theirs = control.first_chunk().map_or(0, |bytes| u64::from_ne_bytes(*bytes)).to_string();
    if !system.is_empty() && theirs != system {
        return Err(format!("the backup has system identifier {theirs}, not {system}; correct the command"));
    }
    let places = with_tablespaces(copy, staging, known)?;
    let wal = places.0.iter().find(|outside| outside.tablespace().is_none()).map(|wal| staging.of(&wal.place));
    let tidy = || {
        LEFTOVERS.iter().try_for_each(|name| remove_file(&copy.join(name)))?;
        auto_conf::write(copy, &without_recovery(&auto_conf::read(copy)?, copy, data))?;
        restore_archive_command(&copy.join("postgresql.conf"))?;
        create_directories(&copy.join("pg_wal/archive_status"))?;
        wal.map_or(Ok(()), |wal| move_wal(copy, &wal))?;
        // Not every program syncs what it writes.
        let all = tree::walk(copy, tree::Follow::Data).into_iter().filter(|(_, it)| it.is_file() || it.is_dir());
        all.map(|(name, _)| copy.join(name)).try_for_each(|path| fs::File::open(path)?.sync_all())?;
        sync_directory(copy)
    };
    tidy().map(|()| places).map_err(|e| format!("cannot prepare {}: {e}", copy.display()))
}

/// Barman cannot change a file that is not in UTF-8, so such a one needs nothing.
fn restore_archive_command(file: &Path) -> io::Result<()> {
    let text = match fs::read_to_string(file) {
        Err(error) if is_absence(&error) || error.kind() == io::ErrorKind::InvalidData => return Ok(()),
        text => text?,
    };
    let own = with_archive_command(&text);
    if own == text { Ok(()) } else { fs::write(file, own) }
}

fn with_tablespaces(copy: &Path, staging: &Staging, known: &Places) -> Result<Places, String> {
    let (mut places, cure) = (known.clone(), "the command must map each tablespace to LOCATION/%s");
    let mapped = read_if_there(&copy.join("tablespace_map"))?.unwrap_or_default().lines().count();
    if mapped > entries(&copy.join("pg_tblspc")).len() {
        return Err(format!("pg_tblspc lacks a link that tablespace_map names; {cure}"));
    }
    for Outside { link, place: filled } in outside::find(copy)?.0 {
        let place = filled.parent().filter(|place| staging.of(place) == filled && !layout::is_in_use(place));
        let Some(place) = place.map(Path::to_owned) else {
            return Err(format!("{} leads to {}; {cure}, and link nothing else", link.display(), filled.display()));
        };
        outside::lead(copy, &link, &filled).map_err(|e| format!("cannot update {}: {e}", link.display()))?;
        places.0.retain(|other| other.place != place);
        places.0.push(Outside { link, place });
    }
    Ok(places)
}

fn move_wal(copy: &Path, to: &Path) -> io::Result<()> {
    let wal = copy.join("pg_wal");
    if wal.is_symlink() {
        return Ok(());
    }
    let names: Vec<_> = tree::walk(&wal, tree::Follow::Data).into_iter().map(|(name, _)| name).collect();
    own_files::bring(&names, &wal, to).map_err(io::Error::other)?;
    tree::remove(&wal)?;
    outside::lead(copy, Path::new("pg_wal"), &resolve(to))
}

/// Refuses a backup from which no WAL leads to the primary, and notes how far the copy has to catch up.
pub(super) fn compare_with(source: &Source, instance: &Instance, owner: &Owner, copy: &Path) -> Result<(), String> {
    let theirs = require_history(copy, &|command| source.command(instance, owner, command))?;
    restored::write(instance.data_directory(), Some(theirs)).map_err(|e| format!("cannot note the restore: {e}"))
}

/// Refuses such a backup, and returns the primary's position. `ask` runs a replication command there.
pub(super) fn require_history(copy: &Path, ask: &dyn Fn(&str) -> Result<String, String>) -> Result<Position, String> {
    let identified = ask("IDENTIFY_SYSTEM")?;
    let mut fields = identified.split('|').skip(1);
    let mut parse = || Some(Position { timeline: fields.next()?.parse().ok()?, end: fields.next()?.parse().ok()? });
    let theirs = parse().ok_or("the primary names no position")?;
    let label = read_if_there(&copy.join("backup_label"))?.unwrap_or_default();
    let (timeline, start) = start_of(&label).ok_or("its backup_label names no position")?;
    if timeline != theirs.timeline {
        let answer = ask(&format!("TIMELINE_HISTORY {}", theirs.timeline))?;
        let history = answer.split_once('|').and_then(|(_, text)| History::of_file(theirs.timeline, text).ok());
        if !history.is_some_and(|history| is_on_history(&history, (timeline, start))) {
            return Err(format!("the backup at {start} on timeline {timeline} is not of the primary's history"));
        }
    }
    Ok(theirs)
}
