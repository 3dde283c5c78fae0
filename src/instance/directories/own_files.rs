//! The files in a data directory that belong to the node rather than to the cluster: configuration, keys, keytabs,
//! certificates, password files, logs, and whatever an administrator has put there. `pg_rewind` and `pg_basebackup`
//! make no such distinction: the first removes what the primary lacks and overwrites the rest, the second copies the
//! primary's files.
//!
//! So everything that PostgreSQL did not create is kept, with permissions, times and links, and restored afterwards.

use std::collections::BTreeSet;
use std::fs::{self, DirBuilder, File, FileTimes, Metadata, OpenOptions, Permissions};
use std::io::{self, ErrorKind, Write};
use std::os::unix::fs::{DirBuilderExt, FileTypeExt, MetadataExt, OpenOptionsExt, PermissionsExt, fchown, symlink};
use std::path::{Path, PathBuf};

use nix::sys::stat::{Mode, SFlag, mknod};
use nix::unistd::geteuid;

use super::kept::is_list;
use super::paths::links;
use super::tree::{self, Follow};
use crate::instance::LOST_AND_FOUND;
use crate::instance::files::io::{in_place_of, read_small, remove_file, sync_directory};
use crate::instance::files::layout::{self, ABANDONED};
use crate::policy::rejoin::obstacles::holds_data;

/// What PostgreSQL makes at the top of a data directory (storage.sgml, "Database File Layout"; the files of backups are
/// those of xlogrecovery.h), from version 12 to [`LAST`].
const OF_POSTGRESQL: [&str; 15] = [
    "PG_VERSION",
    ABANDONED,
    "base",
    "global",
    "current_logfiles",
    "postmaster.pid",
    "postmaster.opts",
    "standby.signal",
    "recovery.signal",
    "promote",
    "backup_label",
    "backup_label.old",
    "tablespace_map",
    "tablespace_map.old",
    "backup_manifest",
];

/// The other directories (`subdirs` in initdb.c). One that is a symbolic link is the node's own, unless it has data.
const DIRECTORIES: [&str; 16] = [
    "pg_commit_ts",
    "pg_dynshmem",
    "pg_logical",
    "pg_multixact",
    "pg_notify",
    "pg_replslot",
    "pg_serial",
    "pg_snapshots",
    "pg_stat",
    "pg_stat_tmp",
    "pg_subtrans",
    "pg_tblspc",
    // Not PostgreSQL's, but the keys of encrypted tables (Percona's extension): the copy needs those of the primary.
    "pg_tde",
    "pg_twophase",
    "pg_wal",
    "pg_xact",
];

/// Where queries spill to. A link in its place, to a scratch volume, is the node's own.
const TEMPORARY: &str = "base/pgsql_tmp";

/// The last known version. A later one may have more directories named `pg_*`, and data must not be taken for the
/// node's own files.
const LAST: u32 = 19;

/// The suffixes of half written files, of this agent and of PostgreSQL's `ALTER SYSTEM`.
const UNFINISHED: [&str; 2] = [".pgbaton-new", "postgresql.auto.conf.tmp"];

/// A server does not start without these: if the node had none, the primary's stay.
const NEEDED: [&str; 4] = ["postgresql.conf", "postgresql.auto.conf", "pg_hba.conf", "pg_ident.conf"];

/// Larger files are hard-linked instead of copied: logs and dumps may be of any size.
const LARGE: u64 = 1 << 20;

/// The node's own files and directories, relative to the data directory, each directory before what is in it.
pub(in crate::instance) fn list(data: &Path) -> Result<Vec<PathBuf>, String> {
    let led_to: BTreeSet<_> = links(data).iter().filter_map(|link| fs::canonicalize(link).ok()).collect();
    let mut found = Vec::new();
    list_below(data, Path::new(""), &led_to, &mut found)?;
    found.extend(data.join(TEMPORARY).is_symlink().then(|| TEMPORARY.into()));
    Ok(found)
}

fn list_below(data: &Path, below: &Path, led_to: &BTreeSet<PathBuf>, found: &mut Vec<PathBuf>) -> Result<(), String> {
    let directory = data.join(below);
    let unread = |e: io::Error| format!("cannot read {}: {e}", directory.display());
    for entry in fs::read_dir(&directory).map_err(unread)? {
        let entry = entry.map_err(unread)?;
        let (name, kind) = (below.join(entry.file_name()), entry.file_type().map_err(unread)?);
        let is_top = below == Path::new("");
        if (is_top && is_of_postgresql(&name, kind.is_dir(), data)) || is_unfinished(&name) {
            continue;
        }
        if kind.is_dir() {
            // A tablespace or WAL that lies here is data.
            let is_data = fs::canonicalize(entry.path()).is_ok_and(|path| led_to.contains(&path));
            if !is_data {
                found.push(name.clone());
                if !is_unreadable(&entry.path()) {
                    list_below(data, &name, led_to, found)?;
                }
            }
        } else {
            found.push(name);
        }
    }
    Ok(())
}

fn is_of_postgresql(name: &Path, is_directory: bool, data: &Path) -> bool {
    let text = name.to_string_lossy();
    OF_POSTGRESQL.contains(&&*text)
        || (is_directory && (DIRECTORIES.contains(&&*text) || (text.starts_with("pg_") && is_of_later_version(data))))
        || holds_data(name)
        || text == "pg_wal"
        || text == LOST_AND_FOUND
        || layout::is_name(&text)
        || is_list(&data.join(name))
}

fn is_of_later_version(data: &Path) -> bool {
    let version = read_small(&data.join("PG_VERSION")).unwrap_or_default();
    version.trim().parse::<u32>().is_ok_and(|major| major > LAST)
}

fn is_unfinished(name: &Path) -> bool {
    let text = name.to_string_lossy();
    UNFINISHED.iter().any(|end| text.ends_with(end))
}

/// The bytes that a copy of these files beside the data directory takes. Hard links do not work across volumes.
pub(in crate::instance) fn size(data: &Path, list: &[PathBuf]) -> u64 {
    let beside = data.parent().and_then(|parent| fs::metadata(parent).ok());
    let is_here = |found: &Metadata| beside.as_ref().is_some_and(|beside| beside.dev() == found.dev());
    let found = list.iter().filter_map(|name| fs::symlink_metadata(data.join(name)).ok());
    let copied = found.filter(|found| found.is_file() && !(gets_hard_link(found) && is_here(found)));
    copied.map(|found| found.len()).sum()
}

/// Copies or hard-links these files from one directory to another, durably, replacing those that are there.
pub(in crate::instance) fn bring(list: &[PathBuf], from: &Path, to: &Path) -> Result<(), String> {
    DirBuilder::new().recursive(true).mode(0o700).create(to).map_err(|e| format!("{}: {e}", to.display()))?;
    let mut touched = BTreeSet::new();
    touched.insert(to.to_owned());
    for name in list {
        let (source, target) = (from.join(name), to.join(name));
        bring_one(&source, &target).map_err(|e| format!("{}: {e}", source.display()))?;
        touched.extend(target.parent().map(Path::to_owned));
    }
    for directory in touched {
        sync_directory(&directory).map_err(|e| format!("{}: {e}", directory.display()))?;
    }
    Ok(())
}

/// Copies or hard-links one entry; a directory is created without its contents. The target's parent is not synced.
pub(in crate::instance) fn bring_one(from: &Path, to: &Path) -> io::Result<()> {
    if let Some(base) = to.parent().filter(|_| to.ends_with(TEMPORARY)) {
        DirBuilder::new().recursive(true).mode(0o700).create(base)?;
    }
    tree::with_writable_parent(to, || replace_entry(from, to))
}

fn replace_entry(from: &Path, to: &Path) -> io::Result<()> {
    let found = fs::symlink_metadata(from)?;
    match fs::symlink_metadata(to).map(|there| (found.is_dir(), there.is_dir())) {
        Ok((false, true)) => remove_empty(to)?,
        Ok((true, false)) if !to.is_dir() => remove_file(to)?,
        _ => {}
    }
    if found.is_dir() {
        make_directory(to, &found)
    } else if found.is_symlink() {
        let leads_to = fs::read_link(from)?;
        in_place_of(to, |temporary| symlink(&leads_to, temporary))
    } else if !found.is_file() {
        // Only by a hard link does a socket or FIFO still lead to the process that has it open.
        let kind = if found.file_type().is_fifo() { SFlag::S_IFIFO } else { SFlag::S_IFSOCK };
        in_place_of(to, |temporary| {
            fs::hard_link(from, temporary).or_else(|_| {
                mknod(temporary, kind, Mode::empty(), 0)?;
                fs::set_permissions(temporary, found.permissions())
            })
        })
    } else if gets_hard_link(&found) {
        let named = in_place_of(to, |temporary| fs::hard_link(from, temporary));
        // Another volume, or a file system without hard links.
        named.or_else(|_| copy_durably(from, to))
    } else {
        copy_durably(from, to)
    }
}

/// Whether a file is hard-linked rather than copied. Unlike a copy, a hard link preserves another owner, such as root.
fn gets_hard_link(found: &Metadata) -> bool {
    found.is_file() && (found.len() > LARGE || found.uid() != geteuid().as_raw())
}

/// The mode of a copy, which belongs to the system user even if the original was root's. A server rejects a
/// group-readable key of its own, but accepts root's (`check_ssl_key_file_permissions` in be-secure-common.c). A
/// world-readable file is no secret.
fn mode_of_copy(found: &Metadata) -> u32 {
    let is_anothers_secret = found.uid() != geteuid().as_raw() && found.mode() & 0o004 == 0;
    found.mode() & if is_anothers_secret { 0o700 } else { 0o7777 }
}

/// Whether the system user cannot copy an entry. Links are not followed.
pub(in crate::instance) fn is_unreadable(path: &Path) -> bool {
    let is_denied = |path: &Path| File::open(path).is_err_and(|e| e.kind() == ErrorKind::PermissionDenied);
    fs::symlink_metadata(path).is_ok_and(|found| match found.file_type() {
        // The dot also takes the permission to search it.
        kind if kind.is_dir() => is_denied(&path.join(".")),
        kind if kind.is_file() => is_denied(path),
        kind => kind.is_block_device() || kind.is_char_device(),
    })
}

/// A copy with permissions, group and times, written beside its name, synced and renamed. Links are not followed.
pub(in crate::instance) fn copy_durably(from: &Path, to: &Path) -> io::Result<()> {
    if let Some(parent) = to.parent() {
        DirBuilder::new().recursive(true).mode(0o700).create(parent)?;
    }
    in_place_of(to, |temporary| {
        let mut source = File::open(from)?;
        let found = source.metadata()?;
        let mut target = OpenOptions::new().write(true).create_new(true).mode(0o600).open(temporary)?;
        io::copy(&mut source, &mut target)?;
        // This fails for a group that the system user is not in.
        let _ = fchown(&target, None, Some(found.gid()));
        target.set_permissions(Permissions::from_mode(mode_of_copy(&found)))?;
        target.set_times(FileTimes::new().set_modified(found.modified()?))?;
        target.sync_all()
    })
}

/// Removes a tree of empty directories: the source has a directory where this node has a link, and its files were moved
/// away.
fn remove_empty(directory: &Path) -> io::Result<()> {
    for entry in fs::read_dir(directory)? {
        let entry = entry?;
        if entry.file_type()?.is_dir() {
            remove_empty(&entry.path())?;
        }
    }
    fs::remove_dir(directory)
}

fn make_directory(path: &Path, like: &Metadata) -> io::Result<()> {
    DirBuilder::new().recursive(true).mode(0o700).create(path)?;
    let directory = File::open(path)?;
    if directory.metadata()?.uid() != geteuid().as_raw() {
        return Ok(());
    }
    // This fails for a group that the system user is not in.
    let _ = fchown(&directory, None, Some(like.gid()));
    directory.set_permissions(Permissions::from_mode(like.mode() | 0o500))
}

/// The entries that PostgreSQL makes, and whatever else is in its directories.
fn of_postgresql(data: &Path) -> Vec<(PathBuf, fs::FileType)> {
    let is_its = |name: &PathBuf| is_of_postgresql(name, !data.join(name).is_symlink(), data);
    let tops: Vec<_> = layout::entries(data).into_iter().map(PathBuf::from).filter(is_its).collect();
    let mut all = tree::walk(data, Follow::Data);
    all.retain(|(name, _)| tops.iter().any(|top| name.starts_with(top)));
    all
}

/// Lets the group read PostgreSQL's files if it may read the data directory, whatever modes the source has.
pub(in crate::instance) fn share_with_group(data: &Path) -> io::Result<()> {
    if fs::metadata(data)?.mode() & 0o040 == 0 {
        return Ok(());
    }
    for (name, kind) in of_postgresql(data).into_iter().filter(|(_, kind)| !kind.is_symlink()) {
        // Another user's file stays as it is.
        let _ = tree::permit(&data.join(name), if kind.is_dir() { 0o050 } else { 0o040 });
    }
    Ok(())
}

/// Makes what is in PostgreSQL's directories writable for `pg_rewind`, which overwrites or removes all of it.
pub(in crate::instance) fn clear_way_in_data(data: &Path) -> io::Result<()> {
    for (name, kind) in of_postgresql(data).into_iter().filter(|(name, _)| !holds_data(name)) {
        let path = data.join(&name);
        if kind.is_file() && fs::metadata(&path)?.uid() != geteuid().as_raw() {
            copy_durably(&path, &path)?;
        }
        if kind.is_file() || kind.is_dir() {
            tree::permit(&path, 0o200)?;
        } else if path.is_file() {
            // A link, perhaps to a segment that the rewind reads.
            copy_durably(&path, &path).and_then(|()| tree::permit(&path, 0o200))?;
        } else if !path.is_dir() {
            remove_file(&path)?;
        }
    }
    Ok(())
}

/// Removes the kept entries that `pg_rewind` would fail on or write through: links, sockets, FIFOs and hard-linked
/// files. Read-only ones become writable instead, since the configuration is still read.
pub(in crate::instance) fn clear_way(list: &[PathBuf], kept: &Path, data: &Path) -> io::Result<()> {
    for name in list {
        let (here, there) = (data.join(name), kept.join(name));
        let Ok(found) = fs::symlink_metadata(&here) else { continue };
        if fs::symlink_metadata(&there).is_err() {
            continue;
        }
        if !(found.is_file() || found.is_dir()) || gets_hard_link(&found) {
            remove_file(&here)?;
            continue;
        }
        if found.is_file() && found.nlink() > 1 {
            copy_durably(&here, &here)?;
        }
        tree::permit(&here, 0o200)?;
    }
    Ok(())
}

/// The files that came from the primary and that the node did not have, except those that a server needs to start.
pub(in crate::instance) fn that_came_along(own: &[PathBuf], data: &Path) -> Result<Vec<PathBuf>, String> {
    let own: BTreeSet<&Path> = own.iter().map(PathBuf::as_path).collect();
    let is_needed = |name: &Path| name.to_str().is_some_and(|text| NEEDED.contains(&text));
    let all = list(data)?;
    let came = all.into_iter().filter(|name| !own.contains(name.as_path()) && !is_needed(name));
    Ok(came.filter(|name| !data.join(name).is_dir() || data.join(name).is_symlink()).collect())
}

/// Writes the names, one per line, for an administrator to read.
pub(in crate::instance) fn write_names(path: &Path, list: &[PathBuf]) -> io::Result<()> {
    let mut file = OpenOptions::new().write(true).create(true).truncate(true).mode(0o600).open(path)?;
    let names = list.iter().map(|name| name.display().to_string().replace('\n', "?") + "\n");
    file.write_all(names.collect::<String>().as_bytes())?;
    file.sync_all()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn write(path: &Path, text: &str, mode: u32) {
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        fs::write(path, text).unwrap();
        fs::set_permissions(path, Permissions::from_mode(mode)).unwrap();
    }

    fn scene() -> (tempfile::TempDir, PathBuf) {
        let home = tempfile::tempdir().unwrap();
        let data = home.path().join("main");
        for (name, mode) in [
            ("PG_VERSION", 0o600),
            ("base/1/1259", 0o600),
            ("global/pg_control", 0o600),
            ("pg_wal/000000010000000000000001", 0o600),
            ("pg_archive/1", 0o600),
            ("pg_stat/1", 0o600),
            ("postgresql.conf", 0o640),
            ("pg_hba.conf", 0o440),
            ("conf.d/10.conf", 0o644),
            (".pgpass", 0o600),
            ("krb5.keytab", 0o400),
            ("pg_log/monday.log", 0o600),
            ("backup_label", 0o600),
            ("space/PG_15_1/1", 0o600),
        ] {
            write(&data.join(name), name, mode);
        }
        fs::create_dir(data.join("pg_tblspc")).unwrap();
        symlink(data.join("space"), data.join("pg_tblspc/7")).unwrap();
        symlink("/etc/hostname", data.join("linked.conf")).unwrap();
        (home, data)
    }

    fn names(list: &[PathBuf]) -> Vec<String> {
        let mut names: Vec<_> = list.iter().map(|name| name.display().to_string()).collect();
        names.sort();
        names
    }

    #[test]
    fn everything_that_postgresql_has_not_made_is_the_nodes() {
        let (_home, data) = scene();
        let own = names(&list(&data).unwrap());
        let expected = [
            ".pgpass",
            "conf.d",
            "conf.d/10.conf",
            "krb5.keytab",
            "linked.conf",
            "pg_archive",
            "pg_archive/1",
            "pg_hba.conf",
            "pg_log",
            "pg_log/monday.log",
            "postgresql.conf",
        ];
        assert_eq!(own, expected);
        for (version, is_own) in [("19", true), ("20", false)] {
            fs::write(data.join("PG_VERSION"), version).unwrap();
            assert_eq!(names(&list(&data).unwrap()).contains(&"pg_archive".to_owned()), is_own, "{version}");
        }
    }

    #[test]
    fn what_is_brought_has_its_permissions_times_and_links() {
        let (home, data) = scene();
        write(&data.join("dump"), &"x".repeat(1 << 21), 0o600);
        let (own, kept) = (list(&data).unwrap(), home.path().join("kept"));
        let old = std::time::UNIX_EPOCH + std::time::Duration::from_secs(1_600_000_000);
        let times = FileTimes::new().set_modified(old);
        File::open(data.join("pg_hba.conf")).unwrap().set_times(times).unwrap();
        bring(&own, &data, &kept).unwrap();
        for name in &own {
            let (before, after) =
                (fs::symlink_metadata(data.join(name)).unwrap(), fs::symlink_metadata(kept.join(name)).unwrap());
            assert_eq!(after.mode(), before.mode(), "{name:?}");
            assert!(after.is_dir() || after.is_symlink() || after.modified().unwrap() == before.modified().unwrap());
        }
        assert_eq!(fs::metadata(kept.join("pg_hba.conf")).unwrap().modified().unwrap(), old);
        assert_eq!(fs::read_link(kept.join("linked.conf")).unwrap(), Path::new("/etc/hostname"));
        let inode = |directory: &Path, name: &str| fs::metadata(directory.join(name)).unwrap().ino();
        assert_eq!(inode(&kept, "dump"), inode(&data, "dump"));
        assert_ne!(inode(&kept, "pg_hba.conf"), inode(&data, "pg_hba.conf"));
        // And back again: hard links are still hard links, and no temporary file is left.
        bring(&own, &kept, &data).unwrap();
        assert_eq!(names(&list(&data).unwrap()), names(&own));
        assert!(!data.join("dump.pgbaton-new").exists());
    }

    /// A file is replaced by renaming, so it is complete at every moment.
    #[test]
    fn nothing_is_truncated_in_its_place() {
        let (home, data) = scene();
        let (kept, witness) = (home.path().join("kept"), home.path().join("witness"));
        write(&kept.join("postgresql.conf"), "own", 0o600);
        fs::hard_link(data.join("postgresql.conf"), &witness).unwrap();
        bring(&["postgresql.conf".into()], &kept, &data).unwrap();
        assert_eq!(fs::read_to_string(data.join("postgresql.conf")).unwrap(), "own");
        assert_eq!(fs::read_to_string(witness).unwrap(), "postgresql.conf");
    }

    #[test]
    fn links_and_second_names_are_taken_out_of_the_way_only_when_they_are_kept() {
        let (home, data) = scene();
        write(&data.join("dump"), &"x".repeat(1 << 21), 0o600);
        let (own, kept) = (list(&data).unwrap(), home.path().join("kept"));
        clear_way(&own, &kept, &data).unwrap();
        assert_eq!(names(&list(&data).unwrap()), names(&own));
        bring(&own, &data, &kept).unwrap();
        clear_way(&own, &kept, &data).unwrap();
        let left = names(&list(&data).unwrap());
        assert!(!left.iter().any(|name| name == "dump" || name == "linked.conf"));
        assert_eq!(left.len() + 2, own.len());
    }

    #[test]
    fn what_came_along_is_told_from_what_a_server_needs() {
        let (_home, data) = scene();
        let own: Vec<PathBuf> = [".pgpass", "conf.d", "linked.conf", "pg_log"].map(PathBuf::from).to_vec();
        let came = names(&that_came_along(&own, &data).unwrap());
        assert_eq!(came, ["conf.d/10.conf", "krb5.keytab", "pg_archive/1", "pg_log/monday.log"]);
    }
}
