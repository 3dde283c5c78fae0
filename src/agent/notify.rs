//! `notify`: holds the election before a promotion, prepares a demotion, and follows the new primary.

use super::context::{Context, Outcome};
use super::notes::{Notebook, Notes};
use super::steps::change::role::SecondPromotion;
use super::steps::election::final_position::FinalPositions;
use super::steps::election::lineage::Lineage;
use super::steps::election::poll::Election;
use super::steps::follow::Follower;
use super::steps::primary::handover::Handover;
use super::steps::sync::gate::Gate;
use super::steps::sync::upkeep::Upkeep;
use super::steps::transition::Transition;
use crate::agent::steps::primary::chronicle::Chronicle;
use crate::instance::Instance;
use crate::instance::files::signal_file;
use crate::ocf::{Moment, Operation, Request};
use crate::policy::election::patience::is_decided;
use crate::policy::sync::plan::Occasion;
use crate::survey::node::Node;
use crate::survey::primary::Primaries;
use crate::sys::concurrently;
use crate::types::ExitCode;

/// The action `notify`.
pub(super) struct Notify<'a> {
    request: &'a Request,
    node: &'a Node,
    instance: &'a Instance,
    notes: &'a Notebook,
    chronicle: Chronicle<'a>,
    election: Election<'a>,
    final_position: FinalPositions<'a>,
    follow: Follower<'a>,
    gate: Gate<'a>,
    handover: Handover<'a>,
    lineage: Lineage<'a>,
    sync: Upkeep<'a>,
    transition: Transition<'a>,
    second_promotion: SecondPromotion<'a>,
}

impl<'a> Notify<'a> {
    pub(crate) fn new(context: &'a Context) -> Self {
        Self {
            request: &context.request,
            node: &context.node,
            instance: &context.node.instance,
            notes: &context.notes,
            chronicle: Chronicle::new(context),
            election: Election::new(context),
            final_position: FinalPositions::new(context),
            follow: Follower::new(context),
            gate: Gate::new(context),
            handover: Handover::new(context),
            lineage: Lineage::new(context),
            sync: Upkeep::new(context),
            transition: Transition::new(context),
            second_promotion: SecondPromotion::new(context),
        }
    }

    /// Drops the notes that the event makes obsolete, then acts on it: holds the election before a promotion and
    /// follows the new primary after it, prepares a demotion or a stop, and rechecks the upstream after a start.
    ///
    /// It never fails, since Pacemaker ignores a failed notification: problems are logged, and `promote` is the guard.
    pub(crate) fn run(&self) -> Outcome {
        let event = self.request.notification.event;
        if let Some((Moment::Post, operation)) = event {
            self.notes.change(|notes| {
                outdate(notes, operation);
                self.note_promoted(notes, operation);
            });
        }
        match event {
            Some((Moment::Pre, Operation::Promote)) if self.is_promoted_again() => {}
            Some((Moment::Pre, Operation::Promote)) => {
                self.election.hold();
                self.gate.attach_to_candidate();
            }
            Some((Moment::Post, Operation::Promote)) => self.after_promotion(),
            Some((Moment::Pre, Operation::Demote)) => {
                // The checkpoint may keep the checkpointer from reading a setting; the successor may connect only after it.
                self.sync.prepare_handover();
                let successor = self.handover.prepare_demotion();
                self.sync.prepare_handover();
                successor.iter().for_each(|node| self.chronicle.announce_handover(node));
            }
            Some((Moment::Post, Operation::Start)) => {
                self.notes.change(|notes| notes.sync.note_started(&self.request.notification.start));
                self.follow.follow_after_start();
            }
            Some((Moment::Pre, Operation::Stop)) => self.prepare_stop(),
            Some((Moment::Post, Operation::Stop)) => self.sync.on_notification(Occasion::Notification),
            Some((Moment::Pre, Operation::Start) | (Moment::Post, Operation::Demote)) | None => {}
        }
        Ok(ExitCode::Success)
    }

    /// Notes the primaries that this instance has run beside, which tells a failover from a cold start.
    fn note_promoted(&self, notes: &mut Notes, done: Operation) {
        let planned = &self.request.notification;
        let is_new = done == Operation::Promote && !self.transition.is_candidate();
        for node in planned.promoted.iter().chain(planned.promote.iter().filter(|_| is_new)).map(ToString::to_string) {
            if !notes.seen_promoted.contains(&node) {
                notes.seen_promoted.push(node);
            }
        }
    }

    fn is_promoted_again(&self) -> bool {
        self.transition.is_candidate() && self.second_promotion.is_primary()
    }

    /// Follows the promoted node and closes the election once it is decided. The promotion may have failed, and the
    /// election's timeout spans all attempts.
    fn after_promotion(&self) {
        if self.transition.is_candidate() {
            if !signal_file::has_standby_signal(self.instance) {
                self.notes.change(Notes::forget_election);
                self.sync.on_notification(Occasion::Notification);
            }
            return;
        }
        let (reserved, ()) =
            concurrently(|| self.lineage.promise_what_is_reserved().ok(), || self.follow.follow_after_promotion());
        // The second promotion of a reloaded primary reserves no timeline, and succeeds even if votes are left.
        let candidates = &self.request.notification.promote;
        let was_reloaded = || candidates.iter().any(|node| Primaries::new(self.node).is_reloaded(node.as_str()));
        let reserved = reserved.map(|known| known.map(|timeline| timeline.0));
        let is_decided = is_decided(reserved, self.notes.load().reserved_timeline);
        let was_reloaded = !is_decided && was_reloaded();
        if was_reloaded {
            self.node.name().iter().for_each(|own| self.final_position.withdraw_vote(own));
        }
        self.notes.change(|notes| {
            if is_decided || was_reloaded {
                notes.forget_election();
            }
            notes.reserved_timeline = reserved.flatten();
        });
    }

    /// Notes whether the coming stop is the first half of a recovery or restart, or is final. A primary stops
    /// waiting for the standbys that it concerns.
    fn prepare_stop(&self) {
        let Ok(own) = self.node.name() else { return };
        let planned = &self.request.notification;
        if planned.stop.contains(&own) {
            self.notes.change(|notes| notes.start_planned = Some(planned.start.contains(&own)));
        } else {
            self.sync.on_notification(Occasion::BeforeStop);
        }
    }
}

/// Drops the notes that no longer hold after this operation completed somewhere in the cluster.
fn outdate(notes: &mut Notes, done: Operation) {
    notes.unlist_degraded_again();
    if done != Operation::Demote {
        notes.slots.forget_the_cluster();
    }
    match done {
        Operation::Promote => {
            notes.roster = None;
            notes.handed_to.clear();
        }
        // An unknown receiver may be a cluster node now, and a node may have disqualified itself meanwhile.
        Operation::Start => {
            notes.ignored.clear();
            notes.roster = None;
        }
        // That node was, or may have been, the primary: its stream no longer proves that a primary is alive.
        Operation::Demote => (notes.stop_planned, notes.upstream_trusted_until_ms) = (None, 0),
        Operation::Stop => notes.upstream_trusted_until_ms = 0,
    }
}
