//! Whether a slow shutdown or recovery is worth waiting for.
//!
//! # Progress
//!
//! Are the server processes making progress?
//!
//! A working process reads, writes or computes, and `/proc` counts that. A hanging one (stopped by a signal, blocked on
//! a lock, a disk or a peer that never answers) does not. Small amounts are ignored: a waiting process wakes up now and
//! then, and reads 128 bytes from a signalfd each time (latch.c).
//!
//! | since the last sign of work | verdict |
//! |---|---|
//! | a process ended, or a program that one of them runs began or ended | it works |
//! | one has read or written `BYTES` | it works |
//! | one has computed for `TICKS` | it works |
//! | one waits for its disk, and has been woken in between | it works |
//! | the system does not report what one has read | it works: nothing is given up on a guess |
//! | none of that for [`STALLED`] | it makes no progress |
//!
//! # A node that can take over
//!
//! Does another node have this primary's WAL?
//!
//! This is asked before abandoning something slow: a stalled shutdown, or a recovery. The answer affects only time, not
//! data: this node keeps any WAL that the other turns out to lack, and the election finds it.
//!
//! | a standby | has the primary's WAL |
//! |---|---|
//! | streams, and has flushed all but [`CLOSE`] | yes |
//! | the same, but this node may be fenced, so that no election sees its WAL | only when it has flushed [`ALL`] |
//! | streams, and the agent's role may not see how far it is | no |
//! | catches up, is behind, is not connected | no |
//!
//! | a node | can take over |
//! |---|---|
//! | has the primary's WAL, and a score that allows promotion | yes; of several, the first by name |
//! | lacks one of the two, or is this node | no |

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use crate::policy::election::scores::Connected;
use crate::types::{Lsn, NodeName, Score, SenderState};

/// How long idle processes are waited for when another node can take over.
pub const STALLED: Duration = Duration::from_secs(10);

/// A page.
const BYTES: u64 = 8192;

/// Clock ticks, of 10 ms each.
const TICKS: u64 = 5;

/// A longer replay is not done within a promotion: half of the usual action timeout is kept in reserve.
pub const LONG_REPLAY: Duration = Duration::from_secs(30);

/// A recovery can take minutes even with little WAL, and gives no estimate: after a crash PostgreSQL first syncs every
/// file (`SyncDataDirectory` in fd.c), and each dropped table costs a scan of all buffers. One that has taken this long
/// is not waited for within a promotion either.
pub const LONG_START: Duration = Duration::from_secs(15);

/// Whether replaying the bytes `left` will take long, at the rate of `replayed` bytes `within` this time.
pub fn takes_long(left: u64, replayed: u64, within: Duration) -> bool {
    time_left(left, replayed, within) > LONG_REPLAY
}

/// How long the bytes `left` take at that rate; for ever if nothing was replayed.
pub fn time_left(left: u64, replayed: u64, within: Duration) -> Duration {
    if left == 0 {
        return Duration::ZERO;
    }
    let ms = u128::from(left).saturating_mul(within.as_millis()).checked_div(replayed.into());
    ms.and_then(|ms| ms.try_into().ok()).map_or(Duration::MAX, Duration::from_millis)
}

/// What a process has done since it began.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Work {
    /// Bytes read and written, of any kind; `None` if the system does not report them.
    pub bytes: Option<u64>,
    /// Clock ticks of CPU time, including children that have exited.
    pub ticks: u64,
    /// How often it has waited for something, if it waits for its disk.
    pub waits: Option<u64>,
}

/// The work of processes, by their ids.
pub type Works = BTreeMap<i32, Work>;

/// Whether any work was done between two samples.
pub fn has_worked(before: &Works, now: &Works) -> bool {
    before.len() != now.len() || now.iter().any(|(pid, work)| before.get(pid).is_none_or(|before| more(before, work)))
}

/// Updates the baseline after a sample without work: a process's disk waits are counted from the first sample in which
/// it waits for its disk.
pub fn note_waits(mark: &mut Works, now: &Works) {
    for (pid, work) in mark {
        work.waits = work.waits.or_else(|| now.get(pid)?.waits);
    }
}

fn more(before: &Work, now: &Work) -> bool {
    let read = before.bytes.zip(now.bytes).map(|(before, now)| now.saturating_sub(before));
    let is_served = before.waits.zip(now.waits).is_some_and(|(before, now)| now > before);
    is_served || read.is_none_or(|read| read >= BYTES) || now.ticks.saturating_sub(before.ticks) >= TICKS
}

/// One segment. WAL in transit is sent before a fast shutdown ends, and nothing is written during a recovery.
pub const CLOSE: u64 = 16 << 20;

/// No tolerance, for a primary that may not shut down cleanly.
pub const ALL: u64 = 0;

/// The streaming standbys that are at most `but_for` bytes behind the `end` of the primary's WAL.
pub fn close_standbys(connected: &[Connected], end: Lsn, but_for: u64) -> Vec<NodeName> {
    let is_close = |standby: &&Connected| {
        standby.state == SenderState::Streaming
            && standby.flushed.is_some_and(|flushed| end.bytes_beyond(flushed) <= but_for)
    };
    let names = connected.iter().filter(is_close).map(|standby| standby.name.clone());
    names.collect::<BTreeSet<_>>().into_iter().collect()
}

/// The node that can take over. `close` names the standbys that have the WAL, possibly as PostgreSQL truncates names.
pub fn successor<'a>(own: &NodeName, close: &[String], scores: &'a BTreeMap<NodeName, Score>) -> Option<&'a NodeName> {
    let is = |name: &str, node: &NodeName| name == node.as_str() || name == node.application_name();
    let may_be = |node: &&NodeName| close.iter().any(|name| is(name, node)) && *node != own;
    scores.iter().filter(|(_, score)| score.allows_promotion()).map(|(node, _)| node).find(may_be)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn works(of: &[(i32, u64, u64)]) -> Works {
        of.iter().map(|(pid, bytes, ticks)| (*pid, Work { bytes: Some(*bytes), ticks: *ticks, waits: None })).collect()
    }

    #[test]
    fn a_replay_is_long_by_its_pace() {
        let s = Duration::from_secs(2);
        for (left, replayed, is_long) in [
            (1500, 100, false),
            (1501, 100, true),
            (100, 3, true),
            (1, 0, true),
            (0, 0, false),
            (u64::MAX, u64::MAX, false),
        ] {
            assert_eq!(takes_long(left << 20, replayed << 20, s), is_long, "{left} {replayed} MB");
        }
    }

    #[test]
    fn reading_writing_and_computing_count_as_work() {
        let before = works(&[(1, 100, 10), (2, 0, 0)]);
        for (now, worked) in [
            (works(&[(1, 100, 10), (2, 0, 0)]), false),
            (works(&[(1, 100 + BYTES - 1, 10 + TICKS - 1), (2, 128, 1)]), false),
            (works(&[(1, 100 + BYTES, 10), (2, 0, 0)]), true),
            (works(&[(1, 100, 10 + TICKS), (2, 0, 0)]), true),
            (works(&[(1, 100, 10)]), true),
            (works(&[(1, 100, 10), (2, 0, 0), (3, 0, 0)]), true),
            (works(&[(1, 100, 10), (3, 0, 0)]), true),
            (works(&[]), true),
        ] {
            assert_eq!(has_worked(&before, &now), worked, "{now:?}");
        }
    }

    #[test]
    fn who_waits_for_a_disk_works_as_long_as_it_is_served() {
        let at = |waits| Works::from([(1, Work { bytes: Some(0), ticks: 0, waits })]);
        for (before, now, worked) in
            [(Some(5), Some(6), true), (Some(5), Some(5), false), (None, Some(6), false), (Some(5), None, false)]
        {
            assert_eq!(has_worked(&at(before), &at(now)), worked, "{before:?} {now:?}");
        }
    }

    #[test]
    fn what_is_not_known_is_no_standstill() {
        let before = works(&[(1, 0, 0)]);
        let unknown = Works::from([(1, Work { bytes: None, ticks: 0, waits: None })]);
        assert!(has_worked(&before, &unknown) && has_worked(&unknown, &unknown) && has_worked(&unknown, &before));
        assert!(!has_worked(&Works::new(), &Works::new()));
    }

    #[test]
    fn who_is_served_by_its_disk_works_though_it_was_computing_at_the_mark() {
        let look = |waits| Works::from([(1, Work { bytes: Some(0), ticks: 0, waits })]);
        let mut mark = look(None);
        for now in [look(Some(5)), look(None), look(Some(5))] {
            assert!(!has_worked(&mark, &now));
            note_waits(&mut mark, &now);
        }
        assert!(has_worked(&mark, &look(Some(6))));
    }

    #[test]
    fn a_standby_has_the_wal_when_it_streams_and_is_close() {
        let end = Lsn(100 << 20);
        let near = Lsn(end.0 - CLOSE);
        for (state, flushed, counts) in [
            ("streaming", Some(end), true),
            ("streaming", Some(near), true),
            ("streaming", Some(Lsn(near.0 - 1)), false),
            ("streaming", None, false),
            ("catchup", Some(end), false),
            ("", Some(end), false),
        ] {
            let name: NodeName = "srv2".parse().unwrap();
            let standby =
                Connected { name: name.clone(), state: SenderState::of(Some(state)), flushed, replayed: flushed };
            let expected = if counts { vec![name] } else { Vec::new() };
            let has_all = if flushed == Some(end) { expected.clone() } else { Vec::new() };
            assert_eq!(close_standbys(std::slice::from_ref(&standby), end, CLOSE), expected, "{state} {flushed:?}");
            assert_eq!(close_standbys(&[standby], end, ALL), has_all, "{state} {flushed:?}");
        }
        assert_eq!(close_standbys(&[], end, CLOSE), []);
    }

    #[test]
    fn who_can_take_over() {
        let long = "n".repeat(64);
        let scores = [("own", "1"), ("a", "1"), ("b", "2"), ("barred", "-1"), (long.as_str(), "1")];
        let scores = scores.map(|(node, score)| (node.parse().unwrap(), score.parse().unwrap())).into();
        for (close, expected) in [
            ("b", Some("b")),
            ("b a", Some("a")),
            (&long[..63], Some(long.as_str())),
            ("own barred unscored", None),
            ("", None),
        ] {
            let close: Vec<_> = close.split_whitespace().map(str::to_owned).collect();
            assert_eq!(
                successor(&"own".parse().unwrap(), &close, &scores).map(NodeName::as_str),
                expected,
                "{close:?}"
            );
        }
    }
}
