//! What the primary leaves for a standby that links its own files: a list of the relations that `pg_upgrade` has
//! linked, and all other files of the new database from before its first start.
//!
//! It lies in the data directory, where the replication role may read it. Base backups and `pg_rewind` leave out what
//! has the name of a temporary file.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::fs::{self, File, FileType, Metadata};
use std::io::{self, BufWriter, Read, Write};
use std::os::unix::fs::{FileExt, MetadataExt};
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};

use super::marker::at;
use crate::instance::ControlData;
use crate::instance::directories::paths::is_there;
use crate::instance::directories::{own_files, tree};
use crate::instance::files::io::{create_directories, create_new};
use crate::policy::upgrade::linking::{End, Relation, main_segment, relation_and_suffix};

const DIRECTORY: &str = "pgsql_tmp.upgrade";
pub(super) const MANIFEST: &str = "pgsql_tmp.upgrade/manifest";
/// The contents of [`Manifest::files`], one after the other.
pub(super) const CONTENTS: &str = "pgsql_tmp.upgrade/contents";
pub(super) const VERSION: u32 = 1;

/// Clients wait while relations that have changed are copied.
const MOST_CHANGED: u64 = 256 << 20;
const PAGE: u64 = 8192;

/// All names are below the data directory, through its links.
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct Manifest {
    pub(super) version: u32,
    pub(super) end: End,
    /// Each before those in it.
    pub(super) directories: Vec<String>,
    pub(super) files: Vec<Copied>,
    pub(super) relations: Vec<Relation>,
}

#[derive(Debug, Serialize, Deserialize)]
pub(super) struct Copied {
    pub(super) name: String,
    pub(super) size: u64,
    pub(super) crc: u32,
}

pub(super) fn end_of(control: &ControlData) -> End {
    let ControlData { system, timeline, checkpoint, checksums, .. } = control;
    End { system: system.0, timeline: timeline.0, checkpoint: checkpoint.0, has_checksums: *checksums }
}

/// The files of each relation, by their suffixes.
pub(super) type Relations = BTreeMap<String, Vec<(String, Metadata)>>;

pub(super) fn relations_in(data: &Path) -> io::Result<Relations> {
    relations_among(data, &tree::walk(data, tree::Follow::Data))
}

fn relations_among(data: &Path, entries: &[(PathBuf, FileType)]) -> io::Result<Relations> {
    let mut relations = Relations::new();
    for (name, _) in entries.iter().filter(|(_, kind)| kind.is_file()) {
        if let Some((relation, suffix)) = name.to_str().and_then(relation_and_suffix) {
            let found = fs::metadata(data.join(name)).map_err(at(name))?;
            relations.entry(relation.to_owned()).or_default().push((suffix.to_owned(), found));
        }
    }
    Ok(relations)
}

/// The old database, before `pg_upgrade` has started a server on it.
pub(super) struct Before {
    major: u32,
    end: End,
    relations: Relations,
}

impl Before {
    pub(super) fn of(home: &Path, major: u32, end: End) -> io::Result<Self> {
        Ok(Before { major, end, relations: relations_in(home)? })
    }

    /// Whether an entry of the new data directory is outside of the old version's directory in a tablespace.
    fn is_new(&self, name: &Path) -> bool {
        let version = name.strip_prefix("pg_tblspc").ok().and_then(|below| below.iter().nth(1));
        !version.is_some_and(|version| version.to_string_lossy().starts_with(&format!("PG_{}_", self.major)))
    }
}

/// What becomes of a relation of the new database on the standby.
enum Fate {
    Linked(Relation),
    /// It is unlogged, and a standby has only its initialization fork.
    Emptied,
    /// `pg_upgrade` has made it, or a server has changed so many bytes' worth of it.
    Copied(u64),
}

fn fate(
    name: &str,
    files: &[(String, Metadata)],
    old: Option<(&str, &[(String, Metadata)])>,
    new: &Path,
) -> io::Result<Fate> {
    if files.iter().any(|(suffix, _)| suffix == "_init") {
        return Ok(Fate::Emptied);
    }
    let Some((old, old_files)) = old else { return Ok(Fate::Copied(0)) };
    let state = |(suffix, it): &(String, Metadata)| (suffix.clone(), it.ino(), it.len(), it.mtime(), it.mtime_nsec());
    // `pg_upgrade` leaves out forks and segments that are empty.
    let states = |all: &[(String, Metadata)]| BTreeSet::from_iter(all.iter().filter(|it| it.1.len() > 0).map(state));
    if states(files) != states(old_files) {
        return Ok(Fate::Copied(files.iter().map(|(_, found)| found.len()).sum()));
    }
    let mut main: Vec<_> = files.iter().filter(|(suffix, _)| main_segment(suffix).is_some()).collect();
    main.sort_by_key(|(suffix, _)| main_segment(suffix));
    let size = main.iter().map(|(_, found)| found.len()).sum();
    let mut used = size;
    for (suffix, found) in main.iter().rev() {
        let zeros = zeros_at_end(&new.join(format!("{name}{suffix}")), found.len())?;
        used -= zeros;
        if zeros < found.len() {
            break;
        }
    }
    Ok(Fate::Linked(Relation { old: old.to_owned(), new: name.to_owned(), size, used }))
}

/// In whole pages.
fn zeros_at_end(path: &Path, length: u64) -> io::Result<u64> {
    let (file, mut page, mut end) = (File::open(path).map_err(at(path))?, [0; PAGE as usize], length);
    while end >= PAGE {
        file.read_exact_at(&mut page, end - PAGE).map_err(at(path))?;
        if page.iter().any(|byte| *byte != 0) {
            break;
        }
        end -= PAGE;
    }
    Ok(length - end)
}

/// Writes it after `pg_upgrade`. Nothing is flushed: the standby checks what it gets, and clones if that is damaged.
pub(super) fn write(before: &Before, new: &Path) -> io::Result<()> {
    let all: Vec<_> = tree::walk(new, tree::Follow::Data).into_iter().filter(|(name, _)| before.is_new(name)).collect();
    let mut by_inode = HashMap::new();
    for (name, files) in &before.relations {
        by_inode.extend(files.iter().map(|(_, found)| ((found.dev(), found.ino()), (name.as_str(), &files[..]))));
    }
    let (mut relations, mut left_out, mut changed) = (Vec::new(), BTreeSet::new(), 0);
    for (name, files) in relations_among(new, &all)? {
        let old = files.iter().find_map(|(_, found)| by_inode.get(&(found.dev(), found.ino())).copied());
        let names = files.iter().map(|(suffix, _)| format!("{name}{suffix}"));
        match fate(&name, &files, old, new)? {
            Fate::Linked(relation) => {
                left_out.extend(names.map(PathBuf::from));
                relations.push(relation);
            }
            Fate::Emptied => left_out.extend(names.filter(|name| !name.contains("_init")).map(PathBuf::from)),
            Fate::Copied(bytes) => changed += bytes,
        }
    }
    if changed > MOST_CHANGED {
        return Err(io::Error::other(format!("{} MB of tables have changed during pg_upgrade", changed >> 20)));
    }
    left_out.extend(own_files::list(new).map_err(io::Error::other)?);
    let mut manifest =
        Manifest { version: VERSION, end: before.end.clone(), directories: Vec::new(), files: Vec::new(), relations };
    write_contents(new, all, &left_out, &mut manifest).inspect_err(|_| drop(remove(new)))
}

fn write_contents(
    new: &Path,
    all: Vec<(PathBuf, FileType)>,
    left_out: &BTreeSet<PathBuf>,
    manifest: &mut Manifest,
) -> io::Result<()> {
    create_directories(&new.join(DIRECTORY))?;
    let mut contents = BufWriter::with_capacity(1 << 20, create_new(&new.join(CONTENTS))?);
    for (path, kind) in all.into_iter().filter(|(name, _)| !left_out.contains(name) && is_for_standby(name)) {
        let name = path.to_str().ok_or_else(|| at(&path)(io::ErrorKind::InvalidData.into()))?.to_owned();
        if kind.is_dir() {
            // The walk takes a directory that it cannot read for an empty one.
            fs::read_dir(new.join(&path)).map_err(at(&path))?;
            manifest.directories.push(name);
        } else {
            let (size, crc) = copy_with_crc(&mut File::open(new.join(&path)).map_err(at(&path))?, &mut contents)?;
            manifest.files.push(Copied { name, size, crc });
        }
    }
    contents.flush()?;
    create_new(&new.join(MANIFEST))?.write_all(&serde_json::to_vec(manifest)?)
}

/// As a base backup does, it leaves out the slots.
fn is_for_standby(name: &Path) -> bool {
    !name.parent().is_some_and(|parent| parent.starts_with("pg_replslot")) && name != Path::new("postmaster.opts")
}

/// Returns the number of bytes, and their CRC.
pub(super) fn copy_with_crc(from: &mut impl Read, to: &mut impl Write) -> io::Result<(u64, u32)> {
    let mut counted = crc32c::Crc32cWriter::new(to);
    let size = io::copy(from, &mut counted)?;
    Ok((size, counted.crc32c()))
}

pub(super) fn remove(data: &Path) -> io::Result<()> {
    let directory = data.join(DIRECTORY);
    if is_there(&directory) { tree::remove(&directory).map_err(at(&directory)) } else { Ok(()) }
}
