//! What a rejoin leaves in and beside the data directory, as far as the layers below it must recognize that.

use std::collections::BTreeSet;
use std::ffi::OsString;
use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::time::UNIX_EPOCH;

use super::io::{beside, is_absence};

/// Distinguishes an instance from a later one at the same path, by a directory that PostgreSQL creates once and no
/// rewind recreates. Its inode number may be reused, so its creation time is included where the file system records it.
pub(in crate::instance) fn identity(data: &Path) -> Option<String> {
    let found = fs::metadata(data.join("global")).ok()?;
    let born = found.created().ok().and_then(|born| born.duration_since(UNIX_EPOCH).ok()).unwrap_or_default();
    Some(format!("{} {}", found.ino(), born.as_nanos()))
}

/// The path of the rejoin marker of a data directory.
pub fn marker_path(data: &Path) -> PathBuf {
    beside(data, ".rejoin")
}

pub(in crate::instance) const VERSION: &str = "PG_VERSION";
pub(in crate::instance) const ABANDONED: &str = "PG_VERSION.abandoned";

/// Whether an administrator abandoned a rejoin and left a directory that is not a usable instance.
pub fn was_abandoned(data: &Path) -> bool {
    !data.join(VERSION).exists() && fs::symlink_metadata(data.join(ABANDONED)).is_ok()
}

pub(in crate::instance) const PREFIX: &str = ".pgbaton-copy-";

/// Whether this is the name of a staging directory.
pub fn is_name(name: &str) -> bool {
    name.strip_prefix(PREFIX).is_some_and(|rest| !rest.is_empty() && rest.bytes().all(|b| b.is_ascii_hexdigit()))
}

/// The sorted names in a directory; empty if it cannot be read.
pub fn entries(directory: &Path) -> Vec<OsString> {
    let names = fs::read_dir(directory).into_iter().flatten().flatten().map(|entry| entry.file_name());
    names.collect::<BTreeSet<_>>().into_iter().collect()
}

/// The first entry of a directory that matches, for messages.
pub(in crate::instance) fn first(directory: &Path, is_so: impl Fn(&OsString) -> bool) -> Option<String> {
    Some(entries(directory).iter().find(|name| is_so(name))?.to_string_lossy().into_owned())
}

/// The first entry of a directory that is not a staging directory.
pub(in crate::instance) fn first_foreign(directory: &Path) -> Option<String> {
    first(directory, |name| !is_name(&name.to_string_lossy()))
}

/// Whether a directory holds anything besides the agent's staging directories. One that cannot be listed may.
pub(in crate::instance) fn is_in_use(directory: &Path) -> bool {
    match fs::read_dir(directory) {
        Ok(mut found) => !found.all(|entry| entry.is_ok_and(|it| is_name(&it.file_name().to_string_lossy()))),
        Err(error) => !is_absence(&error),
    }
}
