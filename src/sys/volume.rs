//! Syncing whole file systems.

use std::fs::{self, File};
use std::io;
use std::path::Path;

use nix::unistd::syncfs;

/// Syncs the file system of this path. One wait is much faster than syncing thousands of files one by one.
///
/// # Errors
/// When the path cannot be opened, or a write fails. Only kernels for which [`sync_reports_errors`] holds report the
/// latter.
pub fn sync_filesystem_of(path: &Path) -> io::Result<()> {
    syncfs(File::open(path)?).map_err(io::Error::from)
}

/// Whether the kernel reports write errors from syncing a file system: since Linux 5.8 (syncfs(2)).
#[must_use]
pub fn sync_reports_errors() -> bool {
    fs::read_to_string("/proc/sys/kernel/osrelease").is_ok_and(|release| is_since_5_8(&release))
}

fn is_since_5_8(release: &str) -> bool {
    let mut numbers = release.split(|c: char| !c.is_ascii_digit()).map_while(|number| number.parse::<u32>().ok());
    numbers.next().zip(numbers.next()).is_some_and(|version| version >= (5, 8))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn kernels_are_told_apart_by_their_release() {
        for (release, reports) in [
            ("6.1.0-18-amd64\n", true),
            ("5.14.0-427.el9.x86_64", true),
            ("5.8-rc1", true),
            ("5.7.19", false),
            ("4.18.0-553.el8_10.x86_64", false),
            ("10.0", true),
            ("6", false),
            ("", false),
            ("unknown", false),
        ] {
            assert_eq!(is_since_5_8(release), reports, "{release}");
        }
    }

    #[test]
    fn a_path_that_is_not_there_is_an_error() {
        let directory = tempfile::tempdir().unwrap();
        sync_filesystem_of(directory.path()).unwrap();
        assert!(sync_filesystem_of(&directory.path().join("none")).is_err());
    }
}
