//! File systems: where they are mounted, and syncing one as a whole.
//!
//! Mount points come from the text of `mountinfo` (proc(5)). No file system is accessed for them, since its server may
//! be unreachable.

use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};

use nix::unistd::syncfs;

/// Prefixes of the file system types that another machine or process serves.
const SERVED: [&str; 8] = ["nfs", "cifs", "smb", "ceph", "fuse", "9p", "afs", "gluster"];

/// Other types that several machines may have mounted, and the automounter.
const SHARED: [&str; 4] = ["gfs2", "ocfs2", "lustre", "autofs"];

/// Whether something is mounted there.
pub fn is_mount_point(path: &Path) -> bool {
    let path = escaped(path);
    places(&own_mounts()).any(|place| place == path)
}

/// Whether something is mounted there or below. Renaming the directory would move the mount along, until the next boot.
pub fn has_mount_point(path: &Path) -> bool {
    let path = escaped(path);
    places(&own_mounts()).any(|place| Path::new(place).starts_with(&path))
}

/// The mount points below this directory of volumes that other machines may share.
pub fn served_below(directory: &Path) -> Vec<PathBuf> {
    served_in(&own_mounts(), directory)
}

fn served_in(mounts: &str, directory: &Path) -> Vec<PathBuf> {
    let places = places(mounts).map(|place| PathBuf::from(place.replace("\\040", " ")));
    let is_shared = |place: &Path| {
        let found = mount_of(mounts, place).filter(|found| Some(*found) != mount_of(mounts, directory));
        found.is_some_and(|(_, kind)| SERVED.iter().chain(&SHARED).any(|shared| kind.starts_with(shared)))
    };
    places.filter(|place| place.starts_with(directory) && is_shared(place)).collect()
}

fn own_mounts() -> String {
    String::from_utf8_lossy_owned(fs::read("/proc/self/mountinfo").unwrap_or_default())
}

/// The fifth field of each line.
fn places(mounts: &str) -> impl Iterator<Item = &str> {
    mounts.lines().filter_map(|line| line.split(' ').nth(4))
}

/// Whether, with these mounts, the first path is on a file server and the second is not on the same one. Accessing the
/// first could then block on a server that is unrelated to the second.
pub fn is_on_another_server(mounts: &str, one: &Path, other: &Path) -> bool {
    let found = mount_of(mounts, one);
    found.is_some_and(|(_, kind)| SERVED.iter().any(|served| kind.starts_with(served)))
        && found != mount_of(mounts, other)
}

/// The device and type of a path's file system: the third field of a line, and the one after the dash. The fifth is the
/// mount point. Of stacked mounts the last one counts.
fn mount_of<'a>(mounts: &'a str, path: &Path) -> Option<(&'a str, &'a str)> {
    let path = escaped(path);
    let mounts = mounts.lines().filter_map(|line| {
        let (mount, source) = line.split_once(" - ")?;
        let mut words = mount.split(' ');
        let (device, place) = (words.nth(2)?, words.nth(1)?);
        Path::new(&path).starts_with(place).then_some((place.len(), (device, source.split(' ').next()?)))
    });
    mounts.max_by_key(|(length, _)| *length).map(|(_, found)| found)
}

/// `mountinfo` writes white space and backslashes as octal escapes.
fn escaped(path: &Path) -> String {
    path.to_string_lossy().replace('\\', "\\134").replace(' ', "\\040").replace('\t', "\\011").replace('\n', "\\012")
}

/// Syncs the file system of this path. One wait is much faster than syncing thousands of files one by one.
///
/// Fails when the path cannot be opened, or a write fails. Only kernels for which [`sync_reports_errors`] holds report
/// the latter.
pub fn sync_filesystem_of(path: &Path) -> io::Result<()> {
    syncfs(File::open(path)?).map_err(io::Error::from)
}

/// Whether the kernel reports write errors from syncing a file system: since Linux 5.8 (syncfs(2)).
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
    fn a_file_server_is_known_by_the_text_alone() {
        let mounts = "22 1 254:1 / / rw - ext4 /dev/a rw\n30 22 0:45 / /srv/away rw - nfs4 b:/c rw\n\
                      31 22 254:2 / /with\\040blank rw - xfs /dev/d rw\n32 22 0:46 / /srv/over rw - nfs4 b:/d rw\n\
                      33 22 254:3 / /srv/over rw - xfs /dev/e rw";
        for (path, device) in [
            ("/srv/main", ("254:1", "ext4")),
            ("/srv/away/main", ("0:45", "nfs4")),
            ("/srv/awayward", ("254:1", "ext4")),
            ("/with blank", ("254:2", "xfs")),
            ("/srv/over", ("254:3", "xfs")),
        ] {
            assert_eq!(mount_of(mounts, Path::new(path)), Some(device), "{path}");
        }
        let is_elsewhere = |one, other| is_on_another_server(mounts, Path::new(one), Path::new(other));
        assert!(is_elsewhere("/srv/away/main", "/srv/main") && !is_elsewhere("/srv/away/main", "/srv/away/other"));
        assert!(!is_elsewhere("/srv/main", "/srv/away/main") && !is_elsewhere("/srv/over/main", "/srv/main"));
        assert_eq!(served_in(mounts, Path::new("/srv")), [Path::new("/srv/away")]);
        let not_yet = format!("{mounts}\n34 22 0:47 / /data/archive rw - autofs systemd-1 rw");
        assert_eq!(served_in(&not_yet, Path::new("/data")), [Path::new("/data/archive")]);
        for directory in ["/srv/away", "/srv/over", "/srv/main", "/with blank"] {
            assert!(served_in(mounts, Path::new(directory)).is_empty(), "{directory}");
        }
    }

    #[test]
    fn the_root_directory_is_a_mount_point() {
        assert!(is_mount_point(Path::new("/proc")) && !is_mount_point(Path::new("/proc/self")));
        assert!(has_mount_point(Path::new("/")) && !has_mount_point(Path::new("/proc/self")));
    }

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
