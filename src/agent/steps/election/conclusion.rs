//! How a voter learns that an election is over. Pacemaker also notifies it after a promotion that has failed, and the
//! election's timeout spans all attempts.

use super::final_position;
use crate::agent::context::Context;
use crate::cluster::record;
use crate::policy::election::ballots::ballot_of;
use crate::policy::election::timeout::is_decided;
use crate::survey::timeline::QUESTIONS;
use crate::types::{Ballot, Failure, Timeline};

/// What the post-promote notification shows to a node that was not the candidate.
#[derive(Clone, Copy, Debug)]
pub struct Conclusion {
    /// The highest timeline that a candidate has reserved on this node.
    reserved: Option<Timeline>,
    is_decided: bool,
    /// The timeline on which the last primary goes on, if it was started as a primary again.
    resumed: Option<Timeline>,
}

impl Conclusion {
    /// A promotion that has passed the election has reserved a new timeline.
    pub fn of(cx: &Context, reserved: Result<Option<Timeline>, Failure>) -> Conclusion {
        let reserved = reserved.ok();
        let number = reserved.map(|known| known.map(|timeline| timeline.0));
        let before = cx.notes.load().election.reserved_timeline;
        let is_decided = is_decided(number, before);
        log::debug!(
            "verdict on whether the election is over: {is_decided}, from the timeline {number:?} after {before:?}"
        );
        let resumed = if is_decided { None } else { resumed_timeline(cx) };
        Conclusion { reserved: reserved.flatten(), is_decided, resumed }
    }

    /// The last primary's timeline, if it goes on with that.
    pub fn resumed_timeline(self) -> Option<Timeline> {
        self.resumed
    }

    /// The new primary's timeline, if there is a new primary and that is known.
    pub fn new_timeline(self) -> Option<Timeline> {
        self.reserved.filter(|_| self.is_decided)
    }
}

/// A last primary that resumes reserves no timeline. It discards the votes, which a refused candidate does not.
fn resumed_timeline(cx: &Context) -> Option<Timeline> {
    let (own, candidate) = (cx.node.name().ok()?, cx.notes.load().election.picked()?);
    if matches!(ballot_of(&own, &cx.record_reader().ballots().ok()?), Some(Ballot::Vote(..))) {
        return None;
    }
    let record = record::read(cx.cluster(), cx.deadline().at_most(QUESTIONS)).ok()??.ok()?;
    let has_resumed = record.primary == candidate && !cx.primaries().is_reloaded(candidate.as_str());
    has_resumed.then(|| record.history.last().timeline)
}

/// Forgets an election that is over, and notes the timeline for the next.
pub fn note(cx: &Context, Conclusion { reserved, is_decided, resumed }: Conclusion) {
    // The second promotion of a reloaded primary reserves no timeline, and succeeds even if votes are left.
    let candidates = &cx.request.notification.promote;
    let was_reloaded = !is_decided && candidates.iter().any(|node| cx.primaries().is_reloaded(node.as_str()));
    if was_reloaded && let Ok(own) = cx.node.name() {
        final_position::withdraw_vote(cx, &own);
    }
    cx.notes.change(|notes| {
        if is_decided || was_reloaded || resumed.is_some() {
            notes.election.forget();
        }
        if resumed.is_some() {
            notes.presence.forget_doubt();
        }
        notes.election.reserved_timeline = reserved.map(|timeline| timeline.0);
    });
}
