//! How far behind are the standbys, for those who may not ask the servers, and when does the primary say so again?
//!
//! It publishes upper bounds: 16 MB, 64 MB, 256 MB and so on. Ordinary load stays below the first. A bound that is
//! exceeded is raised at once, but one is lowered only after [`REST`], so a lag that swings costs few programs.

use std::collections::BTreeMap;
use std::time::Duration;

use crate::policy::election::scores::Connected;
use crate::policy::lifecycle::progress::LONG_REPLAY;
use crate::types::{Lsn, NodeName};

/// The lowest bound: one WAL segment of the usual size.
pub const LOWEST: u64 = 16 << 20;

/// So much WAL waits for replay whenever a query holds that up for a moment. It is no reason to end the query, or to
/// refuse a switchover.
pub const NEGLIGIBLE: u64 = 1 << 20;

/// For how long bounds that still hold are left alone.
pub const REST: Duration = Duration::from_secs(60);

/// A switchover is refused if clients would wait for replay for longer than this.
pub const SHORT_REPLAY: Duration = Duration::from_secs(10);

/// How long ago the primary wrote what each of its WAL receivers replays now, by `application_name`.
#[derive(Clone, Debug, Default)]
pub struct ReplayLags(pub BTreeMap<String, Duration>);

impl ReplayLags {
    pub fn of(&self, node: &NodeName) -> Option<Duration> {
        self.0.get(node.application_name()).copied()
    }

    /// The lag of a standby with so many bytes of `backlog`, if it is too long for a promotion.
    pub fn if_long(&self, node: &NodeName, backlog: u64) -> Option<Duration> {
        self.of(node).filter(|lag| *lag > LONG_REPLAY && backlog > NEGLIGIBLE)
    }
}

/// The bounds for one standby, in bytes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Lag {
    /// The standby.
    pub node: NodeName,
    /// It lacks less of the primary's WAL than this.
    pub behind: u64,
    /// It has less than this to replay.
    pub unreplayed: u64,
}

/// The bounds for the standbys whose positions a primary sees.
pub fn bounds(connected: &[Connected], end: Lsn) -> Vec<Lag> {
    let lag = |standby: &Connected| {
        let (behind, unreplayed) =
            (end.bytes_beyond(standby.flushed?), standby.flushed?.bytes_beyond(standby.replayed?));
        Some(Lag { node: standby.name.clone(), behind: bound(behind), unreplayed: bound(unreplayed) })
    };
    connected.iter().filter_map(lag).collect()
}

fn bound(bytes: u64) -> u64 {
    std::iter::successors(Some(LOWEST), |bound| bound.checked_mul(4)).find(|bound| bytes < *bound).unwrap_or(u64::MAX)
}

/// Whether the bounds that were `published` so long ago are replaced.
pub fn is_due(published: &[Lag], age: Duration, now: &[Lag]) -> bool {
    let stands = |old: &Lag, new: &Lag| match age < REST {
        true => old.node == new.node && old.behind >= new.behind && old.unreplayed >= new.unreplayed,
        false => old == new,
    };
    published.len() != now.len() || !now.iter().all(|new| published.iter().any(|old| stands(old, new)))
}

/// The bounds that replace the `published` ones, if that is due.
///
/// Under a bulk load the standbys' lags swing in turns. If raising one bound lowered the others, the next monitor would
/// have to raise those again. A standby that comes or goes does lower them, or one that reconnects every few seconds would
/// keep the others' bounds high for good.
pub fn to_publish(published: &[Lag], age: Duration, now: &[Lag]) -> Option<Vec<Lag>> {
    if !is_due(published, age, now) {
        return None;
    }
    let mut next = now.to_vec();
    if age < REST && published.len() == now.len() {
        for new in &mut next {
            if let Some(old) = published.iter().find(|old| old.node == new.node) {
                (new.behind, new.unreplayed) = (new.behind.max(old.behind), new.unreplayed.max(old.unreplayed));
            }
        }
    }
    Some(next)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn raising_one_bound_lowers_no_other() {
        let lag = |node: &str, behind: u64, unreplayed: u64| Lag {
            node: node.parse().unwrap(),
            behind: behind << 20,
            unreplayed: unreplayed << 20,
        };
        let (published, now) = ([lag("a", 64, 16), lag("b", 16, 64)], [lag("b", 64, 16), lag("a", 16, 16)]);
        let raised = to_publish(&published, REST / 2, &now).unwrap();
        assert_eq!(raised, [lag("b", 64, 64), lag("a", 64, 16)]);
        assert_eq!(to_publish(&raised, REST / 2, &published), None);

        assert_eq!(to_publish(&published, REST, &now).unwrap(), now);
        assert_eq!(to_publish(&published, REST / 2, &now[1..]).unwrap(), now[1..]);
    }

    #[test]
    fn a_bound_is_raised_at_once_and_lowered_late() {
        let lag = |mb: u64| [Lag { node: "a".parse().unwrap(), behind: LOWEST, unreplayed: bound(mb << 20) }];
        for (before, seconds, now, expected) in
            [(0, 600, 15, false), (15, 0, 16, true), (16, 600, 63, false), (16, 59, 0, false), (16, 60, 0, true)]
        {
            assert_eq!(is_due(&lag(before), Duration::from_secs(seconds), &lag(now)), expected, "{before} to {now}");
        }
        assert!(is_due(&lag(0), Duration::ZERO, &[]) && !is_due(&[], REST, &[]));
    }
}
