//! The status files by which a primary's archiver takes over the WAL of earlier timelines, and the node's copy of the
//! archive's [`Extent`]. [`crate::policy::archive`] decides.
//!
//! The archiver looks only for names that end in `.ready`, and a primary removes no segment without a `.done`
//! (pgarch.c, xlogarchive.c). A withheld file has a `.refused` instead, which has one byte once it was offered again.

use std::fs::{self, File};
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};
use std::time::{SystemTime, UNIX_EPOCH};

use crate::instance::Instance;
use crate::instance::files::as_owner::{self, AsOwnerError};
use crate::instance::files::io::{create_new, mode_for, read_small, remove_file, replace, sync_directory};
use crate::instance::wal::history_files::{is_placeholder, number_of};
use crate::instance::wal::segments::{file_names, is_written, name_of_segment, parse_segment_name};
use crate::policy::archive::duplicates::{Mark, Waiting};
use crate::policy::archive::extent::{Extent, WalFile};
use crate::sys::Deadline;
use crate::types::{Lsn, Timeline};

const EXTENT: &str = "pgbaton-archived";

/// Tells the copies that pgbaton takes for a standby from the administrator's base backups.
pub(crate) const COPY_LABEL: &str = "pgbaton copy";

/// The WAL of one instance.
#[derive(Clone, Debug)]
pub(crate) struct Wal<'a> {
    instance: &'a Instance,
    files: Files,
}

/// What a thread of the system user needs of that.
#[derive(Clone, Debug)]
pub(super) struct Files {
    pub(super) pg_wal: PathBuf,
    pub(super) segment: u64,
}

impl<'a> Wal<'a> {
    pub(crate) fn of(instance: &'a Instance, segment: u64) -> Self {
        Wal { instance, files: Files { pg_wal: instance.data_directory().join("pg_wal"), segment } }
    }

    pub(crate) fn segment(&self) -> u64 {
        self.files.segment
    }

    pub(crate) fn name(&self, file: WalFile) -> String {
        self.files.name(file)
    }

    /// Whether `pg_wal` has this file.
    pub(crate) fn has(&self, file: WalFile) -> bool {
        self.files.has(file)
    }

    /// The bytes of a complete copy of this file.
    pub(crate) fn size(&self, file: WalFile) -> u64 {
        match file {
            WalFile::History(_) => fs::metadata(self.files.pg_wal.join(self.name(file))).map_or(0, |it| it.len()),
            WalFile::Segment { .. } => self.files.segment,
        }
    }

    pub(super) fn run<T: Send + 'static>(
        &self,
        work: impl FnOnce(&Files) -> io::Result<T> + Send + 'static,
        deadline: Deadline,
    ) -> Result<T, AsOwnerError> {
        let files = self.files.clone();
        as_owner::run(self.instance, move || work(&files), deadline)
    }

    /// The files that are not archived yet, in the archiver's order.
    pub(crate) fn waiting(&self, deadline: Deadline) -> Result<Vec<Waiting>, AsOwnerError> {
        self.run(Files::waiting, deadline)
    }

    /// The end of the newest segment of this timeline that is marked as archived.
    pub(crate) fn end_of_archived(&self, own: Timeline, deadline: Deadline) -> Result<Option<Lsn>, AsOwnerError> {
        let work = move |files: &Files| {
            let names = file_names(&files.pg_wal.join("archive_status"))?;
            let done = names.iter().filter_map(|name| parse(name.strip_suffix(".done")?, files.segment));
            let newest = done.filter(|file| file.timeline() == own).filter_map(WalFile::begin).max();
            Ok(newest.map(|begin| Lsn(begin.0 + files.segment)))
        };
        self.run(work, deadline)
    }

    pub(crate) fn mark(&self, marks: Vec<(WalFile, Mark)>, deadline: Deadline) -> Result<(), AsOwnerError> {
        let work = move |files: &Files| {
            marks.into_iter().try_for_each(|(file, mark)| files.mark(file, mark))?;
            sync_directory(&files.pg_wal.join("archive_status"))
        };
        self.run(work, deadline)
    }

    /// Removes the marks of refusals, once no file of an earlier timeline waits.
    pub(crate) fn forget_refusals(&self, deadline: Deadline) -> Result<(), AsOwnerError> {
        let work = |files: &Files| {
            let status = files.pg_wal.join("archive_status");
            let mut marks = file_names(&status)?.into_iter().filter(|name| name.ends_with(".refused"));
            marks.try_for_each(|name| remove_file(&status.join(name)))
        };
        self.run(work, deadline)
    }

    /// Where the administrator's newest base backup began, by the backup history files that the primary still has.
    pub(crate) fn start_of_last_backup(&self, deadline: Deadline) -> Result<Option<Lsn>, AsOwnerError> {
        let work = |files: &Files| {
            let names = file_names(&files.pg_wal)?.into_iter().filter(|name| name.ends_with(".backup"));
            let texts = names.filter_map(|name| read_small(&files.pg_wal.join(name)).ok());
            Ok(texts.filter_map(|text| start_of_backup(&text)).max())
        };
        self.run(work, deadline)
    }

    pub(crate) fn extent(&self, deadline: Deadline) -> Result<Option<Extent>, AsOwnerError> {
        self.run(|files| read_extent(&files.pg_wal), deadline)
    }

    /// `None` removes it.
    pub(crate) fn store_extent(&self, extent: Option<Extent>, deadline: Deadline) -> Result<(), AsOwnerError> {
        let work = move |files: &Files| {
            let path = files.pg_wal.join("archive_status").join(EXTENT);
            let Some(extent) = extent else { return remove_file(&path) };
            replace(&path, &path.with_extension("new"), mode_for(&path), format!("{extent}\n").as_bytes())
        };
        self.run(work, deadline)
    }
}

/// A text that is not understood counts as none.
pub(super) fn read_extent(pg_wal: &Path) -> io::Result<Option<Extent>> {
    match read_small(&pg_wal.join("archive_status").join(EXTENT)) {
        Ok(text) => Ok(text.parse().ok()),
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
        Err(error) => Err(error),
    }
}

/// The segment or history file of this name.
pub(in crate::instance) fn parse(name: &str, segment: u64) -> Option<WalFile> {
    if let Some(number) = number_of(name) {
        return Some(WalFile::History(Timeline(number)));
    }
    let (timeline, number) = parse_segment_name(name, segment)?;
    Some(WalFile::Segment { timeline, begin: Lsn(number.checked_mul(segment)?) })
}

fn start_of_backup(text: &str) -> Option<Lsn> {
    if text.lines().any(|line| line.strip_prefix("LABEL: ") == Some(COPY_LABEL)) {
        return None;
    }
    text.strip_prefix("START WAL LOCATION: ")?.split(' ').next()?.parse().ok()
}

impl Files {
    pub(super) fn name(&self, file: WalFile) -> String {
        match file {
            WalFile::History(timeline) => timeline.history_file(),
            WalFile::Segment { timeline, begin } => {
                name_of_segment(timeline, begin.segment_at(self.segment), self.segment).unwrap_or_default()
            }
        }
    }

    pub(super) fn has(&self, file: WalFile) -> bool {
        let path = self.pg_wal.join(self.name(file));
        match file {
            WalFile::History(_) => path.exists(),
            WalFile::Segment { begin, .. } => is_written(&path, begin.segment_at(self.segment), self.segment),
        }
    }

    fn status(&self, file: WalFile, what: &str) -> PathBuf {
        self.pg_wal.join(format!("archive_status/{}.{what}", self.name(file)))
    }

    fn waiting(&self) -> io::Result<Vec<Waiting>> {
        let names = file_names(&self.pg_wal.join("archive_status"))?;
        let names = names.iter().filter_map(|name| name.strip_suffix(".ready").or(name.strip_suffix(".refused")));
        let mut files: Vec<_> = names.filter_map(|name| parse(name, self.segment)).collect();
        files.sort();
        files.dedup();
        files.retain(|file| file.begin().is_some() || !is_placeholder(&self.pg_wal.join(self.name(*file))));
        let mut waiting = Vec::new();
        for file in files {
            let [ready, refused] = ["ready", "refused"].map(|what| fs::metadata(self.status(file, what)).ok());
            if ready.is_none() && (self.status(file, "done").exists() || !self.has(file)) {
                continue;
            }
            let Some(status) = ready.as_ref().or(refused.as_ref()) else { continue };
            let since = status.modified()?.duration_since(UNIX_EPOCH).unwrap_or_default();
            waiting.push(Waiting {
                file,
                is_withheld: ready.is_none(),
                was_offered_again: refused.is_some_and(|it| it.len() > 0),
                since_ms: since.as_millis().try_into().unwrap_or(u64::MAX),
            });
        }
        Ok(waiting)
    }

    /// The new status is there before the old one goes, so that an interruption hides no file from [`Self::waiting`].
    fn mark(&self, file: WalFile, mark: Mark) -> io::Result<()> {
        let [ready, refused, done] = ["ready", "refused", "done"].map(|what| self.status(file, what));
        match mark {
            Mark::Offered => {
                touch(&ready)?;
                remove_file(&done)?;
                remove_file(&refused)
            }
            Mark::OfferedAgain => {
                touch(&ready)?;
                touch(&refused)?.set_len(1)
            }
            Mark::Withheld => {
                touch(&refused)?;
                remove_file(&ready)
            }
            Mark::WithheldAnew => touch(&refused)?.set_len(0),
            Mark::Archived => {
                touch(&done)?;
                remove_file(&ready)?;
                remove_file(&refused)
            }
        }
    }
}

fn touch(path: &Path) -> io::Result<File> {
    let file = match create_new(path) {
        Err(error) if error.kind() == ErrorKind::AlreadyExists => File::options().write(true).open(path)?,
        created => created?,
    };
    file.set_modified(SystemTime::now())?;
    Ok(file)
}
