//! The decisions of `demote`, and of the notification before it.
//!
//! # The demotion
//!
//! How is the instance turned into a standby?
//!
//! | the instance is | step |
//! |---|---|
//! | primary | stop it fast, then start it as a standby |
//! | standby | done |
//! | standby that was told to promote and has not done it: it may at any moment | as a primary; by force where it hangs |
//! | recovering as a standby | done: it already is one |
//! | recovering as a primary, another node has its WAL | stop it by force, then start it as a standby |
//! | recovering as a primary, nobody else is known to have its WAL | let it recover, then as found |
//! | the same, and most of the time is over | stop it by force, start it as a standby; that may outlast the action |
//! | stopped or crashed | gone: answer at once, Pacemaker's `stop` and `start` follow |
//! | dead postmaster, server processes left | terminate them, then gone |
//! | alive and silent | stop it with escalation, then gone |
//! | stopping | finish that, since a smart shutdown waits for its clients for ever; then gone |
//! | missing | refuse, not on this node |
//!
//! Was the server told to promote ([`promotion`])?
//!
//! | a promotion is noted | `promote` signal file | it was |
//! |---|---|---|
//! | for this very server | | ordered, or hangs, as noted |
//! | not, or for an earlier server | there | ordered, by an administrator |
//! | not, or for an earlier server | not there | not ordered |
//!
//! A clean shutdown is a handover only for the cluster's primary ([`is_the_clusters_primary`]): the agent promoted this
//! very server, the promotion is on record, and Pacemaker knows of no other primary.
//!
//! # Before the demotion
//!
//! What does a primary do before its demotion, while it still serves clients?
//!
//! It first restores a lost promotion score, which cancels the demotion, if all of this holds: it serves clients, a
//! monitor has seen it since its promotion, no stop is planned for it, and it is the only primary.
//!
//! | the primary | checkpoint |
//! |---|---|
//! | was promoted manually | none: it would remove WAL from before the promotion, which a rewind needs |
//! | cannot flush its WAL | none: it would wait for the disk as well |
//! | has neither a successor nor quorum | none: commits acknowledged meanwhile may never reach another node |
//! | any other | one |
//! | the same, that one took long, and there is time for another as long | a second one: many pages are dirty again |

use std::time::Duration;

use crate::types::{Role, State};

/// Whether the server was told to leave recovery.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Promotion {
    /// Not as far as is known.
    None,
    /// It was, and may do so at any moment.
    Ordered,
    /// It was, and its startup process made no progress.
    Hangs,
}

/// How a server is stopped.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Manner {
    /// Fast, within its time.
    Fast,
    /// At once: a fast shutdown would wait for what hangs, or for a recovery.
    Force,
}

/// The next step of `demote`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Step {
    /// It is a standby.
    Done,
    /// There is nothing to demote.
    Gone,
    /// Stop the primary, or what may become one, then start it as a standby.
    Restart(Manner),
    /// It is recovering as a primary: [`recovering`] decides how long to wait.
    Recovering,
    /// Terminate server processes without a postmaster; nothing is left to demote then.
    TerminateOrphans,
    /// Stop the server, in the end by force; nothing is left to demote then.
    StopSilent,
    /// Complete a shutdown that somebody else began; nothing is left to demote then.
    FinishShutdown,
    /// Look again in a moment.
    Wait,
    /// Something is missing on this node.
    RefuseAbsent(String),
}

/// The step that follows from the state, from whether `standby.signal` is there, and from what was ordered.
pub fn next(state: &State, is_standby: bool, promotion: Promotion) -> Step {
    match state {
        State::Absent(what) => Step::RefuseAbsent(what.clone()),
        State::Stopped => Step::Gone,
        State::Orphaned { .. } => Step::TerminateOrphans,
        State::Starting if is_standby => standby(promotion),
        State::Starting => Step::Recovering,
        State::Stopping => Step::FinishShutdown,
        State::Silent { .. } => Step::StopSilent,
        State::Running(Role::Standby) | State::Restricted { role: Role::Standby, .. } => standby(promotion),
        State::Running(Role::Primary) | State::Restricted { role: Role::Primary, .. } => Step::Restart(Manner::Fast),
    }
}

fn standby(promotion: Promotion) -> Step {
    match promotion {
        Promotion::None => Step::Done,
        Promotion::Ordered => Step::Restart(Manner::Fast),
        Promotion::Hangs => Step::Restart(Manner::Force),
    }
}

/// The step for a recovering primary, with `left` of the demotion's `time` remaining.
pub fn recovering(is_elsewhere: bool, left: Duration, time: Duration) -> Step {
    match is_elsewhere || left < time * 4 / 10 {
        true => Step::Restart(Manner::Force),
        false => Step::Wait,
    }
}

/// Whether `demote` may answer 0 for an instance that is gone.
///
/// Pacemaker demotes a failed promoted instance even when its monitor answered 7, and counts a demote
/// answering 7 as one more failure (tried, 2.1.5). When a stop of this node is planned in the same
/// transition, 0 is harmless; when the transition is known to have none, 0 would claim a standby that
/// is not there. Where the notification before the demotion did not come through, the recovery of a failed
/// instance is the likely case.
pub fn gone_counts_as_demoted(stop_planned: Option<bool>) -> bool {
    stop_planned.unwrap_or(true)
}

/// A run of a server: the postmaster's process id and start time.
pub type Server = (i32, u64);

/// Whether the `running` server was told to promote. `noted` is the server that the agent told, and whether it hangs.
pub fn promotion(
    noted: Option<(Server, bool)>,
    running: impl FnOnce() -> Option<Server>,
    has_signal: impl FnOnce() -> bool,
) -> Promotion {
    match noted.filter(|(server, _)| running() == Some(*server)) {
        Some((_, true)) => Promotion::Hangs,
        Some((_, false)) => Promotion::Ordered,
        None if has_signal() => Promotion::Ordered,
        None => Promotion::None,
    }
}

/// Whether the `running` server is the cluster's primary. `promoted` is the server that the agent promoted.
pub fn is_the_clusters_primary(
    promoted: Option<Server>,
    running: impl FnOnce() -> Option<Server>,
    is_on_record: bool,
    is_the_only_one: impl FnOnce() -> bool,
) -> bool {
    promoted.is_some() && promoted == running() && is_on_record && is_the_only_one()
}

/// The part of the notification's time that is not spent waiting for the checkpoint. The server continues the
/// checkpoint afterwards.
pub const AFTER_CHECKPOINT: Duration = Duration::from_secs(10);

/// A checkpoint that takes this long is followed by a second one. Clients would wait for the buffers that were changed
/// meanwhile.
pub const LONG_CHECKPOINT: Duration = Duration::from_millis(250);

/// The primary that is to be demoted.
#[derive(Clone, Copy, Debug)]
pub struct Demoted {
    /// It serves clients.
    pub serves: bool,
    /// A monitor has seen it since its promotion.
    pub in_service: bool,
    /// The same transition stops it.
    pub stop_planned: bool,
}

/// Whether the primary restores its promotion score, should that be lost.
pub fn defends_score(primary: Demoted, is_the_only_primary: impl FnOnce() -> bool) -> bool {
    primary.serves && primary.in_service && !primary.stop_planned && is_the_only_primary()
}

/// What decides on the checkpoint.
#[derive(Clone, Copy, Debug)]
pub struct CheckpointFacts {
    /// The primary was promoted manually.
    pub by_hand: bool,
    /// Its WAL does not reach the disk.
    pub wal_hangs: bool,
    /// The same transition promotes another node.
    pub has_successor: bool,
}

/// Whether a checkpoint precedes the demotion.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Checkpoint {
    /// It does.
    Run,
    /// It would do harm, or hang.
    Skip,
    /// The primary has to stop at once.
    NoQuorum,
}

/// Decides on the checkpoint.
pub fn checkpoint(facts: CheckpointFacts, has_quorum: impl FnOnce() -> bool) -> Checkpoint {
    if facts.by_hand || facts.wal_hangs {
        Checkpoint::Skip
    } else if facts.has_successor || has_quorum() {
        Checkpoint::Run
    } else {
        Checkpoint::NoQuorum
    }
}

/// Whether a checkpoint that `took` this long is repeated, with this much of the notification's time `remaining`.
pub fn repeats_checkpoint(took: Duration, remaining: Duration) -> bool {
    took >= LONG_CHECKPOINT && remaining > AFTER_CHECKPOINT + took
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_state_has_its_step() {
        let next = |state: &State| next(state, false, Promotion::None);
        let restricted = |role| State::Restricted { role, why: "too many clients".to_owned() };
        assert_eq!(next(&State::Absent("x".to_owned())), Step::RefuseAbsent("x".to_owned()));
        assert_eq!(next(&State::Stopped), Step::Gone);
        assert_eq!(next(&State::Orphaned { was: Role::Primary }), Step::TerminateOrphans);
        assert_eq!(next(&State::Starting), Step::Recovering);
        assert_eq!(next(&State::Stopping), Step::FinishShutdown);
        assert_eq!(next(&State::Silent { was: Role::Primary, why: String::new() }), Step::StopSilent);
        assert_eq!(next(&State::Running(Role::Standby)), Step::Done);
        assert_eq!(next(&State::Running(Role::Primary)), Step::Restart(Manner::Fast));
        assert_eq!(next(&restricted(Role::Standby)), Step::Done);
        assert_eq!(next(&restricted(Role::Primary)), Step::Restart(Manner::Fast));
    }

    #[test]
    fn gone_is_claimed_as_demoted_only_where_a_stop_follows_or_nothing_is_known() {
        assert!(gone_counts_as_demoted(Some(true)));
        assert!(!gone_counts_as_demoted(Some(false)));
        assert!(gone_counts_as_demoted(None));
    }

    #[test]
    fn a_standby_is_done_unless_it_was_told_to_promote() {
        let restricted = State::Restricted { role: Role::Standby, why: "too many clients".to_owned() };
        for state in [State::Running(Role::Standby), restricted, State::Starting] {
            assert_eq!(next(&state, true, Promotion::None), Step::Done, "{state:?}");
            assert_eq!(next(&state, true, Promotion::Ordered), Step::Restart(Manner::Fast), "{state:?}");
            assert_eq!(next(&state, true, Promotion::Hangs), Step::Restart(Manner::Force), "{state:?}");
        }
        // The promotion has removed the file and is not over.
        assert_eq!(next(&State::Running(Role::Standby), false, Promotion::Ordered), Step::Restart(Manner::Fast));
    }

    #[test]
    fn a_recovery_is_waited_for_where_nobody_else_has_the_data_and_time_is_left() {
        let (time, s) = (Duration::from_secs(100), Duration::from_secs);
        assert_eq!(recovering(true, s(100), time), Step::Restart(Manner::Force));
        assert_eq!(recovering(false, s(100), time), Step::Wait);
        assert_eq!(recovering(false, s(40), time), Step::Wait);
        assert_eq!(recovering(false, s(39), time), Step::Restart(Manner::Force));
    }

    const THIS: Server = (7, 100);
    const EARLIER: Server = (7, 50);

    #[test]
    fn an_order_to_promote_ends_with_its_server() {
        for (noted, has_signal, expected) in [
            (Some((THIS, true)), true, Promotion::Hangs),
            (Some((THIS, false)), false, Promotion::Ordered),
            (Some((EARLIER, true)), false, Promotion::None),
            (Some((EARLIER, true)), true, Promotion::Ordered),
            (None, true, Promotion::Ordered),
            (None, false, Promotion::None),
        ] {
            assert_eq!(promotion(noted, || Some(THIS), || has_signal), expected, "{noted:?} {has_signal}");
        }
    }

    #[test]
    fn the_clusters_primary_was_promoted_by_the_agent_is_on_record_and_has_no_rival() {
        for (promoted, running, on_record, only, expected) in [
            (Some(THIS), Some(THIS), true, true, true),
            (Some(EARLIER), Some(THIS), true, true, false),
            (None, None, true, true, false),
            (Some(THIS), Some(THIS), false, true, false),
            (Some(THIS), Some(THIS), true, false, false),
        ] {
            let found = is_the_clusters_primary(promoted, || running, on_record, || only);
            assert_eq!(found, expected, "{promoted:?} {running:?} {on_record} {only}");
        }
    }

    /// `None`: must not be asked.
    #[test]
    fn only_a_sole_primary_in_service_defends_its_score() {
        for (serves, in_service, stop_planned, only, expected) in [
            (true, true, false, Some(true), true),
            (true, true, false, Some(false), false),
            (false, true, false, None, false),
            (true, false, false, None, false),
            (true, true, true, None, false),
        ] {
            let primary = Demoted { serves, in_service, stop_planned };
            assert_eq!(defends_score(primary, || only.unwrap()), expected, "{primary:?}");
        }
    }

    #[test]
    fn every_checkpoint() {
        for (by_hand, wal_hangs, has_successor, quorum, expected) in [
            (true, false, false, None, Checkpoint::Skip),
            (false, true, true, None, Checkpoint::Skip),
            (false, false, true, None, Checkpoint::Run),
            (false, false, false, Some(true), Checkpoint::Run),
            (false, false, false, Some(false), Checkpoint::NoQuorum),
        ] {
            let facts = CheckpointFacts { by_hand, wal_hangs, has_successor };
            assert_eq!(checkpoint(facts, || quorum.unwrap()), expected, "{facts:?}");
        }
    }

    #[test]
    fn a_long_checkpoint_is_repeated_if_there_is_time() {
        for (took, remaining, expected) in
            [(0, 100, false), (1, 100, true), (10, 21, true), (10, 20, false), (50, 60, false)]
        {
            let found = repeats_checkpoint(Duration::from_secs(took), Duration::from_secs(remaining));
            assert_eq!(found, expected, "{took} {remaining}");
        }
    }
}
