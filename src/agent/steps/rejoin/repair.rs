//! A running standby that is not streaming: it is restarted, rewound or cloned, or the reason is reported.

use std::time::Duration;

use super::archive::ArchiveRecovery;
use super::plan::Planner;
use super::words::{condition_of, state_of};
use crate::agent::context::Context;
use crate::agent::fallback::Fallback;
use crate::agent::notes::Notebook;
use crate::agent::steps::election::candidacy::Candidacy;
use crate::agent::steps::server::give_way::Check;
use crate::agent::steps::server::launch::Launch;
use crate::agent::steps::server::overrides::{Overrides, QUESTIONS};
use crate::agent::steps::server::relaunch::{Launching, Relaunch};
use crate::agent::steps::server::shutdown::Shutdown;
use crate::instance::position::by_files;
use crate::instance::process::{options, progress};
use crate::instance::rejoin::Marker;
use crate::instance::wal::{misleading, reach, timelines};
use crate::instance::{Instance, Session};
use crate::ocf::Request;
use crate::policy::condition::Condition;
use crate::policy::lifecycle::overrides::Override;
use crate::policy::lifecycle::progress::STALLED;
use crate::policy::lifecycle::promote::has_replayed;
use crate::policy::lifecycle::target_timeline::abandoned;
use crate::policy::rejoin::diagnosis::was_cloned_in_vain;
use crate::policy::rejoin::repair::{self, Step};
use crate::policy::rejoin::standing::Trouble;
use crate::survey::position::Positions;
use crate::survey::primary::Primaries;
use crate::survey::rejoin::Comparison;
use crate::sys::Deadline;
use crate::types::{Failure, Record};

/// Rewinds, clones or restarts a running standby.
pub(crate) struct Repair<'a> {
    request: &'a Request,
    instance: &'a Instance,
    notes: &'a Notebook,
    deadline: Deadline,
    archive: ArchiveRecovery<'a>,
    candidacy: Candidacy<'a>,
    comparison: Comparison<'a>,
    launch: Launch<'a>,
    overrides: Overrides<'a>,
    planner: Planner<'a>,
    positions: Positions<'a>,
    primaries: Primaries<'a>,
    relaunch: Relaunch<'a>,
    shutdown: Shutdown<'a>,
}

impl<'a> Repair<'a> {
    #[inline(never)]
    pub(crate) fn new(context: &'a Context) -> Self {
        Self {
            request: &context.request,
            instance: &context.node.instance,
            notes: &context.notes,
            deadline: context.node.deadline,
            archive: ArchiveRecovery::new(context),
            candidacy: Candidacy::new(context),
            comparison: Comparison::new(&context.node),
            launch: Launch::new(context),
            overrides: Overrides::new(context),
            planner: Planner::new(context),
            positions: Positions::new(&context.node),
            primaries: Primaries::new(&context.node),
            relaunch: Relaunch::new(context),
            shutdown: Shutdown::new(context),
        }
    }

    /// Restarts a standby with the primary's timeline as its target, if only an abandoned timeline keeps it from
    /// following.
    fn restart_for_timeline(&self, primary: &Record, session: &Session) -> Result<Option<Condition>, Failure> {
        if !repair::has_waited_enough(self.notes.load().looks_without_stream) {
            return Ok(None);
        }
        let Some(own) = self.positions.current_position(session) else { return Ok(None) };
        let wanted = primary.history.last().timeline;
        let younger = misleading::younger_timelines(self.instance, own.timeline);
        let Some(given_up) = abandoned(own, &younger, &primary.history) else { return Ok(None) };
        let restarts = repair::targets_timeline(
            options::keeps_to(self.instance, wanted),
            || timelines::lineage_of(self.instance, wanted).is_ok(),
            || self.positions.has_no_wal_left(session),
            || self.primaries.is_promoted(&primary.primary),
        );
        if !restarts? {
            return Ok(None);
        }
        log::warn!(
            "this standby, at {own}, may target the abandoned timeline {given_up}; restarting it to follow \
             timeline {wanted}"
        );
        let mut launching = Launching::default();
        self.relaunch.keep_to(&mut launching, wanted)?;
        self.restart(launching)
    }

    /// Restarts a standby without its archive if only a hanging archive keeps it from following: PostgreSQL tries the
    /// archive before it retries the primary.
    fn leave_hanging_archive(&self, primary: &Record) -> Result<Option<Condition>, Failure> {
        let is_promoted = || self.primaries.is_promoted(&primary.primary);
        if !repair::leaves_archive(progress::fetches_for(self.instance), is_promoted, || {
            self.overrides.archive(STALLED)
        })? {
            return Ok(None);
        }
        let mut launching = Launching::default();
        self.relaunch.leave_archive(&mut launching)?;
        self.restart(launching)
    }

    /// Restarts a standby that accepts no connections and never will, as it was started.
    pub(crate) fn repair_closed(&self) -> Result<Option<Condition>, Failure> {
        self.leave_foreign_timeline()?.map_or_else(|| self.drop_overrides_if_closed(), |done| Ok(Some(done)))
    }

    /// A slow archive delivers the foreign history only after the start has returned.
    fn leave_foreign_timeline(&self) -> Result<Option<Condition>, Failure> {
        let mut launching = Launching::default();
        if !self.relaunch.leave_foreign_timeline(&mut launching)? {
            return Ok(None);
        }
        self.restart(launching)
    }

    /// Starts a server that was stopped for a relaunch.
    fn restart(&self, launching: Launching) -> Result<Option<Condition>, Failure> {
        self.launch.launch_standby(Check::Nothing, launching)?;
        Ok(Some(Condition::standby("starting", None)))
    }

    /// Drops the overrides of a standby that has replayed all its WAL and still accepts no connections. It may be
    /// waiting for the end of a transaction that only a later timeline contains.
    fn drop_overrides_if_closed(&self) -> Result<Option<Condition>, Failure> {
        if options::overrides(self.instance).is_none() || !self.positions.is_replayed_but_closed() {
            return Ok(None);
        }
        let primary = self.primaries.published(self.deadline.at_most(QUESTIONS)).or_warn(None);
        primary.map_or(Ok(None), |primary| self.drop_overrides(&primary, false))
    }

    /// Restarts a standby without its obsolete overrides. It is not streaming, although it could follow this primary or
    /// lacks only WAL that its archive may have.
    fn drop_overrides(&self, primary: &Record, needs_archive: bool) -> Result<Option<Condition>, Failure> {
        let waited = if needs_archive { progress::age(self.instance) } else { None };
        let (timeline, start_opts) = (primary.history.last().timeline, &self.request.parameters.start_opts);
        let is_in_the_way = |overrides: &Override| repair::drops_overrides(*overrides, timeline, waited, start_opts);
        let Some(overrides) = options::overrides(self.instance).filter(is_in_the_way) else { return Ok(None) };
        if !self.primaries.is_promoted(&primary.primary)? {
            return Ok(None);
        }
        log::info!("the server was started {overrides}; restarting it to follow {}", primary.primary);
        self.shutdown.stop_for_restart()?;
        self.launch.become_standby(Check::Nothing)?;
        Ok(Some(Condition::standby("starting", None)))
    }

    /// Finds out why this running standby is not streaming and repairs it, or returns the reason why it is not
    /// repaired.
    pub(crate) fn repair_running(&self, session: &Session) -> Result<Option<Condition>, Failure> {
        let deadline = self.deadline.at_most(Duration::from_secs(5));
        let Some(primary) = self.primaries.published(deadline).or_warn(None) else { return Ok(None) };
        let trouble = self.comparison.of_running(session, &primary, deadline)?;
        for step in repair::steps(trouble.as_ref()) {
            let condition = match step {
                Step::DropOverrides { needs_archive } => self.drop_overrides(&primary, needs_archive)?,
                Step::TargetTimeline => self.restart_for_timeline(&primary, session)?,
                Step::LeaveArchive => self.leave_hanging_archive(&primary)?,
                Step::CatchUp(trouble) => self.archive.track_catch_up(trouble, session, deadline),
                Step::Rejoin(trouble) => match self.primaries.is_promoted(&primary.primary)? {
                    true => Some(self.repair_or_refuse(trouble, &primary, None)?),
                    false => None,
                },
            };
            if condition.is_some() {
                return Ok(condition);
            }
        }
        Ok(None)
    }

    /// Repairs a rewound or cloned instance whose server would wait forever for WAL that the primary removed before
    /// sending it, or never had.
    pub(crate) fn repair_recovering(&self, marker: &Marker) -> Result<Option<Condition>, Failure> {
        if let Some(condition) = self.leave_foreign_timeline()? {
            return Ok(Some(condition));
        }
        if !self.candidacy.note_stream(false) {
            return Ok(None);
        }
        if self.comparison.is_futile(marker).or_warn(None).is_some() {
            self.shutdown.stop_for_restart()?;
            return Ok(Some(condition_of(marker)));
        }
        let deadline = self.deadline.at_most(Duration::from_secs(5));
        let Some(primary) = self.primaries.promoted().or_warn(None) else {
            let vote = by_files::vote(self.instance, deadline);
            return Ok(self.candidacy.stand_if(&|| has_replayed(&vote)).map(Condition::not_to_be_promoted));
        };
        let Ok((end, replayed)) = reach::recovery_by_files(self.instance, deadline) else { return Ok(None) };
        let trouble = self.comparison.too_far_behind(&primary.primary, end, deadline)?;
        let Some(trouble) = trouble else { return self.leave_hanging_archive(&primary) };
        if let Some(condition) = self.archive.track_recovery(&trouble, replayed, deadline) {
            return Ok(Some(condition));
        }
        self.repair_or_refuse(&trouble, &primary, Some(marker)).map(Some)
    }

    /// Stops the server and begins a rewind or clone, or reports why that is refused.
    fn repair_or_refuse(
        &self,
        trouble: &Trouble,
        primary: &Record,
        done: Option<&Marker>,
    ) -> Result<Condition, Failure> {
        let was_cloned = done.is_some_and(|done| done.spare) || self.notes.load().cloned_behind;
        let planned = match was_cloned_in_vain(trouble, was_cloned) {
            true => Err(Failure::generic(cloned_in_vain(trouble, primary))),
            false => self.planner.plan_repair(trouble, primary, done),
        };
        match planned {
            Err(refused) => {
                self.notes.warn_once(&refused.to_string());
                Ok(Condition::standby(state_of(trouble), Some(refused.to_string())))
            }
            Ok(marker) => {
                self.shutdown.stop_for_restart()?;
                self.planner.start_worker(&marker)?;
                Ok(condition_of(&marker))
            }
        }
    }
}

/// The message for a fresh clone that cannot follow. Another clone would fare no better.
fn cloned_in_vain(trouble: &Trouble, primary: &Record) -> String {
    let primary = &primary.primary;
    format!(
        "this instance was cloned, and cannot follow {primary} again: {trouble}; have {primary} keep more WAL \
         (wal_keep_size, or \
         slots with max_slot_wal_keep_size), then restart the resource on this node to clone it again"
    )
}
