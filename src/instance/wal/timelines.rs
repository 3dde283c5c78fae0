//! The timelines of an instance and their history.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use super::segments::{segment_name, segments_in};
use crate::instance::Instance;
use crate::instance::files::control::{ControlData, ControlError};
use crate::instance::files::io::read_up_to;
use crate::policy::rejoin::standing::OwnWal;
use crate::sys::{Deadline, IdentityError, Program, ProgramError};
use crate::types::{History, Lsn, ParsePositionError, Position, PromotionId, Stretch, Timeline, stable_hash};

/// A history file has some 50 bytes for each promotion.
const LONGEST_HISTORY: u64 = 1 << 20;

/// Why the WAL of an instance is not known.
#[derive(Debug, thiserror::Error)]
pub enum WalError {
    /// The control file cannot be read.
    #[error(transparent)]
    Control(#[from] ControlError),
    /// The instance's system user is unknown.
    #[error(transparent)]
    Owner(#[from] IdentityError),
    /// `pg_waldump` cannot be run.
    #[error("cannot read the WAL: {0}")]
    Program(#[from] ProgramError),
    /// The history file of the timeline is missing or damaged.
    #[error("cannot read {0}; without it the history of timeline {1} is not known")]
    History(PathBuf, Timeline),
}

/// The WAL of the instance without its end, which is expensive to find.
pub fn own_wal(instance: &Instance, control: &ControlData, deadline: Deadline) -> Result<OwnWal, WalError> {
    let timeline = youngest_timeline(instance, control);
    let history = history_of(instance, timeline, control.segment_size, deadline)?;
    Ok(OwnWal { system: control.system, history, end: None })
}

/// The history of a timeline by its file, with the id of the promotion that made it.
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

/// Adds the promotion ids of the timelines newer than `since`, as far as the WAL still has them. A primary that never
/// ran a monitor has put none on record, and an administrator may have created another timeline with the same number
/// and fork.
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

/// Like [`history_of`], from the file alone and without the promotion id.
pub fn lineage_of(instance: &Instance, timeline: Timeline) -> Result<History, WalError> {
    read_history(&instance.data_directory().join("pg_wal"), timeline)
}

/// Whether this timeline was created by a server that was targeting another one at that moment: see
/// [`History::of_file`].
pub fn has_unreached_parent(instance: &Instance, timeline: Timeline) -> bool {
    let written = read_history_by(History::as_written, &instance.data_directory().join("pg_wal"), timeline);
    written.is_ok_and(|history| history.names_unreached_parent())
}

/// The id from the first record of a timeline, read from the segment of timeline `file`. `None` once that segment is
/// recycled.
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

/// The timeline whose segment holds the WAL of `timeline` at a position. The last segment before a fork is copied for
/// the newer timeline, and the original is renamed for archiving (`XLogInitNewTimeline`,
/// `CleanupAfterArchiveRecovery`).
pub(in crate::instance) fn timeline_of_file(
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

/// `pg_waldump` from one position to at least another, as far as there are files. It is given their names: otherwise it
/// takes the segment size from an arbitrary file, and fails if that one is preallocated and empty (`search_directory`
/// in pg_waldump.c).
pub(in crate::instance) fn waldump(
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

/// Like [`waldump`] for one record, which may continue in the next segment.
pub(in crate::instance) fn waldump_record(
    instance: &Instance,
    timeline: Timeline,
    at: Lsn,
    segment_size: u64,
) -> Result<Program, WalError> {
    const LONGEST: u64 = 8192;
    let end = Lsn(at.0.saturating_add(LONGEST));
    Ok(waldump(instance, timeline, (at, end), segment_size)?.args(["-n", "1"]))
}

/// The newest timeline with WAL that a recovery would read. Preallocated segments carry the timeline that was current
/// when they were created.
pub fn youngest_timeline(instance: &Instance, control: &ControlData) -> Timeline {
    let pg_wal = instance.data_directory().join("pg_wal");
    let first = control.redo.segment_at(control.segment_size);
    let segments = segments_in(&pg_wal, control.segment_size);
    let found: BTreeSet<_> = segments.filter(|(_, number)| *number >= first).map(|(timeline, _)| timeline).collect();
    let youngest = found.into_iter().rev().find(|found| leads_on_from(&pg_wal, *found, Some(control.reached())));
    youngest.unwrap_or(control.timeline).max(control.timeline)
}

/// The history of a timeline by its file.
pub(super) fn read_history(pg_wal: &Path, timeline: Timeline) -> Result<History, WalError> {
    read_history_by(History::of_file, pg_wal, timeline)
}

/// Reads a history file with the given parser.
pub(in crate::instance) fn read_history_by(
    read: impl FnOnce(Timeline, &str) -> Result<History, ParsePositionError>,
    pg_wal: &Path,
    timeline: Timeline,
) -> Result<History, WalError> {
    let path = pg_wal.join(timeline.history_file());
    match read_up_to(&path, LONGEST_HISTORY) {
        Ok(text) => read(timeline, &text).map_err(|_| WalError::History(path, timeline)),
        Err(_) if timeline == Timeline(1) => Ok(History::of_first(timeline)),
        Err(_) => Err(WalError::History(path, timeline)),
    }
}

/// A digest that identifies a promotion: of its time, if the record has one, as `END_OF_RECOVERY` does.
fn promotion_id_in(line: &str) -> Option<PromotionId> {
    let (_, description) = line.split_once("desc: ")?;
    let time = description.split_once("time ").map_or(description, |(_, time)| time);
    let time = time.split(';').next().unwrap_or(time).trim();
    Some(PromotionId(stable_hash(time)))
}

/// Whether an instance that has replayed up to this position can continue on a timeline. An abandoned timeline from an
/// archive forks off earlier (`InitWalRecovery`: "does not contain minimum recovery point"), and a timeline without a
/// history file cannot be followed.
pub(super) fn leads_on_from(pg_wal: &Path, timeline: Timeline, replayed: Option<Position>) -> bool {
    let Some(replayed) = replayed.filter(|replayed| timeline > replayed.timeline) else { return true };
    read_history(pg_wal, timeline).is_ok_and(|history| history.timeline_at(replayed.end) == replayed.timeline)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::instance::wal::segments::parse_segment_name;
    use proptest::prelude::*;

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

    proptest! {
        #![proptest_config(crate::types::seeded())]

        #[test]
        fn nonsense_never_panics(text in ".*|(desc: |lsn: |len \\(rec/tot\\):|[0-9/, ])*", size: u64) {
            let _ = promotion_id_in(&text);
            let _ = parse_segment_name(&text, size);
        }
    }
}
