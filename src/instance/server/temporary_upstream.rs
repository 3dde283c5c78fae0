//! A temporary upstream: before it is promoted, a standby briefly streams from another node to fetch WAL that it lacks.
//!
//! The settings are appended to `postgresql.auto.conf`, where they take precedence. The marker `<data>.catchup` beside
//! the data directory holds their text and is written first. An action that finds the marker unlocked removes the lines
//! again, so the file is restored byte for byte wherever the agent was killed. The agent's role may not be a superuser,
//! so the file is written directly, as the instance's system user, through a temporary name as `ALTER SYSTEM` does it.

use std::fs::{self, File, OpenOptions};
use std::io::{self, ErrorKind};
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};
use std::time::Duration;

use nix::fcntl::{Flock, FlockArg};
use nix::libc;
use serde::{Deserialize, Serialize};

use crate::instance::Instance;
use crate::instance::files::as_owner::{self, AsOwnerError};
use crate::instance::files::auto_conf;
use crate::instance::files::io::{beside, read_up_to, sync_parent};
use crate::instance::process::processes;
use crate::policy::election::catch_up::{added, lines, without};
use crate::sys::{Deadline, IdentityError, Pace, ProgramError, replace_atomically, write_new};
use crate::types::Conninfo;

/// A marker holds `postgresql.auto.conf`, with all quotes escaped.
const LONGEST_MARKER: u64 = 3 * auto_conf::LONGEST;

/// The marker format that this version writes and reads.
const VERSION: u32 = 1;

/// What is needed to undo the change.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct Marker {
    version: u32,
    /// `postgresql.auto.conf` as it was.
    before: String,
    /// The text that was put at the end of `postgresql.auto.conf`.
    text: String,
}

/// Why the temporary upstream could not be set or removed.
#[derive(Debug, thiserror::Error)]
pub enum TemporaryUpstreamError {
    /// The instance's system user is unknown.
    #[error(transparent)]
    Owner(#[from] IdentityError),
    /// A file cannot be read or written.
    #[error("cannot change postgresql.auto.conf or {marker}: {cause}")]
    Files {
        /// The marker.
        marker: PathBuf,
        /// The error from the system.
        cause: AsOwnerError,
    },
    /// The marker is damaged, or was written by an unknown version.
    #[error(
        "{0} is not understood; delete the lines it lists from postgresql.auto.conf, reload the server, and remove it"
    )]
    NotUnderstood(PathBuf),
    /// Another process holds the marker.
    #[error("another action of this resource is fetching WAL")]
    Busy,
    /// The connection string cannot be written to a configuration file.
    #[error("primary_conninfo contains a line break; remove it")]
    LineBreak,
    /// The server could not be reloaded.
    #[error("cannot reload the server's configuration: {0}")]
    Reload(#[from] ProgramError),
}

/// How long a killed action may still hold the lock: Pacemaker does not wait for its processes to exit.
const DYING: Duration = Duration::from_secs(1);

/// A temporary upstream in use. No other action removes it while this value lives.
#[derive(Debug)]
pub struct TemporaryUpstream {
    _lock: Flock<File>,
}

/// Makes the running standby stream from this connection string, without a slot and without a replay delay.
pub fn begin(
    instance: &Instance,
    conninfo: &Conninfo,
    deadline: Deadline,
) -> Result<TemporaryUpstream, TemporaryUpstreamError> {
    let lines = lines(conninfo).ok_or(TemporaryUpstreamError::LineBreak)?;
    let data = instance.data_directory().to_owned();
    let begun = as_owner::run(instance, move || write_lines(&data, &lines), deadline)
        .map_err(|cause| files(instance, cause))?;
    let lock = begun.ok_or(TemporaryUpstreamError::Busy)?;
    processes::reload(instance);
    Ok(TemporaryUpstream { _lock: lock })
}

/// Removes the temporary upstream: restores the settings and reloads a running server.
pub fn end(
    instance: &Instance,
    temporary: TemporaryUpstream,
    deadline: Deadline,
) -> Result<(), TemporaryUpstreamError> {
    let ended = take_lines_out(instance, deadline);
    drop(temporary);
    ended
}

/// Whether a temporary upstream is set, by a running action or by one that was killed.
pub fn is_set(instance: &Instance) -> bool {
    fs::symlink_metadata(marker_path(instance.data_directory())).is_ok()
}

/// Removes a temporary upstream that a killed action left behind. Returns whether there was one.
pub fn end_leftover(instance: &Instance, deadline: Deadline) -> Result<bool, TemporaryUpstreamError> {
    if !is_set(instance) {
        return Ok(false);
    }
    let (mut pace, time_limit) = (Pace::up_to(Duration::from_millis(50)), deadline.at_most(DYING));
    let _lock = loop {
        let data = instance.data_directory().to_owned();
        let locked = as_owner::run(instance, move || lock(&marker_path(&data)), deadline);
        match locked.map_err(|cause| files(instance, cause))? {
            Some(lock) => break lock,
            None if pace.step(time_limit) => {}
            None => return Err(TemporaryUpstreamError::Busy),
        }
    };
    take_lines_out(instance, deadline).map(|()| true)
}

/// Restores the file, reloads the server, then removes the marker. If killed in between, the next action repeats it.
fn take_lines_out(instance: &Instance, deadline: Deadline) -> Result<(), TemporaryUpstreamError> {
    let data = instance.data_directory().to_owned();
    as_owner::run(instance, move || restore(&data), deadline).map_err(|cause| files(instance, cause))?;
    processes::reload(instance);
    let marker = marker_path(instance.data_directory());
    let remove = move || fs::remove_file(&marker).and_then(|()| sync_parent(&marker));
    as_owner::run(instance, remove, deadline).map_err(|cause| files(instance, cause))
}

fn files(instance: &Instance, cause: AsOwnerError) -> TemporaryUpstreamError {
    let marker = marker_path(instance.data_directory());
    match cause {
        AsOwnerError::Failed(error) if error.kind() == ErrorKind::InvalidData => {
            TemporaryUpstreamError::NotUnderstood(marker)
        }
        cause => TemporaryUpstreamError::Files { marker, cause },
    }
}

fn marker_path(data: &Path) -> PathBuf {
    beside(data, ".catchup")
}

/// Writes the marker, then the settings. `None` if a marker already exists.
fn write_lines(data: &Path, lines: &str) -> io::Result<Option<Flock<File>>> {
    let (path, temporary, settings) = (marker_path(data), beside(data, ".catchup.new"), auto_conf::read(data)?);
    if fs::symlink_metadata(&path).is_ok() {
        return Ok(None);
    }
    let text = added(&settings, lines);
    let marker = Marker { version: VERSION, before: settings.clone(), text: text.clone() };
    let locked = replace_atomically(&path, &temporary, |new| {
        let file = write_new(new, 0o600, &serde_json::to_vec_pretty(&marker)?)?;
        file.sync_all()?;
        // Locked before the rename, so that nobody finds it unlocked.
        Flock::lock(file, FlockArg::LockExclusiveNonblock).map_err(|_| ErrorKind::WouldBlock.into())
    });
    let lock = match locked {
        Err(error) if error.kind() == ErrorKind::WouldBlock => return Ok(None),
        locked => locked?,
    };
    sync_parent(&path)?;
    auto_conf::write(data, &format!("{settings}{text}"))?;
    Ok(Some(lock))
}

fn lock(path: &Path) -> io::Result<Option<Flock<File>>> {
    let mut options = OpenOptions::new();
    let file = options.read(true).custom_flags(libc::O_NOFOLLOW | libc::O_NONBLOCK).open(path)?;
    match Flock::lock(file, FlockArg::LockExclusiveNonblock) {
        Ok(lock) => Ok(Some(lock)),
        Err((_, nix::Error::EWOULDBLOCK)) => Ok(None),
        Err((_, error)) => Err(error.into()),
    }
}

/// Removes the lines that the marker names. A missing line was already removed, or has been set again by somebody else.
fn restore(data: &Path) -> io::Result<()> {
    let invalid = || io::Error::from(ErrorKind::InvalidData);
    let text = read_up_to(&marker_path(data), LONGEST_MARKER)?;
    let marker: Marker = serde_json::from_str(&text).map_err(|_| invalid())?;
    // serde also takes an array for the fields in their order.
    if marker.version != VERSION || text.trim_start().starts_with('[') {
        return Err(invalid());
    }
    let settings = auto_conf::read(data)?;
    let restored = without(&settings, &marker.before, &marker.text);
    if restored == settings { Ok(()) } else { auto_conf::write(data, &restored) }
}

#[cfg(test)]
mod tests {
    use super::*;

    const LINES: &str = "primary_conninfo = 'host=srv2'\n";

    fn directory(settings: &str) -> (tempfile::TempDir, PathBuf) {
        let home = tempfile::tempdir().unwrap();
        let data = home.path().join("main");
        fs::create_dir(&data).unwrap();
        fs::write(data.join(auto_conf::NAME), settings).unwrap();
        (home, data)
    }

    #[test]
    fn the_settings_are_what_they_were_wherever_it_was_killed() {
        for settings in ["", "a = 1", "a = 1\n# c\n", "primary_conninfo = 'host=srv2'\n", "\n\n"] {
            let (_home, data) = directory(settings);
            let now = || fs::read_to_string(data.join(auto_conf::NAME)).unwrap();
            let lock_of_first = write_lines(&data, LINES).unwrap().unwrap();
            assert_eq!(now().trim_end().lines().last(), Some(LINES.trim_end()));
            assert!(write_lines(&data, LINES).unwrap().is_none(), "there is one already");
            assert!(lock(&marker_path(&data)).unwrap().is_none(), "somebody is at work");
            drop(lock_of_first);
            assert!(lock(&marker_path(&data)).unwrap().is_some());
            // Killed after the file, before the marker is gone: once more.
            for _ in 0..2 {
                restore(&data).unwrap();
                assert_eq!(now(), settings);
            }
            // Killed before the file was changed.
            fs::remove_file(marker_path(&data)).unwrap();
            drop(write_lines(&data, LINES).unwrap().unwrap());
            fs::write(data.join(auto_conf::NAME), settings).unwrap();
            restore(&data).unwrap();
            assert_eq!(now(), settings);
        }
    }

    #[test]
    fn a_marker_of_another_version_is_not_guessed_at() {
        let (_home, data) = directory("a = 1\n");
        let array = r#"[1, "", "a = 1\n"]"#;
        for text in ["", "{\"version\": 2, \"before\": \"\", \"text\": \"a = 1\\n\"}", "{\"version\": 1}", "x", array] {
            fs::write(marker_path(&data), text).unwrap();
            assert_eq!(restore(&data).unwrap_err().kind(), ErrorKind::InvalidData, "{text}");
        }
        assert_eq!(fs::read_to_string(data.join(auto_conf::NAME)).unwrap(), "a = 1\n");
    }
}
