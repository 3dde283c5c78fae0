//! A standby's new database from its own old files and the primary's [`bundle`], in the place of `pg_basebackup`.
//! [`crate::policy::upgrade::linking`] has the rules. It runs in the worker, as the system user.

use std::fs;
use std::io::{self, BufReader, Read};
use std::os::unix::fs::symlink;
use std::path::{Component, Path};
use std::process::Stdio;
use std::time::Duration;

use super::bundle::{self, Manifest};
use super::marker::{Upgrade, at, with_layout};
use crate::instance::Instance;
use crate::instance::directories::paths::resolve;
use crate::instance::directories::staging::Staging;
use crate::instance::files::control;
use crate::instance::files::io::{create_directories, create_new, read_bytes, sync_parent, unreadable};
use crate::instance::rejoin::marker::Marker;
use crate::instance::rejoin::source::Source;
use crate::policy::upgrade::linking::{self, main_segment};
use crate::policy::upgrade::plan::Layout;
use crate::sys::{Deadline, Owner, sync_filesystem_of};

const SHORT: Duration = Duration::from_secs(60);

/// Enough for two million relations.
const LARGEST_MANIFEST: u64 = 256 << 20;

/// The bytes of one row.
const CHUNK: u32 = 4 << 20;

/// How the primary is reached.
pub(in crate::instance) struct Primary<'a> {
    pub(in crate::instance) instance: &'a Instance,
    pub(in crate::instance) owner: &'a Owner,
    pub(in crate::instance) source: &'a Source,
}

/// Fills the staging directories. After an error the old files are as they were, and the caller stages anew.
pub(in crate::instance) fn fill(
    primary: &Primary<'_>,
    upgrade: &Upgrade,
    marker: &Marker,
    staging: &Staging,
) -> Result<(), String> {
    let kept = upgrade.kept.as_deref().ok_or("its old directory is not set aside")?;
    let manifest: Manifest = primary
        .read(bundle::MANIFEST, |file| Ok(serde_json::from_reader(BufReader::new(file.take(LARGEST_MANIFEST)))?))?;
    if manifest.version != bundle::VERSION {
        return Err("the primary has a newer pgbaton".to_owned());
    }
    let old = Layout { pgdata: kept.to_owned(), datadir: None, ..upgrade.plan.old.clone() };
    let own = control::read(&with_layout(primary.instance, &old), Deadline::after(SHORT)).map_err(|e| e.to_string())?;
    linking::of_standby(&manifest.end, &bundle::end_of(&own), &own.state).map_err(|doubt| doubt.to_string())?;

    let copy = staging.of(&resolve(primary.instance.data_directory()));
    make_directories(&manifest, marker, staging, &copy).map_err(|error| error.to_string())?;
    link_relations(&manifest, kept, &copy).map_err(|error| error.to_string())?;
    primary.read(bundle::CONTENTS, |contents| write_files(&manifest, contents, &copy))?;
    refuse_unless_it_can_follow(primary, marker, &manifest, &copy)?;
    seal(staging, kept).map_err(|error| error.to_string())
}

/// The primary may not name anything outside of the copy.
fn below(directory: &Path, name: &str) -> io::Result<std::path::PathBuf> {
    if Path::new(name).components().all(|part| matches!(part, Component::Normal(_))) {
        Ok(directory.join(name))
    } else {
        Err(at(Path::new(name))(io::ErrorKind::InvalidData.into()))
    }
}

fn make_directories(manifest: &Manifest, marker: &Marker, staging: &Staging, copy: &Path) -> io::Result<()> {
    for name in &manifest.directories {
        let directory = below(copy, name)?;
        match marker.outside.0.iter().find(|outside| outside.link == Path::new(name)) {
            Some(outside) => symlink(staging.of(&outside.place), &directory),
            None => create_directories(&directory),
        }
        .map_err(at(&directory))?;
    }
    Ok(())
}

fn link_relations(manifest: &Manifest, kept: &Path, copy: &Path) -> io::Result<()> {
    let own = bundle::relations_in(kept)?;
    for relation in &manifest.relations {
        let files = own.get(&relation.old).map_or(&[][..], Vec::as_slice);
        let main = files.iter().filter(|(suffix, _)| main_segment(suffix).is_some()).map(|(_, found)| found.len());
        linking::of_relation(relation, main.reduce(u64::saturating_add)).map_err(io::Error::other)?;
        for (suffix, _) in files {
            let new = below(copy, &format!("{}{suffix}", relation.new))?;
            fs::hard_link(kept.join(format!("{}{suffix}", relation.old)), &new).map_err(at(&new))?;
        }
    }
    Ok(())
}

fn write_files(manifest: &Manifest, contents: &mut dyn Read, copy: &Path) -> io::Result<()> {
    for file in &manifest.files {
        let path = below(copy, &file.name)?;
        let mut new = create_new(&path).map_err(at(&path))?;
        if bundle::copy_with_crc(&mut contents.take(file.size), &mut new)? != (file.size, file.crc) {
            return Err(io::Error::other(format!("{} has not arrived whole", file.name)));
        }
    }
    Ok(())
}

/// The copy is of the moment before the primary's first start, and needs all WAL since.
fn refuse_unless_it_can_follow(
    primary: &Primary<'_>,
    marker: &Marker,
    manifest: &Manifest,
    copy: &Path,
) -> Result<(), String> {
    let path = copy.join("global/pg_control");
    let control = read_bytes(&path, 8192).map_err(|error| unreadable(&path, &error))?;
    if control.first_chunk().map(|bytes| u64::from_ne_bytes(*bytes).to_string()).as_ref() != Some(&marker.system) {
        return Err("the primary's files are of another database".to_owned());
    }
    let sql = "select min(substr(name, 9)) from pg_ls_dir('pg_wal', true, false) as name where name ~ '^[0-9A-F]{24}$'";
    let oldest = primary.source.ask(primary.instance, primary.owner, sql, Deadline::after(SHORT))?;
    let segments = manifest.files.iter().filter_map(|file| file.name.strip_prefix("pg_wal/00000001"));
    if segments.min().is_none_or(|first| first < oldest.as_str()) {
        return Err("the primary has removed the WAL since its upgrade".to_owned());
    }
    Ok(())
}

/// The old directory shares its files from now on, so it is kept from starting, as `pg_upgrade` does it.
fn seal(staging: &Staging, kept: &Path) -> io::Result<()> {
    staging.places.iter().try_for_each(|place| sync_filesystem_of(place))?;
    let control = kept.join("global/pg_control");
    fs::rename(&control, kept.join("global/pg_control.old")).and_then(|()| sync_parent(&control)).map_err(at(&control))
}

impl Primary<'_> {
    /// Reads a file of its data directory. This takes two of the rights for a rewind.
    fn read<T>(&self, name: &str, work: impl FnOnce(&mut dyn Read) -> io::Result<T>) -> Result<T, String> {
        let sql = format!(
            "copy (select pg_read_binary_file('{name}', at, {CHUNK}, false) from \
             generate_series(0, (pg_stat_file('{name}', false)).size - 1, {CHUNK}) as at) to stdout (format binary)"
        );
        let psql = self.source.psql(self.instance, self.owner, &self.source.conninfo_for_sql()).args(["-c", &sql]);
        let started = psql.command().stdout(Stdio::piped()).stderr(Stdio::piped()).spawn();
        let mut child = started.map_err(|cause| psql.not_started(cause).to_string())?;
        let result = match child.stdout.take() {
            Some(output) => Rows::after_header(BufReader::new(output)).and_then(|mut rows| work(&mut rows)),
            None => Err(io::ErrorKind::BrokenPipe.into()),
        };
        let said = child.wait_with_output().map(|output| output.stderr).unwrap_or_default();
        let said = String::from_utf8_lossy(&said);
        result.map_err(|error| format!("cannot read {name} on the primary: {error}; {}", said.trim()))
    }
}

/// The bytes in the rows of a binary `COPY` with one column.
struct Rows<R> {
    from: R,
    /// Of the present row.
    left: u64,
    has_ended: bool,
}

impl<R: Read> Rows<R> {
    fn after_header(mut from: R) -> io::Result<Self> {
        const HEADER: &[u8; 19] = b"PGCOPY\n\xff\r\n\0\0\0\0\0\0\0\0\0";
        if next_bytes(&mut from)? != *HEADER {
            return Err(io::ErrorKind::InvalidData.into());
        }
        Ok(Rows { from, left: 0, has_ended: false })
    }
}

fn next_bytes<const N: usize>(from: &mut impl Read) -> io::Result<[u8; N]> {
    let mut bytes = [0; N];
    from.read_exact(&mut bytes).map(|()| bytes)
}

impl<R: Read> Read for Rows<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        while self.left == 0 && !self.has_ended {
            // A row begins with its number of columns, and the end has -1 there.
            self.has_ended = i16::from_be_bytes(next_bytes(&mut self.from)?) != 1;
            if !self.has_ended {
                self.left = u32::from_be_bytes(next_bytes(&mut self.from)?).into();
            }
        }
        let count = self.from.by_ref().take(self.left).read(buffer)?;
        self.left -= count as u64;
        Ok(count)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_rows_of_a_binary_copy_are_one_file() {
        let copy = b"PGCOPY\n\xff\r\n\0\0\0\0\0\0\0\0\0\0\x01\0\0\0\x02ab\0\x01\0\0\0\0\0\x01\0\0\0\x01c\xff\xff";
        assert_eq!(io::read_to_string(Rows::after_header(&copy[..]).unwrap()).unwrap(), "abc");
        assert!(io::read_to_string(Rows::after_header(&copy[..27]).unwrap()).is_err());
        assert!(Rows::after_header(&b""[..]).is_err());
    }

    #[test]
    fn no_name_leads_out_of_the_copy() {
        assert_eq!(below(Path::new("/copy"), "base/5/1").unwrap(), Path::new("/copy/base/5/1"));
        assert!(["/etc/passwd", "base/../../x"].iter().all(|name| below(Path::new("/copy"), name).is_err()));
    }
}
