//! The history files that the agent puts into `pg_wal` or takes out: placeholders, and misleading ones.
//!
//! A placeholder keeps PostgreSQL from reusing a timeline number. Placeholders stay on the new primary: a standby that
//! follows it fetches the history of every number in between (`WalRcvFetchTimeLineHistoryFiles` in walreceiver.c).
//!
//! A promotion archives only its own history file, so the agent has the placeholders archived:
//! see `policy::archive::placeholders`.
//!
//! A server targets the newest timeline that has a history file (`findNewestTimeLine` in timeline.c). If its own WAL is
//! not part of that history, it exits ("requested timeline is not a child of this server's history") or first replays
//! its own WAL beyond the fork. So a start removes such misleading files. They are the placeholders of a promotion that
//! did not happen, or come from a primary that has since been abandoned: the WAL receiver fetches them before it learns
//! whether it may stream.

use std::fs;
use std::io::{self, Write};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};

use super::end::{Begin, end_of_files};
use super::records::Kind;
use super::segments::file_names;
use super::timelines::read_history;
use crate::instance::Instance;
use crate::instance::files::as_owner::{self, AsOwnerError};
use crate::instance::files::control::ControlData;
use crate::instance::files::io::{create_new, read_small};
use crate::sys::Deadline;
use crate::types::{History, Lsn, Position, Stretch, Timeline};

/// The placeholder's only line. The fork that it names lies before all WAL, so no recovery follows it.
const TEXT: &str = "1\t0/1\tnumber kept free by pgbaton\n";

/// Writes placeholders, so that PostgreSQL considers these timelines used.
pub fn write_placeholders(instance: &Instance, timelines: &[Timeline], deadline: Deadline) -> Result<(), AsOwnerError> {
    if timelines.is_empty() {
        return Ok(());
    }
    let (wal, timelines) = (instance.data_directory().join("pg_wal"), timelines.to_vec());
    as_owner::run(
        instance,
        move || timelines.iter().try_for_each(|timeline| write_placeholder(&wal, *timeline)),
        deadline,
    )
}

pub fn number_of(name: &str) -> Option<u32> {
    let number = name.strip_suffix(".history").filter(|number| number.len() == 8)?;
    u32::from_str_radix(number, 16).ok()
}

/// Whether a history file is a placeholder, possibly half-written.
pub fn is_placeholder(path: &Path) -> bool {
    read_small(path).is_ok_and(|text| TEXT.starts_with(&text))
}

fn write_placeholder(wal: &Path, timeline: Timeline) -> io::Result<()> {
    let path = wal.join(timeline.history_file());
    match create_new(&path) {
        Ok(mut file) => file.write_all(TEXT.as_bytes()),
        // A real history file serves as well.
        Err(error) if error.kind() == io::ErrorKind::AlreadyExists => Ok(()),
        Err(error) => Err(error),
    }
}

/// Removes the misleading history files and returns their paths. The server fetches again any that it needs.
pub fn remove_misleading_histories(
    instance: &Instance,
    control: &ControlData,
    deadline: Deadline,
) -> Result<Vec<PathBuf>, AsOwnerError> {
    let (begin, kind) = (Begin::of(control), Kind::of(control));
    let pg_wal = instance.data_directory().join("pg_wal");
    let remove = move || {
        let found = misleading(&pg_wal, begin, kind)?;
        found.iter().try_for_each(fs::remove_file).map(|()| found)
    };
    as_owner::run(instance, remove, deadline)
}

/// The starts of the timelines newer than `own` whose history files the instance has. The server targets one of them,
/// or did.
pub fn younger_timelines(instance: &Instance, own: Timeline) -> Vec<Stretch> {
    let pg_wal = instance.data_directory().join("pg_wal");
    let found = histories(&pg_wal).unwrap_or_default().into_iter();
    let found = found.filter(|(timeline, name)| *timeline > own && !is_placeholder(&pg_wal.join(name)));
    found.filter_map(|(timeline, _)| Some(read_history(&pg_wal, timeline).ok()?.last())).collect()
}

/// The history that a server of this `age` has fetched as its target, until it begins its recovery and writes the control
/// file (`StartupXLOG`). It fetches the file anew with each attempt to find its checkpoint.
pub fn target_before_recovery(instance: &Instance, age: Duration) -> Option<History> {
    let data = instance.data_directory();
    unchanged_for(&data.join("global/pg_control")).filter(|unchanged| *unchanged >= age)?;
    let pg_wal = data.join("pg_wal");
    let all = histories(&pg_wal).ok()?;
    let is_fetched = |name: &str| unchanged_for(&pg_wal.join(name)).is_some_and(|unchanged| unchanged < age);
    let (newest, _) = all.iter().find(|(_, name)| is_fetched(name))?;
    // The search for the target also goes through files that are not archived (`findNewestTimeLine`).
    let has_next = all.iter().any(|(timeline, _)| Some(timeline.0) == newest.0.checked_add(1));
    read_history(&pg_wal, *newest).ok().filter(|_| !has_next)
}

/// By the inode, since a `restore_command` may preserve the time of the last modification.
fn unchanged_for(path: &Path) -> Option<Duration> {
    let file = fs::metadata(path).ok()?;
    let changed = Duration::new(file.ctime().try_into().ok()?, file.ctime_nsec().try_into().ok()?);
    (SystemTime::UNIX_EPOCH + changed).elapsed().ok()
}

/// The history files, newest timeline first.
fn histories(pg_wal: &Path) -> io::Result<Vec<(Timeline, String)>> {
    let names = file_names(pg_wal)?.into_iter();
    let mut found: Vec<_> = names.filter_map(|name| Some((Timeline(number_of(&name)?), name))).collect();
    found.sort_by_key(|(timeline, _)| std::cmp::Reverse(*timeline));
    Ok(found)
}

/// The history files above the newest one that the instance's WAL leads to. Those below must stay: the server tries
/// each number in turn and stops at the first that is missing.
fn misleading(pg_wal: &Path, begin: Begin, kind: Kind) -> io::Result<Vec<PathBuf>> {
    let mut younger = histories(pg_wal)?;
    younger.retain(|(timeline, _)| *timeline > begin.timeline);
    if younger.is_empty() {
        return Ok(Vec::new());
    }
    let at_least = begin.replayed.unwrap_or(Position { timeline: begin.timeline, end: Lsn(begin.at.0 + 1) });
    let own = end_of_files(pg_wal, begin, kind)?.unwrap_or(at_least).max(at_least);
    let leads_there = |timeline: Timeline| {
        timeline <= own.timeline
            || read_history(pg_wal, timeline).is_ok_and(|history| history.timeline_at(own.end) == own.timeline)
    };
    let away = younger.into_iter().take_while(|(timeline, _)| !leads_there(*timeline));
    Ok(away.map(|(_, name)| pg_wal.join(name)).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    const KIND: Kind = Kind { segment_size: 16 << 20, system: None };

    #[test]
    fn only_what_the_instance_is_not_on_the_way_to_is_misleading() {
        let wal = tempfile::tempdir().unwrap();
        let write =
            |number: u32, text: &str| fs::write(wal.path().join(format!("{number:08X}.history")), text).unwrap();
        let found = |timeline: u32, end: u64| {
            let replayed = Some(Position { timeline: Timeline(timeline), end: Lsn(end) });
            let begin = Begin { timeline: Timeline(timeline), at: Lsn(0x400_0000), replayed };
            let found = misleading(wal.path(), begin, KIND).unwrap();
            found.iter().map(|path| number_of(path.file_name().unwrap().to_str().unwrap()).unwrap()).collect::<Vec<_>>()
        };
        write(2, "1\t0/5000000\tno recovery target specified\n");
        assert_eq!((found(1, 0x500_0000), found(1, 0x500_0001), found(2, 0x600_0000)), (vec![], vec![2], vec![]));
        // Placeholders for a promotion that did not happen, the last one half-written.
        write_placeholder(wal.path(), Timeline(3)).unwrap();
        write(4, "1\t0");
        assert_eq!(
            (found(1, 0x500_0000), found(2, 0x600_0000), found(3, 0x600_0000)),
            (vec![4, 3], vec![4, 3], vec![4])
        );
        // It has happened.
        write(5, "1\t0/5000000\tno recovery target specified\n2\t0/6000000\tno recovery target specified\n");
        assert_eq!((found(1, 0x500_0000), found(2, 0x600_0000)), (vec![], vec![]));
        assert_eq!((found(1, 0x500_0001), found(2, 0x600_0001)), (vec![5, 4, 3, 2], vec![5, 4, 3]));
    }
}
