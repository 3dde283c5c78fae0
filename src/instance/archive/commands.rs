//! The WAL archive: reading it through the commands in the server's configuration, and keeping a partial segment from
//! blocking it.

use std::fs;
use std::time::Duration;

use crate::instance::Instance;
use crate::instance::files::as_owner::AsOwnerError;
use crate::instance::files::{control, settings};
use crate::instance::process::environment;
use crate::instance::wal::history_files;
use crate::instance::wal::segments::segment_name;
use crate::policy::archive::duplicates::Found;
use crate::policy::rejoin::archive::archive_command_for;
use crate::sys::{Deadline, Owner, Program, ProgramError};
use crate::types::Position;

/// Where `restore_command` must put a file, as it does for the server.
const RESTORED: &str = "pg_wal/RECOVERYXLOG";

/// How long `postgres -C` may take to report `restore_command`.
const READ_SETTING: Duration = Duration::from_secs(60);

/// Runs a configured command in the data directory, as the server would, for at most `longest` seconds. `timeout` also
/// terminates its children. Do not give it a pipe: WAL-G's `wal-fetch` leaves a prefetcher behind, which would hold that.
pub(super) fn as_server_would(instance: &Instance, owner: &Owner, command: &str, longest: &str) -> Program {
    let shell =
        environment::as_server(instance, Program::new("timeout").owned_by(owner)).args(["--kill-after=10", longest]);
    shell.args(["/bin/sh", "-c", "cd \"$0\" && eval \"$1\""]).arg(instance.data_directory()).arg(command)
}

/// Whether the archive has the segment in which an instance's WAL ends. False if the archive does not answer in time.
#[must_use]
pub fn has_more_in_archive(instance: &Instance, own: Position, deadline: Deadline) -> bool {
    let (Ok(owner), Ok(control)) = (instance.owner(), control::read(instance, deadline)) else { return false };
    let name = segment_name(own.timeline, own.end, control.segment_size);
    name.is_some_and(|name| is_in_archive(instance, &owner, &name, Duration::from_secs(10)))
}

/// Whether `restore_command` delivers this file in time.
pub(in crate::instance) fn is_in_archive(instance: &Instance, owner: &Owner, name: &str, longest: Duration) -> bool {
    restore(instance, owner, (name, RESTORED), &format!("rm {RESTORED}"), longest)
}

/// The same beside a server that may be restoring a file itself.
pub(in crate::instance) fn probe(instance: &Instance, owner: &Owner, name: &str, longest: Duration) -> bool {
    const PROBE: &str = "pg_wal/pgbaton-probe";
    restore(instance, owner, (name, PROBE), &format!("rm {PROBE}"), longest)
}

/// Whether `restore_command` delivers this file, with as many bytes as it should have. Its contents may differ from
/// this node's in what follows a switch of WAL.
pub(crate) fn look_up(instance: &Instance, name: &str, size: u64, deadline: Deadline) -> Found {
    const COPY: &str = "pg_wal/pgbaton-look-up";
    let (Some(command), Ok(owner)) = (settings::read_one(instance, "restore_command", deadline), instance.owner())
    else {
        return Found::NoAnswer;
    };
    let command = archive_command_for(&command.replace("%r", name), COPY, name);
    let command = format!("rm -f {COPY}; if (\n{command}\n) >&2; then stat -Lc %s {COPY}; fi; rm -f {COPY}");
    // `timeout` takes 0 for no limit.
    let seconds = format!("{:.2}", deadline.remaining().as_secs_f64().max(0.01));
    let limit = Deadline::after(deadline.remaining() + Duration::from_millis(500));
    match as_server_would(instance, &owner, &command, &seconds)
        .run_leaving_children(limit)
        .map(|said| said.trim().parse::<u64>())
    {
        Ok(Ok(bytes)) if bytes < size => Found::Incomplete,
        Ok(Ok(_)) => Found::Whole,
        Ok(Err(_)) => Found::Nothing,
        Err(_) => Found::NoAnswer,
    }
}

/// The shell's exit status for `restore_command`, asked for a history file that no archive has. `None` if there is no
/// such command, or it is still running.
pub(crate) fn try_restore_command(instance: &Instance, deadline: Deadline) -> Option<u8> {
    const NAME: &str = "00000000.history";
    let command = settings::read_one(instance, "restore_command", deadline).filter(|command| !command.is_empty())?;
    let command = archive_command_for(&command.replace("%r", NAME), "pg_wal/pgbaton-try", NAME);
    let command = format!("(\n{command}\n) >/dev/null 2>&1; echo $?; rm -f pg_wal/pgbaton-try");
    let said = as_server_would(instance, &instance.owner().ok()?, &command, "1").run_leaving_children(deadline).ok()?;
    said.trim().parse().ok()
}

/// Restores a segment into `pg_wal` of a stopped instance. False if the archive does not deliver it in time.
pub(in crate::instance) fn restore_segment(instance: &Instance, owner: &Owner, name: &str, longest: Duration) -> bool {
    restore(instance, owner, (name, RESTORED), &format!("mv {RESTORED} pg_wal/{name}"), longest)
}

fn restore(
    instance: &Instance,
    owner: &Owner,
    (name, path): (&str, &str),
    afterwards: &str,
    longest: Duration,
) -> bool {
    let command = settings::read_one(instance, "restore_command", Deadline::after(READ_SETTING)).unwrap_or_default();
    let command = archive_command_for(&command.replace("%r", name), path, name);
    let command = format!("(\n{command}\n) && {afterwards}");
    let seconds = longest.as_secs().to_string();
    // A process that reads a hung volume may ignore all signals.
    let limit = Deadline::after(longest + Duration::from_secs(1));
    let restored = as_server_would(instance, owner, &command, &seconds).run_leaving_children(limit);
    if let Err(error @ ProgramError::Timeout(_)) = &restored {
        log::warn!("restore_command did not deliver {name}: {error}");
    }
    restored.is_ok()
}

/// The names of the partial segments that wait to be archived.
///
/// A promotion archives the last segment of a timeline as `<segment>.partial` (`CleanupAfterArchiveRecovery` in xlog.c).
/// If the new primary is lost at once, the next is promoted from the same segment and has a different file with the
/// same name. An archive that never overwrites refuses it forever, which blocks all later WAL. No recovery reads such a
/// file: the first segment of the new timeline has all its contents.
#[must_use]
pub fn ready_partials(instance: &Instance) -> Vec<String> {
    let entries = fs::read_dir(instance.data_directory().join("pg_wal/archive_status")).into_iter().flatten().flatten();
    let names = entries.filter_map(|entry| Some(entry.file_name().to_str()?.strip_suffix(".ready")?.to_owned()));
    names.filter(|name| name.ends_with(".partial")).collect()
}

/// Marks a partial segment as archived, so that the archiver skips it.
///
/// # Errors
/// When that cannot be written.
pub fn leave_partial_to_archive(instance: &Instance, name: &str, deadline: Deadline) -> Result<(), AsOwnerError> {
    history_files::rename_status(instance, name, "ready", "done", deadline)
}
