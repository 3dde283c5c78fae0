//! Checks of the tablespaces: whether they are mounted, and whether they hold only this instance's files.

use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use nix::unistd::User;

use super::control_file;
use super::paths::{entries, names};
use crate::types::as_user;

/// The prefix of the instance's own directory in a tablespace.
pub(in crate::instance) fn version_prefix(data: &Path) -> String {
    let version = crate::instance::files::io::read_small(&data.join("PG_VERSION")).unwrap_or_default();
    format!("PG_{}_", version.trim())
}

/// Refuses a directory with a missing tablespace, which would look as if it had no files. PostgreSQL creates the
/// instance's directory in a tablespace before the link, and removes it after its contents.
pub(in crate::instance) fn refuse_missing_tablespace(data: &Path) -> Result<(), String> {
    let own = version_prefix(data);
    let is_missing = |space: &PathBuf| !names(space).iter().any(|name| name.starts_with(&own));
    let spaces = entries(&data.join("pg_tblspc"));
    spaces.iter().find(|space| is_missing(space)).map_or(Ok(()), |space| Err(missing(data, space)))
}

/// An entry in one of the tablespaces that does not belong to this instance.
pub(in crate::instance) fn foreign_in_tablespaces(data: &Path) -> Option<PathBuf> {
    let spaces = entries(&data.join("pg_tblspc"));
    spaces.iter().find_map(|space| foreign_entry(data, space).map(|name| space.join(name)))
}

/// An entry of this tablespace other than the instance's own directory. Files of other instances must be neither moved
/// nor removed.
pub(in crate::instance) fn foreign_entry(data: &Path, place: &Path) -> Option<String> {
    let own = version_prefix(data);
    names(place).into_iter().find(|name| !name.starts_with(&own))
}

/// The message for a missing tablespace, given its entry in `pg_tblspc`.
pub(in crate::instance) fn missing(data: &Path, space: &Path) -> String {
    let place = fs::read_link(space).unwrap_or_else(|_| space.to_owned());
    format!(
        "the tablespace {} is not at {}: mount its volume, or correct the link; if it was dropped, remove the link{}",
        space.display(),
        place.display(),
        hint_to_create(data, &place).unwrap_or_default()
    )
}

/// The hint for recreating a tablespace's directory: a volume for temporary files may be empty after every boot. For
/// any other tablespace, recovery would create files with holes, which a rewind does not fill.
fn hint_to_create(data: &Path, place: &Path) -> Option<String> {
    let found = fs::metadata(data).ok()?;
    let owner = User::from_uid(found.uid().into()).ok()??.name;
    let directory =
        place.join(format!("{}{}", version_prefix(data), control_file::catalog_version(&data.join("global"))?));
    let (mode, directory) = (format!("{:o}", found.mode() & 0o777), directory.display().to_string());
    let command = as_user(&owner, &["mkdir", "-m", &mode, &directory]);
    Some(format!("; if it only held temporary files, create its directory: {command}"))
}
