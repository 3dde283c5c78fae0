//! A primary whose server refuses the agent cannot see who follows it, so that it strikes off only who is not in the cluster, or is stopped. It
//! says that it is alive, and a standby that does not stream strikes itself off by that.

use std::collections::BTreeMap;

use super::election::candidacy::Candidacy;
use super::election::exclusion::{Exclusion, TIME};
use super::primary::record::Publisher;
use super::primary::strikes::{Look, Strikes, away_for};
use crate::agent::context::Context;
use crate::agent::fallback::Fallback;
use crate::agent::notes::Notebook;
use crate::cluster::{Cluster, finish, members, record, scores};
use crate::instance::Instance;
use crate::instance::process::progress;
use crate::policy::condition::Condition;
use crate::policy::election::scores::Connected;
use crate::survey::node::Node;
use crate::survey::timeline::Timelines;
use crate::sys::{Deadline, ms_since_boot};
use crate::types::{Failure, NodeName, Role, Score};

/// Looks after a server that refuses the agent.
pub(crate) struct Blind<'a> {
    node: &'a Node,
    instance: &'a Instance,
    cluster: &'a Cluster,
    notes: &'a Notebook,
    deadline: Deadline,
    candidacy: Candidacy<'a>,
    exclusion: Exclusion<'a>,
    publisher: Publisher<'a>,
    strikes: Strikes<'a>,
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
            strikes: Strikes::new(context),
            timelines: Timelines::new(&context.node),
        }
    }

    /// What a recurring monitor does for an instance that is alive and gives no connection.
    pub(crate) fn look_after(&self, role: Role) -> Option<Condition> {
        if role == Role::Primary {
            if let Err(failure) = self.go_on_blindly(self.deadline.at_most(TIME)) {
                log::warn!("the standbys do not know that this primary goes on and cannot see them: {failure}");
            }
            return None;
        }
        let streams = progress::streams_by_title(self.instance);
        self.exclusion.note_fed(streams);
        // Nobody else gives it a score: its primary, if there was one, may have been refused as well.
        let is_away = self.candidacy.note_stream(streams == Some(true) && self.candidacy.is_fed()) >= 2;
        let why_not = if is_away { self.candidacy.stand_if_possible() } else { None };
        why_not.map(Condition::not_to_be_promoted)
    }

    /// Only of a server that the agent is known to have promoted.
    fn go_on_blindly(&self, deadline: Deadline) -> Result<(), Failure> {
        let own = self.node.name()?;
        let before = self.notes.load();
        if before.promoted_server.is_none() || before.promoted_server != progress::postmaster_identity(self.instance) {
            return Ok(());
        }
        finish(record::begin_telling_blind(self.cluster, &ms_since_boot().to_string()), deadline)
            .map_err(Failure::of)?;
        self.keep_own_score(&own, deadline)?;
        let mut notes = before.clone();
        let read = self.strikes.refresh_roster(&own, None, &mut notes, deadline);
        // Who is there, and has an instance that runs, may be connected.
        let mut present = members::present(deadline).map_err(Failure::of)?;
        let standbys = members::standbys(self.cluster, deadline).map_err(Failure::of)?;
        present.retain(|node| standbys.contains(node));
        let connected: Vec<_> = present.into_iter().map(unseen).collect();
        let (away_for, scores) = (away_for(&notes), BTreeMap::new());
        let (own, away_for) = (&own, &away_for);
        let look = Look { own, at: None, connected: &connected, scores: &scores, maxlag: None, away_for };
        let (strikes, _) = self.strikes.judge_strikes(&look, &notes);
        self.strikes.write_strikes(&look, strikes, &mut notes, deadline);
        self.notes.save(&notes, &before);
        if let Some(timeline) =
            notes.published_timeline.is_none().then(|| self.timelines.own_timeline(deadline).known()).flatten()
        {
            self.publisher.publish_timeline(timeline, read, deadline);
        }
        Ok(())
    }

    /// For a probe: after cluster services were restarted in maintenance mode all scores are gone, and Pacemaker would demote this
    /// primary when that ends, before its first monitor. One that another node has meanwhile says who stays.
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

    /// The attribute daemon may have been started anew; without a score Pacemaker would demote this primary.
    fn keep_own_score(&self, own: &NodeName, deadline: Deadline) -> Result<(), Failure> {
        let scores = scores::read(self.cluster, deadline).map_err(Failure::of)?;
        let has_it = scores.get(own).is_some_and(|score| *score >= Score::PRIMARY);
        let wanted = (own.clone(), Some(Score::PRIMARY));
        if has_it { Ok(()) } else { scores::write(self.cluster, &[wanted], deadline).map_err(Failure::of) }
    }
}

fn unseen(name: NodeName) -> Connected {
    Connected { name, state: String::new(), flushed: None, replayed: None }
}
