//! WAL that is not archived yet, set aside in `pg_wal/unarchived` where no restartpoint removes it.
//! [`crate::policy::rejoin::archive`] decides what happens to it and when.
//!
//! The directory mirrors `pg_wal` and has its own `archive_status`, because some archive commands look there for more
//! work. It is on the WAL volume, so nothing is copied and no free space is needed. A symbolic link replaces each
//! segment in `pg_wal`, so recovery and standbys can still read it. The server removes such a link but never recycles
//! its target (`RemoveXlogFile` in xlog.c), as it would with a hard link.

use std::collections::BTreeSet;
use std::fs::{self, Metadata, OpenOptions};
use std::io::{self, ErrorKind, Write};
use std::os::unix::fs::{MetadataExt, symlink};
use std::path::{Path, PathBuf};
use std::time::Duration;

use super::commands::{as_server_would, look_up};
use super::status::{self as archive_status, Files, Wal};
use crate::instance::Instance;
use crate::instance::files::as_owner::{self, AsOwnerError};
use crate::instance::files::io::{
    create_directories, create_new, in_place_of, mode_for, read_small, remove_file, replace, sync_directory,
};
use crate::instance::files::layout::marker_path;
use crate::instance::files::{data_directory, settings, signal_file};
use crate::instance::wal::history_files::is_placeholder;
use crate::instance::wal::segments::{file_names, is_written, parse_segment_name};
use crate::policy::archive::duplicates::Found;
use crate::policy::archive::extent::WalFile;
use crate::policy::rejoin::archive::archive_command_for;
use crate::sys::{Deadline, ProgramError};

pub(in crate::instance) const ASIDE: &str = "unarchived";
const STATUS: &str = "archive_status";

/// The file in that directory that records why archiving last failed.
const FAILURE: &str = "failure.txt";

/// The time limit for archiving one file, in seconds. No action waits for it.
const LONGEST: &str = "600";

/// How many files may fail before archiving pauses, as in the server's archiver (`NUM_ARCHIVE_RETRIES` in pgarch.c).
const ATTEMPTS: usize = 3;
const DAY: Duration = Duration::from_secs(24 * 3600);

/// The pause after failures, as in the server's archiver (`PGARCH_AUTOWAKE_INTERVAL` in pgarch.c).
const PAUSE: Duration = Duration::from_secs(60);

/// Whether any unarchived WAL is set aside.
#[must_use]
pub fn has_unarchived_aside(instance: &Instance) -> bool {
    fs::symlink_metadata(instance.data_directory().join("pg_wal").join(ASIDE)).is_ok()
}

/// The same by the files. A status file that was left over keeps the directory, but is no WAL.
pub(crate) fn has_files_aside(instance: &Instance) -> bool {
    names(&instance.data_directory().join("pg_wal").join(ASIDE)).is_ok_and(|names| !names.is_empty())
}

/// Whether there is WAL that a primary's archiver would archive. For a former primary, `was_primary` is the segment
/// size: its status files may have been lost in a power failure.
///
/// # Errors
/// When `pg_wal` cannot be read.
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
///
/// # Errors
/// When a file cannot be set aside.
pub fn set_unarchived_aside(
    instance: &Instance,
    was_primary: Option<u64>,
    deadline: Deadline,
) -> Result<usize, AsOwnerError> {
    let pg_wal = instance.data_directory().join("pg_wal");
    let work = move || was_primary.map_or(Ok(()), |size| mark(&pg_wal, size)).and_then(|()| set_aside(&pg_wal));
    as_owner::run(instance, work, deadline)
}

/// Returns the WAL that was set aside to the server's archiver.
///
/// # Errors
/// When a file cannot be put in its place.
pub fn give_unarchived_back(instance: &Instance, deadline: Deadline) -> Result<(), AsOwnerError> {
    let pg_wal = instance.data_directory().join("pg_wal");
    as_owner::run(instance, move || give_back(&pg_wal), deadline)
}

/// Whether it is time to retry after a failure.
#[must_use]
pub fn archiving_is_due(instance: &Instance) -> bool {
    let failed = fs::metadata(instance.data_directory().join("pg_wal").join(ASIDE).join(FAILURE));
    let written = failed.and_then(|file| file.modified());
    // A clock that was set back makes it due.
    written.ok().and_then(|written| written.elapsed().ok()).is_none_or(|age| age >= PAUSE)
}

/// Archives the files that are set aside, one by one, as long as this is a standby that needs no rejoin. Runs in its
/// own process.
pub(in crate::instance) fn archive_unarchived(instance: &Instance) -> io::Result<()> {
    let pg_wal = instance.data_directory().join("pg_wal");
    let aside = pg_wal.join(ASIDE);
    let is_standby = || signal_file::has_standby_signal(instance) && !marker_path(instance.data_directory()).exists();
    let archive_all = || {
        drop_shared(&pg_wal).map_err(|e| e.to_string())?;
        release_archived(&pg_wal).map_err(|e| e.to_string())?;
        let mut names = names(&aside).map_err(|e| e.to_string())?;
        if names.is_empty() {
            return Ok(());
        }
        let (command, mut failures) = (archive_command(instance)?, Vec::new());
        // An archive that refuses some files may accept others, so those with the fewest failures come first.
        names.sort_by_cached_key(|name| fs::metadata(status(&aside, name, "ready")).map_or(0, |status| status.len()));
        for name in names.iter().take_while(|_| is_standby()) {
            if let Err(why) = archive(instance, &command, &pg_wal, name) {
                let _ = count_failure(&status(&aside, name, "ready"));
                failures.push(why);
            }
            if failures.len() >= ATTEMPTS {
                break;
            }
        }
        failures.into_iter().next().map_or(Ok(()), Err)
    };
    if let Err(why) = archive_all() {
        return note_failure(&aside, &why);
    }
    if remove_empty(&aside) {
        log::info!("the WAL from before this instance became a standby is in the archive now");
    }
    Ok(())
}

fn archive(instance: &Instance, command: &str, pg_wal: &Path, name: &str) -> Result<(), String> {
    let owner = instance.owner().map_err(|e| e.to_string())?;
    let command = archive_command_for(command, &format!("pg_wal/{ASIDE}/{name}"), name);
    let failure = match as_server_would(instance, &owner, &command, LONGEST).run_leaving_children(Deadline::after(DAY))
    {
        Ok(_) => None,
        Err(ProgramError::Failed { status, message, .. }) => {
            Some(format!("archive_command fails with {name} ({status}): {message}"))
        }
        Err(error) => Some(format!("archive_command fails with {name}: {error}")),
    };
    if let Some(failure) = failure {
        let size = fs::metadata(pg_wal.join(ASIDE).join(name)).map_err(|e| format!("{name}: {e}"))?.len();
        match look_up(instance, name, size, Deadline::after(PAUSE)) {
            Found::Whole => {}
            Found::Incomplete => return Err(format!("{failure}; the archive's copy is incomplete: remove that")),
            Found::Nothing | Found::NoAnswer => return Err(failure),
        }
    }
    release(pg_wal, name).map_err(|e| format!("{name} is archived, and cannot be moved: {e}"))
}

/// Releases the files that a later primary has archived in this one's place.
fn release_archived(pg_wal: &Path) -> io::Result<()> {
    let Some(extent) = archive_status::read_extent(pg_wal)? else { return Ok(()) };
    for name in names(&pg_wal.join(ASIDE))? {
        let size = fs::metadata(pg_wal.join(ASIDE).join(&name))?.len();
        if archive_status::parse(&name, size).is_some_and(|file| extent.has(file)) {
            release(pg_wal, &name)?;
        }
    }
    Ok(())
}

/// Sets a copy of a running standby's segment aside, to be archived like a former primary's.
pub(crate) fn copy_aside(wal: &Wal<'_>, file: WalFile, deadline: Deadline) -> Result<(), AsOwnerError> {
    let work = move |files: &Files| {
        let (name, aside) = (files.name(file), files.pg_wal.join(ASIDE));
        let copy = files.pg_wal.join("pgbaton-copy");
        fs::copy(files.pg_wal.join(&name), &copy)?;
        // The server renames a segment before it writes other WAL into it.
        if !files.has(file) {
            return remove_file(&copy);
        }
        fs::File::open(&copy)?.sync_all()?;
        create_directories(&aside.join(STATUS))?;
        fs::rename(&copy, aside.join(&name))?;
        make_status(&aside, &name)
    };
    wal.run(work, deadline)
}

fn archive_command(instance: &Instance) -> Result<String, String> {
    let by_library = data_directory::major_version(instance).is_some_and(|major| major >= 15);
    let names: &[_] = if by_library { &["archive_command", "archive_library"] } else { &["archive_command"] };
    let settings = settings::read(instance, names, Deadline::after(PAUSE)).map_err(|e| e.to_string())?;
    let get = |name: &str| settings.get(name).filter(|value| !value.is_empty());
    match (get("archive_library"), get("archive_command")) {
        (None, Some(command)) => Ok(command.clone()),
        _ => Err("there is no archive_command; it is archived when this instance is the primary again".to_owned()),
    }
}

/// Counts failures by the length of the status file, whose contents nobody reads.
fn count_failure(status: &Path) -> io::Result<()> {
    OpenOptions::new().append(true).open(status)?.write_all(b"-")
}

/// Records every failure, but logs it only when the reason changes.
fn note_failure(aside: &Path, why: &str) -> io::Result<()> {
    let file = aside.join(FAILURE);
    if read_small(&file).ok().as_deref() != Some(why) {
        log::warn!(
            "WAL from before this instance became a standby is not archived yet, and is kept in {}: {why}",
            aside.display()
        );
    }
    replace(&file, &aside.join("failure.new"), mode_for(&file), why.as_bytes())
}

/// Whether this names a segment or a history file. A restore needs nothing else from the archive.
fn is_wal(name: &str) -> bool {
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

/// The files that a primary's archiver would archive. Placeholder history files are handled elsewhere.
pub(in crate::instance) fn ready(pg_wal: &Path) -> io::Result<Vec<String>> {
    let mut found = Vec::new();
    for entry in fs::read_dir(pg_wal.join(STATUS))? {
        let name = entry?.file_name().into_string().unwrap_or_default();
        if let Some(name) = name.strip_suffix(".ready").filter(|name| is_wal(name)) {
            if !name.ends_with(".history") || !is_placeholder(&pg_wal.join(name)) {
                found.push(name.to_owned());
            }
        }
    }
    Ok(found)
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

fn status(pg_wal: &Path, name: &str, what: &str) -> PathBuf {
    pg_wal.join(STATUS).join(format!("{name}.{what}"))
}

pub(in crate::instance) fn make_status(pg_wal: &Path, name: &str) -> io::Result<()> {
    make(&status(pg_wal, name, "ready"))
}

/// Marks a file as archived.
pub(in crate::instance) fn mark_done(pg_wal: &Path, name: &str) -> io::Result<()> {
    make(&status(pg_wal, name, "done"))
}

fn make(status: &Path) -> io::Result<()> {
    match create_new(status) {
        Err(error) if error.kind() != ErrorKind::AlreadyExists => Err(error),
        _ => Ok(()),
    }
}

/// Each file's hard link is synced before the original becomes a symbolic link. A run that is killed at any point can
/// be resumed.
fn set_aside(pg_wal: &Path) -> io::Result<usize> {
    let (names, aside) = (ready(pg_wal)?, pg_wal.join(ASIDE));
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
                remove_file(&status(pg_wal, &name, "ready"))?;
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
        fs::rename(status(pg_wal, name, "ready"), status(pg_wal, name, "done"))?;
    }
    Ok(kept.len())
}

/// Drops the hard links of segments that are still files in `pg_wal`. Setting them aside failed halfway, and the server
/// may have recycled them since. History files are never recycled.
fn drop_shared(pg_wal: &Path) -> io::Result<()> {
    let mut dropped = 0;
    let files = fs::read_dir(pg_wal)?.filter_map(|entry| entry.ok()?.metadata().ok());
    let in_use: BTreeSet<_> = files.filter(Metadata::is_file).map(|file| file.ino()).collect();
    let aside = pg_wal.join(ASIDE);
    for name in names(&aside)?.iter().filter(|name| !name.ends_with(".history")) {
        if fs::symlink_metadata(aside.join(name)).is_ok_and(|file| in_use.contains(&file.ino())) {
            remove_file(&status(&aside, name, "ready"))?;
            remove_file(&aside.join(name))?;
            dropped += 1;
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
pub(in crate::instance) fn give_back(pg_wal: &Path) -> io::Result<()> {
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
    ready(pg_wal)?.iter().try_for_each(|name| fs::rename(status(pg_wal, name, "ready"), status(pg_wal, name, "done")))
}

/// Removes the directory and returns whether it is gone. Files that another process is setting aside stay.
fn remove_empty(aside: &Path) -> bool {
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
fn release(pg_wal: &Path, name: &str) -> io::Result<()> {
    let (here, there) = (pg_wal.join(ASIDE).join(name), pg_wal.join(name));
    if fs::symlink_metadata(&there).is_ok() {
        fs::rename(&here, &there)?;
    }
    // If both names are links to one file, rename(2) keeps both.
    remove_file(&here)?;
    remove_file(&status(&pg_wal.join(ASIDE), name, "ready"))
}

#[cfg(test)]
mod tests {
    use super::*;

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
