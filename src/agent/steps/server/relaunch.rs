//! Restarting the server with different options: when its WAL receiver hangs, its settings are too low, or it
//! targets an abandoned timeline, such as that of a primary that was lost at once, or of a manual promotion.
//!
//! PostgreSQL picks the latest timeline for which it finds a history file, in the archive too, and leaves it only for a
//! descendant (`rescanLatestTimeLine` in xlogrecovery.c).

use std::time::Duration;

use super::notes::RelaunchNote;
use super::{overrides, stopping};
use crate::agent::context::Context;
use crate::agent::fallback::Fallback;
use crate::instance::archive::restore_wal;
use crate::instance::files::control;
use crate::instance::process::{processes, progress, shutdown};
use crate::instance::wal::{history_files, timelines};
use crate::instance::{Launched, Session};
use crate::policy::lifecycle::overrides::{Override, hides_checkpoint, timeline_ahead, without_upstream};
use crate::policy::lifecycle::raised::{self, Lower, in_words};
use crate::policy::lifecycle::stop::budget;
use crate::survey::node::ONE_LOOK;
use crate::sys::Pace;
use crate::types::{Failure, Lsn, Position, Timeline};

/// A server that finds its checkpoint has usually begun its recovery, or exited, at this age.
const TO_BEGIN: Duration = Duration::from_secs(2);

/// The server that this action has launched, and how.
#[derive(Debug, Default)]
pub struct Launching {
    pub(super) server: Option<Launched>,
    pub(super) overrides: Option<Override>,
    /// It has already exited once.
    pub(super) again: bool,
    /// Its WAL receiver hangs.
    pub(super) without_upstream: bool,
    /// Settings that are lower than the primary's; the server is started with the primary's values.
    pub(super) raised: Vec<Lower>,
    /// It need not be compared with a primary: that was just done, or it was the only primary a moment ago.
    pub(super) is_compared: bool,
    /// It is not launched within a promotion, which has written the `synchronous_standby_names` that it needs.
    pub(super) stays_standby: bool,
    /// Clients wait for this action and not for this server, so its recovery is left to the monitor.
    pub returns_at_once: bool,
    /// A last primary is not launched at all if that would empty its unlogged tables: see [`super::unlogged`].
    pub may_await_election: bool,
}

impl Launching {
    /// For the restart of the only primary after its clean shutdown, or of a standby whose WAL leads to the primary's
    /// timeline.
    pub fn already_compared() -> Launching {
        Launching { is_compared: true, ..Launching::default() }
    }

    /// For the restart of one whose WAL may go beyond the primary's fork. It stays as it is until a monitor repairs it.
    pub fn confined_to(timeline: Timeline) -> Launching {
        let overrides = Some(Override::WithoutArchive(Some(timeline)));
        Launching { is_compared: true, overrides, ..Launching::default() }
    }

    /// For the restart of one that would target another timeline.
    pub fn on_timeline(timeline: Timeline) -> Launching {
        Launching { overrides: Some(Override::OnTimeline(timeline)), ..Launching::default() }
    }

    /// Logs which settings are too low, and raises them for the next launch.
    pub(super) fn note_raised(&mut self, lower: Vec<Lower>) {
        let why = in_words(&lower);
        log::warn!(
            "{why}: replay cannot continue, so the server is started with the primary's values; set the same in this \
             node's configuration"
        );
        self.raised = lower;
    }

    /// The command-line options for the archive and for all overrides. The last value of a setting wins.
    pub(super) fn options(&self, cx: &Context) -> Vec<String> {
        let overrides = self.overrides.map(Override::options).unwrap_or_default();
        let upstream = if self.without_upstream { without_upstream() } else { Vec::new() };
        [restore_wal::option(cx.instance()), overrides, upstream, raised::options(&self.raised)].concat()
    }
}

/// Chooses the overrides for a start within a promotion, which has no primary to compare with.
pub fn begin_without_primary(cx: &Context, launching: &mut Launching) {
    if launching.server.is_none() && cx.request.in_cluster() {
        launching.overrides = launching.overrides.or_else(|| overrides::prepare_start_without_primary(cx, true));
    }
}

/// Stops a server that targets an abandoned timeline, to be restarted with `timeline` as its target.
pub fn keep_to(cx: &Context, launching: &mut Launching, timeline: Timeline) -> Result<(), Failure> {
    launching.overrides = Some(Override::OnTimeline(timeline));
    stop_for_relaunch(cx, launching)
}

/// Does so for a starting server that cannot find its checkpoint. Returns whether it did.
pub fn leave_foreign_timeline(cx: &Context, launching: &mut Launching) -> Result<bool, Failure> {
    let Some(own) = misses_checkpoint(cx) else { return Ok(false) };
    keep_to(cx, launching, own).map(|()| true)
}

/// The options with which a failed promotion had to start the server, as long as no node is promoted. Replay may
/// have outlasted that promotion, and would otherwise have to start over.
pub fn as_noted(cx: &Context) -> Launching {
    let nobody_is_promoted = |_: &RelaunchNote| {
        cx.primaries().promoted_nodes(cx.deadline().at_most(ONE_LOOK)).is_ok_and(|nodes| nodes.is_empty())
    };
    let note = cx.notes.load().server.relaunch.filter(nobody_is_promoted).unwrap_or_default();
    // The promotion may have happened after all.
    let is_there =
        |timeline: &Timeline| cx.timelines().own_timeline(cx.deadline().at_most(ONE_LOOK)).known() == Some(*timeline);
    Launching {
        overrides: note.timeline.map(Timeline).filter(is_there).map(Override::OnTimeline),
        without_upstream: note.without_upstream,
        ..Launching::default()
    }
}

/// Notes the options for the next action, in case this promotion does not complete.
pub fn note_relaunch(cx: &Context, launching: &Launching) {
    let timeline = match launching.overrides {
        Some(Override::OnTimeline(timeline)) => Some(timeline.0),
        _ => None,
    };
    let without_upstream = launching.without_upstream;
    cx.notes.change(|notes| {
        notes.server.relaunch = Some(RelaunchNote { without_upstream, timeline });
    });
}

pub fn warn_of_unchecked_archive() {
    log::warn!(
        "this server runs restore_command itself and is held up by it; restarting it, so that pgbaton runs that"
    );
}

/// Forces down a server whose WAL receiver hangs, to be restarted without an upstream. A fast shutdown would wait
/// for the receiver.
pub fn leave_upstream(cx: &Context, launching: &mut Launching) -> Result<(), Failure> {
    let ended = shutdown::stop_by_force(cx.instance(), budget(cx.deadline().remaining() / 2));
    ended?;
    (launching.without_upstream, launching.server) = (true, None);
    Ok(())
}

/// Stops the server, so that the caller's next step launches it again.
pub fn stop_for_relaunch(cx: &Context, launching: &mut Launching) -> Result<(), Failure> {
    stopping::stop_for_restart(cx)?;
    launching.server = None;
    Ok(())
}

/// Stops a server whose settings are too low to continue replay, to be restarted with the primary's values.
pub fn raise(cx: &Context, launching: &mut Launching, lower: Vec<Lower>) -> Result<(), Failure> {
    launching.note_raised(lower);
    stop_for_relaunch(cx, launching)
}

/// The current timeline of a server that is about to be promoted, if it targets an abandoned one. It would record
/// the target as the new timeline's parent (`writeTimeLineHistory` gets the target), and other nodes would not find
/// their fork point. WAL from the archive is replayed first.
pub fn targets_abandoned(cx: &Context, session: &Session) -> Option<Timeline> {
    let own = cx.positions().current_position(session)?;
    let younger = history_files::younger_timelines(cx.instance(), own.timeline);
    let elsewhere = timeline_ahead(own, &younger)?;
    if processes::keeps_to(cx.instance(), own.timeline) {
        return None;
    }
    // It may be reading from its archive right now.
    let (mut pace, shortly) = (Pace::up_to(Duration::from_millis(50)), cx.deadline().at_most(ONE_LOOK));
    while !cx.positions().has_no_wal_left(session) {
        if !pace.step(shortly) {
            return None;
        }
    }
    log::warn!(
        "the server, at {own}, may target the abandoned timeline {elsewhere}; restarting it to promote it on its \
         current timeline"
    );
    Some(own.timeline)
}

/// The own timeline of a starting server, if it waits for its checkpoint on an abandoned one.
pub fn misses_checkpoint(cx: &Context) -> Option<Timeline> {
    let age = progress::age(cx.instance()).filter(|age| *age >= TO_BEGIN)?;
    let target = history_files::target_before_recovery(cx.instance(), age)?;
    let control = control::read(cx.instance(), cx.deadline().at_most(ONE_LOOK)).ok()?;
    let checkpoint = Position { timeline: control.timeline, end: Lsn(control.checkpoint.0 + 1) };
    let foreign = hides_checkpoint(checkpoint, &target).then(|| target.last().timeline)?;
    let own = timelines::youngest_timeline(cx.instance(), &control);
    (!processes::keeps_to(cx.instance(), own)).then(|| {
        log::warn!(
            "the server waits for its checkpoint; restarting it on timeline {own} only: restore_command finds \
             {:08X}.history, of a timeline foreign to this instance",
            foreign.0
        );
        own
    })
}
