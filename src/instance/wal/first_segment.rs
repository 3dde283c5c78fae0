//! What a standby that went down had of the first segment of a new timeline.

use std::fs;
use std::path::PathBuf;

use super::end::{Begin, first_segment_in_part};
use super::page::Kind;
use crate::instance::Instance;
use crate::instance::files::as_owner::{self, AsOwnerError};
use crate::instance::files::control::ControlData;
use crate::instance::files::io::{beside, sync_directory};
use crate::sys::Deadline;

/// Renames it to what PostgreSQL takes for no segment. Nothing is in it that the file of the timeline before has not, and it is
/// fetched again. Returns the new name; `None` when there is no such file.
///
/// # Errors
/// When it cannot be found out, or not be renamed.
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
    as_owner::as_owner(instance, set_aside, deadline)
}
