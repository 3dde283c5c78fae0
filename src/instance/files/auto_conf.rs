//! `postgresql.auto.conf`, written without the server's help. The caller runs as the instance's system user.

use std::fs::{self, OpenOptions};
use std::io::{self, ErrorKind, Write};
use std::os::unix::fs::{MetadataExt, OpenOptionsExt};
use std::path::Path;

use super::io::{beside, read_up_to, replace};

/// The file's name in the data directory.
pub(in crate::instance) const NAME: &str = "postgresql.auto.conf";

/// Its size limit.
pub(in crate::instance) const LONGEST: u64 = 1 << 20;

/// Refuses invalid UTF-8, which a round trip through a string would change.
pub(in crate::instance) fn read(data: &Path) -> io::Result<String> {
    let path = data.join(NAME);
    match fs::symlink_metadata(&path) {
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(String::new()),
        Ok(found) if found.len() >= LONGEST => return Err(ErrorKind::InvalidInput.into()),
        Ok(_) => {}
        Err(error) => return Err(error),
    }
    let text = read_up_to(&path, LONGEST)?;
    if text.contains(char::REPLACEMENT_CHARACTER) { Err(ErrorKind::InvalidInput.into()) } else { Ok(text) }
}

/// Replaces the file through a temporary name, as `ALTER SYSTEM` does.
pub(in crate::instance) fn write(data: &Path, text: &str) -> io::Result<()> {
    let path = data.join(NAME);
    let mode = fs::symlink_metadata(&path).map_or(0o600, |found| found.mode() & 0o777);
    replace(&path, &beside(&path, ".catchup"), mode, text.as_bytes())
}

/// Appends a line in place, while no server runs. A missing file is created with `mode`, less the umask.
pub(in crate::instance) fn append(data: &Path, line: &str, mode: u32) -> io::Result<()> {
    let mut file = OpenOptions::new().append(true).create(true).mode(mode).open(data.join(NAME))?;
    writeln!(file, "{line}")?;
    file.sync_all()
}
