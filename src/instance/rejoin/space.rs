//! Checks of the free space on a volume, made before anything is copied to it.

use std::path::Path;

use nix::sys::statvfs::statvfs;

/// The space that must remain free on the volume.
const RESERVE: u64 = 64 << 20;

/// Checks that `size` bytes fit in a directory, which need not exist yet.
///
/// # Errors
/// When they do not, with the sizes.
pub(super) fn require_space(place: &Path, size: u64) -> Result<(), String> {
    let volume = if place.is_dir() { place } else { place.parent().unwrap_or(Path::new("/")) };
    require_space_on(volume, place, size)
}

/// Checks that `size` bytes fit beside the data directory, which may be a volume of its own.
///
/// # Errors
/// When they do not, with the sizes.
pub(super) fn require_space_beside(data: &Path, size: u64) -> Result<(), String> {
    require_space_on(data.parent().unwrap_or(Path::new("/")), data, size)
}

/// The bytes that the system user may still write on a volume.
///
/// # Errors
/// When that cannot be determined.
pub(super) fn free_space(volume: &Path) -> Result<u64, String> {
    let found = statvfs(volume).map_err(|e| format!("cannot determine the free space of {}: {e}", volume.display()))?;
    Ok(found.blocks_available() * found.fragment_size())
}

fn require_space_on(volume: &Path, data: &Path, size: u64) -> Result<(), String> {
    let free = free_space(volume)?;
    let needed = size + RESERVE;
    if free >= needed {
        return Ok(());
    }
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
