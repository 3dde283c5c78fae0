//! Walking and changing directory trees, whatever modes their entries have. All of it runs as the system user.

use std::fs::{self, FileType, Permissions};
use std::io;
use std::os::unix::fs::{MetadataExt, PermissionsExt};
use std::path::{Path, PathBuf};

use super::paths::links;

/// Which symbolic links a walk follows.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::instance) enum Follow {
    /// `pg_wal` and the tablespaces.
    Data,
    /// All that lead somewhere, and not in a circle. Dangling ones are left out.
    All,
}

/// The entries below a data directory, each directory before its contents. What cannot be listed counts as empty.
pub(in crate::instance) fn walk(data: &Path, follow: Follow) -> Vec<(PathBuf, FileType)> {
    let (mut found, mut pending, of_data) = (Vec::new(), vec![PathBuf::new()], links(data));
    while let Some(directory) = pending.pop() {
        for entry in fs::read_dir(data.join(&directory)).into_iter().flatten().flatten() {
            let Ok(mut kind) = entry.file_type() else { continue };
            if kind.is_symlink() && (follow == Follow::All || of_data.contains(&entry.path())) {
                match fs::metadata(entry.path()) {
                    Err(error) if error.kind() == io::ErrorKind::NotFound => continue,
                    Ok(target) if !is_circle(&entry.path()) => kind = target.file_type(),
                    _ => {}
                }
            }
            let name = directory.join(entry.file_name());
            pending.extend(kind.is_dir().then(|| name.clone()));
            found.push((name, kind));
        }
    }
    found
}

/// Bytes of the files below a directory.
pub(in crate::instance) fn size_of(directory: &Path) -> u64 {
    let entries = fs::read_dir(directory).into_iter().flatten().flatten();
    let size = |entry: fs::DirEntry| match entry.metadata() {
        Ok(found) if found.is_dir() => size_of(&entry.path()),
        found => found.map_or(0, |found| found.len()),
    };
    entries.map(size).sum()
}

fn is_circle(link: &Path) -> bool {
    let mut above = link.ancestors().skip(1).filter_map(|path| fs::canonicalize(path).ok());
    fs::canonicalize(link).is_ok_and(|target| above.any(|path| path.starts_with(&target)))
}

/// Adds permissions, and returns the earlier ones if that has changed them.
pub(in crate::instance) fn permit(path: &Path, bits: u32) -> io::Result<Option<Permissions>> {
    let found = fs::metadata(path)?;
    if found.mode() & bits == bits {
        return Ok(None);
    }
    fs::set_permissions(path, Permissions::from_mode(found.mode() | bits)).map(|()| Some(found.permissions()))
}

/// Creates, renames or removes `path` although its directory may be read-only.
pub(in crate::instance) fn with_writable_parent(
    path: &Path,
    change: impl FnOnce() -> io::Result<()>,
) -> io::Result<()> {
    let parent = path.parent().unwrap_or(path);
    let before = permit(parent, 0o200).unwrap_or_default();
    change().and(before.map_or(Ok(()), |before| fs::set_permissions(parent, before)))
}

/// Removes a file, a link, or a tree that may have read-only directories.
pub(in crate::instance) fn remove(path: &Path) -> io::Result<()> {
    if !fs::symlink_metadata(path)?.is_dir() {
        return fs::remove_file(path);
    }
    // Another user's directory can be removed if it is empty.
    fs::remove_dir(path).or_else(|_| {
        permit(path, 0o700)?;
        fs::read_dir(path)?.try_for_each(|entry| remove(&entry?.path()))?;
        fs::remove_dir(path)
    })
}
