//! Where does the WAL of an instance end, and how much of it is still to be replayed?
//!
//! `pg_last_wal_receive_lsn()` alone is wrong: after a restart it is the start of a segment, or null. The
//! end of WAL is the larger of what was flushed by the WAL receiver and what was replayed, in two cases only:
//!
//! - the startup process waits for WAL: it has replayed everything that is there;
//! - more was received than replayed: the receiver starts only when all local WAL has been replayed, so
//!   what it flushed since is the end, however long the replay still takes.
//!
//! Otherwise the end is read from the files, in a time that does not depend on their number: while the standby replays
//! what it had at its start, delays or pauses replay, or waits for queries to end. In either case the end is a position
//! only if replay can reach it.

use crate::types::{Lsn, Position, Reach, Timeline, Vote};

/// Wait events of a startup process that has nothing left to replay. `RecoveryWalAll` is version 12's.
const WAITS_FOR_WAL: [&str; 3] = ["RecoveryWalStream", "RecoveryRetrieveRetryInterval", "RecoveryWalAll"];

/// What a running server reports about its WAL.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct WalFacts {
    pub in_recovery: bool,
    pub received: Option<Lsn>,
    pub replayed: Option<Lsn>,
    pub startup_waits_on: Option<String>,
    pub timelines: Vec<Timeline>,
    pub segment_size: u64,
}

/// Whether a startup process with this wait event has nothing left to replay.
pub fn is_wait_for_wal(event: Option<&str>) -> bool {
    event.is_some_and(|event| WAITS_FOR_WAL.contains(&event))
}

/// What follows from the server's answer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Known {
    Vote(Vote),
    /// There may be more in its files.
    AtLeast(Position),
    Nothing,
}

impl WalFacts {
    /// What is sent to others: `GetStandbyFlushRecPtr` in PostgreSQL's walsender.c.
    fn sent(&self) -> Lsn {
        self.received.max(self.replayed).unwrap_or(Lsn(0))
    }

    /// The vote for a WAL that ends here.
    pub fn reach(&self, position: Position) -> Reach {
        let replayed = self.replayed.unwrap_or(Lsn(0));
        let to_replay = position.end.bytes_beyond(replayed);
        Reach { to_replay, serves: self.sent() >= position.end, ..position.into() }
    }
}

/// The end of WAL as far as the server knows it. `timeline_of` looks up the timeline of the segment in which the WAL ends.
pub fn known(facts: &WalFacts, timeline_of: impl Fn(Lsn) -> Option<Timeline>) -> Known {
    if !facts.in_recovery {
        return Known::Vote(Vote::Primary);
    }
    let Some(replayed) = facts.replayed else { return Known::Nothing };
    let end = facts.sent();
    let timeline = timeline_of(end).into_iter().chain(facts.timelines.iter().copied()).max();
    let Some(timeline) = timeline else { return Known::Nothing };
    let position = Position { timeline, end };
    let waits = is_wait_for_wal(facts.startup_waits_on.as_deref());
    if waits || facts.received.is_some_and(|received| received > replayed) {
        return Known::Vote(Vote::At(facts.reach(position)));
    }
    Known::AtLeast(position)
}

/// Marks a paused standby of version 12 as unfit: it stays paused when promoted (`recoveryPausesHere`).
pub fn with_reason_against(vote: Vote, facts: &WalFacts, major_version: impl Fn() -> Option<u32>) -> Vote {
    let paused = facts.startup_waits_on.as_deref() == Some("RecoveryPause");
    match vote {
        Vote::At(reach) if paused && major_version().is_some_and(|major| major < 13) => {
            let why =
                "its replay is paused, and version 12 stays paused when promoted; restart the resource on this node";
            Vote::At(Reach { unfit: Some(why.to_owned()), ..reach })
        }
        vote => vote,
    }
}

/// What the WAL files of an instance are worth.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Usable {
    /// The instance is consistent when it has replayed up to here.
    Until(Position),
    /// It was rewound or cloned and has no WAL, so it holds nothing.
    Void,
    /// It was rewound or cloned and holds no more than this WAL, which is too short to make it consistent.
    Incomplete { why: String, until: Position },
    /// Its data files may hold more than its WAL shows.
    Unknown(String),
}

/// Judges WAL files that reach from `redo` to `end`. After a rewind the minimum recovery point is the source's, so the instance
/// holds no more than its WAL.
pub fn usable(end: Option<Position>, redo: Lsn, min_recovery: Option<Position>, is_rewound: bool) -> Usable {
    let Some(until) = end else {
        return match is_rewound {
            true => Usable::Void,
            false => Usable::Unknown(format!("it has no WAL from {redo} on, where its recovery begins")),
        };
    };
    let Some(needed) = min_recovery.filter(|needed| until.end < needed.end) else { return Usable::Until(until) };
    let why = format!("its WAL ends at {}, and it is not consistent before {}", until.end, needed.end);
    if is_rewound { Usable::Incomplete { why, until } } else { Usable::Unknown(why) }
}

/// The bytes left to replay, judged by the segment that the startup process names; the rest of the last segment is negligible.
/// Without a running server it is everything after `redo`.
pub fn to_replay(end: Lsn, segment: Option<Lsn>, redo: Lsn, segment_size: u64) -> u64 {
    match segment {
        Some(begin) if end.segment(segment_size) <= begin.segment_at(segment_size) => 0,
        Some(begin) => end.bytes_beyond(begin.max(redo)),
        None => end.bytes_beyond(redo),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn standby(received: Option<u64>, replayed: u64, waits_on: Option<&str>) -> WalFacts {
        WalFacts {
            in_recovery: true,
            received: received.map(Lsn),
            replayed: Some(Lsn(replayed)),
            startup_waits_on: waits_on.map(str::to_owned),
            timelines: vec![Timeline(2)],
            segment_size: 16 << 20,
        }
    }

    fn end(facts: &WalFacts) -> Option<u64> {
        match known(facts, |_| None) {
            Known::Vote(Vote::At(reach)) => Some(reach.end().0),
            _ => None,
        }
    }

    #[test]
    fn what_is_left_of_the_last_segment_is_nothing_worth_mentioning() {
        const MB: u64 = 1 << 20;
        let mb = |mb: u64| Lsn(mb * MB);
        let left = |segment: Option<u64>, redo| to_replay(mb(100), segment.map(mb), mb(redo), 16 * MB) / MB;
        for (segment, redo, expected) in [
            (None, 20, 80),
            (Some(16), 20, 80),
            (Some(32), 20, 68),
            (Some(80), 20, 20),
            (Some(96), 20, 0),
            (Some(112), 20, 0),
        ] {
            assert_eq!(left(segment, redo), expected, "{segment:?} {redo}");
        }
    }

    #[test]
    fn wal_files_count_only_if_they_make_the_instance_consistent() {
        let at = |end| Position { timeline: Timeline(1), end: Lsn(end) };
        let short = || "its WAL ends at 0/5, and it is not consistent before 0/6".to_owned();
        for (end, needed, is_rewound, expected) in [
            (Some(5), None, false, Usable::Until(at(5))),
            (Some(5), Some(5), true, Usable::Until(at(5))),
            (Some(5), Some(6), false, Usable::Unknown(short())),
            (Some(5), Some(6), true, Usable::Incomplete { why: short(), until: at(5) }),
            (None, Some(6), true, Usable::Void),
            (None, None, false, Usable::Unknown("it has no WAL from 0/1 on, where its recovery begins".to_owned())),
        ] {
            assert_eq!(usable(end.map(at), Lsn(1), needed.map(at), is_rewound), expected);
        }
    }

    #[test]
    fn only_version_12_stays_paused_when_it_is_promoted() {
        for (event, version, is_unfit) in
            [("RecoveryPause", 12, true), ("RecoveryPause", 13, false), ("RecoveryWalAll", 12, false)]
        {
            let facts = standby(None, 500, Some(event));
            let vote = Vote::At(facts.reach(Position { timeline: Timeline(2), end: Lsn(500) }));
            let vote = with_reason_against(vote, &facts, || Some(version));
            assert_eq!(vote.reach().unwrap().unfit.is_some(), is_unfit, "{event} {version}");
        }
    }

    #[test]
    fn a_standby_that_waits_for_wal_knows_its_end() {
        for event in WAITS_FOR_WAL {
            assert_eq!(end(&standby(None, 500, Some(event))), Some(500));
        }
        // The start of the segment, as after a restart: what was replayed counts.
        assert_eq!(end(&standby(Some(400), 500, Some("RecoveryWalStream"))), Some(500));
    }

    #[test]
    fn the_files_are_asked_where_the_server_does_not_know() {
        let files = Known::AtLeast(Position { timeline: Timeline(2), end: Lsn(500) });
        // It replays, is delayed, paused, or waits for queries to end; the role may lack pg_monitor.
        for event in [
            None,
            Some("DataFileRead"),
            Some("RecoveryApplyDelay"),
            Some("RecoveryPause"),
            Some("RecoveryConflictSnapshot"),
        ] {
            for received in [None, Some(400), Some(500)] {
                assert_eq!(known(&standby(received, 500, event), |_| None), files, "{event:?}");
            }
        }
        let nothing = WalFacts { replayed: None, ..standby(None, 500, None) };
        assert_eq!(known(&nothing, |_| None), Known::Nothing);
        let nothing = WalFacts { timelines: Vec::new(), ..standby(None, 500, None) };
        assert_eq!(known(&nothing, |_| None), Known::Nothing);
    }

    #[test]
    fn what_is_to_be_replayed_and_what_others_get() {
        let reach =
            |received, end| standby(received, 500, None).reach(Position { timeline: Timeline(2), end: Lsn(end) });
        assert_eq!((reach(Some(900), 900).to_replay, reach(Some(900), 900).serves), (400, true));
        assert_eq!((reach(Some(400), 500).to_replay, reach(Some(400), 500).serves), (0, true));
        assert_eq!((reach(None, 700).to_replay, reach(None, 700).serves), (200, false));
    }

    #[test]
    fn what_was_received_counts_before_it_is_replayed() {
        assert_eq!(end(&standby(Some(900), 500, Some("RecoveryPause"))), Some(900));
        assert_eq!(end(&standby(Some(900), 500, None)), Some(900));
    }

    #[test]
    fn a_primary_is_a_primary() {
        let facts = WalFacts { in_recovery: false, ..standby(None, 500, None) };
        assert_eq!(known(&facts, |_| None), Known::Vote(Vote::Primary));
    }

    #[test]
    fn the_timeline_is_the_youngest_of_what_is_known() {
        let facts = standby(None, 500, Some("RecoveryWalStream"));
        let timeline = |of_segment: Option<u32>| match known(&facts, |_| of_segment.map(Timeline)) {
            Known::Vote(Vote::At(reach)) => reach.position.timeline.0,
            other => panic!("{other:?}"),
        };
        assert_eq!((timeline(None), timeline(Some(1)), timeline(Some(3))), (2, 2, 3));
    }
}
