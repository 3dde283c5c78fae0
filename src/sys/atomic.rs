//! Replacing a file atomically: a reader finds the old version or the new one, never a part.

use std::fs::{self, File, OpenOptions};
use std::io::{self, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::Path;

/// Has `make` create a file or a link at `temporary`, renames that to `path`, and returns what `make` returned.
///
/// Writers that may run at once need a `temporary` each. What a failed or killed writer left there is removed first.
/// For the change to survive a power loss, `make` syncs the file and the caller then syncs the directory.
pub fn replace_atomically<T>(
    path: &Path,
    temporary: &Path,
    make: impl FnOnce(&Path) -> io::Result<T>,
) -> io::Result<T> {
    let _ = fs::remove_file(temporary);
    let made = make(temporary)?;
    fs::rename(temporary, path)?;
    Ok(made)
}

/// Creates a file with `mode`, less the umask. It fails if the name exists, so it never writes through a link.
pub fn write_new(path: &Path, mode: u32, bytes: &[u8]) -> io::Result<File> {
    let mut file = OpenOptions::new().write(true).create_new(true).mode(mode).open(path)?;
    file.write_all(bytes)?;
    Ok(file)
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::{MetadataExt, symlink};

    use super::*;

    #[test]
    fn links_at_either_name_are_replaced_and_not_followed() {
        let directory = tempfile::tempdir().unwrap();
        let [path, temporary, other] = ["file", "new", "other"].map(|name| directory.path().join(name));
        fs::write(&other, "other").unwrap();
        symlink(&other, &path).and_then(|()| symlink(&other, &temporary)).unwrap();
        replace_atomically(&path, &temporary, |new| write_new(new, 0o600, b"new")).unwrap();
        assert_eq!([&path, &other].map(|file| fs::read_to_string(file).unwrap()), ["new", "other"]);
        assert_eq!(fs::symlink_metadata(&path).unwrap().mode() & 0o777, 0o600);
        assert!(!temporary.exists());
    }

    #[test]
    fn a_failed_write_keeps_the_old_version() {
        let directory = tempfile::tempdir().unwrap();
        let [path, temporary] = ["file", "new"].map(|name| directory.path().join(name));
        fs::write(&path, "old").unwrap();
        let in_part = |new: &Path| write_new(new, 0o600, b"n").and(Err::<(), _>(io::ErrorKind::StorageFull.into()));
        assert_eq!(replace_atomically(&path, &temporary, in_part).unwrap_err().kind(), io::ErrorKind::StorageFull);
        assert_eq!(fs::read_to_string(&path).unwrap(), "old");
    }
}
