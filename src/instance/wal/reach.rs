//! How far the WAL of an instance reaches that cannot be asked, or does not know: its files tell.

use std::path::Path;

use super::end::{Begin, end_of_files};
use super::gap;
use super::page::Kind;
use super::timelines::{self, read_history};
use crate::instance::Instance;
use crate::instance::files::as_owner;
use crate::instance::files::control::{self, ControlData};
use crate::instance::process::processes::{self, title};
use crate::instance::rejoin::supervisor;
use crate::policy::rejoin::standing::OwnWal;
use crate::sys::Deadline;
use crate::types::{Lsn, Position, Reach, Timeline, Vote};

/// Whether a server has been started on this directory since it was rewound or cloned, and may have replayed something. PostgreSQL
/// renames `backup_label` before it replays the first record (`InitWalRecovery`, and `StartupXLOG` before 15).
#[must_use]
pub fn has_begun_to_recover(instance: &Instance) -> bool {
    std::fs::symlink_metadata(instance.data_directory().join("backup_label")).is_err()
}

/// The end of the WAL from this position on, by the files. It is at least this position.
pub(crate) fn end_from(
    instance: &Instance,
    begin: Position,
    kind: Kind,
    deadline: Deadline,
) -> Result<Position, String> {
    let begin_at = Begin { timeline: begin.timeline, at: begin.end, replayed: None };
    let found = end_in_files(instance, begin_at, kind, deadline)?;
    Ok(found.map_or(begin, |found| found.max(begin)))
}

/// The vote of an instance that is down, recovering, or does not answer. Others can fetch nothing of what it has not
/// replayed, and whoever promotes it has to wait for that.
#[must_use]
pub fn reach_by_files(instance: &Instance, deadline: Deadline) -> Vote {
    match read_reach(instance, deadline) {
        Ok(vote) => vote,
        Err(why) => Vote::Unknown { why, at_least: None },
    }
}

fn read_reach(instance: &Instance, deadline: Deadline) -> Result<Vote, String> {
    let control = control::control_data(instance, deadline).map_err(|e| e.to_string())?;
    let end = end_by_files(instance, &control, deadline)?;
    // After a rewind it is the source that was at its minimum recovery point, and this instance holds no more than its WAL.
    let is_rewound = supervisor::rejoining(instance).is_ok_and(|rejoining| rejoining.is_done());
    let at_least =
        || control.min_recovery.max(gap::beyond_break(instance, end.map(|found| found.end), &control, deadline));
    let Some(position) = end else {
        // Nobody gets anything from it.
        if is_rewound {
            return Ok(Vote::Void);
        }
        let why = format!("it has no WAL from {} on, where its recovery begins", control.redo);
        return Ok(Vote::Unknown { why, at_least: at_least() });
    };
    if let Some(needed) = control.min_recovery.filter(|needed| position.end < needed.end) {
        let why = format!("its WAL ends at {}, and it is not consistent before {}", position.end, needed.end);
        return Ok(match is_rewound {
            true => Vote::Incomplete { why, until: position },
            false => Vote::Unknown { why, at_least: at_least() },
        });
    }
    let segment = segment_by_title(instance, control.segment_size);
    let to_replay = to_replay(position.end, segment, control.redo, control.segment_size);
    let vote = Vote::At(Reach { to_replay, serves: false, ..position.into() });
    Ok(gap::unless_broken(instance, vote, None, Kind::of(&control), deadline))
}

/// Where the WAL ends with which this instance, which does not run, would recover. `None` when it has none.
///
/// # Errors
/// When the WAL cannot be read.
pub fn end_by_files(
    instance: &Instance,
    control: &ControlData,
    deadline: Deadline,
) -> Result<Option<Position>, String> {
    end_in_files(instance, Begin::of(control), Kind::of(control), deadline)
}

/// The WAL of this instance, which does not run, with its end.
///
/// # Errors
/// When there is none, or it cannot be read.
pub fn whole_wal(instance: &Instance, control: &ControlData, deadline: Deadline) -> Result<OwnWal, String> {
    let none = || format!("there is no WAL from {} on, where the recovery begins", control.redo);
    let Position { timeline, end } = end_by_files(instance, control, deadline)?.ok_or_else(none)?;
    let history =
        timelines::history_of(instance, timeline, control.segment_size, deadline).map_err(|e| e.to_string())?;
    Ok(OwnWal { system: control.system, history, end: Some(end) })
}

fn end_in_files(instance: &Instance, begin: Begin, kind: Kind, deadline: Deadline) -> Result<Option<Position>, String> {
    let pg_wal = instance.data_directory().join("pg_wal");
    let found = as_owner::as_owner(instance, move || end_of_files(&pg_wal, begin, kind), deadline);
    found.map_err(|e| format!("its WAL cannot be read: {e}"))
}

/// Where the WAL ends with which this instance recovers, and how far it is replayed. What it lacks to be consistent does not
/// matter.
///
/// # Errors
/// When its files cannot be read.
pub fn recovery_by_files(instance: &Instance, deadline: Deadline) -> Result<(Lsn, Lsn), String> {
    let control = control::control_data(instance, deadline).map_err(|e| e.to_string())?;
    let end = end_by_files(instance, &control, deadline)?.map_or(control.redo, |found| found.end);
    let segment = segment_by_title(instance, control.segment_size);
    let left = to_replay(end, segment, control.redo, control.segment_size);
    Ok((end, Lsn(end.0.saturating_sub(left))))
}

/// Where the segment begins that is being replayed, or waited for (`update_process_title`).
pub(crate) fn segment_by_title(instance: &Instance, segment_size: u64) -> Option<Lsn> {
    let servers = processes::processes(instance).all();
    let segments = servers.iter().filter_map(|pid| segment_in(&title(*pid), segment_size));
    segments.max()
}

/// Whether a server that is starting becomes a standby: otherwise it may take writes by itself once it has recovered.
#[must_use]
pub fn recovers_as_standby(instance: &Instance) -> bool {
    instance.data_directory().join("standby.signal").is_file()
}

/// What is left to replay of WAL that ends here, by the segment that the startup process names: in the last one it is nothing worth
/// mentioning. Without a server it is all that follows the last checkpoint.
fn to_replay(end: Lsn, segment: Option<Lsn>, redo: Lsn, segment_size: u64) -> u64 {
    match segment {
        Some(begin) if end.segment(segment_size) <= begin.0 / segment_size.max(1) => 0,
        Some(begin) => end.bytes_beyond(begin.max(redo)),
        None => end.bytes_beyond(redo),
    }
}

/// `postgres: startup recovering 000000010000000000000005`, with the `cluster_name` before `startup` if there is one, or
/// `startup waiting for 0000..` while an archive is asked for it (`XLogFileRead` in PostgreSQL's xlogrecovery.c).
fn segment_in(title: &str, segment_size: u64) -> Option<Lsn> {
    let (_, rest) = title.strip_prefix("postgres: ")?.split_once("startup ")?;
    let rest = rest.strip_prefix("recovering ").or_else(|| rest.strip_prefix("waiting for "))?;
    let (_, number) = super::timelines::parse_segment_name(rest.get(..24)?, segment_size)?;
    number.checked_mul(segment_size).map(Lsn)
}

/// The youngest timeline of which the segment exists that ends the WAL. One without a history is what an archive had of a timeline that
/// was given up.
pub(crate) fn timeline_of_segment(pg_wal: &Path, end: Lsn, segment_size: u64) -> Option<Timeline> {
    let names = std::fs::read_dir(pg_wal).ok()?.flatten().filter_map(|entry| entry.file_name().into_string().ok());
    let segments = names.filter_map(|name| super::timelines::parse_segment_name(&name, segment_size));
    let wanted = end.segment(segment_size);
    let there = segments.filter(|(_, number)| *number == wanted).map(|(timeline, _)| timeline);
    there.filter(|timeline| read_history(pg_wal, *timeline).is_ok()).max()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_title_of_the_startup_process_names_a_segment() {
        let begin = |title: &str| segment_in(title, 16 << 20);
        assert_eq!(begin("postgres: startup recovering 000000020000000000000005\0"), Some(Lsn(0x500_0000)));
        assert_eq!(begin("postgres: main: startup recovering 000000020000000100000005"), Some(Lsn(0x1_0500_0000)));
        assert_eq!(begin("postgres: startup waiting for 000000020000000000000005"), Some(Lsn(0x500_0000)));
        for other in ["", "postgres: startup waiting", "postgres: startup recovering 5", "sh startup recovering"] {
            assert_eq!(begin(other), None, "{other}");
        }
    }

    #[test]
    fn what_is_left_of_the_last_segment_is_nothing_worth_mentioning() {
        const MB: u64 = 1 << 20;
        let mb = |mb: u64| Lsn(mb * MB);
        let left = |segment: Option<u64>, redo| to_replay(mb(100), segment.map(mb), mb(redo), 16 * MB) / MB;
        for (segment, redo, expected) in [
            (None, 20, 80),
            (Some(16), 20, 80),
            (Some(32), 20, 68),
            (Some(80), 20, 20),
            (Some(96), 20, 0),
            (Some(112), 20, 0),
        ] {
            assert_eq!(left(segment, redo), expected, "{segment:?} {redo}");
        }
    }

    #[test]
    fn the_segment_of_the_end_tells_the_timeline() {
        let directory = tempfile::tempdir().unwrap();
        for name in [
            "000000020000000000000005",
            "000000030000000000000005",
            "000000040000000000000006",
            "000000080000000000000006",
            "00000009.history",
            "0000000500000000000000055",
            "ä0000050000000000000005",
        ] {
            std::fs::write(directory.path().join(name), "").unwrap();
        }
        for timeline in [2, 3, 4] {
            std::fs::write(directory.path().join(format!("{timeline:08X}.history")), "1\t0/5000000\t\n").unwrap();
        }
        let timeline = |end| timeline_of_segment(directory.path(), Lsn(end), 16 << 20);
        assert_eq!(timeline(0x500_0001), Some(Timeline(3)));
        assert_eq!(timeline(0x600_0000), Some(Timeline(3)));
        assert_eq!(timeline(0x600_0001), Some(Timeline(4)));
        assert_eq!(timeline(0x900_0000), None);
    }
}
