//! Keeping the instance's own WAL aside: before its crash recovery, which may recycle it, and completely before the
//! rewind.
//!
//! A copy keeps the original's modification time, which shows what a recovery has written since. Hard links would not
//! do: a recovery writes into existing segments, and `pg_rewind` into all those that the source also has.

use std::collections::BTreeSet;
use std::fs::{self, File, OpenOptions};
use std::io;
use std::ops::Range;
use std::os::unix::fs::{DirBuilderExt, MetadataExt, OpenOptionsExt};
use std::path::{Path, PathBuf};

use super::shape;
use crate::instance::archive::unarchived;
use crate::instance::directories::keep_aside::{add_own_files, remove_own_files};
use crate::instance::directories::kept::UNARCHIVED;
use crate::instance::directories::{own_files, tree};
use crate::instance::files::io::{beside, in_place_of, sync_directory, sync_parent};
use crate::instance::files::volume::require_space_beside;
use crate::instance::wal::segments::{is_written, parse_segment_name};
use crate::types::{History, Lsn, Timeline};

/// What the recovery has overwritten is kept below this name.
const BEFORE_RECOVERY: &str = "before-recovery";

/// The directory for WAL that was in common with the first source, but not with a later one.
pub(super) const EARLIER: &str = "earlier";

/// The temporary name of the kept directory; it gets its final name only when it is complete.
pub(super) fn unfinished(data: &Path) -> PathBuf {
    beside(data, ".kept.unfinished")
}

/// Removes the unfinished kept directory that a killed attempt may have left.
pub(super) fn begin(data: &Path) -> Result<(), String> {
    match tree::remove(&unfinished(data)) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => {
            Err(format!("cannot remove {}: {error}", unfinished(data).display()))
        }
        _ => Ok(()),
    }
}

/// Copies the written segments from this number on, unless they are kept already as they are. All of it is on disk when
/// this returns.
pub(in crate::instance) fn save(data: &Path, first: u64, segment_size: u64) -> Result<(), String> {
    let kept = unfinished(data);
    let wanted = wanted(data, first, segment_size).map_err(|e| format!("cannot list the WAL: {e}"))?;
    let new: Vec<_> = wanted.into_iter().filter(|name| !is_same(data, &kept, name)).collect();
    let size = new.iter().filter_map(|name| fs::metadata(data.join("pg_wal").join(name)).ok()).map(|file| file.len());
    require_space_beside(data, size.sum())?;
    let copied = new.iter().try_for_each(|name| save_one(data, &kept, name)).and_then(|()| sync_all(&kept));
    copied.map_err(|e| format!("cannot save the WAL in {}: {e}", kept.display()))
}

/// Adds the segments with these numbers to a kept directory that lacks them. All of it is on disk when this returns.
pub(super) fn save_earlier(data: &Path, kept: &Path, numbers: Range<u64>, segment_size: u64) -> Result<(), String> {
    let mut new = wanted(data, numbers.start, segment_size).map_err(|e| format!("cannot list the WAL: {e}"))?;
    new.retain(|name| parse_segment_name(name, segment_size).is_some_and(|(_, number)| numbers.contains(&number)));
    new.retain(|name| !["pg_wal", EARLIER].iter().any(|place| kept.join(place).join(name).exists()));
    require_space_beside(data, new.iter().map(|_| segment_size).sum())?;
    let copied = new.iter().try_for_each(|name| copy(&data.join("pg_wal").join(name), &kept.join(EARLIER).join(name)));
    copied.and_then(|()| sync_all(kept)).map_err(|e| format!("cannot save the WAL in {}: {e}", kept.display()))
}

/// Adds the remaining files to the kept directory, and gives it its final name.
pub(in crate::instance) fn finish(data: &Path, name: &Path, list: &str) -> Result<(), String> {
    let kept = unfinished(data);
    add_own_files(data, &kept, list)?;
    let add = || -> io::Result<()> {
        copy(&data.join("global/pg_control"), &kept.join("pg_control"))?;
        shape::write(data, &kept)?;
        sync_all(&kept)?;
        fs::rename(&kept, name)?;
        sync_parent(name)
    };
    add().map_err(|e| format!("cannot save the WAL in {}: {e}", name.display()))
}

/// Undoes [`finish`]: the next attempt needs the same WAL, and each attempt would otherwise displace an older kept
/// directory.
pub(super) fn reopen(data: &Path, name: &Path) -> io::Result<()> {
    let kept = unfinished(data);
    fs::rename(name, &kept)?;
    sync_parent(&kept)?;
    remove_own_files(&kept)
}

/// Restores the kept segments from before the fork, which are common WAL, that the source no longer had.
pub(super) fn fill_in(kept: &Path, data: &Path, before: u64, segment_size: u64) -> io::Result<()> {
    let there = numbers(&data.join("pg_wal"), segment_size)?;
    for name in names(&kept.join("pg_wal"))? {
        let number = parse_segment_name(&name, segment_size).map(|(_, number)| number);
        if number.is_some_and(|number| number < before && !there.contains(&number)) {
            copy(&kept.join("pg_wal").join(&name), &data.join("pg_wal").join(&name))?;
            // Without a status file a primary would archive it again, which not every archive command accepts.
            if !kept.join(UNARCHIVED).join(&name).exists() {
                unarchived::mark_done(&data.join("pg_wal"), &name)?;
            }
        }
    }
    sync_directory(&data.join("pg_wal"))
}

/// Removes the segments that only this instance wrote; newer versions of `pg_rewind` leave those that they have read. A
/// recovery that does not find the source's segment would use them instead.
pub(super) fn remove_diverged(data: &Path, own: &History, fork: Lsn, segment_size: u64) -> io::Result<()> {
    let (wal, size) = (data.join("pg_wal"), segment_size.max(1));
    for name in names(&wal)? {
        let found = parse_segment_name(&name, size);
        if found.is_some_and(|(timeline, number)| number >= fork.segment_at(size) && own.goes_beyond(timeline, fork)) {
            fs::remove_file(wal.join(name))?;
        }
    }
    sync_directory(&wal)
}

/// Keeps the common WAL that is not archived yet, all or nothing. Segments that are already kept for the rewind are
/// hard-linked from there, and older ones from `pg_wal` where possible.
pub(super) fn keep_unarchived(
    data: &Path,
    kept: &Path,
    (before, common): (u64, Timeline),
    segment_size: u64,
) -> Result<(), String> {
    let (place, unfinished) = (kept.join(UNARCHIVED), kept.join("unarchived.new"));
    if place.exists() {
        return Ok(());
    }
    let failed = |e: String| format!("cannot keep the unarchived WAL in {}: {e}", kept.display());
    let wal = data.join("pg_wal");
    let is_common = |name: &String| match name.strip_suffix(".history") {
        Some(number) => u32::from_str_radix(number, 16).is_ok_and(|number| number <= common.0),
        None => parse_segment_name(name, segment_size).is_some_and(|(_, number)| number < before),
    };
    unarchived::mark(&wal, segment_size).map_err(|e| failed(e.to_string()))?;
    let names = unarchived::ready(&wal).map_err(|e| failed(e.to_string()))?.into_iter().filter(is_common);
    // A status file may outlive its segment.
    let names = names.filter(|name| wal.join(name).exists());
    let (young, old): (Vec<_>, Vec<_>) =
        names.map(PathBuf::from).partition(|name| kept.join("pg_wal").join(name).exists());
    let in_data: Vec<_> = old.iter().map(|name| Path::new("pg_wal").join(name)).collect();
    require_space_beside(data, own_files::size(data, &in_data))?;
    own_files::bring(&young, &kept.join("pg_wal"), &unfinished).map_err(failed)?;
    own_files::bring(&old, &wal, &unfinished).map_err(failed)?;
    fs::rename(unfinished, place).map_err(|e| failed(e.to_string()))
}

/// Removes the hard-linked unarchived segments from `pg_wal`: a rewind would write through the link, and needs none of
/// them.
pub(super) fn clear_unarchived(kept: &Path, data: &Path) -> io::Result<()> {
    for name in names(&kept.join(UNARCHIVED)).unwrap_or_default() {
        let here = data.join("pg_wal").join(name);
        if fs::metadata(&here).is_ok_and(|found| found.nlink() > 1) {
            fs::remove_file(here)?;
        }
    }
    Ok(())
}

/// Gives the unarchived WAL back to the rewound instance, to be archived.
pub(super) fn return_unarchived(kept: &Path, data: &Path) -> Result<(), String> {
    let (place, wal) = (kept.join(UNARCHIVED), data.join("pg_wal"));
    let names = names(&place).unwrap_or_default();
    let missing: Vec<_> = names.iter().filter(|name| !wal.join(name).exists()).map(PathBuf::from).collect();
    own_files::bring(&missing, &place, &wal)?;
    let made = names.iter().try_for_each(|name| unarchived::make_status(&wal, name));
    made.and_then(|()| if place.exists() { fs::remove_dir_all(place) } else { Ok(()) }).map_err(|e| e.to_string())
}

/// Removes the preallocated segments after the last one: a busy primary has as many as it writes between two
/// checkpoints.
pub(super) fn remove_made_in_advance(data: &Path, last: u64, segment_size: u64) -> io::Result<()> {
    let wal = data.join("pg_wal");
    for name in names(&wal)? {
        let number = parse_segment_name(&name, segment_size).map(|(_, number)| number);
        if number.is_some_and(|number| number > last && !is_written(&wal.join(&name), number, segment_size)) {
            fs::remove_file(wal.join(name))?;
        }
    }
    Ok(())
}

/// Renames the truncated segments that a failed or killed `restore_command` has left: `pg_rewind` does not fetch a file
/// that exists.
pub(super) fn rename_short(wal: &Path, segment_size: u64) -> io::Result<()> {
    for name in names(wal)? {
        let path = wal.join(&name);
        let is_short = || fs::metadata(&path).is_ok_and(|file| file.len() < segment_size);
        if parse_segment_name(&name, segment_size).is_some() && is_short() {
            fs::rename(&path, beside(&path, ".in-part"))?;
        }
    }
    Ok(())
}

/// The numbers of the written segments in a directory.
pub(super) fn numbers(wal: &Path, segment_size: u64) -> io::Result<BTreeSet<u64>> {
    let written = |name: String| {
        let (_, number) = parse_segment_name(&name, segment_size)?;
        is_written(&wal.join(name), number, segment_size).then_some(number)
    };
    Ok(names(wal)?.into_iter().filter_map(written).collect())
}

fn wanted(data: &Path, first: u64, segment_size: u64) -> io::Result<Vec<String>> {
    let wal = data.join("pg_wal");
    let is_wanted = |name: &String| match parse_segment_name(name, segment_size) {
        Some((_, number)) => number >= first && is_written(&wal.join(name), number, segment_size),
        None => name.ends_with(".history"),
    };
    Ok(names(&wal)?.into_iter().filter(is_wanted).collect())
}

fn names(directory: &Path) -> io::Result<Vec<String>> {
    let mut names = BTreeSet::new();
    for entry in fs::read_dir(directory)? {
        names.extend(entry?.file_name().into_string());
    }
    Ok(names.into_iter().collect())
}

fn is_same(data: &Path, kept: &Path, name: &str) -> bool {
    let seen = |directory: &Path| {
        let file = fs::metadata(directory.join("pg_wal").join(name)).ok()?;
        Some((file.len(), file.modified().ok()?))
    };
    seen(data).is_some() && seen(data) == seen(kept)
}

/// Copies one segment. A copy from before the recovery is retained: the recovery used only the beginning of a damaged
/// segment.
fn save_one(data: &Path, kept: &Path, name: &str) -> io::Result<()> {
    let (present, before) = (kept.join("pg_wal").join(name), kept.join(BEFORE_RECOVERY));
    if present.exists() && !before.join(name).exists() {
        make_directory(&before)?;
        fs::rename(&present, before.join(name))?;
    }
    copy(&data.join("pg_wal").join(name), &present)
}

/// Copies a file under a temporary name, syncs it and renames it.
fn copy(from: &Path, to: &Path) -> io::Result<()> {
    if let Some(parent) = to.parent() {
        make_directory(parent)?;
    }
    in_place_of(to, |temporary| {
        let mut target = OpenOptions::new().write(true).create_new(true).mode(0o600).open(temporary)?;
        let mut source = File::open(from)?;
        let modified = source.metadata()?.modified()?;
        io::copy(&mut source, &mut target)?;
        target.set_modified(modified)?;
        target.sync_all()
    })
}

fn make_directory(path: &Path) -> io::Result<()> {
    fs::DirBuilder::new().recursive(true).mode(0o700).create(path)
}

fn sync_all(kept: &Path) -> io::Result<()> {
    make_directory(&kept.join("pg_wal"))?;
    for directory in ["pg_wal", BEFORE_RECOVERY, EARLIER, ""] {
        match File::open(kept.join(directory)) {
            Ok(directory) => directory.sync_all()?,
            Err(error) if error.kind() == io::ErrorKind::NotFound => {}
            Err(error) => return Err(error),
        }
    }
    sync_parent(kept)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::instance::directories::keep_aside::{restore_own_files, restore_wal};

    const SIZE: u64 = 16 << 20;

    fn name(number: u64) -> String {
        format!("{:08X}{:08X}{number:08X}", 1, 0)
    }

    /// A segment that was written for this number, whatever its name is.
    fn segment(number: u64, text: &str) -> Vec<u8> {
        [&[0; 8], &(number * SIZE).to_ne_bytes()[..], text.as_bytes()].concat()
    }

    fn scene() -> (tempfile::TempDir, PathBuf) {
        let home = tempfile::tempdir().unwrap();
        let data = home.path().join("main");
        for directory in ["pg_wal/archive_status", "global", "base/5"] {
            fs::create_dir_all(data.join(directory)).unwrap();
        }
        for number in 1..=5 {
            fs::write(data.join("pg_wal").join(name(number)), segment(number, "old")).unwrap();
        }
        // Recycled, and preallocated.
        fs::write(data.join("pg_wal").join(name(6)), segment(1, "recycled")).unwrap();
        fs::write(data.join("pg_wal").join(name(7)), [0; 100]).unwrap();
        for (file, text) in [("pg_wal/00000002.history", "h"), ("global/pg_control", "c"), ("pg_hba.conf", "own")] {
            fs::write(data.join(file), text).unwrap();
        }
        (home, data)
    }

    #[test]
    fn what_is_kept_before_and_after_the_recovery_can_be_put_back() {
        let (home, data) = scene();
        begin(&data).unwrap();
        save(&data, 4, SIZE).unwrap();
        let wal = unfinished(&data).join("pg_wal");
        assert_eq!(names(&wal).unwrap(), [name(4), name(5), "00000002.history".to_owned()]);
        // The recovery writes at the end; a rewind needs what is before its beginning, too.
        fs::write(data.join("pg_wal").join(name(5)), segment(5, "recovered")).unwrap();
        save(&data, 3, SIZE).unwrap();
        let kept = home.path().join("main.kept-1");
        finish(&data, &kept, "list").unwrap();
        assert_eq!(fs::read(kept.join(BEFORE_RECOVERY).join(name(5))).unwrap(), segment(5, "old"));
        assert!(kept.join("pg_wal").join(name(3)).exists() && !kept.join("pg_wal").join(name(2)).exists());
        for file in [format!("pg_wal/{}", name(5)), "global/pg_control".to_owned(), "pg_hba.conf".to_owned()] {
            fs::write(data.join(file), "overwritten").unwrap();
        }
        restore_wal(&kept, &data).unwrap();
        restore_own_files(&kept, &data).unwrap();
        assert_eq!(fs::read(data.join("pg_wal").join(name(5))).unwrap(), segment(5, "recovered"));
        for (file, text) in [("global/pg_control", "c"), ("pg_hba.conf", "own")] {
            assert_eq!(fs::read_to_string(data.join(file)).unwrap(), text);
        }
        assert!(!unfinished(&data).exists());
    }

    #[test]
    fn what_an_attempt_that_was_killed_has_kept_is_begun_anew() {
        let (_home, data) = scene();
        save(&data, 1, SIZE).unwrap();
        begin(&data).unwrap();
        begin(&data).unwrap();
        save(&data, 5, SIZE).unwrap();
        assert!(!unfinished(&data).join("pg_wal").join(name(1)).exists());
    }

    #[test]
    fn only_common_segments_that_are_missing_are_filled_in() {
        let (home, data) = scene();
        save(&data, 2, SIZE).unwrap();
        let kept = home.path().join("main.kept-1");
        finish(&data, &kept, "list").unwrap();
        for number in 2..=5 {
            fs::remove_file(data.join("pg_wal").join(name(number))).unwrap();
        }
        fs::write(data.join("pg_wal").join(name(3)), segment(3, "source's")).unwrap();
        fill_in(&kept, &data, 5, SIZE).unwrap();
        assert_eq!(numbers(&data.join("pg_wal"), SIZE).unwrap(), [1, 2, 3, 4].into());
        assert_eq!(fs::read(data.join("pg_wal").join(name(3))).unwrap(), segment(3, "source's"));
    }
}
