//! Whether all the WAL that the rewound instance must replay still exists: here, on the source, or in the archive.

use std::collections::BTreeSet;
use std::fmt;
use std::path::Path;

use super::context::{Rewind, SHORT};
use super::program::Plan;
use crate::instance::rejoin::marker::Marker;
use crate::instance::rejoin::own_wal;
use crate::instance::wal::archive;
use crate::instance::wal::segments::{name_of_segment, parse_segment_name};
use crate::policy::rejoin::attempt::first_gap;
use crate::policy::rejoin::failure::RewindError;
use crate::types::{Lsn, Timeline};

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
