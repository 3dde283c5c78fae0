//! How much WAL does a node keep for the others, where no slots do that?
//!
//! With PostgreSQL's defaults any checkpoint removes what a lagging standby or a rewind needs. A failover comes
//! unannounced, and WAL that is gone by then cannot be held. So every node keeps its newest WAL at all times, by
//! `wal_keep_size`. Unlike a slot, that is bounded while no monitor runs, and it invalidates nobody else's slot.
//!
//! | the node | keeps |
//! |---|---|
//! | uses slots, or has a `wal_keep_size` of the administrator's | nothing on the agent's account |
//! | is to use slots that are not made yet, or another node needs WAL from before them | what it would without slots |
//! | any other | the usual size: `max_wal_size`, at least 1 GB |
//! | is a primary, and another node lacks an eighth of that | eight times the usual size, until all have caught up |
//! | is a standby, and the archive lacks half of that | the same, until it lacks less than a quarter |
//!
//! It never keeps more than `max_slot_wal_keep_size`, and takes a quarter of the space that the server does not need for
//! `max_wal_size`. A change costs a reload, so a size stays until it is off by a factor of two.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::plan::{BOUNDED_FROM, is_used};
use crate::types::UseSlots;

const LEAST_USUAL: u64 = 1 << 30;
const FACTOR: u64 = 8;
const SHARE: u64 = 4;

/// The server's settings that the size depends on, in bytes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Limits {
    pub max_wal_size: u64,
    /// `max_slot_wal_keep_size`, if it is set.
    pub bound: Option<u64>,
    pub segment: u64,
}

impl Limits {
    /// What is kept while no node is behind, if there is space.
    pub fn usual(self) -> u64 {
        self.max_wal_size.max(LEAST_USUAL)
    }
}

/// Where an administrator may have set `wal_keep_size`.
#[derive(Clone, Copy, Debug, Default)]
pub struct OwnValue<'a> {
    /// `postgresql.auto.conf` has a line that is not the agent's.
    pub is_in_auto_conf: bool,
    /// Another configuration file sets it.
    pub is_configured: bool,
    /// The value in the parameter `settings`.
    pub shared: Option<&'a str>,
}

/// Who chooses the size.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Chooser {
    Agent,
    Administrator,
}

/// Applies the first row of the table. A shared value other than zero shows in the files, once it is installed.
pub fn chooser(own: &OwnValue<'_>) -> Chooser {
    let is_off = own.shared.is_some_and(|value| value.trim_end_matches(char::is_alphabetic).trim() == "0");
    if own.is_in_auto_conf || own.is_configured || is_off { Chooser::Administrator } else { Chooser::Agent }
}

/// Whether the agent's slots, if they exist, replace the `present` size. They hold no WAL from before their creation.
pub fn yields_to_slots(wish: UseSlots, limits: Limits, need: Need, present: u64) -> bool {
    is_used(wish, BOUNDED_FROM, limits.bound.is_some()) && (need == Need::Met || present == 0)
}

/// What the other nodes need of this one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Need {
    /// They have caught up, or another node serves them.
    Met,
    /// One may lack at least this many bytes.
    Behind(u64),
}

/// What a primary's `followers` need, of which the `close` ones have caught up with `end`. `seen` has the end at which
/// each last had, and is updated.
pub fn need(seen: &mut BTreeMap<String, u64>, followers: &[String], close: &[String], end: u64) -> Need {
    let last = |node: &String| seen.get(node).copied().filter(|_| !close.contains(node)).unwrap_or(end);
    *seen = followers.iter().map(|node| (node.clone(), last(node))).collect();
    let lags = seen.iter().filter(|(node, _)| !close.contains(node)).map(|(_, at)| end.saturating_sub(*at));
    lags.max().map_or(Need::Met, Need::Behind)
}

/// What a standby that keeps `present` bytes is needed for, when so many are `unarchived`. A former primary may be the
/// only source of WAL until it `streams` itself.
pub fn need_of_standby(limits: Limits, present: u64, unarchived: u64, streams: impl FnOnce() -> bool) -> Need {
    let keeps_more = present > limits.usual();
    if unarchived > limits.usual() / if keeps_more { 4 } else { 2 } {
        Need::Behind(unarchived)
    } else if keeps_more && !streams() {
        Need::Behind(0)
    } else {
        Need::Met
    }
}

/// The bytes to keep instead of the `present` ones. `in_wal` measures `pg_wal`, and is called only if `free` is little.
pub fn size(limits: Limits, need: Need, present: u64, free: u64, in_wal: impl FnOnce() -> u64) -> u64 {
    let whole = |bytes: u64| bytes - bytes % limits.segment.max(1);
    let usual = limits.usual();
    let wanted = match need {
        Need::Behind(lag) if lag > usual / FACTOR || present > usual => usual * FACTOR,
        Need::Behind(_) | Need::Met => usual,
    };
    let wanted = whole(wanted.min(limits.bound.unwrap_or(u64::MAX)));
    let share_of = |space: u64| whole(space.saturating_sub(limits.max_wal_size) / SHARE);
    if share_of(free) >= wanted {
        return wanted;
    }
    let share = share_of(free.saturating_add(in_wal()));
    let may_stay = share < wanted && present <= wanted && (share / 2..=share * 2).contains(&present);
    if may_stay { present } else { share.min(wanted) }
}

#[cfg(test)]
mod tests {
    use super::*;

    const DEFAULTS: Limits = Limits { max_wal_size: 1 << 30, bound: None, segment: 16 << 20 };

    #[test]
    fn the_size_follows_the_need_and_the_space() {
        let (near, far) = (Need::Behind(0), Need::Behind(200 << 20));
        for (need, present, free, in_wal, expected) in [
            (Need::Met, 0, 100_000, 32, 1024),
            (near, 1024, 100_000, 32, 1024),
            (far, 1024, 100_000, 32, 8192),
            (near, 8192, 100_000, 32, 8192),
            (Need::Met, 8192, 100_000, 32, 1024),
            (far, 1024, 12_288, 1024, 3072),
            (Need::Met, 0, 2016, 32, 256),
            (Need::Met, 256, 1700, 32, 256),
            (Need::Met, 1024, 0, 2048, 256),
            (far, 256, 900, 32, 0),
        ] {
            let found = size(DEFAULTS, need, present << 20, free << 20, || in_wal << 20);
            assert_eq!(found >> 20, expected, "{need:?}, {present} MB kept, {free} MB free");
        }
    }

    #[test]
    fn the_servers_settings_raise_and_limit_the_size() {
        let of = |limits| size(limits, Need::Met, 0, 1 << 40, || 0) >> 20;
        assert_eq!(of(Limits { max_wal_size: 4 << 30, ..DEFAULTS }), 4096);
        assert_eq!(of(Limits { bound: Some(100 << 20), ..DEFAULTS }), 96);
    }

    #[test]
    fn lag_counts_from_where_each_node_had_last_caught_up() {
        let (all, mut seen) = (["a", "b"].map(str::to_owned), BTreeMap::new());
        assert_eq!(need(&mut seen, &all, &all[..1], 10), Need::Behind(0));
        assert_eq!(need(&mut seen, &all, &all[..1], 30), Need::Behind(20));
        assert_eq!(need(&mut seen, &all, &all[1..], 35), Need::Behind(5));
        assert_eq!(need(&mut seen, &all[1..], &all[1..], 90), Need::Met);
    }

    #[test]
    fn a_standby_keeps_more_while_the_archive_lags() {
        for (present, unarchived, streams, expected) in [
            (1024, 300, true, 1024),
            (1024, 600, true, 8192),
            (8192, 300, true, 8192),
            (8192, 200, true, 1024),
            (8192, 0, false, 8192),
        ] {
            let need = need_of_standby(DEFAULTS, present << 20, unarchived << 20, || streams);
            assert_eq!(size(DEFAULTS, need, present << 20, 1 << 40, || 0) >> 20, expected, "{present} {unarchived}");
        }
    }

    #[test]
    fn any_value_of_the_administrators_ends_the_agents() {
        let none = OwnValue::default();
        for (own, expected) in [
            (none, Chooser::Agent),
            (OwnValue { is_in_auto_conf: true, ..none }, Chooser::Administrator),
            (OwnValue { is_configured: true, ..none }, Chooser::Administrator),
            (OwnValue { shared: Some("0"), ..none }, Chooser::Administrator),
            (OwnValue { shared: Some("0 MB"), ..none }, Chooser::Administrator),
            (OwnValue { shared: Some("10GB"), ..none }, Chooser::Agent),
        ] {
            assert_eq!(chooser(&own), expected, "{own:?}");
        }
    }

    #[test]
    fn slots_take_over_once_nobody_needs_older_wal() {
        let limits = |bound| Limits { max_wal_size: LEAST_USUAL, bound, segment: 16 << 20 };
        for (wish, bound, need, present, expected) in [
            (UseSlots::Auto, Some(1), Need::Met, 1, true),
            (UseSlots::Auto, Some(1), Need::Behind(0), 1, false),
            (UseSlots::Auto, Some(1), Need::Behind(1), 0, true),
            (UseSlots::Auto, None, Need::Met, 1, false),
            (UseSlots::Yes, None, Need::Met, 1, true),
            (UseSlots::No, Some(1), Need::Met, 0, false),
        ] {
            assert_eq!(yields_to_slots(wish, limits(bound), need, present), expected, "{wish:?} {bound:?} {need:?}");
        }
    }
}
