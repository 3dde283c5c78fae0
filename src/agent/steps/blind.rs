//! Upkeep of a server that refuses the agent's login.
//!
//! Such a primary cannot see its standbys, so it disqualifies only nodes that are out of the cluster or stopped. It
//! publishes that it is alive, and a standby that is not streaming disqualifies itself on seeing that.

use std::collections::BTreeMap;

use super::election::candidacy::Candidacy;
use super::election::exclusion::{Exclusion, TIME};
use super::primary::disqualifications::{Disqualifications, Look, away_for};
use super::primary::record::Publisher;
use crate::agent::context::Context;
use crate::agent::fallback::Fallback;
use crate::agent::notes::Notebook;
use crate::cluster::{Cluster, blind, finish, members, scores};
use crate::instance::Instance;
use crate::instance::process::progress;
use crate::policy::condition::Condition;
use crate::policy::election::scores::Connected;
use crate::survey::node::Node;
use crate::survey::timeline::Timelines;
use crate::sys::{Deadline, ms_since_boot};
use crate::types::{Failure, NodeName, Role, Score, SenderState};

/// Looks after a server that refuses the agent's login.
pub(crate) struct Blind<'a> {
    node: &'a Node,
    instance: &'a Instance,
    cluster: &'a Cluster,
    notes: &'a Notebook,
    deadline: Deadline,
    candidacy: Candidacy<'a>,
    exclusion: Exclusion<'a>,
    publisher: Publisher<'a>,
    disqualifications: Disqualifications<'a>,
    timelines: Timelines<'a>,
}

impl<'a> Blind<'a> {
    pub(crate) fn new(context: &'a Context) -> Self {
        Self {
            node: &context.node,
            instance: &context.node.instance,
            cluster: &context.node.cluster,
            notes: &context.notes,
            deadline: context.node.deadline,
            candidacy: Candidacy::new(context),
            exclusion: Exclusion::new(context),
            publisher: Publisher::new(context),
            disqualifications: Disqualifications::new(context),
            timelines: Timelines::new(&context.node),
        }
    }

    /// The upkeep of a recurring monitor for an instance that is alive but cannot be queried.
    pub(crate) fn look_after(&self, role: Role) -> Option<Condition> {
        if role == Role::Primary {
            if let Err(failure) = self.publish_alive(self.deadline.at_most(TIME)) {
                log::warn!("cannot publish that this primary is alive but unable to see its standbys: {failure}");
            }
            return None;
        }
        let streams = progress::streams_by_title(self.instance);
        self.exclusion.track_stream_or_disqualify(streams);
        // No other node gives it a score: its primary, if there was one, may refuse the agent's login too.
        let is_away = self.candidacy.note_stream(streams == Some(true) && self.candidacy.check_and_note_primary());
        let why_not = if is_away { self.candidacy.stand_if_possible() } else { None };
        why_not.map(Condition::not_to_be_promoted)
    }

    /// Publishes that this primary is alive and disqualifies absent nodes, provided that the agent promoted this
    /// server.
    fn publish_alive(&self, deadline: Deadline) -> Result<(), Failure> {
        let own = self.node.name()?;
        let before = self.notes.load();
        if before.promoted_server.is_none() || before.promoted_server != progress::postmaster_identity(self.instance) {
            return Ok(());
        }
        finish(blind::begin_publishing(self.cluster, &ms_since_boot().to_string()), deadline).map_err(Failure::of)?;
        self.keep_own_score(&own, deadline)?;
        let mut notes = before.clone();
        let read = self.disqualifications.refresh_roster_and_update_ledger(&own, None, &mut notes, deadline);
        // Any member with a running instance may be connected.
        let mut present = members::present(deadline).map_err(Failure::of)?;
        let standbys = members::standbys(self.cluster, deadline).map_err(Failure::of)?;
        present.retain(|node| standbys.contains(node));
        let connected: Vec<_> = present.into_iter().map(unseen).collect();
        let (away_for, scores) = (away_for(&notes), BTreeMap::new());
        let (own, away_for) = (&own, &away_for);
        let look = Look { own, at: None, connected: &connected, scores: &scores, maxlag: None, away_for };
        let (disqualifications, _) = self.disqualifications.plan_disqualifications(&look, &notes);
        self.disqualifications.write_disqualifications(&look, disqualifications, &mut notes, deadline);
        self.notes.save(&notes, &before);
        if let Some(timeline) =
            notes.published_timeline.is_none().then(|| self.timelines.own_timeline(deadline).known()).flatten()
        {
            self.publisher.publish_timeline(timeline, read, deadline);
        }
        Ok(())
    }

    /// Restores this primary's score in a probe. Restarting cluster services in maintenance mode wipes all scores, and
    /// Pacemaker would demote this primary when maintenance ends, before its first monitor. If another node has a
    /// primary's score by now, that score decides which one stays.
    pub(crate) fn keep_score_of_promoted(&self) {
        let server = progress::postmaster_identity(self.instance);
        if server.is_none() || self.notes.load().promoted_server != server {
            return;
        }
        let deadline = self.deadline.at_most(TIME);
        let own = self.node.name();
        let scores = scores::read(self.cluster, deadline);
        let Some((own, scores)) = own.ok().zip(scores.ok()) else { return };
        if scores.values().any(|score| *score >= Score::PRIMARY) {
            return;
        }
        let kept = scores::write(self.cluster, &[(own, Some(Score::PRIMARY))], deadline);
        kept.unwrap_or_else(|why| log::warn!("this primary may be without a promotion score: {why}"));
    }

    /// Restores the score after a restart of the attribute daemon; without one Pacemaker would demote this primary.
    fn keep_own_score(&self, own: &NodeName, deadline: Deadline) -> Result<(), Failure> {
        let scores = scores::read(self.cluster, deadline).map_err(Failure::of)?;
        let has_it = scores.get(own).is_some_and(|score| *score >= Score::PRIMARY);
        let wanted = (own.clone(), Some(Score::PRIMARY));
        if has_it { Ok(()) } else { scores::write(self.cluster, &[wanted], deadline).map_err(Failure::of) }
    }
}

fn unseen(name: NodeName) -> Connected {
    Connected { name, state: SenderState::Hidden, flushed: None, replayed: None }
}
