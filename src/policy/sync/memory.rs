//! What one monitor leaves for the next about synchronous commits. Losing it delays a decision; it endangers no commit.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::sending::{Cancelled, Look, Waits};
use super::standbys::{IdentityAnswer, Track};
use super::target::Known;
use super::zones::Zones;
use crate::policy::election::records::Records;
use crate::types::{Lsn, NodeName, Nodes, Position, Recorded, SyncRecord, Timeline};

/// A change is dated back to the previous look, but by no more than the usual interval of a monitor.
const INTERVAL_MS: u64 = 2000;

/// A stop that Pacemaker has announced may be called off without a word.
const LEAVING_MS: u64 = 60_000;

/// For so long a new primary does only what is urgent. Its standbys are still connecting, and a write to the
/// configuration would make Pacemaker plan again before the address has moved.
const YOUNG_MS: u64 = 1500;

/// The notes of one primary. Times are milliseconds since boot.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Memory {
    /// The first and the latest look.
    looked: Option<(u64, u64)>,
    /// Its standbys.
    pub tracks: BTreeMap<NodeName, Track>,
    /// Its waiting commits.
    pub waits: Waits,
    /// The nodes whose stop was announced, and when.
    leaving: BTreeMap<NodeName, u64>,
    /// Those of them that a command has released. Pacemaker tells of no start after that; a new sender does.
    released: Nodes,
    /// When a handover was announced that the record had to be changed for. Monitors may run until the demotion.
    pub handover: Option<u64>,
    /// The configuration as it was last read; `None` if it must be read again.
    pub known: Option<Known>,
    /// With `sync_zone`: the nodes' zones, and when they were read.
    pub zones: Option<(Zones, u64)>,
    /// There is a record, which `sync=off` has to remove.
    pub has_record: bool,
    /// How far the standbys have confirmed the WAL under a record of several copies; `None` once commits do not wait.
    pub confirmed: Option<Position>,
    /// Where the WAL ended at the election. What a standby reports up to there is of earlier timelines.
    fork: Option<Lsn>,
    /// The complaint that was last logged.
    pub logged: Option<String>,
    /// What else weakens synchronous commits.
    pub warning: Warning,
}

/// A warning about the server's other settings.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Warning {
    /// The warning, if any.
    pub text: Option<String>,
    /// When that was checked.
    pub checked: Option<u64>,
    /// When the server had read its configuration, and the `synchronous_commit` in it.
    pub commit: (String, String),
}

impl Memory {
    /// Takes in a look at the standbys of these nodes. Returns the commits newly found cancelled.
    pub fn observe<'a>(
        &mut self,
        look: &Look,
        others: impl Iterator<Item = &'a NodeName>,
        now: u64,
    ) -> Option<Cancelled> {
        let (first, latest) = self.looked.unwrap_or((now, now));
        let since = latest.clamp(now.saturating_sub(INTERVAL_MS), now);
        let track = |node: &NodeName| (node.clone(), Track::after(self.tracks.get(node), node, look, (since, now)));
        self.tracks = others.map(track).collect();
        self.leaving.retain(|_, told| now.saturating_sub(*told) < LEAVING_MS);
        let is_back = |node: &NodeName, told: u64| self.tracks.get(node).is_some_and(|it| it.is_connected_after(told));
        self.leaving.retain(|node, told| !(self.released.contains(node) && is_back(node, *told)));
        self.released.retain(|node| self.leaving.contains_key(node));
        self.handover.take_if(|told| now.saturating_sub(*told) >= LEAVING_MS);
        self.looked = Some((first, now));
        self.waits.observe(look, since)
    }

    /// Takes in what the standbys have confirmed at a look on this timeline; `kept` is the record that the setting
    /// keeps.
    pub fn note_confirmed(&mut self, look: &Look, timeline: Option<Timeline>, kept: Option<&SyncRecord>) {
        let is_on_record = kept.is_some_and(|sync_record| sync_record.copies > 1);
        let end = look.confirmed_end().filter(|end| Some(*end) > self.fork);
        let now = timeline.zip(end).map(|(timeline, end)| Position { timeline, end });
        self.confirmed = self.confirmed.max(now.filter(|_| is_on_record)).filter(|_| look.makes_commits_wait());
    }

    /// Forgets all before a promotion at `ours`. No standby may ever reach the new primary, so that position stands in for
    /// what was confirmed. The last primary knows better: its WAL may end in commits that still waited.
    pub fn begin_anew(&mut self, ours: Position, sync_record: Option<&SyncRecord>, was_last_primary: bool) {
        let confirmed = self.confirmed.filter(|_| was_last_primary).unwrap_or(ours);
        let confirmed = sync_record.filter(|sync_record| sync_record.copies > 1).map(|_| confirmed);
        *self = Memory { confirmed, fork: Some(ours.end), zones: self.zones.take(), ..Memory::default() };
    }

    /// Takes in the configuration, which a monitor has read for another reason. What has changed is read again.
    pub fn refresh(&mut self, records: &Records) {
        let read = Known::of(records);
        self.has_record = read.recorded != Recorded::Absent;
        self.known = self.known.take().filter(|known| *known == read);
    }

    /// Whether a node has to be asked if a sender of its name is its own.
    pub fn doubts_senders(&self, now: u64) -> bool {
        self.tracks.values().any(|track| track.has_question(now))
    }

    /// Takes in what the cluster says about those nodes.
    pub fn note_answers<'a>(&mut self, look: &Look, answer: impl Fn(&NodeName) -> IdentityAnswer<'a>, now: u64) {
        for (node, track) in self.tracks.iter_mut().filter(|(_, track)| track.has_question(now)) {
            track.identity.note(answer(node), look.sender(node).and_then(|sender| sender.replied), now);
        }
    }

    /// Whether the primary has only just begun.
    pub fn is_young(&self) -> bool {
        self.looked.is_none_or(|(first, latest)| latest.saturating_sub(first) < YOUNG_MS)
    }

    /// The nodes that are about to be stopped.
    pub fn leaving(&self) -> Nodes {
        self.leaving.keys().cloned().collect()
    }

    /// Notes that these nodes are about to be stopped.
    pub fn note_leaving(&mut self, nodes: &[NodeName], now: u64) {
        self.leaving.extend(nodes.iter().map(|node| (node.clone(), now)));
    }

    /// Notes that a command is about to restart or clone this standby.
    pub fn note_released(&mut self, node: &NodeName, now: u64) {
        self.leaving.insert(node.clone(), now);
        self.released.insert(node.clone());
    }

    /// Notes that these nodes were started.
    pub fn note_started(&mut self, nodes: &[NodeName]) {
        self.leaving.retain(|node, _| !nodes.contains(node));
        for (_, track) in self.tracks.iter_mut().filter(|(node, _)| nodes.contains(node)) {
            track.identity = track.identity.clone().renewed();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::super::sending::tests::{look, sender};
    use super::super::target::tests::{any, sync_record};
    use super::*;

    fn on(timeline: u32, end: u64) -> Position {
        Position { timeline: Timeline(timeline), end: Lsn(end) }
    }

    #[test]
    fn the_election_stands_in_until_a_standby_has_passed_the_fork() {
        for (copies, was_last, replayed, expected) in [
            (2, false, 50, Some(on(1, 50))),
            (2, false, 51, Some(on(2, 51))),
            (2, true, 40, Some(on(1, 30))),
            (1, true, 51, None),
        ] {
            let (mut memory, sync_record) =
                (Memory { confirmed: Some(on(1, 30)), ..Memory::default() }, sync_record(copies, "ap"));
            memory.begin_anew(on(1, 50), Some(&sync_record), was_last);
            memory.note_confirmed(
                &look(&any(1, "a"), 99, &[sender("a", replayed)]),
                Some(Timeline(2)),
                Some(&sync_record),
            );
            assert_eq!(memory.confirmed, expected, "{copies} {was_last} {replayed}");
        }
    }
}
