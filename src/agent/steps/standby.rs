//! What a monitor does for a standby that answers.

use super::archiving::Archiving;
use super::election::candidacy::Candidacy;
use super::election::exclusion::Exclusion;
use super::election::final_position::FinalPositions;
use super::election::lineage::Lineage;
use super::rejoin::repair::Repair;
use super::report::CALL;
use super::server::overrides::Overrides;
use super::server::unarchived::Unarchived;
use super::sync::candidate::Candidate;
use crate::agent::context::Context;
use crate::agent::fallback::Fallback;
use crate::agent::notes::{Notebook, Notes};
use crate::agent::steps::rejoin::listing::Listing;
use crate::instance::files::volume;
use crate::instance::process::progress;
use crate::instance::{Following, Instance, Session};
use crate::policy::condition::Condition;
use crate::survey::node::Node;
use crate::survey::primary::Primaries;
use crate::survey::server;
use crate::sys::Deadline;
use crate::types::Role;

/// Looks after a running standby.
pub(crate) struct Standby<'a> {
    node: &'a Node,
    instance: &'a Instance,
    primaries: Primaries<'a>,
    notes: &'a Notebook,
    deadline: Deadline,
    archiving: Archiving<'a>,
    candidacy: Candidacy<'a>,
    exclusion: Exclusion<'a>,
    final_position: FinalPositions<'a>,
    lineage: Lineage<'a>,
    listing: Listing<'a>,
    repair: Repair<'a>,
    overrides: Overrides<'a>,
    sync: Candidate<'a>,
    unarchived: Unarchived<'a>,
}

impl<'a> Standby<'a> {
    pub(crate) fn new(context: &'a Context) -> Self {
        Self {
            node: &context.node,
            instance: &context.node.instance,
            primaries: Primaries::new(&context.node),
            notes: &context.notes,
            deadline: context.node.deadline,
            archiving: Archiving::new(context),
            candidacy: Candidacy::new(context),
            exclusion: Exclusion::new(context),
            final_position: FinalPositions::new(context),
            lineage: Lineage::new(context),
            listing: Listing::new(context),
            repair: Repair::new(context),
            overrides: Overrides::new(context),
            sync: Candidate::new(context),
            unarchived: Unarchived::new(context),
        }
    }

    /// Checks what a standby is doing, and repairs it if needed. `None` if its state cannot be read.
    pub(crate) fn look_after(&self, session: &Session) -> Option<Condition> {
        let deadline = self.deadline.at_most(CALL);
        let following = server::following_of(self.node, session, deadline).known()?;
        self.archiving.archive_past_placeholders(session, following.fails_with_history);
        let streams = following.streams && !following.from_itself;
        self.unarchived.look_after(session, Role::Standby, streams);
        let condition = self.condition_of(&following, session, deadline);
        if streams {
            self.exclusion.track_stream_or_disqualify(Some(true));
            self.candidacy.note_here(Role::Standby, following.timeline);
            self.lineage.promise_what_is_followed(following.timeline);
            self.forget_what_is_past();
            self.sync.prepare_ahead(session);
            self.listing.update();
        } else {
            self.exclusion.track_stream_or_disqualify(if following.from_itself {
                Some(false)
            } else {
                progress::streams_by_title(self.instance)
            });
        }
        if !self.candidacy.note_stream(streams && self.candidacy.check_and_note_primary()) {
            return Some(condition);
        }
        match self.repair.repair_running(session) {
            Ok(None) => Some(self.stand_or_report_why_not(condition)),
            Ok(repair) => repair,
            Err(failure) => {
                log::warn!("this standby does not stream: {failure}");
                Some(condition)
            }
        }
    }

    /// The part of that which needs no login.
    pub(crate) fn look_after_restricted(&self) {
        if progress::streams_by_title(self.instance) == Some(true) {
            self.forget_what_is_past();
        }
    }

    /// For a standby that streams: its upstream now knows what is confirmed.
    fn forget_what_is_past(&self) {
        self.notes.change(|notes| notes.sync.confirmed = None);
        self.forget_decided_election();
    }

    /// The condition to report.
    fn condition_of(&self, following: &Following, session: &Session, deadline: Deadline) -> Condition {
        let condition = match !following.streams && volume::lack_of_space_to_promote(self.instance, deadline).is_some()
        {
            true => Condition::no_space(),
            false => server::replay_condition(self.instance, following, session, deadline),
        };
        if self.overrides.runs_without_archive() { condition.without_archive() } else { condition }
    }

    /// Forgets an election once there is a primary: the next one is a new election, however soon it comes. Streaming is
    /// no proof, since a receiver notices a lost primary late. A vote remains if the election was refused and the
    /// primary carried on.
    fn forget_decided_election(&self) {
        let is_noted = self.notes.load().undecided_since_ms.is_some();
        let promoted = || self.primaries.promoted_nodes(self.deadline.at_most(CALL)).unwrap_or_default();
        if is_noted && !promoted().is_empty() {
            self.node.name().iter().for_each(|own| self.final_position.withdraw_vote(own));
            self.notes.change(Notes::forget_election);
        }
    }

    /// Stands for election or reports why not, when there is no primary or nothing keeps this standby from following
    /// it.
    fn stand_or_report_why_not(&self, condition: Condition) -> Condition {
        self.candidacy.stand_if_possible().map_or(condition, Condition::not_to_be_promoted)
    }
}
