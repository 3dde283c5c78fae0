//! What in this node's directories rules out a rewind or a clone. The worker asks before it changes anything, and
//! `doctor` asks beforehand. [`crate::policy::rejoin::obstacles`] judges the single entries.

use std::fs::{self, FileType};
use std::os::unix::fs::{FileTypeExt, MetadataExt};
use std::path::{Path, PathBuf};

use nix::errno::Errno;
use nix::unistd::{AccessFlags, geteuid};

use super::outside::{self, Move};
use super::own_files::{self, is_unreadable};
use super::paths::{access, entries, resolve};
use super::tablespaces::{foreign_in_tablespaces, refuse_missing_tablespace};
use super::tree::{self, Follow};
use crate::instance::Instance;
use crate::instance::archive::unarchived::ASIDE;
use crate::instance::files::as_owner::{self, AsOwnerError};
use crate::instance::files::{data_directory, volume};
use crate::policy::rejoin::obstacles::{self, Entry, Kind, Obstacle, holds_data, is_always_removed, is_in};
use crate::sys::{Deadline, has_mount_point, is_mount_point, served_below};
use crate::types::Rejoin;

/// How many entries are named for each consequence.
const NAMED: usize = 5;

/// All obstacles, each in one line with its consequence and its cure. Nothing is changed.
pub fn all(instance: &Instance, deadline: Deadline) -> Result<Vec<String>, AsOwnerError> {
    let Some(major) = data_directory::major_version(instance) else { return Ok(Vec::new()) };
    let (data, rewinds) = (resolve(instance.data_directory()), instance.parameters.rejoin() != Ok(Rejoin::None));
    let source = data.clone();
    let look = move || {
        let neither = refuse_shared_volume(&data).and_then(|()| refuse_missing_tablespace(&data));
        let mut found = vec![("this node can be neither rewound nor cloned", Vec::from_iter(neither.err()))];
        if rewinds {
            let mounted = mounted_directories(&data).iter().map(|name| of_mounted(&data, name)).collect();
            found.push(("this node cannot be rewound", to_rewind(&data)));
            found.push(("this node can be rewound only from one with the same directory", mounted));
        }
        found.push(("this node cannot be cloned", Vec::from_iter(refuse_unmovable(&data).err())));
        found.push(("no node can be cloned from this one", judged(&data, Follow::Data, obstacles::to_clone_from)));
        let lines = |(what, all): (&'static str, Vec<String>)| all.into_iter().map(move |why| format!("{what}: {why}"));
        Ok(found.into_iter().flat_map(lines).collect())
    };
    let mut found: Vec<_> = as_owner::run(instance, look, deadline)?;
    if rewinds {
        // Last, because a link may lead to an archive of any size, or to a server that does not answer.
        let as_source = as_owner::run(instance, move || Ok(to_rewind_from(&source, major)), deadline);
        found.extend(as_source.unwrap_or_else(|error| {
            vec![format!("a rewind from this node copies what its links lead to, which cannot be examined: {error}")]
        }));
    }
    Ok(found)
}

/// The other nodes are taken to have as much free space as this one.
fn to_rewind_from(data: &Path, major: u32) -> Vec<String> {
    let mut found = judged(data, Follow::All, |entry| obstacles::to_rewind_from(entry, major));
    let all = tree::walk(data, Follow::All);
    let files = all.iter().filter(|(name, kind)| kind.is_file() && !holds_data(name));
    let lengths = files.filter_map(|(name, _)| Some((name.as_path(), fs::metadata(data.join(name)).ok()?.len())));
    found.extend(refuse_bulk(data, lengths).err());
    found.iter().map(|why| format!("no node can be rewound from this one: {why}")).collect()
}

/// Refuses files of a source that do not fit here. A rewind copies logs and dumps too, also behind links.
pub(in crate::instance) fn refuse_bulk<'a>(
    data: &Path,
    files: impl Iterator<Item = (&'a Path, u64)>,
) -> Result<(), String> {
    let mounted = mounted_directories(data);
    let is_elsewhere = |name: &Path| {
        is_in(name, &["base", "pg_wal", "pg_tblspc"]) || mounted.iter().any(|place| name.starts_with(place))
    };
    let others: Vec<_> = files.filter(|(name, _)| !is_elsewhere(name) && !is_always_removed(name)).collect();
    let (bytes, free) = (others.iter().map(|(_, length)| length).sum::<u64>(), volume::free_space(data)?);
    others.iter().max_by_key(|(_, length)| *length).filter(|_| bytes > free).map_or(Ok(()), |(largest, _)| {
        Err(format!(
            "a rewind copies {} MB of files like {}, and {} has {} MB free; move them elsewhere on the source, and \
             leave no link to them",
            bytes >> 20,
            shown(largest),
            data.display(),
            free >> 20
        ))
    })
}

/// What rules out a rewind of this directory, from whichever source.
pub(in crate::instance) fn to_rewind(data: &Path) -> Vec<String> {
    let foreign: Vec<_> = foreign_in_wal(data).filter(|it| !is_cache(it)).chain(foreign_in_tablespaces(data)).collect();
    let in_words = |place: &PathBuf| {
        format!(
            "{} does not belong to this instance, and pg_rewind would fail on it or remove it; check what it is and \
             move it elsewhere",
            shown(place)
        )
    };
    let is_named = |entry: &Entry<'_>| foreign.iter().any(|place| data.join(entry.name).starts_with(place));
    let others = judged(&resolve(data), Follow::Data, |entry| obstacles::to_rewind(entry).filter(|_| !is_named(entry)));
    foreign.iter().map(in_words).chain(others).collect()
}

/// Refuses directories that a clone could not rename.
pub(in crate::instance) fn refuse_unmovable(home: &Path) -> Result<(), String> {
    Move { data: home, kept: None, outside: &outside::find(home)?.0, list: "" }.refuse_what_cannot_be_moved()
}

/// Like `refuse_unmovable`, for a rollback, where the other version may have its directory in a tablespace too.
pub(in crate::instance) fn refuse_unmovable_version(home: &Path) -> Result<(), String> {
    Move { data: home, kept: None, outside: &outside::find(home)?.0, list: "" }.refuse_what_a_version_cannot_leave()
}

/// The mount points that a source may lack, and which `pg_rewind` would then remove.
pub(in crate::instance) fn mounted_directories(data: &Path) -> Vec<PathBuf> {
    let home = resolve(data);
    if !has_mount_point(&home) {
        return Vec::new();
    }
    let own = own_files::list(&home).unwrap_or_default();
    let is_inner = |name: &Path| name.iter().count() > 1 && !holds_data(name) && !is_always_removed(name);
    let directories = tree::walk(&home, Follow::Data).into_iter().filter(|(_, kind)| kind.is_dir());
    let names = directories.map(|(name, _)| name).filter(|name| is_inner(name) || own.contains(name));
    names.filter(|name| is_mount_point(&home.join(name))).collect()
}

pub(in crate::instance) fn of_mounted(data: &Path, name: &Path) -> String {
    let path = shown(&data.join(name));
    format!("{path} is a mount point, which pg_rewind cannot remove; mount it elsewhere and link to it")
}

/// A path in one line.
pub(in crate::instance) fn shown(path: &Path) -> String {
    path.display().to_string().replace(char::is_control, "?")
}

/// Relation files are passed over: there may be millions, and the server itself reads and writes them.
fn judged(home: &Path, follow: Follow, rule: impl Fn(&Entry<'_>) -> Obstacle) -> Vec<String> {
    let has_mounts = has_mount_point(home);
    let judge = |(name, kind): (PathBuf, FileType)| {
        let path = home.join(&name);
        let must_go = if kind.is_dir() { is_always_removed(&name) } else { has_mounts };
        let entry = Entry {
            name: &name,
            kind: kind_of(&path, kind),
            is_readable: !(kind.is_file() || kind.is_dir()) || !is_unreadable(&resolve(&path)),
            is_changeable: kind.is_symlink() || (!(must_go && is_mount_point(&path)) && is_changeable(&path)),
        };
        rule(&entry).map(|why| format!("{} {why}", shown(&path)))
    };
    let all = tree::walk(home, follow).into_iter().filter(|(name, kind)| !(kind.is_file() && holds_data(name)));
    all.filter_map(judge).take(NAMED).collect()
}

fn kind_of(path: &Path, kind: FileType) -> Kind {
    let is_read_only = || fs::metadata(path).is_ok_and(|found| found.mode() & 0o300 != 0o300);
    match kind {
        _ if kind.is_file() => Kind::File,
        _ if kind.is_symlink() => Kind::Link,
        _ if kind.is_dir() && is_read_only() && !entries(path).is_empty() => Kind::ReadOnlyDirectory,
        _ if kind.is_dir() => Kind::Directory,
        _ if kind.is_fifo() || kind.is_socket() => Kind::SocketOrFifo,
        _ => Kind::Device,
    }
}

/// A file can be replaced whoever owns it. In another user's directory that takes the permission, and no sticky bit;
/// an empty one is in the way only if the source has files in it ([`takes_no_files`]).
fn is_changeable(path: &Path) -> bool {
    let foreign = fs::metadata(path).ok().filter(|found| found.is_dir() && found.uid() != geteuid().as_raw());
    match access(path, AccessFlags::W_OK) {
        Err(Errno::EROFS | Errno::EPERM) => false,
        Err(_) => foreign.is_none_or(|found| found.mode() & 0o200 != 0 && entries(path).is_empty()),
        Ok(()) => foreign.is_none_or(|found| found.mode() & 0o1000 == 0 || path.ends_with("pg_stat_tmp")),
    }
}

/// Whether this is another user's directory, in which the system user cannot create a file.
pub(in crate::instance) fn takes_no_files(path: &Path) -> bool {
    let is_foreign = fs::symlink_metadata(path).is_ok_and(|found| found.is_dir() && found.uid() != geteuid().as_raw());
    is_foreign && access(path, AccessFlags::W_OK).is_err()
}

/// Refuses a network file system below the data directory: an archive that all nodes mount there would pass for this
/// node's own files, or for files that a rewind copied. It may have been mounted since the last attempt. `pg_wal` is
/// exempt.
pub(in crate::instance) fn refuse_shared_volume(data: &Path) -> Result<(), String> {
    let home = resolve(data);
    let shared = served_below(&home).into_iter().find(|place| *place != home.join("pg_wal"));
    shared.map_or(Ok(()), |place| {
        Err(format!(
            "{} is a network file system, whose files a rewind or clone would remove; mount it elsewhere",
            place.display()
        ))
    })
}

/// The directories in `pg_wal` that neither PostgreSQL nor the agent made: `pg_rewind` would remove them, or copy the
/// target of the source's link.
pub(in crate::instance) fn foreign_in_wal(data: &Path) -> impl Iterator<Item = PathBuf> {
    let is_foreign = |path: &PathBuf| !["archive_status", "summaries", ASIDE].iter().any(|name| path.ends_with(name));
    entries(&data.join("pg_wal")).into_iter().filter(is_foreign).filter(|path| path.is_dir())
}

/// Whether this is a directory in which WAL-G or pg_probackup track archived or prefetched WAL. They recreate it.
pub(in crate::instance) fn is_cache(path: &Path) -> bool {
    ["walg_data", ".wal-g", "pbk_prefetch"].iter().any(|name| path.ends_with(name))
}
