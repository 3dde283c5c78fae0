//! Which commits wait too long, and which have given up?
//!
//! A client that cancels its wait gets a warning, and its commit becomes visible although no standby has it.
//!
//! | a commit that waited at the last look | |
//! |---|---|
//! | still waits | keeps its age |
//! | is gone, and enough standbys have flushed it, or none has to | was acknowledged |
//! | is gone, and a standby has come or gone since, or the setting has changed | may have been acknowledged |
//! | is gone otherwise | was cancelled; it is counted until enough standbys have it |
//!
//! A wait that begins and ends between two looks is not seen.

use std::collections::BTreeMap;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::sending::Look;
use crate::types::Lsn;

/// The waiting commits of one server. Times are milliseconds since boot.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Waits {
    waiting: BTreeMap<String, Wait>,
    /// The oldest cancelled wait whose commit is not replicated yet. It ages on, or impatient clients would keep a
    /// standby that hangs from being dropped.
    abandoned: Option<Wait>,
    /// The setting and the named senders at the last look.
    seen: (String, Vec<i32>),
    /// The cancelled commits that are not replicated yet.
    pub cancelled: Option<Cancelled>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct Wait {
    since: u64,
    /// The end of WAL when it was first seen: the commit lies before that.
    end: Lsn,
    commit: Option<Lsn>,
    /// WAL that was written to make the standbys reply. Only a reply releases a commit, even one that the standby has.
    barrier: Option<Lsn>,
}

/// Commits that stopped waiting before a standby had them.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Cancelled {
    /// How many.
    pub count: usize,
    /// The position of the last.
    pub last: Lsn,
}

impl Waits {
    /// Takes in a look; a commit that is new may have waited `since` then. Returns those newly found cancelled.
    pub fn observe(&mut self, look: &Look, since: u64) -> Option<Cancelled> {
        let setting = look.setting();
        let is_replicated =
            |commit: Lsn| setting.as_ref().is_none_or(|setting| look.confirmations(commit) >= setting.count);
        let named = look.senders.iter().filter(|sender| sender.is_named);
        let seen = (look.names.clone(), named.map(|sender| sender.pid).collect());
        let gone = self.waiting.iter().filter(|(id, _)| seen == self.seen && !look.waiters.contains_key(*id));
        let gone: Vec<_> = gone.map(|(_, wait)| *wait).collect();
        let alone: Vec<_> = gone.iter().filter_map(|wait| wait.commit).filter(|at| !is_replicated(*at)).collect();
        let new = alone.iter().max().map(|last| Cancelled { count: alone.len(), last: *last });
        // Under `first` or `remote_apply`, a standby may have a commit that would still wait.
        let would_wait =
            |wait: &Wait| setting.as_ref().zip(wait.commit).is_some_and(|(it, at)| !look.has_copies(it, at));
        self.abandoned = self.abandoned.into_iter().chain(gone).filter(would_wait).min_by_key(|wait| wait.since);
        let all = self.cancelled.filter(|old| !is_replicated(old.last)).into_iter().chain(new);
        self.cancelled = all.reduce(|a, b| Cancelled { count: a.count + b.count, last: a.last.max(b.last) });
        let wait = |id, commit| Wait {
            commit,
            ..self.waiting.get(id).copied().unwrap_or(Wait {
                since,
                end: look.end.unwrap_or(Lsn(0)),
                commit,
                barrier: None,
            })
        };
        self.waiting = look.waiters.iter().map(|(id, commit)| (id.clone(), wait(id, *commit))).collect();
        self.seen = seen;
        new
    }

    /// For each commit that has waited this long, the WAL that a standby must have.
    pub fn overdue(&self, timeout: Duration, now: u64) -> impl Iterator<Item = Lsn> {
        let waits =
            self.waiting.values().chain(&self.abandoned).filter(move |wait| has_lasted(wait.since, timeout, now));
        waits.map(|wait| wait.barrier.or(wait.commit).unwrap_or(wait.end))
    }

    /// After a change of the setting or of the needed standby, gives the commits a second to notice it before another
    /// standby is blamed. The standbys have to reply to the `barrier` for that.
    pub fn grant_respite(&mut self, barrier: Lsn, timeout: Duration, now: u64) {
        let ms = u64::try_from(timeout.as_millis()).unwrap_or(u64::MAX);
        self.waiting.values_mut().for_each(|wait| wait.barrier = Some(barrier));
        let earliest = (now + 1000).saturating_sub(ms);
        self.waiting.values_mut().chain(&mut self.abandoned).for_each(|wait| wait.since = wait.since.max(earliest));
    }
}

/// Whether `span` has passed between two times in milliseconds.
#[must_use]
pub fn has_lasted(since: u64, span: Duration, now: u64) -> bool {
    Duration::from_millis(now.saturating_sub(since)) >= span
}

#[cfg(test)]
mod tests {
    use super::super::sending::tests::{look, sender};
    use super::super::target::tests::{ON, any};
    use super::*;
    use crate::types::{StandbyNames, SyncMethod};

    fn waiting(commits: &[u64], flushed: u64) -> Look {
        let waiters = commits.iter().map(|commit| (commit.to_string(), Some(Lsn(*commit)))).collect();
        Look { waiters, ..look(&any(1, "a"), 99, &[sender("a", flushed)]) }
    }

    #[test]
    fn a_commit_that_is_gone_before_a_standby_has_it_was_cancelled() {
        let cancelled = |count, last| Some(Cancelled { count, last: Lsn(last) });
        let mut waits = Waits::default();
        assert_eq!(waits.observe(&waiting(&[10, 20, 30, 40], 5), 0), None);
        assert_eq!(waits.observe(&waiting(&[40], 10), 0), cancelled(2, 30));
        assert_eq!((waits.observe(&waiting(&[], 10), 0), waits.cancelled), (cancelled(1, 40), cancelled(3, 40)));
        assert_eq!(waits.overdue(ON.timeout, 10_000).count(), 1, "the standby still holds them up");
        assert_eq!((waits.observe(&waiting(&[], 40), 0), waits.cancelled), (None, None));
        assert_eq!(waits.overdue(ON.timeout, 10_000).count(), 0);
    }

    #[test]
    fn no_commit_counts_as_cancelled_that_may_have_been_acknowledged() {
        for after in [
            look(&any(1, "a"), 99, &[]),
            look(&any(0, ""), 99, &[sender("a", 5)]),
            look(&any(2, "a"), 99, &[sender("a", 10)]),
        ] {
            let mut waits = Waits::default();
            waits.observe(&waiting(&[10], 5), 0);
            assert_eq!(waits.observe(&after, 0), None);
        }
    }

    #[test]
    fn under_first_a_cancelled_commit_ages_although_another_standby_has_it() {
        let first = StandbyNames { method: SyncMethod::First, ..any(1, "ab") };
        let (mut waits, after) = (Waits::default(), look(&first, 99, &[sender("a", 5), sender("b", 99)]));
        waits.observe(&Look { waiters: waiting(&[10], 5).waiters, ..after.clone() }, 0);
        assert_eq!(waits.observe(&after, 2000), None);
        assert_eq!(waits.overdue(ON.timeout, 10_000).min(), Some(Lsn(10)));
    }

    #[test]
    fn only_one_and_the_same_commit_becomes_overdue() {
        let mut waits = Waits::default();
        waits.observe(&waiting(&[10], 5), 0);
        waits.observe(&waiting(&[10, 20], 5), 2000);
        assert_eq!([9999, 10_000].map(|now| waits.overdue(ON.timeout, now).min()), [None, Some(Lsn(10))]);
        waits.observe(&waiting(&[20], 10), 4000);
        assert_eq!([10_000, 12_000].map(|now| waits.overdue(ON.timeout, now).min()), [None, Some(Lsn(20))]);
        waits.grant_respite(Lsn(100), ON.timeout, 12_000);
        assert_eq!([12_999, 13_000].map(|now| waits.overdue(ON.timeout, now).min()), [None, Some(Lsn(100))]);
    }
}
