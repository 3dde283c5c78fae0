//! `<datadir>.restored`: the instance comes from a backup, and has not caught up with a primary since.
//!
//! It is one line, `1 [<timeline> <lsn>]`, with the position at which the instance has caught up.

use std::io;
use std::path::{Path, PathBuf};

use super::paths::is_there;
use crate::instance::Instance;
use crate::instance::files::as_owner::{self, AsOwnerError};
use crate::instance::files::io::{beside, read_small, remove_file, replace};
use crate::instance::files::layout::marker_path;
use crate::policy::rejoin::marker::Label;
use crate::sys::Deadline;
use crate::types::Position;

fn path(data: &Path) -> PathBuf {
    beside(data, ".restored")
}

pub fn is_noted(instance: &Instance) -> bool {
    is_there(&path(instance.data_directory()))
}

pub fn needed(instance: &Instance) -> Option<Position> {
    let text = read_small(&path(instance.data_directory())).ok()?;
    let ["1", timeline, end] = text.split_whitespace().collect::<Vec<_>>()[..] else { return None };
    Some(Position { timeline: timeline.parse().ok()?, end: end.parse().ok()? })
}

/// Whether the directory is a backup that no server has run on, and not a clone of the agent's.
pub fn is_by_hand(instance: &Instance) -> bool {
    let data = instance.data_directory();
    let is_backup = read_small(&data.join("backup_label")).is_ok_and(|text| Label::of(&text) == Label::Backup);
    is_backup && !is_there(&marker_path(data))
}

pub fn note(instance: &Instance, needed: Option<Position>, deadline: Deadline) -> Result<(), AsOwnerError> {
    let data = instance.data_directory().to_owned();
    as_owner::run(instance, move || write(&data, needed), deadline)
}

pub fn forget(instance: &Instance, deadline: Deadline) -> Result<(), AsOwnerError> {
    let data = instance.data_directory().to_owned();
    as_owner::run(instance, move || remove(&data), deadline)
}

pub(in crate::instance) fn write(data: &Path, needed: Option<Position>) -> io::Result<()> {
    let text = needed.map_or("1\n".to_owned(), |at| format!("1 {} {}\n", at.timeline, at.end));
    replace(&path(data), &beside(data, ".restored.new"), 0o600, text.as_bytes())
}

pub(in crate::instance) fn remove(data: &Path) -> io::Result<()> {
    remove_file(&path(data))
}
