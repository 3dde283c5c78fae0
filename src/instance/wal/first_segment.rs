//! The first segment of a new timeline, when a standby went down after receiving only part of it.

use std::fs;
use std::path::PathBuf;

use super::end::{Begin, first_segment_in_part};
use super::records::Kind;
use crate::instance::Instance;
use crate::instance::files::as_owner::{self, AsOwnerError};
use crate::instance::files::control::ControlData;
use crate::instance::files::io::{beside, sync_directory};
use crate::sys::Deadline;

/// Renames that segment so that PostgreSQL ignores it and fetches it again. The parent timeline's file has everything
/// in it. Returns the new name, or `None` if there is no such file.
pub fn set_first_segment_aside(
    instance: &Instance,
    control: &ControlData,
    deadline: Deadline,
) -> Result<Option<PathBuf>, AsOwnerError> {
    let (begin, kind) = (Begin::of(control), Kind::of(control));
    let pg_wal = instance.data_directory().join("pg_wal");
    let set_aside = move || {
        let Some(path) = first_segment_in_part(&pg_wal, begin, kind)? else { return Ok(None) };
        let aside = beside(&path, ".in-part");
        fs::rename(path, &aside)?;
        sync_directory(&pg_wal)?;
        Ok(Some(aside))
    };
    as_owner::run(instance, set_aside, deadline)
}
