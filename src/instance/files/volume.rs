//! The volumes that hold the data directory and the WAL.

use std::fs::OpenOptions;
use std::io;
use std::os::unix::fs::OpenOptionsExt;
use std::path::Path;
use std::time::SystemTime;

use nix::libc;
use nix::sys::statvfs::{FsFlags, statvfs};

use super::as_owner::{self, AsOwnerError};
use super::control;
use crate::instance::Instance;
use crate::policy::slots::view::Volume;
use crate::sys::Deadline;

/// No segment is larger (`initdb --wal-segsize`).
const LARGEST_SEGMENT: u64 = 1 << 30;

/// Besides the first segment of the new timeline, for its history and what else is written before it is in use.
const BESIDES: u64 = 1 << 20;

/// The volume of `pg_wal`, which may be a symbolic link to another one.
///
/// # Errors
/// When the system does not tell.
pub fn wal_volume(instance: &Instance) -> io::Result<Volume> {
    let found = statvfs(&instance.data_directory().join("pg_wal"))?;
    let bytes = |blocks: u64| blocks.saturating_mul(found.fragment_size());
    Ok(Volume { free: bytes(found.blocks_available()), size: bytes(found.blocks()) })
}

/// Whether the volume of the data directory takes no writes, as after `errors=remount-ro`. False when the system does
/// not tell.
#[must_use]
pub fn is_read_only(instance: &Instance) -> bool {
    statvfs(instance.data_directory()).is_ok_and(|found| found.flags().contains(FsFlags::ST_RDONLY))
}

/// That the volume of the data directory or of `pg_wal` is frozen, or does not answer. The times of both directories are set for
/// that; any answer will do, an error too.
#[must_use]
pub fn stuck_volume(instance: &Instance, deadline: Deadline) -> Option<String> {
    let data = instance.data_directory().to_owned();
    let touch = |path: &Path| {
        OpenOptions::new().read(true).custom_flags(libc::O_DIRECTORY).open(path)?.set_modified(SystemTime::now())
    };
    let touched = as_owner::as_owner(instance, move || touch(&data).and(touch(&data.join("pg_wal"))), deadline);
    let why = || {
        format!("the volume of {} or of its pg_wal is frozen, or does not answer", instance.data_directory().display())
    };
    matches!(touched, Err(AsOwnerError::Timeout)).then(why)
}

/// What there is too little of for a promotion, with the values and the cure. PostgreSQL copies the last segment to the
/// new timeline (`XLogInitNewTimeline`). `None` also when the system does not tell.
#[must_use]
pub fn lack_of_room_to_promote(instance: &Instance, deadline: Deadline) -> Option<String> {
    let free = wal_volume(instance).ok()?.free;
    if free >= LARGEST_SEGMENT + BESIDES {
        return None;
    }
    let needed = control::control_data(instance, deadline).ok()?.segment_size.saturating_add(BESIDES);
    let place = instance.data_directory().join("pg_wal");
    (free < needed).then(|| {
        format!(
            "the volume of {} has {free} bytes free, and a promotion needs {needed}; make room there, but delete nothing in pg_wal: this node goes on by itself",
            place.display()
        )
    })
}
