//! Which entries of a data directory rule out a rewind or a clone?
//!
//! The server ignores what it did not create. `pg_rewind` and `pg_basebackup` do not, and fail on it halfway.
//!
//! | the entry | rewind of this node | rewind from it | clone from it |
//! |---|---|---|---|
//! | cannot be read | no | no, also behind a link | no, unless it is in `pg_wal` or beside a tablespace |
//! | cannot be made writable, or is a mounted file | no | | |
//! | is a link in the place of data, other than `pg_wal` or a tablespace | no | | no |
//! | is a device | no | | |
//! | is a socket or FIFO | | no, from version 15 on | |
//! | has a name that is not UTF-8 | | no | |
//! | is a link that cannot be followed to an end, though it does not dangle | | no | |
//! | has a path of 100 bytes or more | | | no |
//! | is a read-only directory with contents | | | no |
//!
//! No entry rules out a clone of this node, which only renames directories; see [`super::aside`].

use std::path::Path;

/// From this version on, `pg_rewind` also opens the source's files of length zero (`libpq_queue_fetch_file`).
pub const OPENS_EMPTY_FILES: u32 = 15;

/// The longest name in a tar header, which a base backup uses whatever its format (`tarCreateHeader`).
const LONGEST_IN_TAR: usize = 99;

/// The directories whose contents neither program copies (`excludeDirContents`).
pub const NOT_COPIED: [&str; 7] =
    ["pg_dynshmem", "pg_notify", "pg_replslot", "pg_serial", "pg_snapshots", "pg_stat_tmp", "pg_subtrans"];

/// The directories without whose contents a copy is corrupt.
const WITH_DATA: [&str; 8] =
    ["base", "global", "pg_commit_ts", "pg_logical", "pg_multixact", "pg_tblspc", "pg_twophase", "pg_xact"];

/// What holds data in those, besides what has a number.
const NAMED_DATA: [&str; 6] = ["mappings", "members", "offsets", "pg_control", "pg_filenode.map", "snapshots"];

const IN_WAL: [&str; 2] = ["pg_wal/archive_status", "pg_wal/summaries"];

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    File,
    Directory,
    /// A directory with contents, and without its owner's permission to write.
    ReadOnlyDirectory,
    Link,
    SocketOrFifo,
    Device,
}

/// An entry as the system user finds it.
#[derive(Clone, Copy, Debug)]
pub struct Entry<'a> {
    /// Its path below the data directory.
    pub name: &'a Path,
    pub kind: Kind,
    pub is_readable: bool,
    /// It can be made writable, or be replaced.
    pub is_changeable: bool,
}

/// What is wrong with an entry, and the cure.
pub type Obstacle = Option<&'static str>;

const LINKED_DATA: &str = "is a link in the place of data, which is not followed; use a tablespace, or move it back";
const UNREADABLE: &str = "is not readable for the system user; allow that, or move it elsewhere";

/// For a rewind of this node.
pub fn to_rewind(entry: &Entry<'_>) -> Obstacle {
    match entry.kind {
        _ if !entry.is_readable => {
            Some("cannot be saved: the system user may not read it; allow that, or move it elsewhere")
        }
        _ if !entry.is_changeable => Some(
            "cannot be changed by the system user, because of its owner, a mount or an attribute; move it elsewhere \
             and link to it",
        ),
        Kind::Link => (holds_data(entry.name) || is_in(entry.name, &IN_WAL)).then_some(LINKED_DATA),
        Kind::Device => Some("is a device, which cannot be saved; move it elsewhere"),
        Kind::File | Kind::Directory | Kind::ReadOnlyDirectory | Kind::SocketOrFifo => None,
    }
}

/// For a rewind from this node. The server follows links, so an entry is a link only if that has failed.
pub fn to_rewind_from(entry: &Entry<'_>, major: u32) -> Obstacle {
    match entry.kind {
        Kind::Link => Some("is a link that leads in a circle, or where the system user may not look; remove it"),
        Kind::Directory | Kind::ReadOnlyDirectory => (!entry.is_readable).then_some(UNREADABLE),
        _ if is_in(entry.name, &NOT_COPIED) => None,
        _ if !entry.is_readable => Some(UNREADABLE),
        Kind::SocketOrFifo if major >= OPENS_EMPTY_FILES => {
            Some("is a socket or FIFO, which pg_rewind takes for a file; move it elsewhere")
        }
        Kind::File | Kind::SocketOrFifo | Kind::Device => {
            entry.name.to_str().is_none().then_some("has a name that is not UTF-8; rename it")
        }
    }
}

/// For a clone from this node.
pub fn to_clone_from(entry: &Entry<'_>) -> Obstacle {
    let in_tablespace = entry.name.strip_prefix("pg_tblspc").ok().and_then(|rest| rest.iter().nth(1));
    let is_beside_tablespace = in_tablespace.is_some_and(|name| !name.to_string_lossy().starts_with("PG_"));
    match entry.kind {
        _ if entry.name.starts_with("pg_wal") || is_in(entry.name, &NOT_COPIED) || is_beside_tablespace => None,
        Kind::Link => holds_data(entry.name).then_some(LINKED_DATA),
        Kind::SocketOrFifo | Kind::Device => None,
        _ if !entry.is_readable => Some(UNREADABLE),
        Kind::ReadOnlyDirectory => Some("is a read-only directory, whose copy pg_basebackup cannot fill; chmod u+w it"),
        Kind::File | Kind::Directory => (entry.name.as_os_str().len() > LONGEST_IN_TAR)
            .then_some("has a path of 100 bytes or more, too long for pg_basebackup; rename it"),
    }
}

/// Whether a path below the data directory is one of these directories, or in one.
pub fn is_in(name: &Path, directories: &[&str]) -> bool {
    directories.iter().any(|directory| name.starts_with(directory))
}

/// Whether `pg_rewind` removes this even if the source has it (`decide_file_action`).
pub fn is_always_removed(name: &Path) -> bool {
    name.to_string_lossy().contains("/pgsql_tmp") || name.parent().is_some_and(|parent| is_in(parent, &NOT_COPIED))
}

/// Whether this is a directory with data, or a database or relation in one.
pub fn holds_data(name: &Path) -> bool {
    let last = name.file_name().unwrap_or_default().to_string_lossy();
    let is_named = NAMED_DATA.contains(&&*last) || last.starts_with("PG_");
    is_in(name, &WITH_DATA) && (name.iter().count() == 1 || is_named || is_numbered(&last))
}

/// Like `16384`, `16384.1`, `16384_fsm` or `00A3`.
fn is_numbered(last: &str) -> bool {
    ["", "_fsm", "_vm", "_init"].contains(&last.trim_matches(|c: char| matches!(c, '0'..='9' | 'A'..='F' | '.')))
}
