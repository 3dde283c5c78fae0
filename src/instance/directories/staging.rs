//! The staging directories of a clone: each part is copied into one at its final location, and moved up from there.
//! [`crate::policy::rejoin::placing`] decides the next step.
//!
//! Their name is random and recorded in the marker. A location itself is never emptied: anything else in it was put
//! there by an administrator.

use std::fs::{self, DirBuilder, File, Permissions};
use std::io::{self, ErrorKind, Read};
use std::os::unix::fs::{DirBuilderExt, MetadataExt, PermissionsExt};
use std::path::{Path, PathBuf};

use nix::fcntl::{AT_FDCWD, RenameFlags, renameat2};

use super::keep_aside::own_files_in;
use super::outside::{self, Outside, Places};
use super::{kept, own_files, tree};
use crate::instance::files::io::{create_directories, sync_directory};
use crate::instance::files::layout::{PREFIX, entries, first, first_foreign, is_name};
use crate::policy::rejoin::placing::{self, Next, Place};
use crate::sys::is_mount_point;

/// A directory is not an instance without this file, so it is moved last.
const LAST: &str = "PG_VERSION";

/// A unique name for the staging directories.
pub(in crate::instance) fn new_name() -> io::Result<String> {
    let mut bytes = [0; 8];
    File::open("/dev/urandom")?.read_exact(&mut bytes)?;
    Ok(format!("{PREFIX}{:016x}", u64::from_ne_bytes(bytes)))
}

/// Identifies a directory, in case another takes its path later: a line `<inode>[m] <place>`, with `m` for a mount
/// point.
pub(in crate::instance) fn claim(place: &Path) -> String {
    let inode = fs::metadata(place).map(|found| found.ino()).unwrap_or_default();
    format!("{inode}{} {}", if is_mount_point(place) { "m" } else { "" }, place.display())
}

/// The staging directories of a clone. The external locations come first, the data directory last.
#[derive(Clone, Debug)]
pub(in crate::instance) struct Staging {
    pub(in crate::instance) name: String,
    pub(in crate::instance) places: Vec<PathBuf>,
}

impl Staging {
    /// The staging directory of this location.
    pub(in crate::instance) fn of(&self, place: &Path) -> PathBuf {
        place.join(&self.name)
    }

    /// Those of a data directory, given without links, and of its external directories.
    pub(in crate::instance) fn new(name: &str, outside: &Places, home: &Path) -> Staging {
        let outside = outside.0.iter().map(|outside| outside.place.clone());
        Staging { name: name.to_owned(), places: outside.chain([home.to_owned()]).collect() }
    }

    /// The [`claim`] of each location.
    pub(in crate::instance) fn claims(&self) -> String {
        self.places.iter().map(|place| claim(place) + "\n").collect()
    }

    /// The bytes copied so far.
    pub(in crate::instance) fn size(&self) -> u64 {
        self.places.iter().map(|place| tree::size_of(&self.of(place))).sum()
    }

    /// Makes a copy this node's: its modes, its links to the final locations, and its own files from `kept`.
    /// Tablespaces that the copy lacks are forgotten; their locations stay empty.
    pub(in crate::instance) fn fit(
        &self,
        copy: &Path,
        outside: &mut Places,
        kept: Option<&Path>,
    ) -> Result<(), String> {
        own_files::share_with_group(copy).map_err(|e| format!("cannot read {}: {e}", copy.display()))?;
        outside.0.retain(|Outside { link, place }| {
            let is_used = fs::read_link(copy.join(link)).ok() == Some(self.of(place));
            if !is_used {
                let _ = fs::remove_dir(self.of(place));
            }
            is_used
        });
        let led = outside.0.iter().try_for_each(|Outside { link, place }| outside::lead(copy, link, place));
        led.map_err(|e| format!("cannot update a symbolic link in the copy: {e}"))?;
        let brought = kept.filter(|kept| kept.is_dir()).map_or(Ok(()), |kept| bring_own(&own_files_in(kept), copy));
        brought.map_err(|why| format!("cannot restore the node's own files: {why}"))
    }

    /// The next step.
    pub(in crate::instance) fn next(&self, is_whole: bool, claims: &str) -> Next {
        let places: Vec<_> = self.places.iter().map(|place| self.look_at(place, claims)).collect();
        placing::next(is_whole, &places)
    }

    fn look_at(&self, place: &Path, claims: &str) -> Place {
        let copy = self.of(place);
        let now = claim(place);
        let was_mounted = |line: &str| line.strip_suffix(&format!("m {}", place.display())).is_some();
        Place {
            path: place.display().to_string(),
            has_copy: copy.is_dir(),
            entry: first_foreign(place),
            twice: first(&copy, |name| place.join(name).symlink_metadata().is_ok()),
            is_same: claims.lines().any(|line| line == now),
            is_unmounted: claims.lines().any(was_mounted) && !is_mount_point(place),
        }
    }

    /// Creates empty staging directories, and removes those of earlier attempts.
    pub(in crate::instance) fn make(&self) -> Result<(), String> {
        for place in &self.places {
            self.make_in(place)
                .map_err(|e| format!("cannot create a staging directory in {}: {e}", place.display()))?;
        }
        Ok(())
    }

    /// Removes the staging directories, including those of earlier attempts.
    pub(in crate::instance) fn remove(&self) -> io::Result<()> {
        self.places.iter().try_for_each(|place| remove_in(place))
    }

    fn make_in(&self, place: &Path) -> io::Result<()> {
        make_place(place)?;
        remove_in(place)?;
        create_directories(&self.of(place))?;
        sync_directory(place)
    }

    /// Moves the contents of one staging directory into place, and removes it.
    pub(in crate::instance) fn move_up(&self, place: &Path) -> Result<(), String> {
        let failed = |e: io::Error| format!("cannot move the copy into {}: {e}", place.display());
        while self.move_one_up(place).map_err(failed)? {}
        sync_directory(place).map_err(failed)?;
        fs::remove_dir(self.of(place)).map_err(failed)?;
        sync_directory(place).map_err(failed)
    }

    /// False when nothing is left to be moved.
    fn move_one_up(&self, place: &Path) -> io::Result<bool> {
        let copy = self.of(place);
        let names = entries(&copy);
        let Some(name) = names.iter().find(|name| *name != LAST).or(names.first()) else { return Ok(false) };
        let (from, to) = (copy.join(name), place.join(name));
        // A directory that gets another parent is written to (rename(2)).
        let before = if from.symlink_metadata()?.is_dir() { tree::permit(&from, 0o200)? } else { None };
        rename_unless_there(&from, &to)?;
        before.map_or(Ok(()), |before| fs::set_permissions(to, before)).map(|()| true)
    }
}

fn bring_own(from: &Path, copy: &Path) -> Result<(), String> {
    let (closed, own): (Vec<_>, Vec<_>) =
        own_files::list(from)?.into_iter().partition(|name| own_files::is_unreadable(&from.join(name)));
    for at in closed.iter().map(|name| from.join(name)) {
        log::warn!("{} is not restored: the system user may not read it, so the server could not either", at.display());
    }
    for name in own_files::that_came_along(&own, copy)? {
        tree::remove(&copy.join(&name)).map_err(|e| format!("{}: {e}", name.display()))?;
    }
    own_files::bring(&own, from, copy)?;
    kept::restore_own_list(copy).map_err(|e| e.to_string())
}

fn remove_in(place: &Path) -> io::Result<()> {
    let names = entries(place);
    names.iter().filter(|name| is_name(&name.to_string_lossy())).try_for_each(|name| tree::remove(&place.join(name)))
}

/// Creates or adjusts a directory so that its permissions are as PostgreSQL requires.
fn make_place(place: &Path) -> io::Result<()> {
    if !place.exists() {
        return DirBuilder::new().mode(0o700).create(place);
    }
    // Somebody may have created it for the agent to fill, with default permissions.
    let allows_others = fs::metadata(place)?.permissions().mode() & 0o027 != 0;
    if allows_others { fs::set_permissions(place, Permissions::from_mode(0o700)) } else { Ok(()) }
}

/// Renames without overwriting. Where the file system cannot guarantee that (NFS), the target is checked first.
fn rename_unless_there(from: &Path, to: &Path) -> io::Result<()> {
    match renameat2(AT_FDCWD, from, AT_FDCWD, to, RenameFlags::RENAME_NOREPLACE) {
        Ok(()) => Ok(()),
        Err(nix::Error::EINVAL | nix::Error::ENOSYS) if to.symlink_metadata().is_err() => fs::rename(from, to),
        Err(nix::Error::EINVAL | nix::Error::ENOSYS) => Err(ErrorKind::AlreadyExists.into()),
        Err(error) => Err(error.into()),
    }
}

#[cfg(test)]
mod tests {
    use std::ffi::OsString;

    use super::*;
    use crate::instance::files::layout::is_in_use;

    const FILES: [&str; 5] =
        ["data/PG_VERSION", "data/base/1", "data/postgresql.conf", "wal/0001", "wal/archive_status/1"];

    /// A complete copy in its staging directories.
    fn scene() -> (tempfile::TempDir, Staging, String) {
        let home = tempfile::tempdir().unwrap();
        let places: Vec<_> = ["wal", "data"].map(|name| home.path().join(name)).to_vec();
        let staging = Staging { name: new_name().unwrap(), places };
        staging.make().unwrap();
        for file in FILES {
            let (place, rest) = file.split_once('/').unwrap();
            let path = staging.of(&home.path().join(place)).join(rest);
            fs::create_dir_all(path.parent().unwrap()).unwrap();
            fs::write(path, file).unwrap();
        }
        let claims = staging.places.iter().map(|place| claim(place) + "\n").collect();
        (home, staging, claims)
    }

    fn run(staging: &Staging, claims: &str) -> Next {
        loop {
            match staging.next(true, claims) {
                Next::MoveUp(at) => staging.move_up(&staging.places[at]).unwrap(),
                other => return other,
            }
        }
    }

    fn expect_all_in_place(home: &Path) {
        for file in FILES {
            assert_eq!(fs::read_to_string(home.join(file)).unwrap(), file);
        }
        assert_eq!(entries(&home.join("data")), ["PG_VERSION", "base", "postgresql.conf"]);
    }

    /// Killed after each rename, and before and after the directory was removed.
    #[test]
    fn an_interruption_after_any_step_is_gone_on_from() {
        for killed_after in 0..=7 {
            let (home, staging, claims) = scene();
            let mut steps = killed_after;
            'killed: for place in &staging.places {
                while staging.of(place).exists() {
                    if steps == 0 {
                        break 'killed;
                    }
                    steps -= 1;
                    if !staging.move_one_up(place).unwrap() {
                        fs::remove_dir(staging.of(place)).unwrap();
                    }
                }
            }
            let is_instance = home.path().join("data").join(LAST).exists();
            assert_eq!(is_instance, killed_after >= 6, "{killed_after}");
            assert_eq!(run(&staging, &claims), Next::Done, "{killed_after}");
            expect_all_in_place(home.path());
        }
    }

    #[test]
    fn what_a_person_puts_there_is_never_touched() {
        let (home, staging, claims) = scene();
        let theirs = home.path().join("data/base");
        fs::create_dir(&theirs).unwrap();
        fs::write(theirs.join("1"), "theirs").unwrap();
        for is_whole in [false, true] {
            let Next::Refuse(why) = staging.next(is_whole, &claims) else { panic!("not refused") };
            assert!(why.contains("'base'"), "{why}");
        }
        // Put there between the check and the move.
        assert!(staging.move_up(&home.path().join("data")).is_err());
        assert_eq!(fs::read_to_string(theirs.join("1")).unwrap(), "theirs");
        fs::remove_dir_all(theirs).unwrap();
        assert_eq!(run(&staging, &claims), Next::Done);
        expect_all_in_place(home.path());
    }

    #[test]
    fn what_attempts_have_left_is_made_anew_and_a_place_gets_the_permissions() {
        let (home, staging, claims) = scene();
        let data = home.path().join("data");
        fs::create_dir(data.join(".pgbaton-copy-0123456789abcdef")).unwrap();
        fs::set_permissions(&data, Permissions::from_mode(0o755)).unwrap();
        assert!(!is_in_use(&data));
        assert_eq!(staging.next(false, &claims), Next::Copy);
        staging.make().unwrap();
        assert_eq!(entries(&data), [OsString::from(&staging.name)]);
        assert!(entries(&staging.of(&data)).is_empty());
        assert_eq!(fs::metadata(&data).unwrap().permissions().mode() & 0o777, 0o700);
    }

    #[test]
    fn names_are_told_from_other_hidden_ones() {
        assert!(is_name(&new_name().unwrap()) && new_name().unwrap() != new_name().unwrap());
        assert!(![".pgbaton-copy-", ".pgbaton-copy-of-mine", ".pgpass", "base"].iter().any(|name| is_name(name)));
    }
}
