//! A log file that others write to and the agent opens: the output of a server before its logging collector runs.

use std::fs::{self, DirBuilder, File, Metadata, OpenOptions};
use std::io::{self, Read, Seek, SeekFrom};
use std::os::unix::fs::{DirBuilderExt, MetadataExt, OpenOptionsExt, fchown};
use std::path::{Path, PathBuf};

use nix::fcntl::{OFlag, openat};
use nix::libc;
use nix::sys::stat::Mode;
use nix::unistd::geteuid;

use super::ownership::{Ownership, follow};

/// A larger file is truncated.
const LARGEST: u64 = 10 << 20;

/// How much of its end is kept: all of it, unless a writer has inflated its length.
const END: u64 = LARGEST + (1 << 20);

/// Opens the file for reading and appending, and truncates it first if it is large. The file must not be a link, and
/// its directory only one made by root or the directory's owner. Otherwise a writer could have the file created in a
/// place that root trusts.
pub fn open_log_file(path: &Path) -> io::Result<File> {
    let (place, name) = path.parent().zip(path.file_name()).ok_or(io::ErrorKind::InvalidInput)?;
    DirBuilder::new().recursive(true).mode(0o755).create(place)?;
    let (directory, Ownership::Of(_)) = follow(place)? else {
        return Err(io::Error::other(format!("{} is behind another user's link; remove that", place.display())));
    };
    // A failure to truncate must not delay the start of a server.
    let _ = cut_log_file(path);
    let flags = OFlag::O_RDWR | OFlag::O_APPEND | OFlag::O_CREAT | OFlag::O_NOFOLLOW | OFlag::O_CLOEXEC;
    Ok(openat(&directory, name, flags, Mode::from_bits_truncate(0o640))?.into())
}

/// Empties a large file and keeps its end in `<file>.1`. Writers that have it open keep appending. They can give it any
/// length, so the time taken here does not depend on the length. Does nothing in a directory that others can write to.
pub fn cut_log_file(path: &Path) -> io::Result<()> {
    let is_large = fs::symlink_metadata(path).is_ok_and(|file| file.is_file() && file.len() > LARGEST);
    if !is_large || !is_ours_alone(&fs::symlink_metadata(path.parent().unwrap_or(path))?) {
        return Ok(());
    }
    let file = OpenOptions::new().read(true).write(true).custom_flags(libc::O_NOFOLLOW).open(path)?;
    let kept = keep_end(&file, &before(path));
    file.set_len(0).and(kept)
}

fn keep_end(mut file: &File, path: &Path) -> io::Result<()> {
    let begin = file.metadata()?.len().saturating_sub(END);
    file.seek(SeekFrom::Start(begin))?;
    let _ = fs::remove_file(path);
    let mut kept = OpenOptions::new().write(true).create_new(true).mode(0o640).open(path)?;
    // Its writer may read it, but must not inflate what logrotate reads.
    fchown(&kept, None, Some(file.metadata()?.gid()))?;
    io::copy(&mut file.take(END), &mut kept).map(drop)
}

fn is_ours_alone(directory: &Metadata) -> bool {
    directory.is_dir() && directory.uid() == geteuid().as_raw() && directory.mode() & 0o022 == 0
}

fn before(path: &Path) -> PathBuf {
    let mut name = path.as_os_str().to_owned();
    name.push(".1");
    name.into()
}

#[cfg(test)]
mod tests {
    use std::io::Write;
    use std::os::unix::fs::{PermissionsExt, symlink};

    use super::*;

    fn length(path: &Path) -> u64 {
        fs::metadata(path).unwrap().len()
    }

    #[test]
    fn a_large_file_is_cut_and_its_end_is_kept_in_the_place_of_an_older_one() {
        let home = tempfile::tempdir().unwrap();
        let log = home.path().join("log/pgsql.log");
        let mut writer = open_log_file(&log).unwrap();
        // Whoever has it open may give it any length, without filling it.
        for (size, words) in [(LARGEST + 1, "first"), (1 << 40, "second")] {
            writer.set_len(size).unwrap();
            writer.write_all(words.as_bytes()).unwrap();
            cut_log_file(&log).unwrap();
            assert_eq!((length(&log), length(&before(&log))), (0, END.min(size + words.len() as u64)));
            assert!(fs::read(before(&log)).unwrap().ends_with(words.as_bytes()));
            writer.write_all(b"more").unwrap();
            assert_eq!(fs::read_to_string(&log).unwrap(), "more");
        }
        writer.set_len(LARGEST).unwrap();
        open_log_file(&log).unwrap();
        assert_eq!(length(&log), LARGEST);
        writer.set_len(LARGEST + 1).unwrap();
        open_log_file(&log).unwrap();
        assert_eq!(length(&log), 0);
    }

    /// On Ubuntu the group `syslog` may write in `/var/log`.
    #[test]
    #[ignore = "needs root"]
    fn the_directory_may_be_a_link_of_roots_and_of_nobody_else() {
        let home = tempfile::tempdir().unwrap();
        let (directory, elsewhere) = (home.path().join("pgbaton"), home.path().join("logrotate.d"));
        fs::create_dir(&elsewhere).unwrap();
        symlink(&elsewhere, &directory).unwrap();
        open_log_file(&directory.join("first.log")).unwrap();
        std::os::unix::fs::lchown(&directory, Some(4711), None).unwrap();
        assert!(open_log_file(&directory.join("second.log")).is_err());
        assert!(elsewhere.join("first.log").exists() && !elsewhere.join("second.log").exists());
    }

    #[test]
    fn links_are_not_followed_and_nothing_is_cut_where_others_may_write() {
        let home = tempfile::tempdir().unwrap();
        let (log, victim) = (home.path().join("pgsql.log"), home.path().join("victim"));
        File::create(&victim).unwrap().set_len(LARGEST + 1).unwrap();
        symlink(&victim, &log).unwrap();
        assert!(open_log_file(&log).is_err());
        fs::remove_file(&log).unwrap();
        fs::rename(&victim, &log).unwrap();
        fs::set_permissions(home.path(), fs::Permissions::from_mode(0o777)).unwrap();
        open_log_file(&log).unwrap();
        assert!(!before(&log).exists() && length(&log) > LARGEST);
    }
}
