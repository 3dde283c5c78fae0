//! Restarting the server with different options.

use super::overrides::Overrides;
use super::shutdown::Shutdown;
use super::target_timeline::TargetTimeline;
use crate::agent::context::Context;
use crate::agent::fallback::Fallback;
use crate::agent::notes::{Notebook, RelaunchNote};
use crate::instance::process::shutdown;
use crate::instance::{Instance, Launched};
use crate::ocf::Request;
use crate::policy::lifecycle::overrides::{Override, without_upstream};
use crate::policy::lifecycle::raised::{self, Lower, in_words};
use crate::policy::lifecycle::stop::budget;
use crate::survey::node::ONE_LOOK;
use crate::survey::primary::Primaries;
use crate::survey::timeline::Timelines;
use crate::sys::Deadline;
use crate::types::{Failure, Timeline};

/// The server that this action has launched, and how.
#[derive(Debug, Default)]
pub(crate) struct Launching {
    pub(super) server: Option<Launched>,
    pub(super) overrides: Option<Override>,
    /// It has already exited once.
    pub(super) again: bool,
    /// Its archive hangs.
    without_archive: bool,
    /// Its WAL receiver hangs.
    pub(super) without_upstream: bool,
    /// Settings that are lower than the primary's; the server is started with the primary's values.
    pub(super) raised: Vec<Lower>,
    /// It was the cluster's only primary a moment ago and shut down cleanly: there is no primary to compare it with.
    pub(super) handed_over: bool,
}

impl Launching {
    /// For the restart of the only primary after its clean shutdown.
    pub(crate) fn after_handing_over() -> Launching {
        Launching { handed_over: true, ..Launching::default() }
    }

    /// Whether this promotion, or the one before it, has given up the archive.
    pub(crate) fn has_left_archive(&self) -> bool {
        self.without_archive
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

    /// The command-line options for all overrides.
    pub(super) fn options(&self) -> Vec<String> {
        let overrides = self.overrides().map(Override::options).unwrap_or_default();
        let upstream = if self.without_upstream { without_upstream() } else { Vec::new() };
        [overrides, upstream, raised::options(&self.raised)].concat()
    }

    /// The overrides, including that of a hanging archive.
    pub(super) fn overrides(&self) -> Option<Override> {
        if self.without_archive { Some(Override::without_archive(self.overrides)) } else { self.overrides }
    }
}

/// Stops the server so that it can be started with different options.
pub(crate) struct Relaunch<'a> {
    request: &'a Request,
    instance: &'a Instance,
    primaries: Primaries<'a>,
    notes: &'a Notebook,
    deadline: Deadline,
    overrides: Overrides<'a>,
    shutdown: Shutdown<'a>,
    target_timeline: TargetTimeline<'a>,
    timelines: Timelines<'a>,
}

impl<'a> Relaunch<'a> {
    pub(crate) fn new(context: &'a Context) -> Self {
        Self {
            request: &context.request,
            instance: &context.node.instance,
            primaries: Primaries::new(&context.node),
            notes: &context.notes,
            deadline: context.node.deadline,
            overrides: Overrides::new(context),
            shutdown: Shutdown::new(context),
            target_timeline: TargetTimeline::new(context),
            timelines: Timelines::new(&context.node),
        }
    }

    /// Chooses the overrides for a start within a promotion, which has no primary to compare with.
    pub(crate) fn begin_without_primary(&self, launching: &mut Launching) {
        if launching.server.is_none() && self.request.in_cluster() {
            launching.overrides = launching.overrides.or_else(|| self.overrides.prepare_start_without_primary(true));
        }
    }

    /// Stops a server that targets an abandoned timeline, to be restarted with `timeline` as its target.
    pub(crate) fn keep_to(&self, launching: &mut Launching, timeline: Timeline) -> Result<(), Failure> {
        launching.overrides = Some(Override::OnTimeline(timeline));
        self.stop_for_relaunch(launching)
    }

    /// Does so for a starting server that cannot find its checkpoint. Returns whether it did.
    pub(crate) fn leave_foreign_timeline(&self, launching: &mut Launching) -> Result<bool, Failure> {
        let Some(own) = self.target_timeline.misses_checkpoint() else { return Ok(false) };
        self.keep_to(launching, own).map(|()| true)
    }

    /// The options with which a failed promotion had to start the server, as long as no node is promoted. Replay may
    /// have outlasted that promotion, and would otherwise have to start over.
    pub(crate) fn as_noted(&self) -> Launching {
        let nobody_is_promoted = |_: &RelaunchNote| {
            self.primaries.promoted_nodes(self.deadline.at_most(ONE_LOOK)).is_ok_and(|nodes| nodes.is_empty())
        };
        let note = self.notes.load().relaunch.filter(nobody_is_promoted).unwrap_or_default();
        // The promotion may have happened after all.
        let is_there = |timeline: &Timeline| {
            self.timelines.own_timeline(self.deadline.at_most(ONE_LOOK)).known() == Some(*timeline)
        };
        Launching {
            overrides: note.timeline.map(Timeline).filter(is_there).map(Override::OnTimeline),
            without_archive: note.without_archive,
            without_upstream: note.without_upstream,
            ..Launching::default()
        }
    }

    /// Notes the options for the next action, in case this promotion does not complete.
    pub(crate) fn note_relaunch(&self, launching: &Launching) {
        let timeline = match launching.overrides {
            Some(Override::OnTimeline(timeline)) => Some(timeline.0),
            _ => None,
        };
        let (without_archive, without_upstream) = (launching.without_archive, launching.without_upstream);
        self.notes.change(|notes| {
            notes.relaunch = Some(RelaunchNote { without_archive, without_upstream, timeline });
        });
    }

    /// Stops a server whose archive hangs, to be restarted without the archive.
    pub(crate) fn leave_archive(&self, launching: &mut Launching) -> Result<(), Failure> {
        launching.without_archive = true;
        self.stop_for_relaunch(launching)
    }

    /// Forces down a server whose WAL receiver hangs, to be restarted without an upstream. A fast shutdown would wait
    /// for the receiver.
    pub(crate) fn leave_upstream(&self, launching: &mut Launching) -> Result<(), Failure> {
        let ended = shutdown::stop_by_force(self.instance, budget(self.deadline.remaining() / 2));
        ended.map_err(Failure::of)?;
        (launching.without_upstream, launching.server) = (true, None);
        Ok(())
    }

    /// Stops the server, so that the caller's next step launches it again.
    pub(crate) fn stop_for_relaunch(&self, launching: &mut Launching) -> Result<(), Failure> {
        self.shutdown.stop_for_restart()?;
        launching.server = None;
        Ok(())
    }

    /// Stops a server whose settings are too low to continue replay, to be restarted with the primary's values.
    pub(crate) fn raise(&self, launching: &mut Launching, lower: Vec<Lower>) -> Result<(), Failure> {
        launching.note_raised(lower);
        self.stop_for_relaunch(launching)
    }
}
