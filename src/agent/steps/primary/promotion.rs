//! Promoting a running standby: confirming the election, requesting the promotion, and waiting for the server.

use std::time::{Duration, Instant};

use crate::agent::context::{Context, out_of_time};
use crate::agent::notes::{Notebook, PromotionNote};
use crate::agent::steps::archiving::Archiving;
use crate::agent::steps::election::confirmation::{Confirmation, Elected};
use crate::agent::steps::election::poll::Election;
use crate::agent::steps::election::reservation::Reservation;
use crate::agent::steps::server::overrides::Overrides;
use crate::agent::steps::server::recovery::{CrashRecovery, HELD_UP};
use crate::agent::steps::server::relaunch::{Launching, Relaunch};
use crate::agent::steps::server::target_timeline::TargetTimeline;
use crate::instance::files::{data_directory, volume};
use crate::instance::process::{pg_ctl, progress};
use crate::instance::server::{replay, sizes};
use crate::instance::wal::archive;
use crate::instance::{Instance, Session, Watch};
use crate::ocf::Request;
use crate::policy::lifecycle::overrides::{Archive, holds_up_promotion};
use crate::policy::lifecycle::progress::STALLED;
use crate::policy::lifecycle::promote::{Followers, Prospect, Step, next, prospect, waits_for_receiver};
use crate::policy::lifecycle::raised::Lower;
use crate::survey::node::{Node, ONE_LOOK};
use crate::survey::position::Positions;
use crate::sys::{Deadline, Pace, now};
use crate::types::{Failure, NodeName, Timeline};

/// The outcome of a promotion request, or why none was made.
#[derive(Debug)]
enum Ordered {
    Promoted,
    /// The server would discard WAL beyond its recovery target, or WAL that only its archive has.
    GivesUpWal,
    /// The server has to be restarted for commits to wait for standbys.
    WouldNotWait,
    /// The archive hangs. Before it ends recovery, PostgreSQL asks it once more for the next segment and for the next
    /// timeline's history.
    ArchiveHangs,
    /// The server waits for its WAL receiver, which does not exit.
    ReceiverHangs,
    /// The server is on this timeline, but its recovery targets an abandoned one.
    TargetsAbandoned(Timeline),
    /// Replay has reached a change of the primary's settings, and cannot continue with this server's lower values.
    Lower(Vec<Lower>),
}

/// Requests the promotion and waits for it.
pub(crate) struct Promoter<'a> {
    request: &'a Request,
    node: &'a Node,
    instance: &'a Instance,
    notes: &'a Notebook,
    deadline: Deadline,
    archiving: Archiving<'a>,
    confirmation: Confirmation<'a>,
    election: Election<'a>,
    target_timeline: TargetTimeline<'a>,
    overrides: Overrides<'a>,
    positions: Positions<'a>,
    recovery: CrashRecovery<'a>,
    relaunch: Relaunch<'a>,
    reservation: Reservation<'a>,
}

impl<'a> Promoter<'a> {
    pub(crate) fn new(context: &'a Context) -> Self {
        Self {
            request: &context.request,
            node: &context.node,
            instance: &context.node.instance,
            notes: &context.notes,
            deadline: context.node.deadline,
            archiving: Archiving::new(context),
            confirmation: Confirmation::new(context),
            election: Election::new(context),
            target_timeline: TargetTimeline::new(context),
            overrides: Overrides::new(context),
            positions: Positions::new(&context.node),
            recovery: CrashRecovery::new(context),
            relaunch: Relaunch::new(context),
            reservation: Reservation::new(context),
        }
    }

    /// Promotes the standby. Returns false if the server was stopped instead, and must be restarted with other options.
    pub(crate) fn promote_standby(
        &self,
        session: Option<&Session>,
        launched: &mut Launching,
        elected: &mut Option<Elected>,
    ) -> Result<bool, Failure> {
        let ordered = match self.lower_settings(session) {
            lower if !lower.is_empty() => Ordered::Lower(lower),
            _ if self.would_end_at_target(session) => Ordered::GivesUpWal,
            _ if !launched.has_left_archive() && self.would_leave_archived(session) => Ordered::GivesUpWal,
            _ => self.elect_and_promote(session, elected)?,
        };
        match ordered {
            Ordered::Promoted => return Ok(true),
            Ordered::GivesUpWal | Ordered::WouldNotWait => self.relaunch.stop_for_relaunch(launched)?,
            Ordered::ArchiveHangs => self.relaunch.leave_archive(launched)?,
            Ordered::ReceiverHangs => self.relaunch.leave_upstream(launched)?,
            Ordered::TargetsAbandoned(own) => self.relaunch.keep_to(launched, own)?,
            Ordered::Lower(lower) => self.relaunch.raise(launched, lower)?,
        }
        self.relaunch.note_relaunch(launched);
        Ok(false)
    }

    /// Whether promoting this server would discard the WAL received beyond its recovery target.
    fn would_end_at_target(&self, session: Option<&Session>) -> bool {
        let target = replay::target_in_effect(self.instance, session, self.deadline.at_most(ONE_LOOK));
        if let Some(target) = &target {
            log::warn!(
                "the server was started with {target}, where a promotion would end recovery and discard all later WAL; \
                 restarting it without that target"
            );
        }
        target.is_some()
    }

    /// Whether the server was started without its archive, and the archive now works and has WAL that the server lacks.
    fn would_leave_archived(&self, session: Option<&Session>) -> bool {
        let session = session.filter(|_| self.overrides.runs_without_archive());
        let Some(own) = session.and_then(|session| self.positions.current_position(session)) else { return false };
        let has_more = archive::has_more_in_archive(self.instance, own, self.deadline);
        if has_more {
            log::warn!(
                "the server was started without its archive, which works again and has WAL beyond {own}; restarting it \
                 with the archive"
            );
        }
        has_more
    }

    /// The settings that made this server pause replay. It would shut down if asked to promote.
    fn lower_settings(&self, session: Option<&Session>) -> Vec<Lower> {
        sizes::pausing(self.instance, session, self.deadline.at_most(ONE_LOOK))
    }

    fn elect_and_promote(&self, session: Option<&Session>, elected: &mut Option<Elected>) -> Result<Ordered, Failure> {
        self.await_free_space()?;
        let (stand_ins, reserved) = match self.request.in_cluster() {
            true => match self.confirmation.confirm(session, elected)? {
                Some((stand_ins, reserved)) => (stand_ins, Some(reserved)),
                None => return Ok(Ordered::WouldNotWait),
            },
            false => {
                log::warn!("promoting without an election: Pacemaker does not run this resource as a promotable clone");
                (&[][..], None)
            }
        };
        if let Some(own) = session.and_then(|session| self.target_timeline.targets_abandoned(session)) {
            return Ok(Ordered::TargetsAbandoned(own));
        }
        // Noted before the request: however this action ends, a demotion has to know about it.
        self.note_order_to_promote();
        // A promotion begun by an earlier, interrupted action may complete right now. Then pg_ctl refuses, and only the
        // server's own answer counts.
        if let Some(session) = session.filter(|_| data_directory::major_version(self.instance) == Some(12)) {
            // Later versions resume replay by themselves.
            let resumed = replay::resume(session, self.deadline.at_most(ONE_LOOK));
            resumed.unwrap_or_else(|error| log::warn!("cannot resume replay: {error}"));
        }
        let ordered = pg_ctl::promote(self.instance, self.deadline);
        let ordered = self.unblock_until_promoted(session, ordered, stand_ins)?;
        if !matches!(ordered, Ordered::Promoted) {
            return Ok(ordered);
        }
        if let Some(reserved) = reserved {
            self.reservation.reserve_what_was_taken(session, &reserved);
            self.reservation.announce_what_is_not_noted(&reserved);
            self.archiving.doubt_placeholders();
        }
        self.notes.change(|notes| (notes.promotion, notes.relaunch, notes.promoted_at_ms) = (None, None, now_ms()));
        log::info!("promoted, the server accepts writes");
        Ok(ordered)
    }

    /// Notes that the cluster promoted this server, and, for a demotion, that the promotion may still complete.
    fn note_order_to_promote(&self) {
        let server = progress::postmaster_identity(self.instance);
        self.notes.change(|notes| {
            notes.promotion = server.map(|postmaster| PromotionNote { postmaster, hangs: false });
            (notes.promoted_server, notes.promoted_at_ms, notes.by_hand) = (server, now_ms(), false);
        });
    }

    fn note_that_it_hangs(&self) {
        let server = progress::postmaster_identity(self.instance);
        self.notes.change(|notes| {
            notes.promotion = server.map(|postmaster| PromotionNote { postmaster, hangs: true });
        });
    }

    /// Fails if the server makes no progress, and either another node has as much WAL or a restart would help. Such a
    /// candidate is no better than a lost one. In the first case the scores are changed in favour of the other node.
    pub(crate) fn yield_if_stuck(
        &self,
        watch: &mut Watch,
        stand_ins: &[NodeName],
        waits_for: &str,
    ) -> Result<(), Failure> {
        let idle = watch.idle_for();
        let suspended = if idle < STALLED { None } else { progress::suspended_follower(self.instance) };
        let prospect = prospect(idle, stand_ins, suspended.is_some());
        if prospect == Prospect::Waits {
            return Ok(());
        }
        self.note_that_it_hangs();
        let (s, who) = (idle.as_secs(), progress::startup_in_words(self.instance));
        let Prospect::Yields(other) = prospect else {
            let (pid, title) = suspended.unwrap_or_default();
            return Err(Failure::generic(format!(
                "{waits_for}, and has made no progress for {s} s: process {pid} ({title}) is suspended by a signal or \
                 a debugger; the server needs a restart, which loses no data"
            )));
        };
        if let Err(failure) = self.election.yield_to(other) {
            log::warn!("cannot change the promotion scores in favour of {other}: {failure}");
        }
        Err(Failure::generic(format!(
            "{waits_for}; its startup process ({who}) has made no progress for {s} s, and {other} has as much WAL: \
             {other} is to be promoted; check the server log and the disk on this node"
        )))
    }

    /// Waits for free space. A server without space for its new timeline exits, and after a few such attempts Pacemaker
    /// would give up on this node, which may have the most WAL.
    fn await_free_space(&self) -> Result<(), Failure> {
        let mut pace = Pace::up_to(Duration::from_millis(500));
        let patience = self.confirmation.before_promotion();
        let mut reported = false;
        while let Some(lack) = volume::lack_of_space_to_promote(self.instance, self.deadline) {
            if !pace.step(patience) {
                return Err(Failure::generic(lack));
            }
            if !reported {
                log::warn!("waiting for free space: {lack}");
                reported = true;
            }
        }
        Ok(())
    }

    /// Polls until the server has left recovery, or needs a restart to do so. An open connection survives the
    /// promotion. Terminates clients that block the replay.
    fn unblock_until_promoted(
        &self,
        session: Option<&Session>,
        ordered: Result<(), Failure>,
        stand_ins: &[NodeName],
    ) -> Result<Ordered, Failure> {
        const WAITS_FOR: &str = "the server was asked to promote but is still in recovery";
        let time = self.deadline.remaining();
        let mut pace = Pace::up_to(Duration::from_millis(8));
        let (mut watch, ordered_at, mut looked) =
            (progress::watch_startup(self.instance), Instant::now(), Instant::now());
        loop {
            match self.is_promoted(session)? {
                true => return Ok(Ordered::Promoted),
                false => ordered.clone()?,
            }
            if session.is_some() && watch.idle_for() >= HELD_UP {
                let lower = self.lower_settings(session);
                if !lower.is_empty() {
                    return Ok(Ordered::Lower(lower));
                }
            }
            self.recovery.terminate_blocking_clients(session, watch.idle_for(), &mut looked);
            let fetches = || progress::fetches_for(self.instance);
            if holds_up_promotion(ordered_at.elapsed(), time, fetches) && self.overrides.gives_up_archive() {
                return Ok(Ordered::ArchiveHangs);
            }
            match self.overrides.archive(watch.idle_for()) {
                Archive::Quiet if self.is_held_by_receiver(watch.idle_for()) => return Ok(Ordered::ReceiverHangs),
                Archive::Quiet => self.yield_if_stuck(&mut watch, stand_ins, WAITS_FOR)?,
                Archive::Fetches => {}
                Archive::Hangs => return Ok(Ordered::ArchiveHangs),
            }
            if !pace.step(self.deadline) {
                return Err(out_of_time(self.request, &format!("{WAITS_FOR}, probably replaying")));
            }
        }
    }

    fn is_held_by_receiver(&self, idle: Duration) -> bool {
        let is_held = waits_for_receiver(idle, || Followers {
            streams: progress::streams_by_title(self.instance),
            is_suspended: progress::suspended_follower(self.instance).is_some(),
        });
        if is_held {
            log::warn!(
                "the server was asked to promote but waits for its WAL receiver, which does not exit: it may be \
                 resolving the host in primary_conninfo while no name server answers; restarting the server without an \
                 upstream"
            );
        }
        is_held
    }

    fn is_promoted(&self, session: Option<&Session>) -> Result<bool, Failure> {
        let Some(session) = session else { return Ok(next(&self.node.state()) == Step::Done) };
        let in_recovery = session.is_in_recovery(self.deadline);
        let failed = |error| Failure::generic(format!("the server failed during its promotion: {error}"));
        in_recovery.map(|in_recovery| !in_recovery).map_err(failed)
    }
}

fn now_ms() -> Option<u64> {
    now().as_millis().try_into().ok()
}
