//! What WAL an instance has: its timelines and their history.

use std::fs::{self, File};
use std::io::{ErrorKind, Read};
use std::path::{Path, PathBuf};

use super::end::leads_on_from;
use crate::instance::Instance;
use crate::instance::files::control::{ControlData, ControlError};
use crate::instance::files::io::read_up_to;
use crate::policy::rejoin::standing::OwnWal;
use crate::sys::{Deadline, IdentityError, Program, ProgramError};
use crate::types::{Gather, History, Lsn, ParsePositionError, PromotionId, Stretch, Timeline};

/// A history file has some 50 bytes for each promotion.
const LONGEST_HISTORY: u64 = 1 << 20;

/// Why the WAL of an instance is not known.
#[derive(Debug, thiserror::Error)]
pub enum WalError {
    /// The control file cannot be read.
    #[error(transparent)]
    Control(#[from] ControlError),
    /// The owner is unknown.
    #[error(transparent)]
    Owner(#[from] IdentityError),
    /// `pg_waldump` cannot be run.
    #[error("cannot read the WAL: {0}")]
    Program(#[from] ProgramError),
    /// The history file of the timeline is missing or damaged.
    #[error("cannot read {0}; without it the history of timeline {1} is not known")]
    History(PathBuf, Timeline),
}

/// The WAL of the instance without its end, which is dear to find.
///
/// # Errors
/// When the files do not tell.
pub fn own_wal(instance: &Instance, control: &ControlData, deadline: Deadline) -> Result<OwnWal, WalError> {
    let timeline = youngest_timeline(instance, control);
    let history = history_of(instance, timeline, control.segment_size, deadline)?;
    Ok(OwnWal { system: control.system, history, end: None })
}

/// The history of a timeline by its file, with the id of the promotion that made it.
///
/// # Errors
/// When its file is missing or damaged.
pub fn history_of(
    instance: &Instance,
    timeline: Timeline,
    segment_size: u64,
    deadline: Deadline,
) -> Result<History, WalError> {
    let history = read_history(&instance.data_directory().join("pg_wal"), timeline)?;
    let id = promotion_id(instance, timeline, history.last().begin, segment_size, deadline);
    Ok(history.with_last_id(id))
}

/// The history with the ids of the timelines that are younger than that one, as far as the WAL still has them. A primary that had
/// no monitor has put none on record, and a person may have made another timeline of its number at the same fork.
#[must_use]
pub fn with_ids_since(
    instance: &Instance,
    history: History,
    since: Timeline,
    segment_size: u64,
    deadline: Deadline,
) -> History {
    let youngest = history.last().timeline;
    let identified = |stretch: &Stretch| {
        let file = timeline_of_file(instance, stretch.timeline, youngest, stretch.begin, segment_size);
        History::of_stretch(*stretch).with_last_id(promotion_id(instance, file, stretch.begin, segment_size, deadline))
    };
    let unrecorded = history.stretches().iter().filter(|stretch| stretch.id.is_none() && stretch.timeline > since);
    unrecorded.map(identified).fold(history.clone(), |history, known| history.with_ids_of(&known))
}

/// The same without that id, from the file alone.
///
/// # Errors
/// When its file is missing or damaged.
pub fn lineage_of(instance: &Instance, timeline: Timeline) -> Result<History, WalError> {
    read_history(&instance.data_directory().join("pg_wal"), timeline)
}

/// Whether this timeline was made by a server that went for another one at that moment: see [`History::of_file`].
#[must_use]
pub fn has_unreached_parent(instance: &Instance, timeline: Timeline) -> bool {
    let written = read_history_by(History::as_written, &instance.data_directory().join("pg_wal"), timeline);
    written.is_ok_and(|history| history.names_unreached_parent())
}

/// The first record of a timeline, in the file of this one; it is gone when its segment was recycled.
fn promotion_id(
    instance: &Instance,
    file: Timeline,
    begin: Lsn,
    segment_size: u64,
    deadline: Deadline,
) -> Option<PromotionId> {
    let segment = segment_name(file, begin, segment_size)?;
    if begin == Lsn(0) || !instance.data_directory().join("pg_wal").join(segment).exists() {
        return None;
    }
    let line = waldump_record(instance, file, begin, segment_size).ok()?.last_line(deadline).ok()?;
    promotion_id_in(&line)
}

/// The timeline whose file has the WAL of this one at a position: the last segment before a fork is copied for the younger
/// timeline, and the original gets another name when it is archived (`XLogInitNewTimeline`, `CleanupAfterArchiveRecovery`).
pub(crate) fn timeline_of_file(
    instance: &Instance,
    timeline: Timeline,
    youngest: Timeline,
    at: Lsn,
    segment_size: u64,
) -> Timeline {
    let wal = instance.data_directory().join("pg_wal");
    let has =
        |number: &u32| segment_name(Timeline(*number), at, segment_size).is_some_and(|name| wal.join(name).exists());
    (timeline.0..=youngest.0).find(has).map_or(timeline, Timeline)
}

/// `pg_waldump` from one position to at least another, as far as there are files. It is told their names: left to itself it
/// learns the size of segments from any file of the directory, and gives up when that is one which was made in advance, and is
/// empty (`search_directory` in pg_waldump.c).
pub(crate) fn waldump(
    instance: &Instance,
    timeline: Timeline,
    (begin, end): (Lsn, Lsn),
    segment_size: u64,
) -> Result<Program, WalError> {
    let path =
        |at| segment_name(timeline, at, segment_size).map(|name| instance.data_directory().join("pg_wal").join(name));
    let (first, last) = (path(begin).unwrap_or_default(), path(end).filter(|last| last.exists()));
    let program = Program::new(instance.program("pg_waldump")).owned_by(&instance.owner()?).variable("TZ", "UTC");
    let program = program.args(["-t", &timeline.to_string(), "-s", &begin.to_string()]).arg(&first);
    Ok(program.args(last.filter(|last| *last != first)))
}

/// The same for one record, which may go on in the next segment.
pub(crate) fn waldump_record(
    instance: &Instance,
    timeline: Timeline,
    at: Lsn,
    segment_size: u64,
) -> Result<Program, WalError> {
    const LONGEST: u64 = 8192;
    let end = Lsn(at.0.saturating_add(LONGEST));
    Ok(waldump(instance, timeline, (at, end), segment_size)?.args(["-n", "1"]))
}

/// The youngest timeline of which there is WAL that a recovery would read. Files of the future that
/// were only made in advance have the timeline that was written then.
#[must_use]
pub fn youngest_timeline(instance: &Instance, control: &ControlData) -> Timeline {
    let pg_wal = instance.data_directory().join("pg_wal");
    let names = fs::read_dir(&pg_wal).into_iter().flatten().flatten();
    let names = names.filter_map(|entry| entry.file_name().into_string().ok());
    let first = control.redo.0 / control.segment_size.max(1);
    let segments = names.filter_map(|name| parse_segment_name(&name, control.segment_size));
    let found = segments.filter(|(_, number)| *number >= first).map(|(timeline, _)| timeline).into_set();
    let youngest = found.into_iter().rev().find(|found| leads_on_from(&pg_wal, *found, control.min_recovery));
    youngest.unwrap_or(control.timeline).max(control.timeline)
}

/// The history of a timeline by its file.
pub(super) fn read_history(pg_wal: &Path, timeline: Timeline) -> Result<History, WalError> {
    read_history_by(History::of_file, pg_wal, timeline)
}

/// The same in one of the two ways to read it.
pub(crate) fn read_history_by(
    read: impl FnOnce(Timeline, &str) -> Result<History, ParsePositionError>,
    pg_wal: &Path,
    timeline: Timeline,
) -> Result<History, WalError> {
    let path = pg_wal.join(format!("{:08X}.history", timeline.0));
    match read_up_to(&path, LONGEST_HISTORY) {
        Ok(text) => read(timeline, &text).map_err(|_| WalError::History(path, timeline)),
        Err(_) if timeline == Timeline(1) => Ok(History::of_first(timeline)),
        Err(_) => Err(WalError::History(path, timeline)),
    }
}

/// The name of the segment that holds the record which begins at `begin`.
pub(super) fn segment_name(timeline: Timeline, begin: Lsn, segment_size: u64) -> Option<String> {
    name_of_segment(timeline, begin.0.checked_div(segment_size)?, segment_size)
}

/// The name of the segment with this number.
pub(crate) fn name_of_segment(timeline: Timeline, number: u64, segment_size: u64) -> Option<String> {
    let per_id = 0x1_0000_0000_u64.checked_div(segment_size)?;
    Some(format!("{:08X}{:08X}{:08X}", timeline.0, number.checked_div(per_id)?, number.checked_rem(per_id)?))
}

/// The timeline and the number of a segment by its file's name.
pub(crate) fn parse_segment_name(name: &str, segment_size: u64) -> Option<(Timeline, u64)> {
    if name.len() != 24 || !name.bytes().all(|b| b.is_ascii_hexdigit()) {
        return None;
    }
    let hex = |range| u32::from_str_radix(&name[range], 16).ok();
    let per_id = 0x1_0000_0000_u64.checked_div(segment_size)?;
    let number = u64::from(hex(8..16)?) * per_id + u64::from(hex(16..24)?);
    hex(0..8).filter(|timeline| *timeline > 0).map(|timeline| (Timeline(timeline), number))
}

/// The digest of what tells a promotion: its time where the record has one, as `END_OF_RECOVERY` does.
/// FNV-1a is the same everywhere and for ever, unlike the standard library's hash.
fn promotion_id_in(line: &str) -> Option<PromotionId> {
    let (_, description) = line.split_once("desc: ")?;
    let time = description.split_once("time ").map_or(description, |(_, time)| time);
    let time = time.split(';').next().unwrap_or(time).trim();
    let digest = time
        .bytes()
        .fold(0xcbf2_9ce4_8422_2325_u64, |digest, byte| (digest ^ u64::from(byte)).wrapping_mul(0x100_0000_01b3));
    Some(PromotionId(digest))
}

/// Segments are made in advance: of zeros, or of old ones, which have the address that they were written for
/// (`XLogPageHeaderData` in xlog_internal.h: magic, info, timeline, address). One that cannot be read may be written: it is not to be
/// removed, nor left out of what is kept.
pub(crate) fn is_written(path: &Path, number: u64, segment_size: u64) -> bool {
    let mut header = [0; 16];
    let read = File::open(path).and_then(|mut file| file.read_exact(&mut header));
    let address = header.last_chunk().map(|bytes| u64::from_ne_bytes(*bytes));
    match read {
        Ok(()) => address.is_some() && address == number.checked_mul(segment_size),
        Err(error) => !matches!(error.kind(), ErrorKind::UnexpectedEof | ErrorKind::NotFound),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    const MB16: u64 = 16 << 20;

    fn line(begin: &str, length: u64, description: &str) -> String {
        format!(
            "rmgr: XLOG        len (rec/tot):     {length}/{length:6}, tx:          0, lsn: {begin}, prev 0/05328398, desc: {description}"
        )
    }

    #[test]
    fn promotions_are_told_apart_by_their_time() {
        let id = |time: &str| {
            promotion_id_in(&line("0/05328410", 42, &format!("END_OF_RECOVERY tli 2; prev tli 1; time {time}")))
        };
        let first = id("2026-11-20 19:00:00.123456 UTC");
        assert_eq!(first, id("2026-11-20 19:00:00.123456 UTC; wal_level replica"));
        assert_ne!(first, id("2026-11-20 19:00:00.123457 UTC"));
        assert_eq!(promotion_id_in("nonsense"), None);
    }

    #[test]
    fn segments_by_name() {
        assert_eq!(parse_segment_name("000000020000000100000003", MB16), Some((Timeline(2), 256 + 3)));
        assert_eq!(segment_name(Timeline(2), Lsn(0x1_0300_0000), MB16).unwrap(), "000000020000000100000003");
        for other in
            ["00000002.history", "000000020000000100000003.partial", "archive_status", "ä0000002000000010000003"]
        {
            assert_eq!(parse_segment_name(other, MB16), None);
        }
    }

    proptest! {
        #[test]
        fn nonsense_never_panics(text in ".*|(desc: |lsn: |len \\(rec/tot\\):|[0-9/, ])*", size: u64) {
            let _ = promotion_id_in(&text);
            let _ = parse_segment_name(&text, size);
        }
    }

    #[test]
    fn a_segment_that_cannot_be_read_may_be_written() {
        let home = tempfile::tempdir().unwrap();
        fs::write(home.path().join("short"), "x").unwrap();
        fs::create_dir(home.path().join("unreadable")).unwrap();
        let found = ["gone", "short", "unreadable"].map(|name| is_written(&home.path().join(name), 3, 16 << 20));
        assert_eq!(found, [false, false, true]);
    }
}
