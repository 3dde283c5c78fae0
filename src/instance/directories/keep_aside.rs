//! Keeping aside the node's own files before a rewind overwrites them, and restoring what was kept.
//!
//! `<data directory>.kept-<time>-<timeline>-<fork>` holds the WAL from the last common checkpoint to the instance's end
//! of WAL, its control file, its [own files](super::own_files), and a `README.txt`. An interrupted rewind is also
//! repeated from there: `pg_rewind` reads the WAL of the directory that it has half overwritten, so that WAL is
//! restored first.

use std::fs::{self, DirBuilder};
use std::io::{self, ErrorKind};
use std::os::unix::fs::DirBuilderExt;
use std::path::{Path, PathBuf};

use super::kept::{let_stay, write_list};
use super::own_files::{self, copy_durably};
use super::paths::is_there;
use super::tree;
use crate::instance::files::io::{beside, sync_directory, sync_parent};
use crate::instance::files::volume::require_space_beside;

/// The node's own files, and the list of them.
const CONFIG: &str = "config";
const NAMES: &str = "config.txt";

/// Files other than data that a rewind copied from the primary.
const CAME_ALONG: &str = "from-the-primary";

/// The node's own files that somebody has removed since they were kept.
const REMOVED: &str = "config-removed";

/// Adds the node's own files, their list and the `README.txt` to a kept directory.
pub(in crate::instance) fn add_own_files(data: &Path, kept: &Path, list: &str) -> Result<(), String> {
    let own = own_files::list(data)?;
    require_space_beside(data, own_files::size(data, &own))?;
    own_files::bring(&own, data, &kept.join(CONFIG))
        .and_then(|()| {
            own_files::write_names(&kept.join(NAMES), &own)
                .and_then(|()| write_list(kept, data, list))
                .map_err(|e| e.to_string())
        })
        .map_err(|e| format!("cannot save the node's own files: {e}"))
}

/// Removes the copies of the node's own files: they would bring back what an administrator deletes in the meantime.
pub(in crate::instance) fn remove_own_files(kept: &Path) -> io::Result<()> {
    let config = kept.join(CONFIG);
    if config.is_dir() { tree::remove(&config) } else { Ok(()) }
}

/// Replaces the kept copies of the node's own files with the current ones. Copies of files that were deleted from the
/// data directory are moved to `config-removed`.
pub(in crate::instance) fn keep_own_files_again(data: &Path, kept: &Path) -> Result<(), String> {
    let (mut own, config) = (own_files::list(data)?, kept.join(CONFIG));
    own.retain(|name| is_there(&config.join(name)) || can_be_kept(data, name));
    own_files::bring(&own, data, &config)?;
    for name in own_files::that_came_along(&own, &config)? {
        move_durably(data, &config.join(&name), &kept.join(REMOVED).join(&name))
            .map_err(|e| format!("{}: {e}", name.display()))?;
    }
    own_files::write_names(&kept.join(NAMES), &own).map_err(|e| e.to_string())
}

/// Whether a file that was added to a half rewound directory can be kept. If it is too large or unreadable, it does not
/// block the rewind.
fn can_be_kept(data: &Path, name: &PathBuf) -> bool {
    let path = data.join(name);
    let refused = match own_files::is_unreadable(&path) {
        true => Err("the instance's system user may not read it".to_owned()),
        false => require_space_beside(data, own_files::size(data, std::slice::from_ref(name))),
    };
    refused
        .map_err(|why| log::warn!("{} cannot be saved, and the rewind will remove it: {why}", path.display()))
        .is_ok()
}

/// Restores the node's own files, and moves away files that an administrator has added, as far as they can be kept.
pub(in crate::instance) fn restore_own_files(kept: &Path, data: &Path) -> Result<(), String> {
    take_away(kept, data, |from, to| {
        let moved = let_stay(kept).and_then(|()| move_durably(data, from, to));
        moved.unwrap_or_else(|why| {
            log::warn!("{} cannot be saved, and the rewind will remove it: {why}", from.display())
        });
        Ok(())
    })?;
    put_back(kept, data)
}

/// Restores the node's own files right after a rewind, which has removed everything that the source lacks.
pub(in crate::instance) fn restore_after_rewind(kept: &Path, data: &Path) -> Result<(), String> {
    take_away_of_source(kept, data)?;
    put_back(kept, data)
}

/// Moves away or removes the extra files that a rewind copied, so that any new file later is an administrator's. The
/// source still has them, and its logs may be of any size.
pub(in crate::instance) fn take_away_of_source(kept: &Path, data: &Path) -> Result<(), String> {
    take_away(kept, data, |from, to| match is_there(to) || rename_durably(from, to).is_err() {
        true => tree::with_writable_parent(from, || fs::remove_file(from)).and_then(|()| sync_parent(from)),
        false => Ok(()),
    })
}

fn put_back(kept: &Path, data: &Path) -> Result<(), String> {
    let config = kept.join(CONFIG);
    own_files::bring(&own_files::list(&config)?, &config, data)
}

/// Calls `take` for each file that the node did not have itself, with the path to move it to.
fn take_away(kept: &Path, data: &Path, take: impl Fn(&Path, &Path) -> io::Result<()>) -> Result<(), String> {
    // An older agent kept only some of the node's files.
    if !kept.join(NAMES).is_file() {
        return Ok(());
    }
    for name in own_files::that_came_along(&own_files::list(&kept.join(CONFIG))?, data)? {
        take(&data.join(&name), &kept.join(CAME_ALONG).join(&name)).map_err(|e| format!("{}: {e}", name.display()))?;
    }
    Ok(())
}

/// This path, or the first numbered variant of it that does not exist.
fn free_name(path: &Path) -> PathBuf {
    let numbered = (1..).map(|number: u32| beside(path, &format!(".{number}")));
    let mut names = std::iter::once(path.to_owned()).chain(numbered);
    names.find(|name| !is_there(name)).unwrap_or_else(|| path.to_owned())
}

/// Moves a file without overwriting another. If the data directory is a volume of its own, the file is copied before it
/// is removed.
fn move_durably(data: &Path, from: &Path, to: &Path) -> io::Result<()> {
    let to = &free_name(to);
    match rename_durably(from, to) {
        Err(error) if error.kind() == ErrorKind::CrossesDevices => {}
        renamed => return renamed,
    }
    require_space_beside(data, fs::symlink_metadata(from)?.len()).map_err(io::Error::other)?;
    own_files::bring_one(from, to)?;
    sync_parent(to)?;
    tree::with_writable_parent(from, || fs::remove_file(from))?;
    sync_parent(from)
}

fn rename_durably(from: &Path, to: &Path) -> io::Result<()> {
    if let Some(parent) = to.parent() {
        DirBuilder::new().recursive(true).mode(0o700).create(parent)?;
    }
    tree::with_writable_parent(from, || fs::rename(from, to))?;
    sync_parent(from)
}

/// Removes what a rewind would fail on or write through; it is restored with the other files. That includes a file
/// where the source has a directory, and the reverse: `is_directory` tells what the source has by a name.
pub(in crate::instance) fn clear_way(
    kept: &Path,
    data: &Path,
    is_directory: impl Fn(&Path) -> Option<bool>,
) -> Result<(), String> {
    let config = kept.join(CONFIG);
    let own = own_files::list(&config)?;
    let differs = |name: &&PathBuf| {
        fs::symlink_metadata(data.join(name)).is_ok_and(|here| is_directory(name) == Some(!here.is_dir()))
    };
    own_files::clear_way(&own, &config, data)
        .and_then(|()| own.iter().filter(differs).try_for_each(|name| tree::remove(&data.join(name))))
        .and_then(|()| own_files::clear_way_in_data(data))
        .map_err(|e| format!("cannot prepare a link or read-only file for the rewind: {e}"))
}

/// The directory that holds the node's own files within a kept directory: that directory itself, if it is a whole data
/// directory.
pub(in crate::instance) fn own_files_in(kept: &Path) -> PathBuf {
    let config = kept.join(CONFIG);
    if kept.join("pg_control").is_file() && config.is_dir() { config } else { kept.to_owned() }
}

/// Restores the WAL and the control file, so that a rewind finds what it found the first time.
pub(in crate::instance) fn restore_wal(kept: &Path, data: &Path) -> io::Result<()> {
    for entry in fs::read_dir(kept.join("pg_wal"))?.flatten() {
        copy_durably(&entry.path(), &data.join("pg_wal").join(entry.file_name()))?;
    }
    sync_directory(&data.join("pg_wal"))?;
    copy_durably(&kept.join("pg_control"), &data.join("global/pg_control"))?;
    sync_directory(&data.join("global"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::instance::directories::kept::new_name;
    use crate::instance::rejoin::own_wal;
    use crate::types::{Lsn, Timeline};

    fn directory_with_wal() -> (tempfile::TempDir, PathBuf) {
        let directory = tempfile::tempdir().unwrap();
        let data = directory.path().join("main");
        for sub in ["pg_wal/archive_status", "global"] {
            fs::create_dir_all(data.join(sub)).unwrap();
        }
        for segment in 1..=6 {
            fs::write(data.join(format!("pg_wal/{:08X}{:08X}{segment:08X}", 1, 0)), segment.to_string()).unwrap();
        }
        for (name, text) in
            [("pg_wal/00000002.history", "h"), ("global/pg_control", "c"), ("pg_hba.conf", "own"), ("PG_VERSION", "15")]
        {
            fs::write(data.join(name), text).unwrap();
        }
        (directory, data)
    }

    #[test]
    fn what_a_person_corrects_is_kept_again() {
        let (_directory, data) = directory_with_wal();
        let kept = new_name(&data, Timeline(1), Lsn(0x300_5000));
        fs::create_dir(data.join("conf.d")).unwrap();
        fs::write(data.join("conf.d/own.conf"), "own").unwrap();
        own_wal::save(&data, 1, 16 << 20).unwrap();
        own_wal::finish(&data, &kept, "list").unwrap();
        fs::write(data.join("pg_hba.conf"), "corrected").unwrap();
        fs::remove_file(data.join("conf.d/own.conf")).unwrap();
        for _ in 0..2 {
            keep_own_files_again(&data, &kept).unwrap();
        }
        fs::write(data.join("pg_hba.conf"), "theirs").unwrap();
        restore_own_files(&kept, &data).unwrap();
        assert_eq!(fs::read_to_string(data.join("pg_hba.conf")).unwrap(), "corrected");
        assert!(!data.join("conf.d/own.conf").exists());
        assert_eq!(fs::read_to_string(kept.join("config-removed/conf.d/own.conf")).unwrap(), "own");
    }

    #[test]
    fn what_came_from_the_primary_is_moved_away() {
        let (_directory, data) = directory_with_wal();
        let kept = new_name(&data, Timeline(1), Lsn(0x300_5000));
        own_wal::save(&data, 1, 16 << 20).unwrap();
        own_wal::finish(&data, &kept, "list").unwrap();
        fs::create_dir(data.join("conf.d")).unwrap();
        fs::write(data.join("conf.d/of-srv2.conf"), "theirs").unwrap();
        fs::write(data.join("postgresql.conf"), "needed").unwrap();
        restore_own_files(&kept, &data).unwrap();
        assert!(!data.join("conf.d/of-srv2.conf").exists() && data.join("postgresql.conf").exists());
        assert_eq!(fs::read_to_string(kept.join("from-the-primary/conf.d/of-srv2.conf")).unwrap(), "theirs");
        // An older agent kept only some of the files, and wrote no list.
        fs::remove_file(kept.join(NAMES)).unwrap();
        fs::write(data.join(".pgpass"), "own").unwrap();
        restore_own_files(&kept, &data).unwrap();
        assert!(data.join(".pgpass").exists());
    }

    /// The primary has a file of that name too, and each rewind copies it.
    #[test]
    fn what_a_person_has_put_there_is_not_lost_for_the_primarys_of_that_name() {
        let (_directory, data) = directory_with_wal();
        let kept = new_name(&data, Timeline(1), Lsn(0x300_5000));
        own_wal::save(&data, 1, 16 << 20).unwrap();
        own_wal::finish(&data, &kept, "list").unwrap();
        let put = |text: &str| fs::write(data.join("x.conf"), text).unwrap();
        put("of a person");
        restore_own_files(&kept, &data).unwrap();
        put("theirs");
        restore_after_rewind(&kept, &data).unwrap();
        assert!(!data.join("x.conf").exists());
        let came = kept.join("from-the-primary");
        assert_eq!(fs::read_to_string(came.join("x.conf")).unwrap(), "of a person");
        put("of a person, later");
        restore_own_files(&kept, &data).unwrap();
        assert_eq!(fs::read_to_string(came.join("x.conf")).unwrap(), "of a person");
        assert_eq!(fs::read_to_string(came.join("x.conf.1")).unwrap(), "of a person, later");
    }
}
