//! Is a standby healthy? It is if it has caught up with its primary or gets closer to it, on the primary's timeline.
//!
//! A WAL receiver that "streams" does not show that. It may be sent the end of an old timeline again and again, or feed
//! a startup process that replays nothing. The first row that applies:
//!
//! | the standby | health |
//! |---|---|
//! | has paused because its settings are lower than the primary's | stalled |
//! | is delayed, paused by hand, or waits for a query | held back, and left alone |
//! | receives a timeline that the primary has left by then, or never had | stalled |
//! | lacks nothing | caught up |
//! | has advanced within [`STALLED`], however slowly | advancing |
//! | has not | stalled |
//!
//! The standby's monitor judges its replay, and tells `status`, `explain` and `health`. The primary judges what each
//! standby reports as flushed, for the promotion scores and for synchronous commits.

use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::policy::lifecycle::progress::STALLED;
use crate::types::{History, Lsn, Position, Timeline};

/// How the timeline that a standby receives relates to the primary's.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum TimelineRelation {
    /// It is the primary's, as far as is known.
    #[default]
    Same,
    /// It is an ancestor, and replay has not reached the fork yet.
    BeforeFork,
    /// It has no more WAL that the primary has.
    Abandoned,
}

impl TimelineRelation {
    /// `at` has the timeline that is received, and the end of replay.
    pub fn of(at: Position, primary: &History) -> Self {
        if at.timeline == primary.last().timeline {
            TimelineRelation::Same
        } else if primary.has(at.timeline) && primary.timeline_at(Lsn(at.end.0.saturating_add(1))) <= at.timeline {
            TimelineRelation::BeforeFork
        } else {
            TimelineRelation::Abandoned
        }
    }
}

/// The timeline of the `primary`'s history that begins exactly at the `end` of a standby's WAL, whose history is `ours`.
pub fn timeline_after(ours: &History, end: Lsn, primary: &History) -> Option<Timeline> {
    let next = primary.stretches().strip_prefix(ours.stretches())?.first()?;
    (next.begin == end).then_some(next.timeline)
}

/// What keeps the startup process from replaying WAL that it has.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Hold {
    Delay,
    /// By hand, or at a recovery target.
    Pause,
    Query,
    LowerSettings,
}

/// What is known of a standby.
#[derive(Clone, Copy, Debug, Default)]
pub struct HealthFacts {
    pub relation: TimelineRelation,
    pub hold: Option<Hold>,
    /// How long it has lacked WAL without advancing; `None` if it lacks none.
    pub idle: Option<Duration>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Health {
    CaughtUp,
    Advancing,
    HeldBack,
    Stalled(Stall),
}

/// Why a standby gets no closer to its primary.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Stall {
    LowerSettings,
    Timeline,
    Idle(Duration),
}

impl Health {
    pub fn is_stalled(self) -> bool {
        matches!(self, Health::Stalled(_))
    }
}

pub fn judge(facts: HealthFacts) -> Health {
    match (facts.hold, facts.idle) {
        (Some(Hold::LowerSettings), _) => Health::Stalled(Stall::LowerSettings),
        (Some(Hold::Delay | Hold::Pause | Hold::Query), _) => Health::HeldBack,
        (None, _) if facts.relation == TimelineRelation::Abandoned => Health::Stalled(Stall::Timeline),
        (None, None) if facts.relation == TimelineRelation::Same => Health::CaughtUp,
        (None, Some(idle)) if idle >= STALLED => Health::Stalled(Stall::Idle(idle)),
        (None, _) => Health::Advancing,
    }
}

/// The position of a standby that lacks WAL, and when it was first seen there, in milliseconds since boot.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Progress {
    at: Lsn,
    since_ms: u64,
}

impl Progress {
    /// Takes in a look at a standby that is `at` some position, and has to reach `end`. `None` if it has.
    pub fn after(before: Option<Progress>, at: Lsn, end: Lsn, now_ms: u64) -> Option<Progress> {
        if at >= end {
            return None;
        }
        // A time in the future was noted before a reboot.
        let unchanged = before.filter(|before| before.at == at && before.since_ms <= now_ms);
        Some(unchanged.unwrap_or(Progress { at, since_ms: now_ms }))
    }

    pub fn idle(self, now_ms: u64) -> Duration {
        Duration::from_millis(now_ms.saturating_sub(self.since_ms))
    }
}

/// The health of a standby as its primary sees it, by the progress of what it has flushed. No hold on replay keeps a
/// connected WAL receiver from flushing, and one on an abandoned timeline stays at the fork.
pub fn judge_receiver(flushed: Option<Progress>, now_ms: u64) -> Health {
    judge(HealthFacts { idle: flushed.map(|progress| progress.idle(now_ms)), ..HealthFacts::default() })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_standby_that_gets_no_closer_for_no_good_reason_is_stalled() {
        use TimelineRelation::*;
        for (relation, hold, idle, health) in [
            (Same, None, None, Health::CaughtUp),
            (Same, None, Some(9), Health::Advancing),
            (Same, None, Some(10), Health::Stalled(Stall::Idle(STALLED))),
            (BeforeFork, None, None, Health::Advancing),
            (BeforeFork, None, Some(10), Health::Stalled(Stall::Idle(STALLED))),
            (Abandoned, None, None, Health::Stalled(Stall::Timeline)),
            (Abandoned, None, Some(0), Health::Stalled(Stall::Timeline)),
            (Same, Some(Hold::Delay), Some(3600), Health::HeldBack),
            (Same, Some(Hold::Query), Some(3600), Health::HeldBack),
            (Abandoned, Some(Hold::Pause), Some(3600), Health::HeldBack),
            (Same, Some(Hold::LowerSettings), Some(0), Health::Stalled(Stall::LowerSettings)),
        ] {
            let facts = HealthFacts { relation, hold, idle: idle.map(Duration::from_secs) };
            assert_eq!(judge(facts), health, "{facts:?}");
        }
    }

    #[test]
    fn an_older_timeline_leads_to_the_primary_only_up_to_the_fork() {
        let primary = History::of_file(Timeline(4), "1\t0/100\tx\n3\t0/200\tx\n").unwrap();
        for (timeline, end, relation) in [
            (1, 0xFF, TimelineRelation::BeforeFork),
            (1, 0x100, TimelineRelation::Abandoned),
            (2, 0x80, TimelineRelation::Abandoned),
            (3, 0x100, TimelineRelation::BeforeFork),
            (3, 0x208, TimelineRelation::Abandoned),
            (4, 0x200, TimelineRelation::Same),
            (5, 0x300, TimelineRelation::Abandoned),
        ] {
            let at = Position { timeline: Timeline(timeline), end: Lsn(end) };
            assert_eq!(TimelineRelation::of(at, &primary), relation, "{at}");
        }
    }

    #[test]
    fn a_timeline_continues_only_the_wal_that_it_has_forked_from() {
        let history = |timeline, text| History::of_file(Timeline(timeline), text).unwrap();
        let primary = history(4, "1\t0/100\tx\n2\t0/200\tx\n");
        let after = |ours, end| timeline_after(&history(2, ours), Lsn(end), &primary);
        assert_eq!([0x1F8, 0x200, 0x208].map(|end| after("1\t0/100\tx\n", end)), [None, Some(Timeline(4)), None]);
        assert_eq!(after("1\t0/180\tx\n", 0x200), None);
    }

    #[test]
    fn a_standby_that_falls_further_behind_is_healthy_while_it_advances() {
        let mut progress = None;
        let mut look = |at, end, seconds: u64| {
            progress = Progress::after(progress, Lsn(at), Lsn(end), seconds * 1000);
            judge_receiver(progress, seconds * 1000)
        };
        assert_eq!(look(5, 5, 0), Health::CaughtUp);
        assert_eq!(look(5, 100, 3600), Health::Advancing, "the hour of an idle primary does not count");
        assert_eq!(look(6, 9000, 3660), Health::Advancing);
        assert!(look(6, 9000, 3670).is_stalled());
        assert_eq!(look(7, 9000, 3671), Health::Advancing);
    }
}
