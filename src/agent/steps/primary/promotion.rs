//! The promotion of a standby that runs: the election, the order, and the wait for the server.

use std::time::{Duration, Instant};

use crate::agent::context::{Context, out_of_time};
use crate::agent::notes::{Notebook, PromotionNote};
use crate::agent::steps::archiving::Archiving;
use crate::agent::steps::election::confirmation::{Confirmation, Elected, PROMOTION};
use crate::agent::steps::election::poll::Election;
use crate::agent::steps::election::reservation::Reservation;
use crate::agent::steps::server::heading::Heading;
use crate::agent::steps::server::overrides::Overrides;
use crate::agent::steps::server::recovery::{CrashRecovery, HELD_UP};
use crate::agent::steps::server::relaunch::{Launching, Relaunch};
use crate::instance::files::volume;
use crate::instance::process::{options, progress};
use crate::instance::server::{detour, sizes};
use crate::instance::wal::unarchived;
use crate::instance::{Instance, Session, Watch};
use crate::ocf::Request;
use crate::policy::lifecycle::makeshift::{Archive, holds_up_promotion};
use crate::policy::lifecycle::progress::STALLED;
use crate::policy::lifecycle::promote::{Followers, Prospect, Step, next, prospect, waits_for_receiver};
use crate::policy::lifecycle::raised::Lower;
use crate::survey::node::{Node, ONE_LOOK};
use crate::survey::position::Positions;
use crate::sys::{Deadline, Pace};
use crate::types::{Failure, NodeName, Timeline};

/// What has become of an order to promote, or why there was none.
#[derive(Debug)]
enum Ordered {
    Promoted,
    /// It would give up what comes after its recovery target, or what only its archive has.
    GivesUpWal,
    /// PostgreSQL asks its archive once more before it ends a recovery, for the next segment and for the history of the next timeline.
    ArchiveHangs,
    /// It waits for its WAL receiver, which does not end.
    ReceiverHangs,
    /// It is on this timeline, and goes for one that was given up.
    HeadsElsewhere(Timeline),
    /// It has come to a change of the primary's settings, and does not go on with its own, which are lower.
    Lower(Vec<Lower>),
}

/// Orders the promotion and waits for it.
pub(crate) struct Promoter<'a> {
    request: &'a Request,
    node: &'a Node,
    instance: &'a Instance,
    notes: &'a Notebook,
    deadline: Deadline,
    archiving: Archiving<'a>,
    confirmation: Confirmation<'a>,
    election: Election<'a>,
    heading: Heading<'a>,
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
            heading: Heading::new(context),
            overrides: Overrides::new(context),
            positions: Positions::new(&context.node),
            recovery: CrashRecovery::new(context),
            relaunch: Relaunch::new(context),
            reservation: Reservation::new(context),
        }
    }

    /// Whether it is promoted. If not, the server has been ended, and is to be started with other options.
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
            Ordered::GivesUpWal => self.relaunch.start_anew(launched)?,
            Ordered::ArchiveHangs => self.relaunch.leave_archive(launched)?,
            Ordered::ReceiverHangs => self.relaunch.leave_upstream(launched)?,
            Ordered::HeadsElsewhere(own) => self.relaunch.keep_to(launched, own)?,
            Ordered::Lower(lower) => self.relaunch.raise(launched, lower)?,
        }
        self.relaunch.note_relaunch(launched);
        Ok(false)
    }

    /// Whether a promotion of this server would give up what it has received since its recovery target.
    fn would_end_at_target(&self, session: Option<&Session>) -> bool {
        let target = options::target_in_effect(self.instance, session, self.deadline.at_most(ONE_LOOK));
        if let Some(target) = &target {
            log::warn!(
                "the server was started with {target}, at which a promotion would end its recovery and give up all that came later; \
                 it is started anew without"
            );
        }
        target.is_some()
    }

    /// Whether the archive of a server that was started without it works again, and has what the server lacks.
    fn would_leave_archived(&self, session: Option<&Session>) -> bool {
        let session = session.filter(|_| self.overrides.runs_without_archive());
        let Some(own) = session.and_then(|session| self.positions.whereabouts(session)) else { return false };
        let has_more = unarchived::has_more_in_archive(self.instance, own, self.deadline);
        if has_more {
            log::warn!(
                "the server was started without its archive, which works again and has WAL beyond {own}; it is started anew with it"
            );
        }
        has_more
    }

    /// The settings for which this server has paused its replay. It would end when it is told to promote.
    fn lower_settings(&self, session: Option<&Session>) -> Vec<Lower> {
        sizes::pausing(self.instance, session, self.deadline.at_most(ONE_LOOK))
    }

    fn elect_and_promote(&self, session: Option<&Session>, elected: &mut Option<Elected>) -> Result<Ordered, Failure> {
        self.await_room()?;
        let (stand_ins, reserved) = match self.request.in_cluster() {
            true => {
                let (stand_ins, reserved) = self.confirmation.confirm(session, elected)?;
                (stand_ins, Some(reserved))
            }
            false => {
                log::warn!("promoting without an election: Pacemaker does not run this resource as a promotable clone");
                (&[][..], None)
            }
        };
        if let Some(own) = session.and_then(|session| self.heading.heads_elsewhere(session)) {
            return Ok(Ordered::HeadsElsewhere(own));
        }
        // Noted before the order: whatever becomes of this action, a demotion has to know of it.
        self.note_order_to_promote();
        // A promotion that an earlier, interrupted action began may end in this very moment: then pg_ctl
        // refuses, and only the server's own answer counts.
        if let Some(session) = session.filter(|_| self.instance.major_version() == Some(12)) {
            // Later versions end a pause by themselves.
            let resumed = detour::resume_replay(session, self.deadline.at_most(ONE_LOOK));
            resumed.unwrap_or_else(|error| log::warn!("its replay cannot be resumed: {error}"));
        }
        let ordered = self.instance.promote(self.deadline);
        let ordered = self.await_primary(session, ordered, stand_ins)?;
        if !matches!(ordered, Ordered::Promoted) {
            return Ok(ordered);
        }
        if let Some(reserved) = reserved {
            self.reservation.reserve_what_was_taken(session, &reserved);
            self.reservation.announce_what_is_not_noted(&reserved);
            self.archiving.doubt_planted();
        }
        self.notes.change(|notes| (notes.promotion, notes.relaunch) = (None, None));
        log::info!("promoted, the server takes writes");
        Ok(ordered)
    }

    /// Whoever asks later finds who promoted this server, and a demotion that it may still happen.
    fn note_order_to_promote(&self) {
        let server = progress::postmaster_identity(self.instance);
        self.notes.change(|notes| {
            notes.promotion = server.map(|postmaster| PromotionNote { postmaster, hangs: false });
            (notes.promoted_server, notes.by_hand) = (server, false);
        });
    }

    fn note_that_it_hangs(&self) {
        let server = progress::postmaster_identity(self.instance);
        self.notes.change(|notes| {
            notes.promotion = server.map(|postmaster| PromotionNote { postmaster, hangs: true });
        });
    }

    /// A candidate that does not get there is no better than one that is lost, where another one has as much, or where a new start
    /// gets it there.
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
                "{waits_for}, and has done nothing for {s} s: process {pid} ({title}) is suspended by a signal or a debugger; the server \
                 is to be started anew, which loses nothing"
            )));
        };
        if let Err(failure) = self.election.yield_to(other) {
            log::warn!("the promotion scores do not say that {other} is to be promoted: {failure}");
        }
        Err(Failure::generic(format!(
            "{waits_for}; its startup process ({who}) has done nothing for {s} s, and {other} has as much WAL: {other} is to be \
             promoted; see the server's log on this node, and its disk"
        )))
    }

    /// A server that finds no room for its new timeline ends. After a few of such attempts Pacemaker would give up this node,
    /// which may be the one that has the most WAL, so room is waited for.
    fn await_room(&self) -> Result<(), Failure> {
        let mut pace = Pace::up_to(Duration::from_millis(500));
        let patience = self.deadline.at_most(self.deadline.remaining().saturating_sub(PROMOTION));
        let mut told = false;
        while let Some(lack) = volume::lack_of_room_to_promote(self.instance, self.deadline) {
            if !pace.step(patience) {
                return Err(Failure::generic(lack));
            }
            if !told {
                log::warn!("waiting for room: {lack}");
                told = true;
            }
        }
        Ok(())
    }

    /// Looks until the server is out of recovery, or has to be started anew for that. An open connection outlives the promotion.
    fn await_primary(
        &self,
        session: Option<&Session>,
        ordered: Result<(), Failure>,
        stand_ins: &[NodeName],
    ) -> Result<Ordered, Failure> {
        const WAITS_FOR: &str = "the server is told to promote and is still in recovery";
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
            self.recovery.end_queries_in_the_way(session, watch.idle_for(), &mut looked);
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
                "the server is told to promote, and waits for its WAL receiver, which does not end: it may be looking up the name in \
                 primary_conninfo while no name server answers; the server is started anew without an upstream"
            );
        }
        is_held
    }

    fn is_promoted(&self, session: Option<&Session>) -> Result<bool, Failure> {
        let Some(session) = session else { return Ok(next(&self.node.state()) == Step::Done) };
        let in_recovery = session.is_in_recovery(self.deadline);
        let failed = |error| Failure::generic(format!("the server failed while it was promoted: {error}"));
        in_recovery.map(|in_recovery| !in_recovery).map_err(failed)
    }
}
