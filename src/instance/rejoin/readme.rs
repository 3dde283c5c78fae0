//! The `README.txt` of a kept-aside directory. It explains the directory to an administrator, and identifies it as one
//! that the agent made. Other versions of the agent read its first lines, so they must not change.

use std::fs;
use std::io::{self};
use std::path::Path;

use crate::instance::files::io::{beside, replace};

/// The file that identifies a directory as one that the agent made.
pub(super) const LIST: &str = "README.txt";

/// The name that the node's own `README.txt` gets in a kept data directory.
const OWN_LIST: &str = "README.txt.of-the-node";
pub(super) const FIRST_LINE: &str = "Kept aside by pgbaton";
pub(super) const NUMBER: &str = "Number: ";

/// The line for a directory whose data the primary also has.
pub(super) const SPARE: &str = "The primary has all of it.";

/// The line for a directory that an administrator has had replaced. Only that person can tell what it is worth.
pub(super) const ON_REQUEST: &str = "It stays until you remove it.";
/// The line for a rewound directory that had no acknowledged commit beyond the fork.
pub(super) const NO_COMMIT: &str = "No transaction was committed beyond the fork.";

/// Adds a note to the file, once, that the directory holds more than was counted.
pub(super) fn add_commits_to_list(kept: &Path, words: &str) -> io::Result<()> {
    let list = kept.join(LIST);
    let Some(text) = text_of(&list) else { return Ok(()) };
    let lines: Vec<_> = text.lines().filter(|line| *line != NO_COMMIT && *line != words).chain([words, ""]).collect();
    replace(&list, &beside(&list, ".new"), 0o600, lines.join("\n").as_bytes())
}

/// Renames the node's own `README.txt` to make way for the agent's. An empty file is what a power loss has left of the
/// agent's.
pub(super) fn spare_own_list(data: &Path) -> io::Result<()> {
    let list = data.join(LIST);
    let is_own = fs::symlink_metadata(&list).is_ok_and(|found| !found.is_dir() && found.len() > 0) && !is_list(&list);
    if is_own { fs::rename(list, data.join(OWN_LIST)) } else { Ok(()) }
}

/// Gives the node's own `README.txt` its name back.
pub(super) fn restore_own_list(data: &Path) -> io::Result<()> {
    let spared = data.join(OWN_LIST);
    if fs::symlink_metadata(&spared).is_ok() { fs::rename(spared, data.join(LIST)) } else { Ok(()) }
}

/// Whether this file is a `README.txt` that the agent wrote.
pub(super) fn is_list(path: &Path) -> bool {
    path.file_name().is_some_and(|name| name == LIST) && text_of(path).is_some()
}

pub(super) fn text_of(list: &Path) -> Option<String> {
    crate::instance::files::io::read_small(list).ok().filter(|text| text.starts_with(FIRST_LINE))
}
