//! The checks that refuse a rewind which would fail halfway, produce a corrupt instance, or need WAL that no longer
//! exists here, on the source or in the archive.

use std::collections::BTreeSet;
use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::{fmt, fs};

use super::context::{LONG, Rewind, SHORT, unreadable_history};
use super::program::Plan;
use crate::instance::archive;
use crate::instance::checkup::rewind_rights;
use crate::instance::directories::obstacles::{foreign_in_wal, is_cache};
use crate::instance::directories::paths::names;
use crate::instance::files::control::ControlData;
use crate::instance::files::volume::free_space;
use crate::instance::rejoin::marker::Marker;
use crate::instance::rejoin::own_wal;
use crate::instance::wal::segments::{name_of_segment, parse_segment_name};
use crate::instance::wal::timelines::read_history_by;
use crate::instance::wal::{gap, reach};
use crate::policy::rejoin::attempt::{RewindError, first_gap};
use crate::policy::rejoin::rewind_failure::judge_query;
use crate::sys::Deadline;
use crate::types::{History, Lsn, ParsePositionError, Timeline};

const RIGHTS: &str = "for what a rewind needs, see RIGHTS in pgbaton-rejoin(7)";

/// Refuses a standby or another cluster as the source: the attempt was planned from published facts, and the address
/// may lead elsewhere by now.
pub(super) fn refuse_unfit_source(rewind: &Rewind<'_>, marker: &Marker) -> Result<(), RewindError> {
    let sql = "select system_identifier || ' ' || pg_is_in_recovery() from pg_control_system()";
    let answer = rewind.ask_or_refuse(sql, SHORT, RIGHTS)?;
    // A control file that an interrupted rewind left half written is restored later.
    let own = rewind.control_data().map_or(marker.system.clone(), |control| control.system.to_string());
    match answer.split_once(' ') {
        Some((theirs, _)) if theirs != own && !own.is_empty() => Err(RewindError::Temporary(format!(
            "primary_conninfo points to another cluster: its system identifier is {theirs}, ours is {own}; \
             correct it"
        ))),
        Some((_, "false")) => Ok(()),
        _ => Err(RewindError::Temporary(format!(
            "primary_conninfo points to a standby, not to {}; waiting for that to change",
            marker.primary
        ))),
    }
}

/// `pg_rewind` copies the source's control file, which would declare checksums that the pages it does not copy lack.
pub(super) fn refuse_without_checksums(rewind: &Rewind<'_>, control: &ControlData) -> Result<(), RewindError> {
    let theirs = rewind.ask("show data_checksums", Deadline::after(SHORT)).map_err(judge_query)?;
    if control.checksums || theirs != "on" {
        return Ok(());
    }
    Err(RewindError::ByHand(
        "the primary has data checksums and this instance has none, so its pages would be unreadable after a \
         rewind; enable them with pg_checksums --enable, or set rejoin=clone"
            .to_owned(),
    ))
}

/// Refuses a role that may not call what `pg_rewind` calls.
pub(super) fn refuse_without_rights(rewind: &Rewind<'_>) -> Result<(), RewindError> {
    match rewind.ask_or_refuse(&rewind_rights(), SHORT, RIGHTS)?.as_str() {
        "" => Ok(()),
        denied => Err(RewindError::ByHand(format!("permission denied for {denied}; {RIGHTS}"))),
    }
}

/// `pg_rewind` copies all of the source's WAL before it removes any here, and cannot be undone halfway. Hard-linked
/// segments count as new, because they are removed first.
pub(super) fn require_space_for_wal(rewind: &Rewind<'_>, segment_size: u64) -> Result<(), RewindError> {
    let wal = rewind.instance.data_directory().join("pg_wal");
    let theirs = rewind.wal_of_source().unwrap_or_default();
    let theirs = theirs.lines().filter(|name| parse_segment_name(name, segment_size).is_some());
    let is_new = |name: &&str| fs::symlink_metadata(wal.join(name)).map_or(true, |here| here.nlink() > 1);
    let (new, free) = (theirs.filter(is_new).map(|_| segment_size).sum::<u64>(), free_space(&wal)?);
    if new <= free {
        return Ok(());
    }
    Err(RewindError::ByHand(format!(
        "a rewind fetches {} MB of the source's WAL, and {} has {} MB free; enlarge that volume, and delete \
         nothing in pg_wal",
        new >> 20,
        wal.display(),
        free >> 20
    )))
}

/// `pg_rewind` does nothing if the timeline has the same number as the source's. Crash recovery would then write a
/// checkpoint where the source has written something else, and the instance could never follow again.
pub(super) fn refuse_same_timeline(
    rewind: &Rewind<'_>,
    marker: &Marker,
    control: &ControlData,
) -> Result<(), RewindError> {
    let own = reach::whole_wal(rewind.instance, control, Deadline::after(SHORT)).ok();
    match own.map(|own| own.history.last().timeline).filter(|own| own.0 == marker.timeline) {
        Some(own) => Err(RewindError::Permanent(format!(
            "it is on timeline {own}, as is {}, and pg_rewind cannot tell two timelines of the same number apart",
            marker.primary
        ))),
        None => Ok(()),
    }
}

/// `pg_rewind` trusts every line of a history file, including abandoned timelines, and may miss pages that were written
/// beyond the true fork.
pub(super) fn refuse_other_fork(rewind: &Rewind<'_>, marker: &Marker, own: Timeline) -> Result<(), RewindError> {
    let theirs = Timeline(marker.timeline);
    let text = rewind.history_of_source(marker)?;
    let wal = rewind.instance.data_directory().join("pg_wal");
    let fork = |read: fn(Timeline, &str) -> Result<History, ParsePositionError>| {
        let own = read_history_by(read, &wal, own).map_err(|e| e.to_string())?;
        let theirs = read(theirs, &text).map_err(unreadable_history)?;
        Ok::<_, String>(own.common(&theirs))
    };
    match fork(History::of_file)? == fork(History::as_written)? {
        true => Ok(()),
        false => Err(RewindError::Permanent(format!(
            "the history of timeline {theirs} has its forks out of order, as after a point-in-time recovery, so \
             pg_rewind would not find where this instance diverged"
        ))),
    }
}

/// Refuses a gap in the instance's WAL: recovery would end there, and `pg_rewind` would undo nothing that came later.
pub(super) fn refuse_break(rewind: &Rewind<'_>, control: &ControlData) -> Result<(), RewindError> {
    gap::break_of_stopped(rewind.instance, control, Deadline::after(LONG)).map_or(Ok(()), |at| {
        Err(RewindError::ByHand(format!(
            "its WAL at {at} is damaged or missing in pg_wal, but continues after that; copy that segment and the \
             next from the archive, or set rejoin=clone"
        )))
    })
}

/// A rewind would copy pages that the source has encrypted with its own keys (Percona's `pg_tde`).
pub(super) fn refuse_encrypted(data: &Path) -> Result<(), String> {
    let keys = data.join("pg_tde");
    if !names(&keys).iter().any(|name| name.ends_with("_keys")) {
        return Ok(());
    }
    Err(format!(
        "{} holds keys of encrypted tables, which pg_rewind would mix up with the source's; set rejoin=clone",
        keys.display()
    ))
}

/// Removes the caches of archive tools from `pg_wal`, up to the first foreign directory that has to stay.
pub(super) fn remove_wal_caches(data: &Path) {
    for path in foreign_in_wal(data) {
        if !is_cache(&path) || fs::remove_dir_all(&path).is_err() {
            break;
        }
    }
}

/// The WAL at which recovery would stop after the rewind: the source lacks it, and so does `wal` below the segment
/// `before`.
fn find_gap(rewind: &Rewind<'_>, way: Replay, wal: &Path, before: u64) -> Result<Option<Gap>, String> {
    let size = rewind.control_data()?.segment_size.max(1);
    let Some(names) = rewind.wal_of_source() else { return Ok(None) };
    let theirs = names.lines().filter_map(|name| parse_segment_name(name, size));
    let youngest = theirs.clone().map(|(timeline, _)| timeline).max();
    let theirs: BTreeSet<_> = theirs.map(|(_, number)| number).collect();
    let mut ours = own_wal::numbers(wal, size).map_err(|e| format!("cannot list the WAL: {e}"))?;
    ours.retain(|number| *number < before);
    let gap = first_gap(way.redo.segment_at(size), &ours, &theirs).zip(youngest);
    let oldest = theirs.first().copied().unwrap_or_default();
    Ok(gap.map(|(number, youngest)| Gap { number, oldest, youngest, size }))
}

/// Refuses a rewind after which recovery would stop, unless there is an archive for the server to ask.
pub(super) fn refuse_gap(rewind: &Rewind<'_>, way: Replay, wal: &Path, before: u64) -> Result<(), RewindError> {
    let gap = if rewind.has_archive() { None } else { find_gap(rewind, way, wal, before)? };
    gap.map_or(Ok(()), |gap| Err(RewindError::Permanent(gap.to_string())))
}

/// The same check before anything is changed. It also looks in the archive, which may be incomplete, another node's, or
/// temporarily unavailable.
pub(super) fn refuse_gap_at_first(
    rewind: &Rewind<'_>,
    way: Replay,
    plan: &Plan,
    own: Timeline,
    size: u64,
) -> Result<(), RewindError> {
    let wal = own_wal::unfinished(rewind.instance.data_directory()).join("pg_wal");
    let Some(gap) = find_gap(rewind, way, &wal, plan.fork.segment_at(size))? else { return Ok(()) };
    if !rewind.has_archive() {
        return Err(RewindError::Permanent(gap.to_string()));
    }
    match gap.names(plan, own).iter().any(|name| archive::is_in_archive(rewind.instance, &rewind.owner, name, SHORT)) {
        true => Ok(()),
        false => Err(RewindError::ByHand(format!("{gap}; restore_command cannot fetch it"))),
    }
}

/// The WAL that a rewound instance has to replay.
#[derive(Clone, Copy, Debug)]
pub(super) struct Replay {
    /// Where its recovery begins.
    pub(super) redo: Lsn,
    /// Where the WAL that only the source has begins.
    pub(super) fork: Lsn,
}

impl Replay {
    /// `None` if an older agent wrote the marker.
    pub(super) fn of(marker: &Marker) -> Option<Replay> {
        let (_, fork) = marker.first_fork()?;
        Some(Replay { redo: marker.redo.as_ref()?.parse().ok()?, fork })
    }
}

/// WAL that is needed and on neither node.
#[derive(Clone, Copy, Debug)]
struct Gap {
    /// The numbers of the first missing segment, and of the source's oldest.
    number: u64,
    oldest: u64,
    /// The source's timeline.
    youngest: Timeline,
    /// The segment size, in bytes.
    size: u64,
}

impl Gap {
    /// The possible names of the first missing segment, newest first: on a common timeline, or on one of the source's.
    /// Finding one is enough, because later segments were archived after it.
    fn names(&self, plan: &Plan, own: Timeline) -> Vec<String> {
        let is_common = self.number < plan.fork.segment_at(self.size);
        let timelines = if is_common { 1..=plan.common.0 } else { plan.common.0..=self.youngest.0 };
        let timelines = timelines.rev().filter(|timeline| is_common || *timeline != own.0).map(Timeline);
        timelines.filter_map(|timeline| name_of_segment(timeline, self.number, self.size)).collect()
    }
}

impl fmt::Display for Gap {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let [from, oldest] = [self.number, self.oldest].map(|number| Lsn(number.saturating_mul(self.size)));
        write!(
            f,
            "it is too far behind to be rewound: the WAL from {from} on is needed, and the primary's oldest is {oldest}"
        )
    }
}

#[cfg(test)]
mod tests {

    use super::*;

    #[test]
    fn a_cache_in_wal_is_removed_and_all_else_in_the_way() {
        let data = tempfile::tempdir().unwrap();
        let wal = data.path().join("pg_wal");
        for name in ["archive_status", ".wal-g/prefetch/running", "walg_data"] {
            fs::create_dir_all(wal.join(name)).unwrap();
        }
        fs::write(wal.join("000000010000000000000001"), "").unwrap();
        assert_eq!(foreign_in_wal(data.path()).count(), 2);
        remove_wal_caches(data.path());
        assert_eq!(foreign_in_wal(data.path()).next(), None);
        assert_eq!(names(&wal).len(), 2);
        fs::create_dir(wal.join("archive")).unwrap();
        remove_wal_caches(data.path());
        assert_eq!(foreign_in_wal(data.path()).next(), Some(wal.join("archive")));
    }

    #[test]
    fn an_instance_with_keys_of_its_own_is_not_rewound() {
        let data = tempfile::tempdir().unwrap();
        for (make, refused) in [("", false), ("pg_tde/keys_version", false), ("pg_tde/5_keys", true)] {
            fs::create_dir_all(data.path().join(make)).unwrap();
            assert_eq!(refuse_encrypted(data.path()).is_err(), refused, "{make}");
        }
    }

    #[test]
    fn what_is_missing_is_looked_for_on_the_sources_line() {
        let plan = Plan { fork: Lsn(5 << 24), common: Timeline(2), checkpoint: Lsn(3 << 24), timeline: Timeline(2) };
        for (number, own, expected) in [(4, 2, "21"), (4, 3, "21"), (5, 2, "543"), (5, 3, "542"), (7, 3, "542")] {
            let gap = Gap { number, oldest: 9, youngest: Timeline(5), size: 1 << 24 };
            let timelines =
                gap.names(&plan, Timeline(own)).iter().map(|name| name[7..8].to_owned()).collect::<String>();
            assert_eq!(timelines, expected, "{number} {own}");
        }
    }
}
