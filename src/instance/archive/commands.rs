//! Reading the WAL archive through the server's `restore_command`.

use std::fs::{self, File};
use std::io::{self, Read};
use std::path::Path;
use std::time::Duration;

use crate::instance::Instance;
use crate::instance::files::as_owner;
use crate::instance::files::io::remove_file;
use crate::instance::files::{control, settings};
use crate::instance::process::{environment, left_behind, shell};
use crate::instance::wal::history_files::{is_placeholder, number_of};
use crate::instance::wal::segments::{file_names, segment_name};
use crate::policy::archive::command::restore_command_for;
use crate::policy::archive::placeholders::InArchive;
use crate::policy::archive::refusal::Comparison;
use crate::sys::{Deadline, Owner, Program, ProgramError};
use crate::types::{Lsn, Position};

/// Where `restore_command` must put a file, as it does for the server.
const RESTORED: &str = "pg_wal/RECOVERYXLOG";

/// How long `postgres -C` may take to report `restore_command`.
const READ_SETTING: Duration = Duration::from_secs(60);

/// How long `restore_command` may take to deliver a file for a comparison.
const DELIVERY: Duration = Duration::from_secs(60);

/// `XLOG_BLCKSZ`. With a smaller one, copies are compared up to the end of such a block.
const PAGE: usize = 8192;

/// Runs the command `$1` in the directory `$0`. At `SIGALRM` it terminates its whole process group.
pub(super) const UNTIL_ALARM: &str =
    r#"trap 'trap "" TERM; kill -TERM 0; wait; exit 124' ALRM; (cd "$0" && eval "$1") & wait $!"#;

/// Runs a configured command in the data directory, as the server would. After `longest`, the shell terminates it and
/// its children. Do not give it a pipe: WAL-G's `wal-fetch` leaves a prefetcher behind, which would hold that.
pub(super) fn as_server_would(instance: &Instance, owner: &Owner, command: &str, longest: Duration) -> Program {
    let shell = environment::as_server(instance, Program::new("/bin/sh").owned_by(owner)).with_alarm(longest);
    shell.args(["-c", UNTIL_ALARM]).arg(instance.data_directory()).arg(command)
}

/// Whether the archive has the segment in which an instance's WAL ends. False if the archive does not answer in time.
pub fn has_more_in_archive(instance: &Instance, own: Position, deadline: Deadline) -> bool {
    let (Ok(owner), Ok(control)) = (instance.owner(), control::read(instance, deadline)) else { return false };
    let name = segment_name(own.timeline, own.end, control.segment_size);
    name.is_some_and(|name| is_in_archive(instance, &owner, &name, Duration::from_secs(10)))
}

/// Whether `restore_command` delivers this file in time.
pub(in crate::instance) fn is_in_archive(instance: &Instance, owner: &Owner, name: &str, longest: Duration) -> bool {
    restore(instance, owner, name, RESTORED, longest) && remove(instance, RESTORED, longest)
}

/// Like [`is_in_archive`], beside a server that may be restoring a file itself.
pub(in crate::instance) fn probe(instance: &Instance, owner: &Owner, name: &str, longest: Duration) -> bool {
    const PROBE: &str = "pg_wal/pgbaton-probe";
    restore(instance, owner, name, PROBE, longest) && remove(instance, PROBE, longest)
}

/// Compares the file at `own` with what `restore_command` delivers under its name. A segment has a `begin`.
pub(super) fn compare(instance: &Instance, name: &str, own: &Path, begin: Option<Lsn>) -> io::Result<Comparison> {
    const COPY: &str = "pg_wal/pgbaton-look-up";
    let settings = settings::read(instance, &["restore_command"], Deadline::after(READ_SETTING));
    let settings = settings.map_err(io::Error::other)?;
    let Some(command) = settings.get("restore_command").filter(|command| !command.is_empty()) else {
        return Ok(Comparison::NoRestoreCommand);
    };
    let (owner, copy) = (instance.owner().map_err(io::Error::other)?, instance.data_directory().join(COPY));
    remove_file(&copy)?;
    let command = restore_command_for(command, COPY, name);
    let shell = as_server_would(instance, &owner, &command, DELIVERY);
    // It must not keep the data directory's volume busy after a stop.
    let delivered = left_behind::marked(instance, shell).run_leaving_children(Deadline::after(2 * DELIVERY));
    let comparison = match (delivered, File::open(&copy)) {
        (Ok(_), Ok(theirs)) if has_same_wal(File::open(own)?, &theirs, begin)? => Comparison::Same,
        (Ok(_), Ok(_)) => Comparison::Different,
        (Err(_), _) | (_, Err(_)) => Comparison::NotDelivered,
    };
    remove_file(&copy).map(|()| comparison)
}

/// Whether the archive has a file of this name. `None` unless the file at `own` is a placeholder for a history file.
pub(super) fn look_up_placeholder(instance: &Instance, name: &str, own: &Path) -> io::Result<Option<InArchive>> {
    if number_of(name).is_none() || !is_placeholder(own) {
        return Ok(None);
    }
    let before = compare(instance, name, own, None)?;
    let real = compare_newest_history(instance)?;
    Ok(Some(InArchive::of(before, real, compare(instance, name, own, None)?)))
}

/// Asks for a file that the archive should have, which shows whether `restore_command` works.
pub(super) fn compare_newest_history(instance: &Instance) -> io::Result<Comparison> {
    let pg_wal = instance.data_directory().join("pg_wal");
    let is_real = |name: &String| number_of(name).is_some() && !is_placeholder(&pg_wal.join(name));
    match file_names(&pg_wal)?.into_iter().filter(is_real).max() {
        Some(newest) => compare(instance, &newest, &pg_wal.join(&newest), None),
        None => Ok(Comparison::NotDelivered),
    }
}

/// After a switch of WAL, a standby's copy of a segment may end in whatever the file held before. A page has WAL if its
/// header has its own address (`XLogPageHeaderData` in xlog_internal.h).
fn has_same_wal(mut ours: impl Read, mut theirs: impl Read, begin: Option<Lsn>) -> io::Result<bool> {
    let next_page = |file: &mut dyn Read| {
        let mut page = Vec::with_capacity(PAGE);
        file.take(PAGE as u64).read_to_end(&mut page).map(|_| page)
    };
    let (mut address, mut has_ended) = (begin.map_or(0, |begin| begin.0), false);
    loop {
        let (one, other) = (next_page(&mut ours)?, next_page(&mut theirs)?);
        if one.is_empty() || one.len() != other.len() {
            return Ok(one == other);
        }
        let has_wal = |page: &[u8]| begin.is_none() || page.get(8..16) == Some(&address.to_ne_bytes()[..]);
        let is_wal = has_wal(&one) || has_wal(&other);
        if is_wal && (one != other || has_ended) {
            return Ok(false);
        }
        has_ended |= one != other;
        address += PAGE as u64;
    }
}

/// A history file that no archive has.
pub const NO_SUCH_FILE: &str = "00000000.history";

/// The shell's exit status for `restore_command`, asked for this file. `None` if there is no such command, or it takes
/// longer than so many seconds.
pub fn try_restore_command(instance: &Instance, name: &str, seconds: u64, deadline: Deadline) -> Option<u8> {
    const COPY: &str = "pg_wal/pgbaton-try";
    // The name may come from another node's server.
    name.chars().all(|c| c.is_ascii_alphanumeric() || c == '.').then_some(())?;
    let command = settings::read_one(instance, "restore_command", deadline).filter(|command| !command.is_empty())?;
    let command = restore_command_for(&command, COPY, name);
    // The shell cleans up, because it may outlast this process.
    let command = format!("trap 'rm -f {COPY}' EXIT TERM; (\n{command}\n) >/dev/null 2>&1; echo $?");
    let shell = as_server_would(instance, &instance.owner().ok()?, &command, Duration::from_secs(seconds));
    shell.run_leaving_children(deadline).ok()?.trim().parse().ok()
}

/// Why this node's shell could not run `archive_command`, as far as that shows without running it.
pub fn mistake_in_archive_command(instance: &Instance, deadline: Deadline) -> Option<String> {
    let settings = settings::read(instance, &["archive_mode", "archive_command"], deadline).ok()?;
    let command =
        settings.get("archive_command").filter(|_| settings.get("archive_mode").is_some_and(|it| it != "off"))?;
    shell::refuse_mistyped(instance, command, deadline).err().filter(|_| !deadline.has_passed())
}

/// Restores a segment into `pg_wal` of a stopped instance. False if the archive does not deliver it in time.
pub(in crate::instance) fn restore_segment(instance: &Instance, owner: &Owner, name: &str, longest: Duration) -> bool {
    let data = instance.data_directory();
    let (restored, segment) = (data.join(RESTORED), data.join("pg_wal").join(name));
    restore(instance, owner, name, RESTORED, longest)
        && as_owner::run(instance, || fs::rename(restored, segment), Deadline::after(longest)).is_ok()
}

/// Removes the file at this path in the data directory, and returns whether there was one. A slow disk does not deny
/// that.
fn remove(instance: &Instance, path: &str, longest: Duration) -> bool {
    let file = instance.data_directory().join(path);
    let removed = as_owner::run(instance, || fs::remove_file(file), Deadline::after(longest));
    matches!(removed, Ok(()) | Err(as_owner::AsOwnerError::Timeout))
}

/// Whether `restore_command` succeeds when it is asked to copy that file to `path`.
fn restore(instance: &Instance, owner: &Owner, name: &str, path: &str, longest: Duration) -> bool {
    let command = settings::read_one(instance, "restore_command", Deadline::after(READ_SETTING)).unwrap_or_default();
    let command = format!("(\n{}\n)", restore_command_for(&command, path, name));
    // A process that reads a hung volume may ignore all signals.
    let limit = Deadline::after(longest + Duration::from_secs(1));
    let restored = as_server_would(instance, owner, &command, longest).run_leaving_children(limit);
    if let Err(error @ ProgramError::Timeout(_)) = &restored {
        log::warn!("restore_command did not deliver {name}: {error}");
    }
    restored.is_ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Nobody waits with a deadline here, as after Pacemaker has killed the action.
    #[test]
    fn a_command_that_hangs_ends_with_its_children_by_itself() {
        let shell = Program::new("/bin/sh").with_alarm(Duration::from_secs(1));
        // The output ends only when the last of the processes has.
        let hanging = shell.args(["-c", UNTIL_ALARM, "/", "sleep 600 & sleep 600"]);
        assert_eq!(hanging.output(Deadline::after(Duration::from_secs(60))).unwrap().status.code(), Some(124));
    }

    const BEGIN: u64 = 5 << 24;

    /// So many pages of WAL, and then what a recycled file has.
    fn segment(pages: u64, rest: u8) -> Vec<u8> {
        let page = |number: u64| match number < pages {
            true => [&[1; 8][..], &(BEGIN + number * PAGE as u64).to_ne_bytes(), &[7; PAGE - 16]].concat(),
            false => vec![rest; PAGE],
        };
        (0..4).flat_map(page).collect()
    }

    #[test]
    fn copies_may_differ_only_after_the_end_of_their_wal() {
        let is_same = |one: &[u8], other: &[u8]| has_same_wal(one, other, Some(Lsn(BEGIN))).unwrap();
        assert!(is_same(&segment(2, 0), &segment(2, 9)));
        assert!(!is_same(&segment(2, 0), &segment(1, 0)));
        assert!(!is_same(&segment(2, 0), &segment(2, 0)[..3 * PAGE]));
        assert!(!has_same_wal(&b"1\t0/1"[..], &b"1\t0/2"[..], None).unwrap());
    }
}
