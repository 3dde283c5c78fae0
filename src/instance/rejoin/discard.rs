//! Emptying the data directory, its `pg_wal` and its tablespaces in place, by the rules of
//! [`crate::policy::rejoin::discard`]. Nothing is renamed, so each may be a mount point.
//!
//! The node's own files go to `<datadir>.own-files-<time>` first. The marker has that as the kept directory, and says
//! that the data directory was empty. To an earlier release this is a clone whose way somebody has blocked, and which
//! has nothing to put back.

use std::fs;
use std::io::{self, ErrorKind};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use nix::unistd::AccessFlags;

use super::abandon::keep_from_start;
use super::marker::{Marker, OWN_FILES, Phase};
use crate::instance::LOST_AND_FOUND;
use crate::instance::archive::unarchived;
use crate::instance::directories::obstacles::{foreign_in_wal, is_cache, shown, takes_no_files};
use crate::instance::directories::outside::Places;
use crate::instance::directories::paths::{access, entries, is_there, names, resolve};
use crate::instance::directories::staging::Staging;
use crate::instance::directories::tablespaces::version_prefix;
use crate::instance::directories::{own_files, tree};
use crate::instance::files::io::{beside, remove_file, sync_directory, sync_parent};
use crate::instance::files::layout::{VERSION, identity};
use crate::instance::files::volume::{RESERVE, free_space};
use crate::policy::rejoin::discard::{Remains, Removal, removal};
use crate::policy::rejoin::plan::Plan;
use crate::policy::rejoin::reported_wal::ReportedWal;
use crate::policy::rejoin::shown::kind_of_work;
use crate::sys::{has_mount_point, now};
use crate::types::{Moment, size};

/// The external directories, and last the data directory.
fn places(data: &Path, outside: &Places) -> Staging {
    Staging::new("", outside, &resolve(data))
}

/// Refuses directories that cannot be emptied, or that hold what is neither this instance's nor can be saved.
pub(super) fn refuse_what_cannot_go(data: &Path, outside: &Places) -> Result<(), String> {
    let all = places(data, outside).places;
    for (at, place) in all.iter().enumerate() {
        if let Some((_, other)) = all.iter().enumerate().find(|(index, other)| *index != at && place.starts_with(other))
        {
            return Err(format!("{} overlaps {}; move it elsewhere", shown(place), shown(other)));
        }
        if access(place, AccessFlags::W_OK | AccessFlags::X_OK).is_err() {
            return Err(format!("the system user may not write in {}; allow that", shown(place)));
        }
        if has_mount_point(place)
            && let Some(inner) = entries(place).iter().find(|entry| has_mount_point(entry))
        {
            return Err(format!("{} is or has a mount point; mount that elsewhere, and link to it", shown(inner)));
        }
    }
    if let Some(foreign) = foreign_entry(data, outside) {
        return Err(format!("{} does not belong to this instance; move it away", shown(&foreign)));
    }
    let is_out_of_reach =
        |path: &PathBuf| own_files::is_unreadable(path) || (takes_no_files(path) && !entries(path).is_empty());
    match own_files::list(data)?.iter().map(|name| data.join(name)).find(is_out_of_reach) {
        Some(path) => {
            Err(format!("the system user cannot save and remove {}; chown it, or move it away", shown(&path)))
        }
        None => Ok(()),
    }
}

/// Adds the way out to a refusal to keep the old data, if that could be discarded.
pub(super) fn with_advice(why: String, data: &Path, marker: &Marker) -> String {
    if marker.kept.is_none() || refuse_what_cannot_go(data, &marker.outside).is_err() {
        return why;
    }
    let wal = ReportedWal::of(kind_of_work(&Plan::from(marker).work));
    format!("{why}; or {}", wal.advice_to_discard(&marker.node))
}

fn foreign_entry(data: &Path, outside: &Places) -> Option<PathBuf> {
    let own = version_prefix(data);
    for space in outside.0.iter().filter(|outside| outside.tablespace().is_some()) {
        if let Some(name) = names(&space.place).iter().find(|name| !name.starts_with(&own) && *name != LOST_AND_FOUND) {
            return Some(space.place.join(name));
        }
    }
    // A linked pg_wal may be the top of a volume that also holds a dump.
    let files = entries(&data.join("pg_wal")).into_iter().filter(|path| path.is_file() && !is_of_wal(path));
    foreign_in_wal(data).chain(files).find(|path| !is_cache(path) && !path.ends_with(LOST_AND_FOUND))
}

/// Whether PostgreSQL gives such a name to a file in `pg_wal`. Most begin with a timeline ID.
fn is_of_wal(path: &Path) -> bool {
    let name = path.file_name().unwrap_or_default().to_string_lossy();
    let stem = name.split('.').next().unwrap_or_default();
    let has_timeline = [8, 24].contains(&stem.len()) && stem.bytes().all(|byte| byte.is_ascii_hexdigit());
    has_timeline || ["xlogtemp", "RECOVERYXLOG", "RECOVERYHISTORY"].contains(&stem)
}

/// Refuses a copy that would not fit even without the old data. `needs` has the bytes of each place.
pub(super) fn require_space(data: &Path, needs: &[(PathBuf, u64)]) -> Result<(), String> {
    let own = own_files::list(data)?;
    let of_own: u64 = own.iter().filter_map(|name| fs::symlink_metadata(data.join(name)).ok()).map(|it| it.len()).sum();
    let volume = |place: &Path| fs::metadata(place).map(|found| found.dev()).ok();
    for (place, _) in needs {
        let (mut free, mut needed) = (free_space(place)?, RESERVE);
        for (sharing, bytes) in needs.iter().filter(|(other, _)| volume(other) == volume(place)) {
            needed += bytes + if sharing == data { of_own } else { 0 };
            free += freed_by(sharing);
        }
        if free < needed {
            let (place, free, needed) = (place.display(), size(free), size(needed));
            return Err(format!("{place} would have {free} free without the old data, and needs {needed}; enlarge it"));
        }
    }
    let parent = data.parent().unwrap_or(data);
    let (free, needed) = (free_space(parent)?, own_files::size(data, &own));
    if free < needed {
        let (parent, free, needed) = (parent.display(), size(free), size(needed));
        return Err(format!("{parent} has {free} free, and the node's own files need {needed}; remove logs and dumps"));
    }
    Ok(())
}

/// A file that has a second name, as after `pg_upgrade --link`, gives no space back.
fn freed_by(directory: &Path) -> u64 {
    let mut bytes = 0;
    for entry in fs::read_dir(directory).into_iter().flatten().flatten() {
        match entry.metadata() {
            Ok(found) if found.is_dir() => bytes += freed_by(&entry.path()),
            Ok(found) if found.nlink() == 1 => bytes += found.len(),
            Ok(_) | Err(_) => {}
        }
    }
    bytes
}

/// Saves the node's own files, and records that the old data is given up. Until that is written, the instance is whole.
pub(super) fn give_up(data: &Path, outside: Places, marker: &mut Marker) -> Result<(), String> {
    let places = places(data, &outside);
    for place in &places.places {
        remove_lost_and_found(place)?;
    }
    let saved = save_own_files(data)?;
    if marker.touched {
        // `abandon` takes a directory with this file for complete, once a clone has made way.
        keep_from_start(data).map_err(|e| format!("cannot prevent {} from being started: {e}", data.display()))?;
    }
    log::warn!("discarding the old data in {} on request", data.display());
    let left = unarchived::count(&data.join("pg_wal"));
    if left > 0 {
        log::warn!(
            "{left} WAL files in its pg_wal are not archived; take a base backup, since the archive may have a gap"
        );
    }
    (marker.phase, marker.kept, marker.outside) = (Phase::Kept, Some(saved), outside);
    (marker.was_empty, marker.apart, marker.staging) = (true, false, String::new());
    // Without a value, the agent would fill in the identity of whatever it finds there later.
    (marker.planned_for, marker.filled) = (Some(identity(data).unwrap_or_default()), places.claims());
    marker.save(data)
}

/// A copy cannot be made beside it. Whether root's directory is empty shows only by removing it.
fn remove_lost_and_found(place: &Path) -> Result<(), String> {
    let path = place.join(LOST_AND_FOUND);
    match fs::remove_dir(&path) {
        Err(error) if error.kind() != ErrorKind::NotFound => {
            Err(format!("cannot remove {}: {error}; move it away", path.display()))
        }
        Ok(()) | Err(_) => Ok(()),
    }
}

fn save_own_files(data: &Path) -> Result<PathBuf, String> {
    let saved = beside(data, &format!("{OWN_FILES}{}", Moment::from(now()).compact()));
    if is_there(&saved) {
        return Err(format!("{} exists already; try again", saved.display()));
    }
    let brought = own_files::bring(&own_files::list(data)?, data, &saved);
    if let Err(why) = brought.and_then(|()| sync_parent(&saved).map_err(|e| e.to_string())) {
        let _ = tree::remove(&saved);
        return Err(format!("cannot save the node's own files: {why}"));
    }
    Ok(saved)
}

/// Whether the old data is given up, and may not all be gone. A clone names its staging directories right after that.
pub(super) fn is_unfinished(data: &Path, marker: &Marker) -> bool {
    marker.phase == Phase::Kept && marker.staging.is_empty() && marker.own_files_of_discarded(data).is_some()
}

/// Removes what is left of the old data.
pub(super) fn finish(data: &Path, marker: &Marker) -> Result<(), String> {
    let found = identity(data);
    let remains = Remains {
        are_same_places: places(data, &marker.outside).claims() == marker.filled,
        given_up: marker.planned_for.as_deref(),
        found: found.as_deref(),
        has_version: is_there(&data.join(VERSION)),
    };
    let (place, abandon) = (data.display(), format!("'pgbaton abandon {}'", data.display()));
    match removal(remains) {
        Removal::GoOn => empty(data, &marker.outside),
        Removal::OtherPlace => Err(format!(
            "{place}, its pg_wal or a tablespace is not the directory that was given up; mount its volume, or run \
             {abandon}"
        )),
        Removal::OtherInstance => {
            Err(format!("another database is in {place} now, and is left as it is; to have it started, run {abandon}"))
        }
    }
}

fn empty(data: &Path, outside: &Places) -> Result<(), String> {
    let failed = |path: &Path, error: io::Error| format!("cannot remove {}: {error}; remove it by hand", shown(path));
    // No server starts without this file, so what is half removed passes for whole nowhere.
    let version = data.join(VERSION);
    remove_file(&version).and_then(|()| sync_directory(data)).map_err(|e| failed(&version, e))?;
    let global = data.join("global");
    if is_there(&global) {
        tree::remove(&global).and_then(|()| sync_directory(data)).map_err(|e| failed(&global, e))?;
    }
    for place in places(data, outside).places {
        for entry in entries(&place) {
            tree::remove(&entry).map_err(|e| failed(&entry, e))?;
        }
        sync_directory(&place).map_err(|e| format!("cannot sync {}: {e}", place.display()))?;
    }
    Ok(())
}

/// Removes the saved files, once the copy has them and is in place.
pub(super) fn forget_own_files(data: &Path, marker: &mut Marker) {
    let Some(saved) = marker.own_files_of_discarded(data).map(Path::to_owned) else { return };
    marker.kept = None;
    // The marker first: a next attempt would read the configuration from what is half removed.
    if let Err(error) = marker.write(data).and_then(|()| tree::remove(&saved)) {
        log::warn!("cannot remove {}, which is no longer needed: {error}", saved.display());
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::instance::directories::outside;

    use crate::policy::rejoin::plan::{Allowance, Plan, Primary, Work};
    use crate::policy::rejoin::standing::Trouble;
    use crate::types::Timeline;

    /// An instance with linked WAL, which is given up and still whole.
    fn given_up(root: &Path) -> (PathBuf, Marker) {
        let data = root.join("main");
        let segment = "wal/000000010000000000000001";
        for file in ["main/PG_VERSION", "main/global/pg_control", "main/base/5/1259", "main/server.key", segment] {
            fs::create_dir_all(root.join(file).parent().unwrap()).unwrap();
            fs::write(root.join(file), "15").unwrap();
        }
        std::os::unix::fs::symlink(root.join("wal"), data.join("pg_wal")).unwrap();
        let primary = Primary::of(&"7 srv2 1@0/0".parse().unwrap(), None);
        let allowance = Allowance { may_clone: false, keep: 3 };
        let mut marker = Marker::from(&Plan::new(
            Work::clone_for(&Trouble::Wrote(Timeline(1)), primary),
            String::new(),
            "srv3".to_owned(),
            allowance,
        ));
        let outside = outside::find(&data).unwrap();
        fs::write(root.join("wal/shop.dump"), "").unwrap();
        assert!(refuse_what_cannot_go(&data, &outside).unwrap_err().contains("shop.dump does not belong"));
        fs::remove_file(root.join("wal/shop.dump")).unwrap();
        refuse_what_cannot_go(&data, &outside).unwrap();
        give_up(&data, outside, &mut marker).unwrap();
        // As the agent hands it on to the next attempt.
        let plan = Plan::from(&Marker::read(&data).unwrap().unwrap());
        assert!(!plan.work.is_untouched() && !plan.work.expects_empty_directory());
        (data, Marker::from(&plan))
    }

    #[test]
    fn a_later_attempt_removes_all_but_the_nodes_own_files() {
        let root = tempfile::tempdir().unwrap();
        let (data, marker) = given_up(root.path());
        assert!(is_unfinished(&data, &marker));
        for _ in 0..2 {
            finish(&data, &marker).unwrap();
        }
        assert!(names(&data).is_empty() && names(&root.path().join("wal")).is_empty());
        assert_eq!(names(marker.kept.as_ref().unwrap()), ["server.key"]);
    }

    #[test]
    fn a_database_that_was_put_there_since_stays() {
        let root = tempfile::tempdir().unwrap();
        let (data, marker) = given_up(root.path());
        fs::rename(data.join("global"), root.path().join("global")).unwrap();
        fs::create_dir(data.join("global")).unwrap();
        assert!(finish(&data, &marker).unwrap_err().starts_with("another database"));
        assert!(data.join(VERSION).exists());
    }
}
