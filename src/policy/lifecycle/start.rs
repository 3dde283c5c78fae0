//! The decisions of `start`.
//!
//! # The start
//!
//! How is an instance brought up as a standby?
//!
//! | the instance is | step |
//! |---|---|
//! | stopped, crashed, never started | launch it with `standby.signal`; PostgreSQL itself recovers |
//! | dead postmaster, server processes left | terminate them, they hold shared memory and may still commit |
//! | stopping | finish that: a smart shutdown waits for its clients for ever |
//! | starting, silent | wait; the caller's deadline ends that |
//! | standby | done |
//! | primary | refuse: only `demote` makes a standby of it |
//! | missing | refuse, not on this node |
//!
//! While a start is under way, no node is promoted and no other failure is handled: Pacemaker orders promotions after
//! all starts, and replans only when the actions in flight have ended. So a start does not wait for a recovery to
//! finish:
//!
//! | it recovers | step |
//! |---|---|
//! | for less than [`RECOVERY`] | wait |
//! | for longer | done: it is a recovering standby, and monitor watches its progress |
//! | for longer, and does nothing but wait for its archive | wait: [`super::overrides`] says when that hangs |
//! | in any way, and most of the action's time is over | done |
//!
//! For the same reason a start fails early if its server or disk does not answer and another node can take over
//! ([`gives_way`]).
//!
//! A server that exits during startup is launched again only with other options ([`after_exit`]):
//!
//! | its settings | step |
//! |---|---|
//! | are lower than the primary's, and were not raised to these values yet | raise them: see [`super::raised`] |
//! | otherwise, and there was no second try | one more, if [`super::overrides::second_try`] has overrides for it |
//! | otherwise | fail |
//!
//! # Unusable settings
//!
//! Is a server that was just started stopped again because of its settings?
//!
//! | its settings | the cluster | the server |
//! |---|---|---|
//! | are usable | is not asked | runs |
//! | are not | had a primary and has none now | is left running, with a warning |
//! | are not | has a primary, never had one, or does not answer | is stopped |
//! | are not | is not the caller | is stopped |
//!
//! A setting that only keeps a node from following is no reason to do without its data while there is no primary.

use std::collections::BTreeMap;
use std::time::Duration;

use super::raised::Lower;
use crate::types::{NodeName, Role, Score, State};

/// The next step of `start`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Step {
    /// It runs as a standby.
    Done,
    /// Make `standby.signal` and start the server.
    Launch,
    /// Terminate server processes without a postmaster.
    TerminateOrphans,
    /// Complete a shutdown that somebody else began.
    FinishShutdown,
    /// Look again in a moment. The text says what is waited for.
    Wait(String),
    /// The instance is a primary.
    RefusePrimary,
    /// Something is missing on this node.
    RefuseAbsent(String),
}

/// The step that follows from the state.
pub fn next(state: &State) -> Step {
    match state {
        State::Absent(what) => Step::RefuseAbsent(what.clone()),
        State::Stopped => Step::Launch,
        State::Orphaned { .. } => Step::TerminateOrphans,
        State::Starting => Step::Wait("the server is still starting or recovering".to_owned()),
        State::Stopping => Step::FinishShutdown,
        State::Silent { why, .. } => Step::Wait(format!("the server is alive and does not answer: {why}")),
        State::Running(Role::Standby) | State::Restricted { role: Role::Standby, .. } => Step::Done,
        State::Running(Role::Primary) | State::Restricted { role: Role::Primary, .. } => Step::RefusePrimary,
    }
}

/// How long a rewind or a clone is waited for. An ordinary rewind takes less; a longer one continues in the background
/// until a monitor finds it done. If its source fails meanwhile it ends, and a lost node is not fenced any sooner.
pub const RETURN: Duration = Duration::from_secs(10);

/// How long a recovery is waited for. What an ordinary start has to replay takes less.
pub const RECOVERY: Duration = Duration::from_secs(5);

/// A recovery that has been idle this long during a fetch counts as waiting for its archive.
const AT_WORK: Duration = Duration::from_secs(2);

/// A recovery as seen by the action that waits for it.
#[derive(Clone, Copy, Debug)]
pub struct Recovery {
    /// How long the action has waited.
    pub waited: Duration,
    /// For how long it has done nothing.
    pub idle: Duration,
    /// Whether its archive is being asked for something.
    pub fetches: bool,
}

/// Whether an action stops waiting for the recovery, with `left` of its `time` remaining.
pub fn is_left_to_itself(recovery: Recovery, time: Duration, left: Duration) -> bool {
    let waits_for_archive = recovery.fetches && recovery.idle >= AT_WORK;
    // A rewind may have taken most of the time.
    left <= time / 10 || !waits_for_archive && recovery.waited >= RECOVERY.min(time / 2)
}

/// Whether a stalled action fails early, because another node runs an instance that may be promoted. Starting instances
/// do not count: on storage that stalls for all nodes, they would give way to each other.
pub fn gives_way(own: &NodeName, running: &[NodeName], scores: &BTreeMap<NodeName, Score>) -> bool {
    scores.iter().any(|(node, score)| node != own && running.contains(node) && score.allows_promotion())
}

/// What follows when the server exits during startup.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AfterExit {
    /// Launch it with the primary's values for the settings that are lower.
    Raise,
    /// Launch it with other overrides, if any may help.
    SecondTry,
    /// Give up.
    Fail,
}

/// Decides by the settings that are `lower` now and those `raised` for the last launch. They may differ: the server may
/// have replayed another change made on the primary.
pub fn after_exit(lower: &[Lower], raised: &[Lower], was_second_try: bool) -> AfterExit {
    if !lower.is_empty() && lower != raised {
        AfterExit::Raise
    } else if was_second_try {
        AfterExit::Fail
    } else {
        AfterExit::SecondTry
    }
}

/// What becomes of the server.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SettingsVerdict {
    /// Nothing is wrong with it.
    Usable,
    /// It is misconfigured, but its data may be needed.
    LeaveRunning,
    /// It is stopped, and the start fails.
    Stop,
}

/// Decides, asking only as far as needed. A question that the cluster does not answer counts as a no.
pub fn settings_verdict(
    has_complaints: bool,
    in_cluster: bool,
    had_primary: impl FnOnce() -> bool,
    has_none_now: impl FnOnce() -> bool,
) -> SettingsVerdict {
    if !has_complaints {
        SettingsVerdict::Usable
    } else if in_cluster && had_primary() && has_none_now() {
        SettingsVerdict::LeaveRunning
    } else {
        SettingsVerdict::Stop
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_start_gives_way_to_a_node_that_may_be_the_primary() {
        let [own, other] = ["a", "b"].map(|name| name.parse::<NodeName>().unwrap());
        for (theirs, expected) in
            [(None, false), (Some(Score::NEVER), false), (Some(Score::CANDIDATE), true), (Some(Score::PRIMARY), true)]
        {
            let scores =
                theirs.map(|score| (other.clone(), score)).into_iter().chain([(own.clone(), Score::CANDIDATE)]);
            let (scores, both) = (scores.collect(), [own.clone(), other.clone()]);
            assert_eq!(gives_way(&own, &both, &scores), expected, "{theirs:?}");
            assert!(!gives_way(&own, &both[..1], &scores), "{theirs:?}");
        }
    }

    #[test]
    fn a_recovery_is_soon_left_to_itself_unless_it_waits_for_its_archive() {
        let s = Duration::from_secs;
        for (waited, idle, fetches, time, left, expected) in [
            (s(4), s(0), false, s(60), s(56), false),
            (s(5), s(0), false, s(60), s(55), true),
            (s(5), s(5), false, s(60), s(55), true),
            (s(1), s(0), false, s(2), s(1), true),
            (s(3), s(0), false, s(10), s(1), true),
            (s(5), s(1), true, s(60), s(55), true),
            (s(5), s(2), true, s(60), s(55), false),
            (s(50), s(50), true, s(60), s(7), false),
            (s(50), s(50), true, s(60), s(6), true),
        ] {
            let recovery = Recovery { waited, idle, fetches };
            assert_eq!(is_left_to_itself(recovery, time, left), expected, "{recovery:?} {time:?} {left:?}");
        }
    }

    #[test]
    fn every_state_has_its_step() {
        let restricted = |role| State::Restricted { role, why: "too many clients".to_owned() };
        let wait = |state: &State| matches!(next(state), Step::Wait(_));
        assert_eq!(next(&State::Absent("x".to_owned())), Step::RefuseAbsent("x".to_owned()));
        assert_eq!(next(&State::Stopped), Step::Launch);
        assert_eq!(next(&State::Orphaned { was: Role::Primary }), Step::TerminateOrphans);
        assert!(wait(&State::Starting));
        assert_eq!(next(&State::Stopping), Step::FinishShutdown);
        assert!(wait(&State::Silent { was: Role::Standby, why: String::new() }));
        assert_eq!(next(&State::Running(Role::Standby)), Step::Done);
        assert_eq!(next(&State::Running(Role::Primary)), Step::RefusePrimary);
        assert_eq!(next(&restricted(Role::Standby)), Step::Done);
        assert_eq!(next(&restricted(Role::Primary)), Step::RefusePrimary);
    }

    #[test]
    fn a_server_that_exited_is_launched_again_only_with_other_options() {
        let connections = |value: &str| [("max_connections".to_owned(), value.to_owned())].into_iter().collect();
        let below = |primary| super::super::raised::lower(&connections("100"), &connections(primary));
        for (now, before, was_second_try, expected) in [
            ("200", "100", true, AfterExit::Raise),
            ("300", "200", false, AfterExit::Raise),
            ("200", "200", false, AfterExit::SecondTry),
            ("100", "200", false, AfterExit::SecondTry),
            ("200", "200", true, AfterExit::Fail),
            ("100", "100", true, AfterExit::Fail),
        ] {
            assert_eq!(after_exit(&below(now), &below(before), was_second_try), expected, "{now} {before}");
        }
    }

    /// `None` is a question that must not be asked.
    #[test]
    fn each_row_of_the_table() {
        for (has_complaints, in_cluster, had, has_none, expected) in [
            (false, true, None, None, SettingsVerdict::Usable),
            (true, true, Some(true), Some(true), SettingsVerdict::LeaveRunning),
            (true, true, Some(true), Some(false), SettingsVerdict::Stop),
            (true, true, Some(false), None, SettingsVerdict::Stop),
            (true, false, None, None, SettingsVerdict::Stop),
        ] {
            assert_eq!(settings_verdict(has_complaints, in_cluster, || had.unwrap(), || has_none.unwrap()), expected);
        }
    }
}
