//! What the agent tells the health checks and commands about a postmaster. They can ask neither Pacemaker nor the agent's notes.
//!
//! A file for each instance has its process id, its start time and, if the mark ends by itself, the end in milliseconds
//! since the boot. Nothing has to remove the file: it counts for no later postmaster, and a boot empties `/run`.

use std::fs::{self, File, Permissions};
use std::io::{self, Write};
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::time::Duration;

use super::progress::postmaster_identity;
use crate::instance::Instance;
use crate::sys::{ms_since_boot, read_text};

#[derive(Clone, Copy, Debug)]
pub enum Mark {
    /// The cluster has made it its primary, which it stays until it ends.
    Promoted,
    /// `pgbaton node drain` is about to stop it.
    Draining,
    /// It is a standby that gets no closer to its primary, which a single look cannot tell.
    Stalled,
    /// A login has waited for a lock. Looking for such logins among thousands of processes takes too long for every login.
    Locked,
}

impl Mark {
    fn directory(self) -> &'static Path {
        Path::new(match self {
            Mark::Promoted => "/run/pgbaton",
            Mark::Draining => "/run/pgbaton-draining",
            Mark::Stalled => "/run/pgbaton-stalled",
            Mark::Locked => "/run/pgbaton-locked",
        })
    }
}

/// Names the running postmaster for this long. Without one, no health check passes anyway.
pub fn publish(mark: Mark, instance: &Instance, resource: &str, time: Duration) -> io::Result<()> {
    let Some((pid, started)) = postmaster_identity(instance) else { return Ok(()) };
    let end = ms_since_boot().saturating_add(time.as_secs().saturating_mul(1000));
    write(mark, resource, &format!("{pid} {started} {end}\n"))
}

/// Names this postmaster as the primary, unless it is named already.
pub fn publish_promoted(resource: &str, (pid, started): (i32, u64)) -> io::Result<()> {
    let text = format!("{pid} {started}\n");
    let is_named = read_text(Mark::Promoted.directory().join(resource)).is_ok_and(|found| found == text);
    if is_named { Ok(()) } else { write(Mark::Promoted, resource, &text) }
}

/// The text comes last, so an interrupted attempt leaves no mark that others cannot read.
fn write(mark: Mark, resource: &str, text: &str) -> io::Result<()> {
    fs::create_dir_all(mark.directory())?;
    fs::set_permissions(mark.directory(), Permissions::from_mode(0o755))?;
    let mut file = File::create(mark.directory().join(resource))?;
    file.set_permissions(Permissions::from_mode(0o644))?;
    file.write_all(text.as_bytes())
}

/// Whether any resource names this instance's live postmaster.
pub fn is_on(mark: Mark, instance: &Instance) -> bool {
    let marked = postmasters(mark);
    // Every login asks, and there usually is no mark.
    !marked.is_empty() && postmaster_identity(instance).is_some_and(|postmaster| marked.contains(&postmaster))
}

/// Ends the mark early. There usually is none.
pub fn withdraw(mark: Mark, resource: &str) {
    let _ = fs::remove_file(mark.directory().join(resource));
}

/// The process ids and start times of the postmasters that are named now.
pub fn postmasters(mark: Mark) -> Vec<(i32, u64)> {
    let files = fs::read_dir(mark.directory()).into_iter().flatten().flatten();
    files.filter_map(|file| named_in(&read_text(file.path()).ok()?, ms_since_boot())).collect()
}

fn named_in(text: &str, now_ms: u64) -> Option<(i32, u64)> {
    // Without its line's end, the file is still being written.
    let (pid, started) = match text.strip_suffix('\n')?.split(' ').collect::<Vec<_>>()[..] {
        [pid, started] => (pid, started),
        [pid, started, end] if end.parse::<u64>().ok()? > now_ms => (pid, started),
        _ => return None,
    };
    Some((pid.parse().ok()?, started.parse().ok()?))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_postmaster_is_named_until_the_end() {
        assert_eq!(named_in("41 7 1000\n", 999), Some((41, 7)));
        assert_eq!(named_in("41 7 1000\n", 1000), None);
        assert_eq!(named_in("41 7", 0), None);
        assert_eq!(named_in("41 7\n", u64::MAX), Some((41, 7)));
    }
}
