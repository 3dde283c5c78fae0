//! What is done about a standby that does not follow its primary?
//!
//! The first row that applies:
//!
//! | the standby | the remedy |
//! |---|---|
//! | looks for its checkpoint on a foreign timeline | restart it on its own timeline |
//! | knows of no primary | none: that is left to the election |
//! | has diverged, or belongs to another cluster | rewind or clone it |
//! | waits for the rest of a record that the primary does not have | restart it with the new timeline's first segment |
//! | has paused because its settings are lower than the primary's | restart it |
//! | has replayed nothing for [`STANDSTILL`], and was not restarted at this position yet | restart it, unless it waits for a disk |
//! | was started with overrides that are obsolete | restart it without them |
//! | may target an abandoned timeline, and [`LOOKS`] monitors in a row saw no stream | restart it on the primary's timeline |
//! | needs WAL that the primary has removed | let its archive supply that, or else clone it |
//! | was not started by the agent, and waits for its `restore_command` | restart it, so that pgbaton runs that |
//!
//! A restart ends the standby's queries, and replay begins again at the last restartpoint. So a restart that has not
//! helped is not repeated, and one that only changes the target timeline waits until the WAL at hand is replayed.

use std::time::Duration;

use super::standby_health::Stall;
use crate::policy::lifecycle::monitor::STANDSTILL;
use crate::policy::lifecycle::overrides::Override;
use crate::types::{Timeline, start_option};

/// How many monitors in a row must find a standby not streaming before it is restarted. A primary that recovers in
/// place is back by then.
pub const LOOKS: u32 = 6;

/// When the question is asked.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Occasion {
    #[default]
    Monitor,
    /// A monitor during the recovery that follows a rewind or clone.
    MonitorAfterRejoin,
    /// The post-promote notification. The virtual address starts only after it.
    Promotion {
        /// With `sync`, the first commit needs a standby as much as it needs the address.
        commits_need_standby: bool,
    },
}

/// How the standby's WAL relates to the primary's.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Comparison {
    /// It is made only when the stream is lost, because it reads WAL and asks the cluster.
    #[default]
    NotMade,
    CanFollow,
    TooFarBehind,
    CannotFollow,
}

/// What is known of a standby that does not follow. Whatever could not be found out has its default.
#[derive(Clone, Copy, Debug, Default)]
pub struct RemedyFacts<'a> {
    pub occasion: Occasion,
    /// The primary's timeline.
    pub primary: Option<Timeline>,
    pub comparison: Comparison,
    pub monitors_without_stream: u32,
    pub stall: Option<Stall>,
    /// It was already restarted for a stall at this position.
    pub was_restarted_here: bool,
    pub waits_for_disk: bool,
    /// It has replayed the WAL that it has.
    pub has_replayed: bool,
    pub has_torn_record: bool,
    /// Its own timeline, if it looks for its checkpoint on another.
    pub misses_checkpoint_of: Option<Timeline>,
    /// An abandoned timeline that it may target, although it has the history file of the primary's.
    pub abandoned_target: Option<Timeline>,
    pub archive_hangs: bool,
    /// The overrides with which the agent has started the server.
    pub overrides: Option<Override>,
    /// How long ago that was.
    pub age: Option<Duration>,
    pub start_opts: &'a str,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Remedy {
    Nothing,
    /// A restart is due, but would not cure a disk that hangs.
    AwaitDisk,
    Restart(Cause),
    /// Leave it to its archive while that supplies WAL, and then clone it.
    CatchUp,
    Rejoin,
}

/// Why a standby is restarted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Cause {
    MissingCheckpoint { own: Timeline },
    TornRecord,
    Stalled,
    ObsoleteOverrides(Override),
    AbandonedTarget { abandoned: Timeline, wanted: Timeline },
    HangingArchive,
}

impl Cause {
    /// Whether the restart is pointless unless Pacemaker confirms the primary. Without one, the election needs the server.
    pub fn needs_primary(self) -> bool {
        !matches!(self, Cause::MissingCheckpoint { .. })
    }
}

pub fn decide(facts: &RemedyFacts) -> Remedy {
    if let Some(own) = facts.misses_checkpoint_of {
        return Remedy::Restart(Cause::MissingCheckpoint { own });
    }
    let Some(primary) = facts.primary else { return Remedy::Nothing };
    if facts.comparison == Comparison::CannotFollow {
        return Remedy::Rejoin;
    }
    // This cannot wait for a monitor: the server would panic before it.
    if facts.has_torn_record && facts.comparison != Comparison::TooFarBehind {
        return Remedy::Restart(Cause::TornRecord);
    }
    match facts.stall {
        Some(Stall::LowerSettings) => return Remedy::Restart(Cause::Stalled),
        Some(Stall::Idle(idle)) if idle >= STANDSTILL && !facts.was_restarted_here => {
            return if facts.waits_for_disk { Remedy::AwaitDisk } else { Remedy::Restart(Cause::Stalled) };
        }
        // A standby on another timeline may have diverged, which only the comparison tells.
        Some(Stall::Idle(_) | Stall::Timeline) | None => {}
    }
    if let Some(overrides) = overrides_to_drop(facts, primary) {
        return Remedy::Restart(Cause::ObsoleteOverrides(overrides));
    }
    if let Some(abandoned) = facts.abandoned_target
        && facts.has_replayed
        && facts.monitors_without_stream >= LOOKS
    {
        return Remedy::Restart(Cause::AbandonedTarget { abandoned, wanted: primary });
    }
    if facts.comparison == Comparison::TooFarBehind {
        return Remedy::CatchUp;
    }
    if facts.archive_hangs { Remedy::Restart(Cause::HangingArchive) } else { Remedy::Nothing }
}

fn overrides_to_drop(facts: &RemedyFacts, primary: Timeline) -> Option<Override> {
    let overrides = facts.overrides?;
    let is_the_moment = match facts.occasion {
        Occasion::Monitor => facts.has_replayed || facts.comparison != Comparison::NotMade,
        // They were chosen for this recovery, against this primary.
        Occasion::MonitorAfterRejoin => false,
        // Its first monitor comes before the primary has published its timeline, and commits would wait for the second.
        Occasion::Promotion { commits_need_standby } => {
            commits_need_standby && facts.has_replayed && matches!(overrides, Override::OnTimeline(_))
        }
    };
    let has_needed_archive_for = if facts.comparison == Comparison::TooFarBehind { facts.age } else { None };
    let are_obsolete = drops_overrides(overrides, primary, has_needed_archive_for, facts.start_opts);
    (is_the_moment && are_obsolete).then_some(overrides)
}

/// Whether a restart drops these overrides, given the `primary`'s timeline. `waited` is the age of a server that needs
/// its archive.
pub fn drops_overrides(overrides: Override, primary: Timeline, waited: Option<Duration>, start_opts: &str) -> bool {
    overrides.is_over(primary, waited) && start_option(start_opts, "recovery_target_timeline").is_none()
}

#[cfg(test)]
mod tests {
    use super::*;

    const CONFINED: Override = Override::OnTimeline(Timeline(1));
    const DROP: Remedy = Remedy::Restart(Cause::ObsoleteOverrides(CONFINED));

    fn beside_a_primary() -> RemedyFacts<'static> {
        RemedyFacts { primary: Some(Timeline(3)), ..RemedyFacts::default() }
    }

    fn with_every_fault() -> RemedyFacts<'static> {
        RemedyFacts {
            comparison: Comparison::CannotFollow,
            monitors_without_stream: LOOKS,
            stall: Some(Stall::Idle(STANDSTILL)),
            has_replayed: true,
            has_torn_record: true,
            misses_checkpoint_of: Some(Timeline(1)),
            abandoned_target: Some(Timeline(2)),
            archive_hangs: true,
            overrides: Some(CONFINED),
            ..beside_a_primary()
        }
    }

    #[test]
    fn the_first_row_that_applies_decides() {
        let abandoned = Cause::AbandonedTarget { abandoned: Timeline(2), wanted: Timeline(3) };
        type Cure = fn(&mut RemedyFacts);
        let rows: [(Remedy, Cure); 9] = [
            (Remedy::Restart(Cause::MissingCheckpoint { own: Timeline(1) }), |it| it.misses_checkpoint_of = None),
            (Remedy::Rejoin, |it| it.comparison = Comparison::CanFollow),
            (Remedy::Restart(Cause::TornRecord), |it| it.comparison = Comparison::TooFarBehind),
            (Remedy::Restart(Cause::Stalled), |it| it.was_restarted_here = true),
            (DROP, |it| it.overrides = None),
            (Remedy::Restart(abandoned), |it| it.monitors_without_stream = LOOKS - 1),
            (Remedy::CatchUp, |it| (it.comparison, it.has_torn_record) = (Comparison::CanFollow, false)),
            (Remedy::Restart(Cause::HangingArchive), |it| it.archive_hangs = false),
            (Remedy::Nothing, |_| {}),
        ];
        let mut facts = with_every_fault();
        for (expected, cure) in rows {
            assert_eq!(decide(&facts), expected, "{facts:?}");
            cure(&mut facts);
        }
    }

    #[test]
    fn without_a_primary_only_a_missing_checkpoint_is_mended() {
        let facts = RemedyFacts { primary: None, ..with_every_fault() };
        assert!(matches!(decide(&facts), Remedy::Restart(cause) if !cause.needs_primary()));
        assert_eq!(decide(&RemedyFacts { misses_checkpoint_of: None, ..facts }), Remedy::Nothing);
    }

    #[test]
    fn a_stall_is_met_by_a_restart_only_if_that_can_help() {
        for (stall, was_restarted_here, waits_for_disk, expected) in [
            (Stall::Idle(STANDSTILL / 2), false, false, Remedy::Nothing),
            (Stall::Idle(STANDSTILL), false, false, Remedy::Restart(Cause::Stalled)),
            (Stall::Idle(STANDSTILL), true, false, Remedy::Nothing),
            (Stall::Idle(STANDSTILL), false, true, Remedy::AwaitDisk),
            (Stall::LowerSettings, true, false, Remedy::Restart(Cause::Stalled)),
            (Stall::Timeline, false, false, Remedy::Nothing),
        ] {
            let facts = RemedyFacts { stall: Some(stall), was_restarted_here, waits_for_disk, ..beside_a_primary() };
            assert_eq!(decide(&facts), expected, "{facts:?}");
        }
    }

    #[test]
    fn obsolete_overrides_are_dropped_unless_a_timeline_is_configured() {
        for (primary, start_opts, expected) in
            [(2, "", true), (1, "", false), (2, "-c recovery_target_timeline=1", false)]
        {
            let overrides = Override::OnTimeline(Timeline(1));
            assert_eq!(
                drops_overrides(overrides, Timeline(primary), None, start_opts),
                expected,
                "{primary} {start_opts}"
            );
        }
    }

    #[test]
    fn the_address_waits_for_no_overrides_unless_commits_need_the_standby() {
        for (occasion, has_replayed, expected) in [
            (Occasion::Promotion { commits_need_standby: false }, true, Remedy::Nothing),
            (Occasion::Promotion { commits_need_standby: true }, true, DROP),
            (Occasion::Promotion { commits_need_standby: true }, false, Remedy::Nothing),
            (Occasion::Monitor, true, DROP),
            (Occasion::Monitor, false, Remedy::Nothing),
            (Occasion::MonitorAfterRejoin, true, Remedy::Nothing),
        ] {
            let facts = RemedyFacts { occasion, has_replayed, overrides: Some(CONFINED), ..beside_a_primary() };
            assert_eq!(decide(&facts), expected, "{facts:?}");
        }
    }
}
