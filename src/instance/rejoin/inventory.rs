//! The kept-aside directories as an administrator sees and removes them. Files are touched only as the system user.

use std::fs;
use std::path::{Path, PathBuf};

use super::marker::Marker;
use super::supervisor::rejoining;
use crate::instance::Instance;
use crate::instance::directories::kept::{self, Kept, LIST, text_of_list};
use crate::instance::directories::paths::{names, resolve};
use crate::instance::files::as_owner::{self, AsOwnerError};
use crate::policy::rejoin::marker::Stage;
use crate::sys::Deadline;
use crate::types::KeptAside;

/// One kept directory.
#[derive(Clone, Debug)]
pub struct Item {
    /// What a list says about it.
    pub summary: KeptAside,
    /// Its `README.txt`.
    pub readme: String,
    /// The directories of WAL and tablespaces that belong to it.
    pub outside: Vec<PathBuf>,
    kept: Kept,
}

impl Item {
    /// Where it is.
    pub fn path(&self) -> &Path {
        &self.kept.path
    }
}

/// A text that changes when a kept directory comes or goes, and is empty if there is none. It opens no file.
pub fn fingerprint(instance: &Instance) -> String {
    let data = instance.data_directory();
    let target = data.is_symlink().then(|| resolve(data));
    let beside = [data].into_iter().chain(target.as_deref()).filter_map(Path::parent).flat_map(names);
    beside.filter(|name| name.contains(".kept-")).collect()
}

/// The kept directories, newest first. Sizes are counted for half of the time.
pub fn list(instance: &Instance, deadline: Deadline) -> Result<Vec<Item>, AsOwnerError> {
    let (data, counting) = (instance.data_directory().to_owned(), deadline.at_most(deadline.remaining() / 2));
    let look = move || {
        let mut all = kept::all_kept(&data);
        // Behind a linked parent, each is found under both paths.
        all.dedup_by_key(|kept| kept.directory());
        Ok(all.into_iter().rev().map(|kept| item(kept, counting)).collect())
    };
    as_owner::run(instance, look, deadline)
}

fn item(kept: Kept, counting: Deadline) -> Item {
    let name = kept::suffix(&kept.data, &kept.path).unwrap_or_default().replacen(".kept-", "", 1);
    let outside = kept::moved_with(&kept.data, &kept.path);
    let bytes = size([outside.clone(), vec![kept.path.clone()]].concat(), counting);
    let readme = text_of_list(&kept.path.join(LIST)).unwrap_or_default();
    let version = kept::version_of(&kept.path);
    Item { summary: KeptAside { name, bytes, commits: kept.commits, version }, readme, outside, kept }
}

fn size(mut directories: Vec<PathBuf>, deadline: Deadline) -> Option<u64> {
    let mut bytes = 0_u64;
    while let Some(directory) = directories.pop() {
        for entry in fs::read_dir(directory).into_iter().flatten().flatten() {
            match entry.metadata() {
                _ if deadline.has_passed() => return None,
                Ok(found) if found.is_dir() => directories.push(entry.path()),
                found => bytes = bytes.saturating_add(found.map_or(0, |found| found.len())),
            }
        }
    }
    Some(bytes)
}

/// Why a directory must stay for now, with the cure. A rejoin that has failed protects only its own directories: it
/// may have failed for lack of space.
pub fn need_for(instance: &Instance, item: &Item) -> Option<String> {
    let (data, directory) = (instance.data_directory(), item.kept.directory());
    let why = match rejoining(instance) {
        Err(damaged) => return Some(damaged.to_string()),
        _ if crate::instance::restore::is_unfinished(instance) => {
            "a restore is unfinished here; accept or cancel it first"
        }
        Ok(Stage::UnderWay(_)) => "a rewind or clone is running here; wait until this node streams",
        Ok(Stage::Interrupted(marker) | Stage::Done(marker)) if has_made(&marker, &directory) => {
            "the rewind or clone that made it is unfinished; wait until this node streams, or see pgbaton abandon"
        }
        Ok(rejoining) if lacks_database(data, &rejoining) && is_newest_database(data, &directory) => {
            "the data directory holds no database, and this is the last that it had; wait until this node streams"
        }
        _ if resolve(data).starts_with(&directory) => "the data directory is a link into it; rename it",
        _ if kept::worked_in(data).contains(&directory) => "a server or a shell works in it; stop or leave that first",
        _ => return None,
    };
    Some(why.to_owned())
}

/// A half rewound directory cannot be started. After an upgrade, the clone may need the space; whether another node has
/// the database then is for the caller to find out.
fn lacks_database(data: &Path, rejoining: &Stage<Marker>) -> bool {
    if crate::instance::upgrade::marker::awaits_database(data) {
        return false;
    }
    !data.join("PG_VERSION").exists() || matches!(rejoining, Stage::Interrupted(marker) if marker.touched)
}

fn is_newest_database(data: &Path, directory: &Path) -> bool {
    let newest = kept::all_kept(data).iter().map(Kept::directory).rfind(|kept| kept.join("PG_VERSION").exists());
    newest.as_deref() == Some(directory)
}

fn has_made(marker: &Marker, directory: &Path) -> bool {
    marker.kept.iter().chain(&marker.kept_before).any(|kept| resolve(kept) == directory)
        || marker.done.as_ref().is_some_and(|done| has_made(done, directory))
}

/// Removes a directory, with the WAL and tablespaces that were moved along with it.
///
/// Fails when that fails or takes too long; it may be partly removed then.
pub fn remove(instance: &Instance, item: &Item, deadline: Deadline) -> Result<(), AsOwnerError> {
    let kept = item.kept.clone();
    as_owner::run(instance, move || kept.remove(), deadline)
}
