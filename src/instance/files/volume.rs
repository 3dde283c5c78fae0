//! The volumes that hold the data directory and the WAL: whether they can be written, and their free space.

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
use crate::policy::lifecycle::promote::space_needed;
use crate::policy::slots::view::Volume;
use crate::sys::Deadline;

/// The volume of `pg_wal`, which may be a symbolic link to another one.
pub fn wal_volume(instance: &Instance) -> io::Result<Volume> {
    let found = statvfs(&instance.data_directory().join("pg_wal"))?;
    let bytes = |blocks: u64| blocks.saturating_mul(found.fragment_size());
    Ok(Volume { free: bytes(found.blocks_available()), size: bytes(found.blocks()) })
}

/// Whether the volume of the data directory is read-only, as after `errors=remount-ro`. False when that is unknown.
pub fn is_read_only(instance: &Instance) -> bool {
    statvfs(instance.data_directory()).is_ok_and(|found| found.flags().contains(FsFlags::ST_RDONLY))
}

/// A message if the volume of the data directory or of `pg_wal` is frozen or does not answer. The test touches both
/// directories; any answer will do, even an error.
pub fn stuck_volume(instance: &Instance, deadline: Deadline) -> Option<String> {
    let data = instance.data_directory().to_owned();
    let touch = |path: &Path| {
        OpenOptions::new().read(true).custom_flags(libc::O_DIRECTORY).open(path)?.set_modified(SystemTime::now())
    };
    let touched = as_owner::run(instance, move || touch(&data).and(touch(&data.join("pg_wal"))), deadline);
    let why = || {
        format!("the volume of {} or of its pg_wal is frozen, or does not answer", instance.data_directory().display())
    };
    matches!(touched, Err(AsOwnerError::Timeout)).then(why)
}

/// A message, with values and cure, if there is too little free space to promote.
/// `None` also when the free space is unknown.
pub fn lack_of_space_to_promote(instance: &Instance, deadline: Deadline) -> Option<String> {
    let free = wal_volume(instance).ok()?.free;
    let needed = space_needed(free, || Some(control::read(instance, deadline).ok()?.segment_size))?;
    let place = instance.data_directory().join("pg_wal");
    Some(format!(
        "the volume of {} has {free} bytes free, and a promotion needs {needed}; free some space, but delete nothing in pg_wal; this node then resumes automatically",
        place.display()
    ))
}

/// The space that must remain free on the volume.
pub(in crate::instance) const RESERVE: u64 = 64 << 20;

/// Checks that `size` bytes fit in a directory, which need not exist yet.
pub(in crate::instance) fn require_space(place: &Path, size: u64) -> Result<(), String> {
    let volume = if place.is_dir() { place } else { place.parent().unwrap_or(Path::new("/")) };
    require_space_on(volume, place, size)
}

/// Checks that `size` bytes fit beside the data directory, which may be a volume of its own.
pub(in crate::instance) fn require_space_beside(data: &Path, size: u64) -> Result<(), String> {
    require_space_on(data.parent().unwrap_or(Path::new("/")), data, size)
}

/// The bytes that the system user may still write on a volume.
pub fn free_space(volume: &Path) -> Result<u64, String> {
    let found = statvfs(volume).map_err(|e| format!("cannot determine the free space of {}: {e}", volume.display()))?;
    Ok(found.blocks_available() * found.fragment_size())
}

/// The bytes that a volume has, and the greater number that it needs, with the reserve.
pub(in crate::instance) struct Shortfall {
    pub(in crate::instance) free: u64,
    pub(in crate::instance) needed: u64,
}

/// `None` if `size` bytes fit on the volume.
pub(in crate::instance) fn shortfall(volume: &Path, size: u64) -> Result<Option<Shortfall>, String> {
    let (free, needed) = (free_space(volume)?, size + RESERVE);
    Ok((free < needed).then_some(Shortfall { free, needed }))
}

fn require_space_on(volume: &Path, data: &Path, size: u64) -> Result<(), String> {
    let Some(Shortfall { free, needed }) = shortfall(volume, size)? else { return Ok(()) };
    Err(format!(
        "{} has {} MB free and {} MB are needed; free some space; {}.kept-* may hold the only copy of some WAL: \
         read its README.txt before removing one, and keep the newest, which this rejoin may need",
        volume.display(),
        free >> 20,
        needed.div_ceil(1 << 20),
        data.display()
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn too_little_room_is_refused_with_the_sizes() {
        let data = std::env::temp_dir();
        let refusal = require_space(&data, 1 << 60).unwrap_err();
        assert!(refusal.contains("MB free and 1099511627840 MB are needed"), "{refusal}");
    }
}
