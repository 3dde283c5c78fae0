//! How far the WAL of an instance reaches according to its files, for when the server cannot be asked or does not know.

use std::path::Path;

use super::end::{Begin, end_of_files};
use super::records::Kind;
use super::segments::{parse_segment_name, segments_in};
use super::timelines::{self, read_history};
use crate::instance::Instance;
use crate::instance::files::as_owner;
use crate::instance::files::control::{self, ControlData};
use crate::instance::process::processes;
use crate::instance::process::procfs::title;
use crate::policy::rejoin::standing::OwnWal;
use crate::policy::wal_end::to_replay;
use crate::sys::Deadline;
use crate::types::{Lsn, Position, Timeline};

/// Whether a server has been started on this directory since it was rewound or cloned, and may have replayed something. PostgreSQL
/// renames `backup_label` before it replays the first record (`InitWalRecovery`, and `StartupXLOG` before 15).
pub fn has_begun_to_recover(instance: &Instance) -> bool {
    std::fs::symlink_metadata(instance.data_directory().join("backup_label")).is_err()
}

/// The end of the WAL in the files from `begin` on, and at least `begin`.
pub(in crate::instance) fn end_from(
    instance: &Instance,
    begin: Position,
    kind: Kind,
    deadline: Deadline,
) -> Result<Position, String> {
    let begin_at = Begin { timeline: begin.timeline, at: begin.end, replayed: None };
    let found = end_in_files(instance, begin_at, kind, deadline)?;
    Ok(found.map_or(begin, |found| found.max(begin)))
}

/// The end of the WAL that this stopped instance would replay. `None` when it has none.
pub fn end_by_files(
    instance: &Instance,
    control: &ControlData,
    deadline: Deadline,
) -> Result<Option<Position>, String> {
    end_in_files(instance, Begin::of(control), Kind::of(control), deadline)
}

/// The WAL of this stopped instance, including its end.
pub fn whole_wal(instance: &Instance, control: &ControlData, deadline: Deadline) -> Result<OwnWal, String> {
    let none = || format!("there is no WAL from {} on, where the recovery begins", control.redo);
    let Position { timeline, end } = end_by_files(instance, control, deadline)?.ok_or_else(none)?;
    let history =
        timelines::history_of(instance, timeline, control.segment_size, deadline).map_err(|e| e.to_string())?;
    Ok(OwnWal { system: control.system, history, end: Some(end) })
}

fn end_in_files(instance: &Instance, begin: Begin, kind: Kind, deadline: Deadline) -> Result<Option<Position>, String> {
    let pg_wal = instance.data_directory().join("pg_wal");
    let found = as_owner::run(instance, move || end_of_files(&pg_wal, begin, kind), deadline);
    found.map_err(|e| format!("its WAL cannot be read: {e}"))
}

/// The end of the WAL of a recovering instance, and how far it has replayed. Whether that is enough for consistency is
/// not checked.
pub fn recovery_by_files(instance: &Instance, deadline: Deadline) -> Result<(Lsn, Lsn), String> {
    let control = control::read(instance, deadline).map_err(|e| e.to_string())?;
    let end = end_by_files(instance, &control, deadline)?.map_or(control.redo, |found| found.end);
    let segment = segment_by_title(instance, control.segment_size);
    let left = to_replay(end, segment, control.redo, control.segment_size);
    Ok((end, Lsn(end.0.saturating_sub(left))))
}

/// The start of the segment that is being replayed or waited for, according to the process title
/// (`update_process_title`).
pub(in crate::instance) fn segment_by_title(instance: &Instance, segment_size: u64) -> Option<Lsn> {
    let servers = processes::of(instance).all();
    let segments = servers.iter().filter_map(|pid| segment_in(&title(*pid), segment_size));
    segments.max()
}

/// Whether a server that is starting becomes a standby: otherwise it may take writes by itself once it has recovered.
pub fn recovers_as_standby(instance: &Instance) -> bool {
    instance.data_directory().join("standby.signal").is_file()
}

/// `postgres: startup recovering 000000010000000000000005`, with the `cluster_name` before `startup` if there is one, or
/// `startup waiting for 0000..` while an archive is asked for it (`XLogFileRead` in PostgreSQL's xlogrecovery.c).
fn segment_in(title: &str, segment_size: u64) -> Option<Lsn> {
    let (_, rest) = title.strip_prefix("postgres: ")?.split_once("startup ")?;
    let rest = rest.strip_prefix("recovering ").or_else(|| rest.strip_prefix("waiting for "))?;
    let (_, number) = parse_segment_name(rest.get(..24)?, segment_size)?;
    number.checked_mul(segment_size).map(Lsn)
}

/// The newest timeline that has the segment in which the WAL ends. A timeline without a history file is ignored: it is
/// an abandoned one that came from an archive.
pub(in crate::instance) fn timeline_of_segment(pg_wal: &Path, end: Lsn, segment_size: u64) -> Option<Timeline> {
    let segments = segments_in(pg_wal, segment_size);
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
