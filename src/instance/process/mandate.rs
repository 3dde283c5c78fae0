//! Which postmaster the cluster has made its primary, for those who can ask neither Pacemaker nor the agent's notes.
//!
//! `/run/pgbaton/<resource>` has its process id and start time. Nothing has to remove the file: a primary stays one until
//! its postmaster ends, and a boot empties `/run`.

use std::fs::{self, File, Permissions};
use std::io::{self, Write};
use std::os::unix::fs::PermissionsExt;
use std::path::Path;

use super::progress::postmaster_identity;
use crate::instance::Instance;
use crate::sys::read_text;

const DIRECTORY: &str = "/run/pgbaton";

/// Names this postmaster, unless it is named already. The text comes last, so an interrupted attempt is repeated.
///
/// # Errors
/// When the file cannot be written.
pub fn publish(resource: &str, postmaster: (i32, u64)) -> io::Result<()> {
    let path = Path::new(DIRECTORY).join(resource);
    if names(&path, postmaster) {
        return Ok(());
    }
    fs::create_dir_all(DIRECTORY)?;
    fs::set_permissions(DIRECTORY, Permissions::from_mode(0o755))?;
    let mut file = File::create(path)?;
    file.set_permissions(Permissions::from_mode(0o644))?;
    file.write_all(text(postmaster).as_bytes())
}

/// Whether any resource names this instance's live postmaster.
#[must_use]
pub fn is_held_by(instance: &Instance) -> bool {
    let mut files = fs::read_dir(DIRECTORY).into_iter().flatten().flatten();
    postmaster_identity(instance).is_some_and(|postmaster| files.any(|file| names(&file.path(), postmaster)))
}

fn names(file: &Path, postmaster: (i32, u64)) -> bool {
    read_text(file).is_ok_and(|found| found == text(postmaster))
}

fn text((pid, started): (i32, u64)) -> String {
    format!("{pid} {started}\n")
}
