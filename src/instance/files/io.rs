//! Safe file access. The server's small files are read as root in a directory that root does not own. The agent's own
//! files are written as the instance's system user, so that a power loss leaves either the old or the new version.

use std::fs::{self, File, OpenOptions, Permissions};
use std::io::{self, ErrorKind, Read};
use std::os::unix::fs::{MetadataExt, OpenOptionsExt, PermissionsExt};
use std::path::{Path, PathBuf};

use nix::libc;

use crate::sys::{replace_atomically, write_new};

/// The longest of these files, `postmaster.pid`, has 8 lines.
const LIMIT: u64 = 8192;

/// Reads a regular file up to a limit. A link, pipe or device in its place is an error, because it could block a
/// monitor.
pub(in crate::instance) fn read_small(path: &Path) -> io::Result<String> {
    read_up_to(path, LIMIT)
}

/// Like [`read_small`], for a file that need not exist. The error has the path and the system's words.
pub(in crate::instance) fn read_if_there(path: &Path) -> Result<Option<String>, String> {
    match read_small(path) {
        Ok(text) => Ok(Some(text)),
        Err(error) if is_absence(&error) => Ok(None),
        Err(error) => Err(unreadable(path, &error)),
    }
}

/// Whether the error proves that there is no such file. Any other leaves that open.
pub(in crate::instance) fn is_absence(error: &io::Error) -> bool {
    matches!(error.kind(), ErrorKind::NotFound | ErrorKind::NotADirectory)
}

pub(in crate::instance) fn unreadable(path: &Path, error: &io::Error) -> String {
    format!("cannot read {}: {error}", path.display())
}

/// Like [`read_small`], with a limit in bytes.
pub(in crate::instance) fn read_up_to(path: &Path, limit: u64) -> io::Result<String> {
    read_bytes(path, limit).map(String::from_utf8_lossy_owned)
}

/// Like [`read_up_to`], for binary files.
pub(in crate::instance) fn read_bytes(path: &Path, limit: u64) -> io::Result<Vec<u8>> {
    let file = OpenOptions::new().read(true).custom_flags(libc::O_NOFOLLOW | libc::O_NONBLOCK).open(path)?;
    if !file.metadata()?.is_file() {
        return Err(io::Error::new(ErrorKind::InvalidInput, "not a regular file"));
    }
    // With no capacity, the first read would fetch only 32 bytes.
    let mut bytes = Vec::with_capacity(LIMIT as usize);
    file.take(limit).read_to_end(&mut bytes)?;
    Ok(bytes)
}

/// The sibling of a path whose name has this suffix appended.
pub(in crate::instance) fn beside(path: &Path, suffix: &str) -> PathBuf {
    let mut name = path.file_name().unwrap_or_default().to_owned();
    name.push(suffix);
    path.with_file_name(name)
}

/// Makes the entries of a directory durable.
pub(in crate::instance) fn sync_directory(directory: &Path) -> io::Result<()> {
    File::open(directory)?.sync_all()
}

/// Makes the entries of the directory that holds `path` durable.
pub(in crate::instance) fn sync_parent(path: &Path) -> io::Result<()> {
    sync_directory(path.parent().unwrap_or(Path::new("/")))
}

/// Replaces a file atomically and durably, through a temporary name. It gets `mode` whatever the umask.
pub(in crate::instance) fn replace(path: &Path, temporary: &Path, mode: u32, bytes: &[u8]) -> io::Result<()> {
    replace_checked(path, temporary, mode, bytes, || Ok(()))
}

/// Like [`replace`], unless `check` fails just before the rename.
pub(super) fn replace_checked(
    path: &Path,
    temporary: &Path,
    mode: u32,
    bytes: &[u8],
    check: impl FnOnce() -> io::Result<()>,
) -> io::Result<()> {
    replace_atomically(path, temporary, |new| {
        let file = write_new(new, mode, bytes)?;
        file.set_permissions(Permissions::from_mode(mode))?;
        file.sync_all()?;
        check()
    })?;
    sync_parent(path)
}

/// The mode of a new file, as the server would give it: the group may read it if it may read the directory.
pub(in crate::instance) fn mode_for(path: &Path) -> u32 {
    let directory = path.parent().and_then(|parent| fs::metadata(parent).ok());
    0o600 | directory.map_or(0, |found| found.mode() & 0o040)
}

/// Creates an empty file with [`mode_for`] it. It fails if the name exists, even as a dangling link.
pub fn create_new(path: &Path) -> io::Result<File> {
    let file = write_new(path, 0o600, b"")?;
    file.set_permissions(Permissions::from_mode(mode_for(path))).map(|()| file)
}

/// Creates a directory and its missing parents, each open to the group if its own parent is.
pub(in crate::instance) fn create_directories(path: &Path) -> io::Result<()> {
    let Some(parent) = path.parent().filter(|_| !path.is_dir()) else { return Ok(()) };
    create_directories(parent)?;
    fs::create_dir_all(path)?;
    fs::set_permissions(path, Permissions::from_mode(0o700 | (fs::metadata(parent)?.mode() & 0o2050)))
}

/// Creates something under a temporary name, then renames it to `to`.
pub(in crate::instance) fn in_place_of(to: &Path, make: impl FnOnce(&Path) -> io::Result<()>) -> io::Result<()> {
    const SUFFIX: &str = ".pgbaton-new";
    const NAME_MAX: usize = 255;
    let fits = to.file_name().unwrap_or_default().len() + SUFFIX.len() <= NAME_MAX;
    let temporary = if fits { beside(to, SUFFIX) } else { to.with_file_name(SUFFIX) };
    // Half a copy may have taken the volume's last space.
    replace_atomically(to, &temporary, make).inspect_err(|_| drop(remove_file(&temporary)))?;
    // If both names are links to one file, rename(2) keeps both.
    remove_file(&temporary)
}

/// Removes a file, if it is there.
pub(in crate::instance) fn remove_file(path: &Path) -> io::Result<()> {
    match fs::remove_file(path) {
        Err(error) if error.kind() != ErrorKind::NotFound => Err(error),
        _ => Ok(()),
    }
}

/// The error of the system does not name the file.
pub(in crate::instance) fn naming(path: &Path, verb: &str, error: &io::Error) -> io::Error {
    io::Error::new(error.kind(), format!("cannot {verb} {}: {error}", path.display()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_regular_files_are_read_and_not_to_any_length() {
        let directory = tempfile::tempdir().unwrap();
        let (file, link) = (directory.path().join("file"), directory.path().join("link"));
        std::fs::write(&file, "x".repeat(100_000)).unwrap();
        assert_eq!(read_small(&file).unwrap().len(), 8192);
        std::os::unix::fs::symlink("/dev/zero", &link).unwrap();
        assert!(read_small(&link).is_err());
        assert!(read_small(directory.path()).is_err());
    }
}
