//! Looking at paths, directories and the symbolic links of a data directory.

use std::fs;
use std::path::{Path, PathBuf};

use nix::fcntl::{AT_FDCWD, AtFlags};
use nix::unistd::{AccessFlags, faccessat};

use crate::instance::files::layout;

/// The paths in a directory, sorted; none if it cannot be read.
pub(in crate::instance) fn entries(directory: &Path) -> Vec<PathBuf> {
    layout::entries(directory).into_iter().map(|name| directory.join(name)).collect()
}

pub(in crate::instance) fn names(directory: &Path) -> Vec<String> {
    layout::entries(directory).iter().map(|name| name.to_string_lossy().into_owned()).collect()
}

/// The links of a data directory that may lead elsewhere: tablespaces, WAL.
pub(in crate::instance) fn links(data: &Path) -> Vec<PathBuf> {
    let mut links = entries(&data.join("pg_tblspc"));
    links.push(data.join("pg_wal"));
    links.retain(|link| link.is_symlink());
    links
}

/// Resolves the symbolic links in a path, even if its target does not exist.
pub(in crate::instance) fn resolve(path: &Path) -> PathBuf {
    const LONGEST: usize = 16;
    let mut at = path.to_owned();
    for _ in 0..LONGEST {
        let Ok(to) = fs::read_link(&at) else { break };
        at = at.parent().unwrap_or(Path::new("/")).join(to);
    }
    let parent = at.parent().and_then(|parent| fs::canonicalize(parent).ok());
    match (parent, at.file_name()) {
        (Some(parent), Some(name)) => parent.join(name),
        _ => at,
    }
}

pub(in crate::instance) fn is_there(path: &Path) -> bool {
    fs::symlink_metadata(path).is_ok()
}

/// access(2) for the effective user, which is all that a thread of root's command changes.
pub(in crate::instance) fn access(path: &Path, wanted: AccessFlags) -> nix::Result<()> {
    faccessat(AT_FDCWD, path, wanted, AtFlags::AT_EACCESS)
}
