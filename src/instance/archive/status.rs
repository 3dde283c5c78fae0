//! What waits for the archive on this node, and the node's copy of the archive's [`Extent`].
//!
//! The archiver looks only for status files that end in `.ready`, and a primary removes no segment without a `.done`
//! (pgarch.c, xlogarchive.c). A file waits as long as it has a `.ready`, or is [set aside](unarchived).

use std::fs::{self, File};
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};

use super::unarchived::{self, ASIDE, STATUS};
use crate::instance::Instance;
use crate::instance::files::as_owner::{self, AsOwnerError};
use crate::instance::files::io::{in_place_of, mode_for, read_small, read_up_to, remove_file, replace, sync_directory};
use crate::instance::wal::history_files::{is_placeholder, number_of};
use crate::instance::wal::segments::{file_names, is_written, name_of_segment, parse_segment_name};
use crate::policy::archive::extent::Extent;
use crate::policy::archive::files::WalFile;
use crate::policy::archive::placeholders::HistoryFile;
use crate::policy::archive::refusal::Unsent;
use crate::sys::Deadline;
use crate::types::{History, Lsn, Timeline};

const EXTENT: &str = "pgbaton-archived";
const UNSENT: &str = "pgbaton-unsent";

/// Tells the copies that pgbaton takes for a standby from the administrator's base backups.
pub const COPY_LABEL: &str = "pgbaton copy";

/// Runs `work` on the instance's WAL as its system user, while no other process of the agent moves a file there.
pub fn with_wal<T: Send + 'static>(
    instance: &Instance,
    segment: u64,
    work: impl FnOnce(&Wal) -> io::Result<T> + Send + 'static,
    deadline: Deadline,
) -> Result<T, AsOwnerError> {
    let wal = Wal::of(instance, segment);
    as_owner::run(instance, move || wal.locked(work), deadline)
}

/// The WAL of one instance. Only its system user may call what reads or writes it.
#[derive(Clone, Debug)]
pub struct Wal {
    pub(super) pg_wal: PathBuf,
    pub(super) segment: u64,
}

impl Wal {
    pub(super) fn of(instance: &Instance, segment: u64) -> Self {
        Wal { pg_wal: instance.data_directory().join("pg_wal"), segment }
    }

    pub(super) fn locked<T>(&self, work: impl FnOnce(&Wal) -> io::Result<T>) -> io::Result<T> {
        let _lock = unarchived::lock(&self.pg_wal)?;
        work(self)
    }

    fn parse_all(&self, names: Vec<String>) -> Vec<WalFile> {
        names.iter().filter_map(|name| parse(name, self.segment)).collect()
    }

    /// Whether this file is in `pg_wal`, or set aside.
    pub fn has(&self, file: WalFile) -> bool {
        let is_at = |path: PathBuf| match file {
            WalFile::History(_) => path.exists(),
            WalFile::Segment { begin, .. } => is_written(&path, begin.segment_at(self.segment), self.segment),
        };
        let name = name(file, self.segment);
        is_at(self.pg_wal.join(&name)) || is_at(self.pg_wal.join(ASIDE).join(&name))
    }

    /// The files in `pg_wal` that are `wanted`.
    pub fn present(&self, wanted: impl Fn(WalFile) -> bool) -> io::Result<Vec<WalFile>> {
        let mut files = self.parse_all(file_names(&self.pg_wal)?);
        files.retain(|file| wanted(*file) && self.has(*file));
        Ok(files)
    }

    pub fn aside(&self) -> io::Result<Vec<WalFile>> {
        Ok(self.parse_all(unarchived::aside(&self.pg_wal)?))
    }

    pub fn is_aside(&self, name: &str) -> bool {
        self.pg_wal.join(ASIDE).join(name).exists()
    }

    pub(super) fn is_done(&self, name: &str) -> bool {
        unarchived::status(&self.pg_wal, name, "done").exists()
    }

    /// The files of this history that are not archived yet. A status file may have outlived its segment.
    pub fn waiting(&self, history: &History) -> io::Result<Vec<WalFile>> {
        let mut names = unarchived::ready(&self.pg_wal)?;
        names.retain(|name| self.pg_wal.join(name).exists());
        let mut files = [self.parse_all(names), self.aside()?].concat();
        files.retain(|file| file.is_on(history, self.segment));
        Ok(files)
    }

    /// Marks the [superseded](WalFile::is_superseded) segments as archived, so that they are not set aside.
    pub fn skip_superseded(&self, history: &History) -> io::Result<()> {
        let mut names = unarchived::ready(&self.pg_wal)?;
        names.retain(|name| parse(name, self.segment).is_some_and(|file| file.is_superseded(history, self.segment)));
        names.iter().try_for_each(|name| unarchived::replace_by_done(&self.pg_wal, name))
    }

    /// Whether the archiver has yet to send the file of this name.
    pub fn is_ready(&self, name: &str) -> bool {
        unarchived::status(&self.pg_wal, name, "ready").exists()
    }

    /// Whether the archiver has yet to send any file of a timeline before `own`.
    pub fn has_earlier_ready(&self, own: Timeline) -> io::Result<bool> {
        let names = file_names(&self.pg_wal.join(STATUS))?;
        Ok(names.iter().any(|name| name.ends_with(".ready") && is_earlier(name, own)))
    }

    pub fn history_files(&self) -> io::Result<Vec<HistoryFile>> {
        let describe = |name: &String| {
            Some(HistoryFile {
                timeline: Timeline(number_of(name)?),
                is_placeholder: is_placeholder(&self.pg_wal.join(name)),
                is_done: self.is_done(name),
            })
        };
        Ok(file_names(&self.pg_wal)?.iter().filter_map(describe).collect())
    }

    /// Hands segments to the archiver. History files are set aside for the worker, which knows their order. So are the
    /// segments if the archiver may have sent one of the timeline `own` already, since only the worker reads them back.
    pub fn take_over(&self, files: &[WalFile], own: Timeline) -> io::Result<()> {
        let statuses = file_names(&self.pg_wal.join(STATUS))?;
        let mut completed = statuses.iter().filter_map(|name| parse(name.rsplit_once('.')?.0, self.segment));
        let is_out_of_order = completed.any(|file| file.timeline() == own && file.begin().is_some());
        let mut for_worker = Vec::new();
        for file in files {
            let name = name(*file, self.segment);
            if file.begin().is_some() {
                unarchived::make_status(&self.pg_wal, &name)?;
                remove_file(&unarchived::status(&self.pg_wal, &name, "done"))?;
            }
            if file.begin().is_none() || is_out_of_order {
                for_worker.push(name);
            }
        }
        unarchived::set_aside(&self.pg_wal, for_worker)?;
        sync_directory(&self.pg_wal.join(STATUS))
    }

    /// Gives the archiver a copy of a file that is set aside. The file itself stays until the archive has it, because a
    /// checkpoint may be removing that name and its status from `pg_wal` right now (`RemoveXlogFile` in xlog.c).
    pub(super) fn give_to_archiver(&self, file: WalFile) -> io::Result<()> {
        // It may have been fetched or copied here just now, and be archived before a monitor looks.
        if let Some(mut extent) = self.extent()?.filter(|extent| !extent.waiting.has(file)) {
            extent.waiting.insert(file, self.segment);
            self.store_extent(Some(&extent))?;
        }
        let name = name(file, self.segment);
        in_place_of(&self.pg_wal.join(&name), |copy| {
            fs::copy(self.pg_wal.join(ASIDE).join(&name), copy)?;
            // Recovery may need it.
            File::open(copy)?.sync_all()
        })?;
        remove_file(&unarchived::status(&self.pg_wal, &name, "done"))?;
        unarchived::make_status(&self.pg_wal, &name)
    }

    /// Sets aside the files that 0.4.0 has hidden from the archiver.
    pub fn set_hidden_aside(&self) -> io::Result<()> {
        let mut names = unarchived::ready(&self.pg_wal)?;
        names.retain(|name| !self.is_ready(name));
        unarchived::set_aside(&self.pg_wal, names).map(drop)
    }

    /// For an archiver that has failed with this file: if that is of a timeline before `own`, takes it out of the way.
    /// Returns whether it was.
    ///
    /// The other files of earlier timelines go aside with it, since the archiver would try each of them first. No restore
    /// reads a `.partial` or `.backup` file, so those are skipped: the new timeline's first segment has all the WAL of a
    /// partial one.
    pub fn clear_way(&self, failed: &str, own: Timeline) -> io::Result<bool> {
        if !is_earlier(failed, own) || !self.is_ready(failed) {
            return Ok(false);
        }
        if unarchived::is_wal(failed) {
            let mut names = unarchived::ready(&self.pg_wal)?;
            names.retain(|name| is_earlier(name, own));
            unarchived::set_aside(&self.pg_wal, names)?;
        } else {
            log::warn!("the archive refuses {failed}; skipping it, since no restore reads such a file");
            unarchived::replace_by_done(&self.pg_wal, failed)?;
        }
        Ok(true)
    }

    /// Forgets files that were set aside, and their directory with the last one.
    pub fn release(&self, files: &[WalFile]) -> io::Result<()> {
        files.iter().try_for_each(|file| unarchived::release(&self.pg_wal, &name(*file, self.segment)))?;
        let aside = self.pg_wal.join(ASIDE);
        if aside.exists() && self.aside()?.is_empty() {
            // A status file may have been left over.
            let _ = fs::remove_dir_all(aside.join(STATUS));
            unarchived::remove_empty(&aside);
        }
        Ok(())
    }

    /// The end of the newest segment of this timeline that is marked as archived.
    pub fn end_of_archived(&self, own: Timeline) -> io::Result<Option<Lsn>> {
        let names = file_names(&self.pg_wal.join(STATUS))?;
        let done = names.iter().filter_map(|name| parse(name.strip_suffix(".done")?, self.segment));
        let newest = done.filter(|file| file.timeline() == own).filter_map(WalFile::begin).max();
        Ok(newest.map(|begin| Lsn(begin.0 + self.segment)))
    }

    /// Where the administrator's newest base backup began, by the backup history files that the primary still has.
    pub fn start_of_last_backup(&self) -> io::Result<Option<Lsn>> {
        let names = file_names(&self.pg_wal)?.into_iter().filter(|name| name.ends_with(".backup"));
        let texts = names.filter_map(|name| read_small(&self.pg_wal.join(name)).ok());
        Ok(texts.filter_map(|text| start_of_backup(&text)).max())
    }

    pub fn extent(&self) -> io::Result<Option<Extent>> {
        read_extent(&self.pg_wal)
    }

    /// `None` removes it.
    pub fn store_extent(&self, extent: Option<&Extent>) -> io::Result<()> {
        self.store(EXTENT, extent.map(Extent::to_string))
    }

    /// What the worker has left. A text that is not understood counts as nothing: the worker finds it out again.
    pub fn unsent(&self) -> Unsent {
        let text = read_up_to(&self.pg_wal.join(STATUS).join(UNSENT), 1 << 20).unwrap_or_default();
        serde_json::from_str(&text).unwrap_or_default()
    }

    pub fn store_unsent(&self, unsent: &Unsent) -> io::Result<()> {
        let text = if *unsent == Unsent::default() { None } else { Some(serde_json::to_string(unsent)?) };
        self.store(UNSENT, text)
    }

    fn store(&self, name: &str, text: Option<String>) -> io::Result<()> {
        let path = self.pg_wal.join(STATUS).join(name);
        let Some(text) = text else { return remove_file(&path) };
        replace(&path, &path.with_extension("new"), mode_for(&path), format!("{text}\n").as_bytes())
    }
}

/// A text that is not understood counts as none.
pub(super) fn read_extent(pg_wal: &Path) -> io::Result<Option<Extent>> {
    match read_small(&pg_wal.join(STATUS).join(EXTENT)) {
        Ok(text) => Ok(text.parse().ok()),
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
        Err(error) => Err(error),
    }
}

/// The file's name, where a segment has so many bytes.
pub fn name(file: WalFile, segment: u64) -> String {
    match file {
        WalFile::History(timeline) => timeline.history_file(),
        WalFile::Segment { timeline, begin } => {
            name_of_segment(timeline, begin.segment_at(segment), segment).unwrap_or_default()
        }
    }
}

/// The segment or history file of this name.
pub fn parse(name: &str, segment: u64) -> Option<WalFile> {
    if let Some(number) = number_of(name) {
        return Some(WalFile::History(Timeline(number)));
    }
    let (timeline, number) = parse_segment_name(name, segment)?;
    Some(WalFile::Segment { timeline, begin: Lsn(number.checked_mul(segment)?) })
}

/// The name of every file for the archive begins with its timeline.
fn is_earlier(name: &str, own: Timeline) -> bool {
    name.get(..8).and_then(|digits| u32::from_str_radix(digits, 16).ok()).is_some_and(|timeline| timeline < own.0)
}

fn start_of_backup(text: &str) -> Option<Lsn> {
    if text.lines().any(|line| line.strip_prefix("LABEL: ") == Some(COPY_LABEL)) {
        return None;
    }
    text.strip_prefix("START WAL LOCATION: ")?.split(' ').next()?.parse().ok()
}
