//! The decisions of `promote`.
//!
//! # The promotion
//!
//! How is the instance turned into a primary?
//!
//! | the instance is | step |
//! |---|---|
//! | primary | done |
//! | standby | hold the election, then promote |
//! | stopped or crashed | start it as a standby, then as standby |
//! | dead postmaster, server processes left | terminate them, then start |
//! | stopping | finish that, then as found |
//! | starting, silent | wait; the caller's deadline ends that |
//! | missing | refuse, not on this node |
//!
//! While it recovers, or has been told to promote and has not done it:
//!
//! | the startup process | step |
//! |---|---|
//! | works | wait |
//! | stalls ([`super::progress`]), and no other voter has as much WAL | wait; the caller's deadline ends that |
//! | the same, and it or the receiver it waits for is suspended | give up: a restart helps, and its WAL is on disk |
//! | stalls, and another node has as much and may be promoted | give up in favour of that one |
//! | stalls when told to promote; a WAL receiver neither streams nor is suspended | restart without an upstream |
//! | is in the last segment beyond [`start::RECOVERY`], accepting no connections | hold the election, then promote |
//!
//! Before it ends a recovery, the startup process terminates the receiver and waits for it. A receiver that is
//! resolving the primary's name ignores signals (`getaddrinfo`): while no name server answers, all standbys are held up
//! alike, and none is better than this one.
//!
//! The last row is a standby that has no snapshot until it sees the end of a transaction with more than 64
//! subtransactions (`STANDBY_SNAPSHOT_PENDING` in procarray.c). Without a primary that end never comes.
//!
//! # Free space
//!
//! Is there enough free space for a promotion? PostgreSQL copies the last segment to the new timeline
//! (`XLogInitNewTimeline`).
//!
//! | the volume of `pg_wal` has | enough |
//! |---|---|
//! | room for the largest possible segment and a megabyte | yes |
//! | room for one of this instance's segments and a megabyte | yes |
//! | less | no |
//! | less than the first, and the segment size is unknown | assumed so |

use std::time::Duration;

use super::progress::STALLED;
use super::start;
use crate::policy::election::rules::REPLAY_TOLERANCE;
use crate::types::{NodeName, Position, Role, State, Vote};

/// For so long after a promotion, work that no client waits for gives way to the address and to the standbys' logins.
pub const CLIENTS_FIRST: Duration = Duration::from_millis(700);

/// The next step of `promote`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Step {
    /// It takes writes.
    Done,
    /// Hold the election, then promote.
    Elect,
    /// It is not a standby yet: first do what `start` would do.
    Start(start::Step),
}

/// The step that follows from the state.
pub fn next(state: &State) -> Step {
    match state {
        State::Running(Role::Primary) | State::Restricted { role: Role::Primary, .. } => Step::Done,
        State::Running(Role::Standby) | State::Restricted { role: Role::Standby, .. } => Step::Elect,
        other => Step::Start(start::next(other)),
    }
}

/// Whether a standby is in the last segment of its WAL, by the vote that its files give.
pub fn is_done(vote: &Vote) -> bool {
    vote.reach().is_some_and(|reach| reach.to_replay == 0)
}

/// The nodes that can replace the candidate: their votes show as much WAL, and they are fit for promotion.
pub fn stand_ins(own: Position, votes: &[(NodeName, Vote)]) -> Vec<NodeName> {
    let may = |vote: &Vote| vote.reach().is_some_and(|reach| reach.position >= own && reach.unfit.is_none());
    votes.iter().filter(|(_, vote)| may(vote)).map(|(node, _)| node.clone()).collect()
}

/// What is seen of the WAL receiver and the startup process.
#[derive(Clone, Copy, Debug)]
pub struct Followers {
    /// Whether a WAL receiver is streaming; `None` if one exists but is not streaming.
    pub streams: Option<bool>,
    /// One is suspended by a signal or a debugger.
    pub is_suspended: bool,
}

/// Whether a server that was told to promote is waiting for a WAL receiver that ignores signals. `idle` is how long its
/// startup process has done nothing; `followers` is called only if needed.
pub fn waits_for_receiver(idle: Duration, followers: impl FnOnce() -> Followers) -> bool {
    let is_deaf = |found: Followers| found.streams.is_none() && !found.is_suspended;
    idle >= STALLED && is_deaf(followers())
}

/// What a candidate does while its promotion is pending.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Prospect<'a> {
    /// It keeps waiting.
    Waits,
    /// It gives up in favour of this node.
    Yields(&'a NodeName),
    /// It gives up to be restarted.
    Restarts,
}

/// Decides by how long the startup process has been idle, and whether it or the receiver is suspended.
pub fn prospect(idle: Duration, stand_ins: &[NodeName], is_suspended: bool) -> Prospect<'_> {
    match stand_ins.iter().min() {
        _ if idle < STALLED => Prospect::Waits,
        Some(other) => Prospect::Yields(other),
        None if is_suspended => Prospect::Restarts,
        None => Prospect::Waits,
    }
}

/// Whether the vote shows a replay backlog of at most [`REPLAY_TOLERANCE`].
pub fn has_replayed(vote: &Vote) -> bool {
    vote.reach().is_some_and(|reach| reach.to_replay <= REPLAY_TOLERANCE)
}

/// No segment is larger (`initdb --wal-segsize`).
const LARGEST_SEGMENT: u64 = 1 << 30;

/// Space needed besides the new timeline's first segment: its history file and whatever else is written during the
/// promotion.
const SPARE_SPACE: u64 = 1 << 20;

/// The bytes that a promotion needs, if that is more than are `free`. `segment_size` runs a program, and is called only
/// if needed.
pub fn space_needed(free: u64, segment_size: impl FnOnce() -> Option<u64>) -> Option<u64> {
    if free >= LARGEST_SEGMENT + SPARE_SPACE {
        return None;
    }
    Some(segment_size()?.saturating_add(SPARE_SPACE)).filter(|needed| free < *needed)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::types::{Lsn, Reach, Timeline};

    fn at(end: u64) -> Position {
        Position { timeline: Timeline(1), end: Lsn(end) }
    }

    #[test]
    fn only_a_receiver_that_hears_no_signal_is_left_behind() {
        let short = STALLED - Duration::from_millis(1);
        for (idle, streams, is_suspended, expected) in [
            (STALLED, None, false, true),
            (short, None, false, false),
            (STALLED, None, true, false),
            (STALLED, Some(true), false, false),
            (STALLED, Some(false), false, false),
        ] {
            let followers = Followers { streams, is_suspended };
            assert_eq!(waits_for_receiver(idle, || followers), expected, "{idle:?} {followers:?}");
        }
    }

    #[test]
    fn who_has_as_much_and_may_be_promoted_stands_in() {
        let node = |name: &str| name.parse::<NodeName>().unwrap();
        let unfit = Reach { unfit: Some("a rule".to_owned()), ..Reach::from(at(200)) };
        let votes = [
            (node("behind"), Vote::At(at(99).into())),
            (node("unfit"), Vote::At(unfit)),
            (node("unknown"), Vote::Unknown { why: String::new(), at_least: Some(at(300)) }),
            (node("silent"), Vote::Silent),
            (node("void"), Vote::Void),
            (node("same"), Vote::At(at(100).into())),
            (node("more"), Vote::At(at(101).into())),
        ];
        assert_eq!(stand_ins(at(100), &votes), [node("same"), node("more")]);
    }

    #[test]
    fn a_standby_is_done_when_nothing_is_left_to_replay() {
        let replays = |to_replay| Vote::At(Reach { to_replay, ..at(100).into() });
        assert!(is_done(&replays(0)) && !is_done(&replays(1)) && !is_done(&Vote::Silent));
        assert!(!is_done(&Vote::Unknown { why: String::new(), at_least: Some(at(100)) }));
    }

    #[test]
    fn a_candidate_gives_up_only_when_it_gets_nowhere_and_another_one_can() {
        let (short, nodes) = (STALLED - Duration::from_millis(1), ["b", "a"].map(|name| name.parse().unwrap()));
        let hour = Duration::from_secs(3600);
        for (idle, others, is_suspended, expected) in [
            (STALLED, &nodes[..], false, Prospect::Yields(&nodes[1])),
            (STALLED, &nodes, true, Prospect::Yields(&nodes[1])),
            (short, &nodes, true, Prospect::Waits),
            (hour, &[], false, Prospect::Waits),
            (STALLED, &[], true, Prospect::Restarts),
            (short, &[], true, Prospect::Waits),
        ] {
            assert_eq!(prospect(idle, others, is_suspended), expected, "{idle:?} {others:?} {is_suspended}");
        }
    }

    #[test]
    fn every_state_has_its_step() {
        let restricted = |role| State::Restricted { role, why: "too many clients".to_owned() };
        let silent = State::Silent { was: Role::Standby, why: String::new() };
        assert_eq!(next(&State::Running(Role::Primary)), Step::Done);
        assert_eq!(next(&restricted(Role::Primary)), Step::Done);
        assert_eq!(next(&State::Running(Role::Standby)), Step::Elect);
        assert_eq!(next(&restricted(Role::Standby)), Step::Elect);
        assert_eq!(next(&State::Stopped), Step::Start(start::Step::Launch));
        assert_eq!(next(&State::Orphaned { was: Role::Primary }), Step::Start(start::Step::TerminateOrphans));
        assert_eq!(next(&State::Stopping), Step::Start(start::Step::FinishShutdown));
        for state in [State::Starting, silent] {
            assert!(matches!(next(&state), Step::Start(start::Step::Wait(_))), "{state:?}");
        }
        let absent = State::Absent("x".to_owned());
        assert_eq!(next(&absent), Step::Start(start::Step::RefuseAbsent("x".to_owned())));
    }

    #[test]
    fn a_segment_and_a_megabyte_must_fit() {
        const MB: u64 = 1 << 20;
        assert_eq!(space_needed(1025 * MB, || unreachable!()), None);
        for (free, size, expected) in
            [(17 * MB, Some(16 * MB), None), (17 * MB - 1, Some(16 * MB), Some(17 * MB)), (0, None, None)]
        {
            assert_eq!(space_needed(free, || size), expected, "{free} {size:?}");
        }
    }
}
