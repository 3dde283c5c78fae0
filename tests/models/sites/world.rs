//! The state of two sites with two nodes each, and its translation for the real rules.

use pgbaton::internals::policy::site::adoption::{Identity, Known};
use pgbaton::internals::types::{History, Lsn, Position, Record, Role, SystemId, Timeline};

pub(crate) const SYSTEM: SystemId = SystemId(7);
/// The bytes of each entry of a log: more than a checkpoint record.
const ENTRY: u64 = 1000;

/// WAL, as the timeline of each entry. Every entry stands for acknowledged commits.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub(crate) struct Log(u64);

impl Log {
    const FIRST: Log = Log(1);

    pub(crate) fn and(self, timeline: u32) -> Log {
        assert!(timeline < 256 && self.len() < 8, "the bounds are too wide for a log");
        Log(self.0 << 8 | u64::from(timeline))
    }

    pub(crate) fn timeline(self) -> u32 {
        (self.0 & 0xFF) as u32
    }

    fn len(self) -> u32 {
        8 - self.0.leading_zeros() / 8
    }

    pub(crate) fn includes(self, other: Log) -> bool {
        self.len() >= other.len() && self.0 >> (8 * (self.len() - other.len())) == other.0
    }

    pub(crate) fn has(self, timeline: u32) -> bool {
        self.0.to_be_bytes().contains(&(timeline as u8))
    }

    /// Up to the first entry of its last timeline, which is all that a record knows.
    pub(crate) fn until_fork(self) -> Log {
        let before = Log(self.0 >> 8);
        if before.timeline() == self.timeline() { before.until_fork() } else { self }
    }

    pub(crate) fn position(self) -> Position {
        Position { timeline: Timeline(self.timeline()), end: Lsn(u64::from(self.len()) * ENTRY) }
    }

    pub(crate) fn history(self) -> History {
        let mut entries: Vec<_> = self.0.to_be_bytes().into_iter().filter(|it| *it > 0).zip(0..).collect();
        entries.dedup_by_key(|(timeline, _)| *timeline);
        let words: Vec<_> = entries.iter().map(|(timeline, at)| format!("{timeline}@{}", Lsn(at * ENTRY))).collect();
        words.join(" ").parse().unwrap()
    }
}

#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub(crate) struct Node {
    pub(crate) log: Log,
    pub(crate) is_up: bool,
    pub(crate) is_disqualified: bool,
}

#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub(crate) struct Site {
    /// The first holds the address. It is up unless both are down, and is the primary if there is one.
    pub(crate) nodes: [Node; 2],
    pub(crate) has_ticket: bool,
    pub(crate) writes: bool,
    pub(crate) record: Log,
    /// The record names a node of this site.
    pub(crate) is_own: bool,
    pub(crate) announced: u32,
    /// The timeline of its last promotion, which reservations keep from being used again.
    pub(crate) reserved: u32,
    /// What a pending activation has said that the next primary will have.
    pub(crate) accepted: Option<Log>,
}

impl Site {
    pub(crate) fn log(&self) -> Log {
        self.nodes[0].log
    }

    pub(crate) fn identity(&self) -> Option<Identity> {
        let role = if self.writes { Role::Primary } else { Role::Standby };
        self.nodes[0].is_up.then(|| Identity { system: SYSTEM, role, position: self.log().position() })
    }

    /// The node with the most WAL among those that are up.
    pub(crate) fn best(&self) -> Option<usize> {
        [1, 0].into_iter().filter(|it| self.nodes[*it].is_up).max_by_key(|it| self.nodes[*it].log.position())
    }

    pub(crate) fn highest(&self) -> u32 {
        self.record.timeline().max(self.announced)
    }

    pub(crate) fn last_primary(&self) -> Record {
        let primary = if self.is_own { "node" } else { "other_site" }.parse().unwrap();
        Record { system: SYSTEM, primary, history: self.record.history() }
    }

    pub(crate) fn with_known<T>(&self, decide: impl FnOnce(Known<'_>) -> T) -> T {
        let record = self.last_primary();
        let announced = (self.announced > 0).then_some(Timeline(self.announced));
        decide(Known { record: Some(&record), announced, system: Some(SYSTEM) })
    }
}

#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub(crate) struct World {
    pub(crate) sites: [Site; 2],
    /// The WAL at the last release. The administrator may use that token at any later time.
    pub(crate) token: Option<Log>,
    /// All acknowledged commits, until an administrator gives some up.
    pub(crate) acknowledged: Option<Log>,
    /// The timeline IDs in use, as bits.
    pub(crate) used: u128,
    /// What may still happen.
    pub(crate) faults: u8,
    pub(crate) grants: u8,
}

impl World {
    /// The first site writes, and the second has yet to receive its last commits.
    pub(crate) fn new(faults: u8, grants: u8) -> Self {
        let site = |log, is_active| Site {
            nodes: [Node { log, is_up: true, is_disqualified: false }; 2],
            has_ticket: is_active,
            writes: is_active,
            record: Log::FIRST,
            is_own: is_active,
            announced: 0,
            reserved: 0,
            accepted: None,
        };
        let all = Log::FIRST.and(1);
        World {
            sites: [site(all, true), site(Log::FIRST, false)],
            token: None,
            acknowledged: Some(all),
            used: 2,
            faults,
            grants,
        }
    }
}
