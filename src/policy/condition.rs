//! How a running instance is shown in the status of the cluster.
//!
//! # The state attribute
//!
//! What is a running instance doing, as shown to administrators, and is it degraded?
//!
//! | the instance | state | degraded |
//! |---|---|---|
//! | standby, streams | `streaming`, or `catching up` far behind | no |
//! | standby, replay paused, or at its recovery target, or by settings lower than the primary's | `paused` | yes |
//! | standby, streams, and gets no closer (`standby_health`) | `stalled` | yes |
//! | standby, needs WAL the primary has removed | `catching up from its archive`, while that may help | yes |
//! | standby, does not stream | `not streaming`, or what keeps it from following | yes |
//! | standby, does not stream, and has no room for a segment | `no space for WAL` | yes |
//! | standby, started without its archive | the same, and `without its archive` | yes |
//! | standby, streams from its own server | `streaming from itself` | yes |
//! | refuses the agent's login | `refuses the agent` | yes |
//! | is being rewound or cloned | `rewinding`, `cloning 35 %` | yes |
//! | is to be rewound, and clients have taken all connections of the primary | `waiting for a connection to srv2` | yes |
//! | recovers and accepts no connections yet (after a rejoin, a crash or a start) | `recovering` | yes |
//! | primary, every other node's standby streams | `primary` | no |
//! | primary, fewer do | `primary, 1 of 2 standbys` | yes |
//! | primary, none does | `alone` | yes |
//! | primary that an administrator has promoted | `promoted by hand` | yes |
//!
//! If several rows fit a standby, the first of these is shown: streams from itself, paused by its settings, at its
//! recovery target, paused, not streaming, catching up.
//!
//! Every change of the attribute makes Pacemaker replan, so transient states are not published ([`showing`]):
//!
//! | the state | step |
//! |---|---|
//! | is not the one that the last monitor saw | remember it |
//! | is the same, and is not published or has vanished | publish it |
//! | is the same, and is published | none |
//!
//! # The result of a monitor
//!
//! Does this monitor answer "degraded", and does it withdraw an earlier such answer?
//!
//! | the monitor finds | it |
//! |---|---|
//! | no reason, or not the one that was reported | withdraws what was reported |
//! | a reason for the first time | answers as usual: it may be transient |
//! | the same reason again, and is a plain monitor | answers as usual |
//! | the same, is deep, and a plain one withdrew its answer | answers as usual once: Pacemaker only sees changes |
//! | the same again, and is the deep one | answers "degraded" |

use std::collections::BTreeMap;

use super::instance_state::{Activity, InstanceState, Remark};
use super::lifecycle::raised::{Lower, in_words};
use crate::policy::standby::standby_health::{Health, Stall, TimelineRelation};
use crate::types::{NodeName, Role};

/// A standby that is further behind than this is catching up: four WAL segments of the usual size.
const FAR: u64 = 64 << 20;

/// For each node, a state that it has shown and the reason for it.
pub type Reasons = BTreeMap<NodeName, (String, String)>;

/// What an instance is doing.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Condition {
    /// The role of the instance.
    pub role: Role,
    /// For the node attribute.
    pub state: InstanceState,
    /// Why the instance is degraded, with the cure. It has no byte counts, so that it only changes when the cause does.
    pub degraded: Option<String>,
}

/// What replay and the receiver of a standby are doing.
#[derive(Clone, Copy, Debug, Default)]
pub struct Replay<'a> {
    /// Its receiver streams.
    pub streams: bool,
    /// Its upstream is its own server.
    pub from_itself: bool,
    /// Its replay is paused.
    pub paused: bool,
    /// The settings that pause its replay by being lower than the primary's.
    pub lower: &'a [Lower],
    /// The recovery target at which its replay has paused.
    pub target: Option<&'a str>,
    /// Bytes of WAL that it has yet to replay.
    pub behind: u64,
}

/// Why a standby does not stream.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Interruption {
    NoConninfo,
    MalformedConninfo,
    /// The startup process starts a WAL receiver only when it has replayed all that it has.
    HeldBack,
    /// In the words of its WAL receiver.
    Logged(String),
    /// With the host in `primary_conninfo`, if the agent may see that.
    Unexplained {
        host: Option<String>,
    },
}

/// The reason of a clone that has no progress to tell.
pub const BEING_CLONED: &str = "the instance is being cloned and will stream afterwards";

impl Condition {
    /// Why it is degraded, for a result that is reported only while two monitors in a row give the same reason. A WAL
    /// receiver's words may differ at each attempt, and a clone's tell its progress.
    pub fn lasting_reason(&self) -> Option<String> {
        if self.state.is_cloning() {
            return Some(BEING_CLONED.to_owned());
        }
        let plain = Self::of_standby(false, false, 0);
        if self.state == plain.state {
            return plain.degraded;
        }
        let without_archive = plain.without_archive();
        if self.state == without_archive.state { without_archive.degraded } else { self.degraded.clone() }
    }

    /// A standby that does not stream.
    pub fn interrupted(interruption: &Interruption) -> Self {
        let reason = match interruption {
            Interruption::HeldBack => {
                let reason =
                    "a query or recovery_min_apply_delay holds its replay back, and it connects only after that";
                return Self::degraded_standby(
                    InstanceState::from(Activity::NotStreaming).with(Remark::HeldBack),
                    reason,
                );
            }
            Interruption::NoConninfo => "its primary_conninfo is empty".to_owned(),
            Interruption::MalformedConninfo => "its primary_conninfo cannot be parsed".to_owned(),
            Interruption::Logged(words) => format!("its WAL receiver fails: {words}"),
            Interruption::Unexplained { host } => format!(
                "its WAL receiver has no connection to {}, and no error is known; see PostgreSQL's log",
                host.as_deref().unwrap_or("the primary")
            ),
        };
        Self::degraded_standby(Activity::NotStreaming, reason)
    }

    /// Corrects the condition of a standby whose WAL receiver streams.
    pub fn with_health(self, health: Health, relation: TimelineRelation) -> Self {
        if !self.state.is_streaming() {
            return self;
        }
        match health {
            Health::Stalled(Stall::Timeline) => Self::degraded_standby(
                Activity::Stalled,
                "it stays on a timeline that the primary has left; see PostgreSQL's log",
            ),
            Health::Stalled(Stall::Idle(_) | Stall::LowerSettings) => Self::degraded_standby(
                Activity::Stalled,
                "its replay does not advance; see PostgreSQL's log, and check the disk and the network",
            ),
            Health::CaughtUp | Health::Advancing | Health::HeldBack if relation == TimelineRelation::Same => self,
            Health::CaughtUp | Health::Advancing | Health::HeldBack => Self::new(self.role, Activity::CatchingUp, None),
        }
    }

    /// An instance in the given state, with the reason if it is degraded.
    pub fn new(role: Role, state: impl Into<InstanceState>, degraded: Option<String>) -> Self {
        Condition { role, state: state.into(), degraded }
    }

    /// A standby that is degraded for this reason.
    pub fn degraded_standby(state: impl Into<InstanceState>, reason: impl Into<String>) -> Self {
        Self::new(Role::Standby, state, Some(reason.into()))
    }

    /// A standby that answers, by the most specific cause that applies.
    pub fn of_replay(replay: &Replay<'_>) -> Self {
        match replay.target {
            _ if replay.from_itself => Self::own_upstream(),
            _ if !replay.lower.is_empty() => Self::paused_by(replay.lower),
            Some(target) => Self::at_target(target),
            None => Self::of_standby(replay.streams, replay.paused, replay.behind),
        }
    }

    /// A standby that follows a primary, or should.
    pub fn of_standby(streams: bool, paused: bool, behind: u64) -> Self {
        if paused {
            Self::degraded_standby(
                Activity::Paused,
                "pg_wal_replay_pause() has paused its replay; resume with SELECT pg_wal_replay_resume()",
            )
        } else if !streams {
            Self::degraded_standby(Activity::NotStreaming, "it does not stream from the primary; see PostgreSQL's log")
        } else if behind > FAR {
            Self::new(Role::Standby, Activity::CatchingUp, None)
        } else {
            Self::new(Role::Standby, Activity::Streaming, None)
        }
    }

    /// A standby that was not started by the agent, and has replayed up to this recovery target.
    pub fn at_target(target: &str) -> Self {
        let reason = format!(
            "replay has stopped at {target}; restart the resource on this node to clear the target \
             (pg_wal_replay_resume() would make it a primary)"
        );
        Self::degraded_standby(Activity::Paused, reason)
    }

    /// A standby whose replay is paused by settings lower than the primary's. PostgreSQL exits if it is resumed.
    pub fn paused_by(lower: &[Lower]) -> Self {
        let reason =
            format!("replay is paused because {}; a restart of the resource on this node ends that", in_words(lower));
        Self::degraded_standby(Activity::Paused, reason)
    }

    /// A standby without a primary, with the objection to its promotion.
    pub fn not_to_be_promoted(why: String) -> Self {
        Self::degraded_standby(Activity::NotToBePromoted, why)
    }

    /// A standby that restores from its archive the WAL that the primary has removed.
    pub fn catching_up_from_archive() -> Self {
        let reason = "the primary no longer has the WAL that it needs; it is catching up through restore_command";
        Self::degraded_standby(Activity::CatchingUpFromArchive, reason)
    }

    /// A standby that needs WAL the primary has removed, and runs without its archive.
    pub fn too_far_behind() -> Self {
        let reason = "the primary no longer has the WAL that it needs";
        Self::degraded_standby(Activity::TooFarBehind, reason).without_archive()
    }

    /// A standby whose WAL receiver cannot create the next segment.
    pub fn no_space() -> Self {
        let reason = "the volume of pg_wal is full; free some space, but delete nothing in pg_wal";
        Self::degraded_standby(Activity::NoSpace, reason)
    }

    /// Adds that the standby was started without its archive.
    pub fn without_archive(self) -> Self {
        let reason = "it was started without its archive; unless start_opts says so, that ends when it follows a primary \
             on a newer timeline, or with a restart of the resource on this node";
        let state = self.state.with(Remark::WithoutArchive);
        let degraded = self.degraded.map_or(reason.to_owned(), |first| format!("{first}; {reason}"));
        Self::new(self.role, state, Some(degraded))
    }

    /// Adds that the standby's library sorts otherwise than its indexes were built.
    pub fn with_other_collation(self) -> Self {
        Self::new(self.role, self.state.with(Remark::OtherCollation), self.degraded)
    }

    /// An instance that is in recovery and accepts no connections yet.
    pub fn recovering(role: Role) -> Self {
        let reason = "it is recovering and accepts no connections yet; see PostgreSQL's log for progress";
        Self::new(role, Activity::Recovering, Some(reason.to_owned()))
    }

    /// A demoted primary whose start as a standby is deferred.
    pub fn awaiting_departure() -> Self {
        Self::degraded_standby(Activity::Recovering, "it is started once the virtual IP has left its node")
    }

    /// The last primary, while it stays down for its unlogged tables.
    pub fn awaiting_election() -> Self {
        Self::degraded_standby(Activity::Recovering, "it is started after the election, to keep its unlogged tables")
    }

    /// A standby whose upstream is its own server.
    pub fn own_upstream() -> Self {
        let reason = "it streams from itself, so it receives no WAL: the address in primary_conninfo is this node's; \
             reject replication from 'samehost' in pg_hba.conf";
        Self::degraded_standby(Activity::StreamingFromItself, reason)
    }

    /// An instance that is alive and refuses the agent's login.
    pub fn login_refused(role: Role, why: &str) -> Self {
        let degraded = format!("the server refuses the agent, which cannot check it: {why}");
        Self::new(role, Activity::RefusesAgent, Some(degraded))
    }

    /// A primary with `streaming` standbys, out of one for each of the `others` nodes.
    pub fn of_primary(streaming: usize, others: usize) -> Self {
        if streaming >= others {
            return Self::new(Role::Primary, Activity::Primary, None);
        }
        let activity = if streaming == 0 { Activity::Alone } else { Activity::LacksStandbys { streaming, of: others } };
        Self::new(Role::Primary, activity, Some(format!("{streaming} of {others} standbys stream from this primary")))
    }
}

/// What a monitor does with the state it has found.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Showing {
    /// Remember it for the next monitor.
    Remember,
    /// Write the node attribute.
    Publish,
    /// Nothing.
    Keep,
}

/// Decides by whether the last monitor saw the same state and whether it was published. `has_vanished` may run a
/// program, and is called only if needed.
pub fn showing(was_seen: bool, was_published: bool, has_vanished: impl FnOnce() -> bool) -> Showing {
    if !was_seen {
        Showing::Remember
    } else if !was_published || has_vanished() {
        Showing::Publish
    } else {
        Showing::Keep
    }
}

/// What the monitors remember.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct DegradedMemory {
    /// The reason that the last monitor found.
    pub seen: Option<String>,
    /// The reason that was reported to Pacemaker.
    pub reported: Option<String>,
    /// A plain monitor has withdrawn the report, and the deep monitor has not answered since.
    pub withdrawn: bool,
}

/// What this monitor does.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DegradedStep {
    /// An earlier answer is to be removed from the failed actions, if there was one.
    pub withdraws: bool,
    /// The reason to answer with.
    pub reports: Option<String>,
    /// For the next monitor.
    pub memory: DegradedMemory,
}

/// The step of a monitor that finds this reason, and is `deep` or plain.
pub fn degraded_step(before: &DegradedMemory, reason: Option<String>, deep: bool) -> DegradedStep {
    let withdraws = reason.is_none() || before.reported.is_some() && before.reported != reason;
    let reports = reason.clone().filter(|_| before.seen == reason && deep && !before.withdrawn);
    let reported = reports.clone().or(before.reported.clone().filter(|_| !withdraws));
    let withdrawn = !deep && (before.withdrawn || withdraws && before.reported.is_some());
    DegradedStep { withdraws, reports, memory: DegradedMemory { seen: reason, reported, withdrawn } }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_standby_in_few_words() {
        for (streams, paused, behind, words, degraded) in [
            (true, false, 0, "streaming", false),
            (true, false, FAR, "streaming", false),
            (true, false, FAR + 1, "catching up", false),
            (true, true, 0, "paused", true),
            (false, true, 0, "paused", true),
            (false, false, 0, "not streaming", true),
            (false, false, FAR * 2, "not streaming", true),
        ] {
            let condition = Condition::of_standby(streams, paused, behind);
            assert_eq!((condition.state.to_string().as_str(), condition.degraded.is_some()), (words, degraded));
            let without = condition.without_archive();
            assert_eq!(
                (without.state.to_string(), without.degraded.is_some()),
                (format!("{words}, without its archive"), true)
            );
        }
    }

    #[test]
    fn a_primary_in_few_words() {
        for (streaming, others, words, degraded) in [
            (0, 0, "primary", false),
            (2, 2, "primary", false),
            (3, 2, "primary", false),
            (1, 2, "primary, 1 of 2 standbys", true),
            (0, 1, "alone", true),
        ] {
            let condition = Condition::of_primary(streaming, others);
            assert_eq!((condition.state.to_string().as_str(), condition.degraded.is_some()), (words, degraded));
        }
    }

    #[test]
    fn the_most_specific_cause_is_shown() {
        let connections = |value: &str| [("max_connections".to_owned(), value.to_owned())].into_iter().collect();
        let lower = crate::policy::lifecycle::raised::lower(&connections("100"), &connections("200"));
        let paused = Replay { paused: true, ..Replay::default() };
        let at_target = Replay { target: Some("noon"), ..paused };
        let too_low = Replay { lower: &lower, ..at_target };
        for (replay, expected) in [
            (Replay { from_itself: true, ..too_low }, Condition::own_upstream()),
            (too_low, Condition::paused_by(&lower)),
            (at_target, Condition::at_target("noon")),
            (paused, Condition::of_standby(false, true, 0)),
        ] {
            assert_eq!(Condition::of_replay(&replay), expected);
        }
    }

    #[test]
    fn a_state_is_published_when_two_monitors_in_a_row_have_seen_it() {
        for (was_seen, was_published, has_vanished, expected) in [
            (false, false, None, Showing::Remember),
            (false, true, None, Showing::Remember),
            (true, false, None, Showing::Publish),
            (true, true, Some(true), Showing::Publish),
            (true, true, Some(false), Showing::Keep),
        ] {
            assert_eq!(showing(was_seen, was_published, || has_vanished.expect("not to be asked")), expected);
        }
    }

    #[test]
    fn the_table_monitor_after_monitor() {
        let (plain, deep) = (false, true);
        let monitors = [
            (deep, Some("paused"), false, None),
            (plain, Some("paused"), false, None),
            (deep, Some("paused"), false, Some("paused")),
            (deep, Some("paused"), false, Some("paused")),
            (plain, Some("alone"), true, None),
            (deep, Some("alone"), false, None),
            (deep, Some("alone"), false, Some("alone")),
            (deep, None, true, None),
            (plain, Some("alone"), false, None),
            (deep, Some("alone"), false, Some("alone")),
        ];
        let mut memory = DegradedMemory::default();
        for (number, (depth, reason, withdraws, reports)) in monitors.into_iter().enumerate() {
            let step = degraded_step(&memory, reason.map(str::to_owned), depth);
            assert_eq!((step.withdraws, step.reports.as_deref()), (withdraws, reports), "monitor {number}");
            memory = step.memory;
        }
    }
}
