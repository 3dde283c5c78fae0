//! WAL that is not archived yet, set aside in `pg_wal/unarchived` where no restartpoint removes it, and where it is
//! out of the archiver's way.
//!
//! The directory mirrors `pg_wal` and has its own `archive_status`, because some archive commands look there for more
//! work. It is on the WAL volume, so nothing is copied and no free space is needed. A symbolic link replaces each
//! segment in `pg_wal`, so recovery and standbys can still read it. The server removes such a link but never recycles
//! its target (`RemoveXlogFile` in xlog.c), as it would with a hard link.

use std::collections::BTreeSet;
use std::fs::{self, File, Metadata};
use std::io::{self, ErrorKind};
use std::os::unix::fs::{MetadataExt, symlink};
use std::path::{Path, PathBuf};

use nix::fcntl::{Flock, FlockArg};

use crate::instance::Instance;
use crate::instance::files::as_owner::{self, AsOwnerError};
use crate::instance::files::io::{create_directories, create_new, in_place_of, remove_file, sync_directory};
use crate::instance::wal::segments::{file_names, is_written, parse_segment_name};
use crate::sys::Deadline;

pub const ASIDE: &str = "unarchived";
pub(super) const STATUS: &str = "archive_status";

/// The file in that directory that records why `archive_command` last failed.
pub const FAILURE: &str = "failure.txt";

/// The status files of WAL that is not archived. The archiver sees only the first kind. Up to 0.4.0 the agent hid a file
/// from it by the other two.
const NOT_ARCHIVED: [&str; 3] = ["ready", "refused", "aside"];

/// Whether any unarchived WAL is set aside.
pub fn has_unarchived_aside(instance: &Instance) -> bool {
    fs::symlink_metadata(instance.data_directory().join("pg_wal").join(ASIDE)).is_ok()
}

/// Whether there is WAL that a primary's archiver would archive. For a former primary, `was_primary` is the segment
/// size: its status files may have been lost in a power failure.
pub fn has_unarchived(instance: &Instance, was_primary: Option<u64>, deadline: Deadline) -> Result<bool, AsOwnerError> {
    let pg_wal = instance.data_directory().join("pg_wal");
    let has_some = move || {
        let unmarked = was_primary.map(|size| unmarked(&pg_wal, size)).transpose()?.unwrap_or_default();
        Ok(!unmarked.is_empty() || !ready(&pg_wal)?.is_empty())
    };
    as_owner::run(instance, has_some, deadline)
}

/// Sets unarchived WAL aside and returns the number of files. No server may be running: it could mistake a link for the
/// segment it has just seen there, and write new WAL into it.
pub fn set_unarchived_aside(
    instance: &Instance,
    was_primary: Option<u64>,
    deadline: Deadline,
) -> Result<usize, AsOwnerError> {
    let pg_wal = instance.data_directory().join("pg_wal");
    let work = move || {
        let _lock = lock(&pg_wal)?;
        was_primary.map_or(Ok(()), |size| mark(&pg_wal, size))?;
        set_aside(&pg_wal, ready(&pg_wal)?)
    };
    as_owner::run(instance, work, deadline)
}

/// Keeps other processes of the agent from moving files. A monitor that looked while the worker moves one could find it in
/// neither place, and take it for archived.
pub(super) fn lock(pg_wal: &Path) -> io::Result<Flock<File>> {
    Flock::lock(File::open(pg_wal.join(STATUS))?, FlockArg::LockExclusive).map_err(|(_, error)| error.into())
}

/// Whether this names a segment or a history file. A restore needs nothing else from the archive.
pub(super) fn is_wal(name: &str) -> bool {
    let is_hex = |text: &str, length| text.len() == length && text.bytes().all(|b| b.is_ascii_hexdigit());
    is_hex(name, 24) || name.strip_suffix(".history").is_some_and(|number| is_hex(number, 8))
}

/// The names of WAL files in a directory, the oldest first.
fn names(directory: &Path) -> io::Result<Vec<String>> {
    let mut names = file_names(directory)?;
    names.retain(|name| is_wal(name));
    names.sort();
    Ok(names)
}

/// The names of the files that are set aside, the oldest first.
pub(super) fn aside(pg_wal: &Path) -> io::Result<Vec<String>> {
    match names(&pg_wal.join(ASIDE)) {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(Vec::new()),
        names => names,
    }
}

/// The files whose status says that they are not archived, the oldest first.
pub(in crate::instance) fn ready(pg_wal: &Path) -> io::Result<Vec<String>> {
    let mut found = BTreeSet::new();
    for entry in file_names(&pg_wal.join(STATUS))? {
        let Some((name, what)) = entry.rsplit_once('.') else { continue };
        let is_hidden = || NOT_ARCHIVED.contains(&what) && !status(pg_wal, name, "done").exists();
        if is_wal(name) && (what == "ready" || is_hidden()) {
            found.insert(name.to_owned());
        }
    }
    Ok(found.into_iter().collect())
}

/// A primary's finished segments that have no status file. PostgreSQL does not sync those files, and recreates them
/// only as a primary (`XLogArchiveCheckDone` in xlogarchive.c). The last segment is not finished.
fn unmarked(pg_wal: &Path, segment_size: u64) -> io::Result<Vec<String>> {
    let is_written = |name: &String| {
        let number = parse_segment_name(name, segment_size).map(|(_, number)| number);
        number.is_some_and(|number| is_written(&pg_wal.join(name), number, segment_size))
    };
    let has_status = |name: &str| ["ready", "done"].iter().any(|what| status(pg_wal, name, what).exists());
    let names = names(pg_wal)?;
    let last = names.iter().rev().find(|name| is_written(name)).cloned();
    let finished = names.into_iter().filter(|name| Some(name) < last.as_ref() && !has_status(name));
    Ok(finished.filter(is_written).collect())
}

/// Marks the finished segments without a status for archiving.
pub(in crate::instance) fn mark(pg_wal: &Path, segment_size: u64) -> io::Result<()> {
    unmarked(pg_wal, segment_size)?.iter().try_for_each(|name| make_status(pg_wal, name))
}

/// Marks the remaining segments as archived: they came from the archive after the others were marked.
pub(in crate::instance) fn mark_rest_done(pg_wal: &Path, segment_size: u64) -> io::Result<()> {
    unmarked(pg_wal, segment_size)?.iter().try_for_each(|name| mark_done(pg_wal, name))
}

pub(super) fn status(pg_wal: &Path, name: &str, what: &str) -> PathBuf {
    pg_wal.join(STATUS).join(format!("{name}.{what}"))
}

pub(in crate::instance) fn make_status(pg_wal: &Path, name: &str) -> io::Result<()> {
    make(&status(pg_wal, name, "ready"))
}

/// Marks a file as archived.
pub(in crate::instance) fn mark_done(pg_wal: &Path, name: &str) -> io::Result<()> {
    make(&status(pg_wal, name, "done"))
}

/// Marks a file as archived whose status said otherwise.
pub(super) fn replace_by_done(pg_wal: &Path, name: &str) -> io::Result<()> {
    mark_done(pg_wal, name)?;
    NOT_ARCHIVED.iter().try_for_each(|what| remove_file(&status(pg_wal, name, what)))
}

fn make(status: &Path) -> io::Result<()> {
    match create_new(status) {
        Err(error) if error.kind() != ErrorKind::AlreadyExists => Err(error),
        _ => Ok(()),
    }
}

/// Each file's hard link is synced before the original becomes a symbolic link. A run that is killed at any point can
/// be resumed. A running primary leaves these files alone meanwhile, because they are not marked as archived.
pub(super) fn set_aside(pg_wal: &Path, names: Vec<String>) -> io::Result<usize> {
    let aside = pg_wal.join(ASIDE);
    if names.is_empty() {
        return Ok(0);
    }
    create_directories(&aside.join(STATUS))?;
    let mut kept = Vec::new();
    for name in names {
        match fs::hard_link(pg_wal.join(&name), aside.join(&name)) {
            // The server does not sync the removal of a status file with its segment. Its archiver also drops such
            // orphans (pgarch.c).
            Err(error) if error.kind() == ErrorKind::NotFound => {
                NOT_ARCHIVED.iter().try_for_each(|what| remove_file(&status(pg_wal, &name, what)))?;
                continue;
            }
            Err(error) if error.kind() != ErrorKind::AlreadyExists => return Err(error),
            _ => make_status(&aside, &name)?,
        }
        kept.push(name);
    }
    sync_directory(&aside)?;
    for name in &kept {
        // History files stay in place: they are never recycled.
        if !name.ends_with(".history") {
            in_place_of(&pg_wal.join(name), |link| symlink(Path::new(ASIDE).join(name), link))?;
        }
        replace_by_done(pg_wal, name)?;
    }
    Ok(kept.len())
}

/// Drops the hard links of segments that are still files in `pg_wal`. Setting them aside failed halfway, and the server
/// may have recycled them since. History files are never recycled.
pub(super) fn drop_shared(pg_wal: &Path) -> io::Result<()> {
    let mut dropped = 0;
    let files = fs::read_dir(pg_wal)?.filter_map(|entry| entry.ok()?.metadata().ok());
    let in_use: BTreeSet<_> = files.filter(Metadata::is_file).map(|file| file.ino()).collect();
    let aside = pg_wal.join(ASIDE);
    for name in self::aside(pg_wal)?.iter().filter(|name| !name.ends_with(".history")) {
        if fs::symlink_metadata(aside.join(name)).is_ok_and(|file| in_use.contains(&file.ino())) {
            remove_file(&status(&aside, name, "ready"))?;
            remove_file(&aside.join(name))?;
            dropped += usize::from(!status(pg_wal, name, "ready").exists());
        }
    }
    if dropped > 0 {
        log::warn!(
            "{dropped} WAL files were only partly set aside and may be missing from the archive; take a new base backup"
        );
    }
    Ok(())
}

/// Puts everything back as it was before it was set aside.
pub fn give_back(pg_wal: &Path) -> io::Result<()> {
    let aside = pg_wal.join(ASIDE);
    if !aside.exists() {
        return Ok(());
    }
    drop_shared(pg_wal)?;
    names(&aside)?.iter().try_for_each(|name| put_back(pg_wal, name))?;
    remove_empty(&aside);
    Ok(())
}

/// The number of unarchived WAL files, in `pg_wal` and set aside.
pub(in crate::instance) fn count(pg_wal: &Path) -> usize {
    ready(pg_wal).unwrap_or_default().len() + names(&pg_wal.join(ASIDE)).unwrap_or_default().len()
}

/// Drops the archiving work that was copied along with a primary's WAL; the primary does that itself.
pub(in crate::instance) fn forget(pg_wal: &Path) -> io::Result<()> {
    let aside = pg_wal.join(ASIDE);
    if aside.exists() {
        fs::remove_dir_all(aside)?;
    }
    ready(pg_wal)?.iter().try_for_each(|name| replace_by_done(pg_wal, name))
}

/// Removes the directory and returns whether it is gone. Files that another process is setting aside stay.
pub(super) fn remove_empty(aside: &Path) -> bool {
    let _ = fs::remove_file(aside.join(FAILURE));
    let _ = fs::remove_dir(aside.join(STATUS));
    fs::remove_dir(aside).is_ok()
}

/// Returns one file to the server's archiver. The hard link stays until the status file protects it, because a
/// checkpoint may be removing the symbolic link right now.
fn put_back(pg_wal: &Path, name: &str) -> io::Result<()> {
    let (here, there) = (pg_wal.join(ASIDE).join(name), pg_wal.join(name));
    remove_file(&status(pg_wal, name, "done"))?;
    in_place_of(&there, |second| fs::hard_link(&here, second))?;
    make_status(pg_wal, name)?;
    fs::symlink_metadata(&there)?;
    fs::remove_file(&here)?;
    remove_file(&status(&pg_wal.join(ASIDE), name, "ready"))
}

/// Removes an archived file, or moves it back if the server has not removed its link yet: a recovery may need it.
pub(super) fn release(pg_wal: &Path, name: &str) -> io::Result<()> {
    let (here, there) = (pg_wal.join(ASIDE).join(name), pg_wal.join(name));
    if there.is_symlink() && here.exists() {
        fs::rename(&here, &there)?;
    }
    remove_file(&here)?;
    remove_file(&status(&pg_wal.join(ASIDE), name, "ready"))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn set_aside(pg_wal: &Path) -> io::Result<usize> {
        super::set_aside(pg_wal, ready(pg_wal)?)
    }

    const SEGMENT: &str = "000000010000000000000005";
    const HISTORY: &str = "00000002.history";

    fn scene() -> tempfile::TempDir {
        let wal = tempfile::tempdir().unwrap();
        fs::create_dir(wal.path().join(STATUS)).unwrap();
        for name in [SEGMENT, HISTORY, "000000010000000000000005.00000028.backup"] {
            fs::write(wal.path().join(name), name).unwrap();
            make_status(wal.path(), name).unwrap();
        }
        // Removed with its segment, and there again after a loss of power.
        make_status(wal.path(), "000000010000000000000001").unwrap();
        wal
    }

    /// All files below a directory, and what they hold; of a link where it leads.
    fn look(directory: &Path) -> Vec<String> {
        let mut found = Vec::new();
        for entry in fs::read_dir(directory).unwrap().map(|entry| entry.unwrap().path()) {
            let name = entry.strip_prefix(directory).unwrap().display();
            match fs::read_link(&entry) {
                Ok(to) => found.push(format!("{name} -> {}", to.display())),
                Err(_) if entry.is_dir() => found.extend(look(&entry).iter().map(|below| format!("{name}/{below}"))),
                Err(_) => found.push(format!("{name}: {}", fs::read_to_string(&entry).unwrap())),
            }
        }
        found.sort();
        found
    }

    /// The power was lost before the status was on disk. Of segments that were made in advance there is none, nor of the last one.
    #[test]
    fn a_finished_segment_without_a_status_is_in_no_archive_yet() {
        let wal = scene();
        for (number, address) in [(3_u64, 3_u64), (4, 4), (6, 6), (7, 7), (8, 2)] {
            let header = [[0; 8], (address << 24).to_ne_bytes()].concat();
            fs::write(wal.path().join(format!("0000000100000000{number:08X}")), header).unwrap();
        }
        fs::write(status(wal.path(), "000000010000000000000004", "done"), "").unwrap();
        let names = ["000000010000000000000003", "000000010000000000000006"];
        assert_eq!(unmarked(wal.path(), 16 << 20).unwrap(), names);
        mark(wal.path(), 16 << 20).unwrap();
        let ready = ready(wal.path()).unwrap();
        assert!(names.iter().all(|name| ready.iter().any(|ready| ready == name)), "{ready:?}");
    }

    /// Setting aside has failed half-way, and the server went on with the file under another name.
    #[test]
    fn a_file_that_the_server_writes_into_is_not_archived_and_gets_no_old_name() {
        let wal = scene();
        let (aside, next) = (wal.path().join(ASIDE), wal.path().join("000000010000000000000009"));
        fs::create_dir_all(aside.join(STATUS)).unwrap();
        fs::hard_link(wal.path().join(SEGMENT), aside.join(SEGMENT)).unwrap();
        make_status(&aside, SEGMENT).unwrap();
        fs::rename(wal.path().join(SEGMENT), &next).unwrap();
        give_back(wal.path()).unwrap();
        assert!(next.exists() && !wal.path().join(SEGMENT).exists() && !aside.exists());
    }

    #[test]
    fn what_is_set_aside_is_read_as_before_and_comes_back() {
        let wal = scene();
        let mut before = look(wal.path());
        before.retain(|file| !file.contains("000000010000000000000001"));
        assert_eq!(set_aside(wal.path()).unwrap(), 2);
        assert_eq!(fs::read_link(wal.path().join(SEGMENT)).unwrap(), Path::new(ASIDE).join(SEGMENT));
        assert_eq!(fs::read_to_string(wal.path().join(SEGMENT)).unwrap(), SEGMENT);
        assert!(status(wal.path(), SEGMENT, "done").exists() && wal.path().join(ASIDE).join(STATUS).is_dir());
        assert_eq!((set_aside(wal.path()).unwrap(), ready(wal.path()).unwrap().len()), (0, 0));
        give_back(wal.path()).unwrap();
        assert_eq!(look(wal.path()), before);
    }

    /// It needs the segment no more, and the archive does.
    #[test]
    fn what_the_server_has_removed_comes_back_to_be_archived_and_goes_when_it_is() {
        for is_archived in [false, true] {
            let wal = scene();
            set_aside(wal.path()).unwrap();
            fs::remove_file(wal.path().join(SEGMENT)).unwrap();
            remove_file(&status(wal.path(), SEGMENT, "done")).unwrap();
            let done = if is_archived { release } else { put_back };
            done(wal.path(), SEGMENT).unwrap();
            assert_eq!(wal.path().join(SEGMENT).exists(), !is_archived);
            assert_eq!(status(wal.path(), SEGMENT, "ready").exists(), !is_archived);
            assert_eq!(names(&wal.path().join(ASIDE)).unwrap(), [HISTORY]);
        }
    }

    /// Recovery may need it.
    #[test]
    fn what_is_archived_and_was_not_removed_is_a_file_again() {
        let wal = scene();
        set_aside(wal.path()).unwrap();
        for name in [SEGMENT, HISTORY] {
            release(wal.path(), name).unwrap();
            assert!(fs::symlink_metadata(wal.path().join(name)).unwrap().is_file());
            assert!(status(wal.path(), name, "done").exists());
        }
        assert!(remove_empty(&wal.path().join(ASIDE)));
    }

    #[test]
    fn what_the_last_release_has_hidden_from_the_archiver_is_set_aside() {
        let (wal, expected) = (scene(), scene());
        for (name, what) in [(SEGMENT, "refused"), (HISTORY, "aside")] {
            fs::rename(status(wal.path(), name, "ready"), status(wal.path(), name, what)).unwrap();
        }
        assert_eq!((set_aside(wal.path()).unwrap(), set_aside(expected.path()).unwrap()), (2, 2));
        assert_eq!(look(wal.path()), look(expected.path()));
    }

    /// Killed after each of its steps.
    #[test]
    fn an_interruption_is_gone_on_from() {
        let whole = scene();
        set_aside(whole.path()).unwrap();
        for killed_after in 0..4 {
            let wal = scene();
            let aside = wal.path().join(ASIDE);
            fs::create_dir_all(aside.join(STATUS)).unwrap();
            if killed_after > 0 {
                fs::hard_link(wal.path().join(SEGMENT), aside.join(SEGMENT)).unwrap();
            }
            if killed_after > 1 {
                make_status(&aside, SEGMENT).unwrap();
            }
            if killed_after > 2 {
                fs::remove_file(wal.path().join(SEGMENT)).unwrap();
                symlink(Path::new(ASIDE).join(SEGMENT), wal.path().join(SEGMENT)).unwrap();
            }
            set_aside(wal.path()).unwrap();
            assert_eq!(look(wal.path()), look(whole.path()), "{killed_after}");
        }
    }
}
