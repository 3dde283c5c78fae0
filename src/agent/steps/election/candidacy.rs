//! Whether this node stands for election: at its start, and again once an objection to it is gone.

use std::time::Duration;

use super::exclusion::{Exclusion, QUESTIONS};
use super::final_position::FinalPositions;
use crate::agent::context::Context;
use crate::agent::notes::{Notebook, Notes};
use crate::agent::steps::erased;
use crate::cluster::{Cluster, here, ledger, members, scores};
use crate::instance::Instance;
use crate::instance::files::data_directory;
use crate::instance::position::by_files;
use crate::instance::process::progress;
use crate::policy::election::candidacy::{Objection, score_at_start, stands_again};
use crate::policy::election::coverage::uncovered;
use crate::policy::election::durable::Durable;
use crate::policy::election::eligibility::{Facts, is_eligible};
use crate::policy::election::patience::{Noted, may_stand_again};
use crate::policy::election::unreadable::objection_to_all;
use crate::policy::election::words::objection_in_words;
use crate::policy::lifecycle::promote::has_replayed;
use crate::policy::stream;
use crate::survey::node::Node;
use crate::survey::primary::Primaries;
use crate::survey::sync;
use crate::sys::{Deadline, ms_since_boot};
use crate::types::{Failure, Gather, NodeName, Recorded, Role, Score, Timeline};

/// The time limit for finding the replay position of a server that accepts no connections.
const REPLAY: Duration = Duration::from_secs(2);

/// How long a standby without a promotion score trusts that a primary it has seen still exists.
const BELIEVED_MS: u64 = 30_000;

/// The outcome of an attempt to stand for election.
#[derive(Debug, PartialEq, Eq)]
enum Standing {
    /// It has a score that allows its promotion.
    Stands,
    /// There is an objection to it.
    Refused(String),
    /// There is a primary, or the node has to wait.
    NotNow,
}

/// Gives this node a promotion score while there is no primary.
pub(crate) struct Candidacy<'a> {
    node: &'a Node,
    instance: &'a Instance,
    cluster: &'a Cluster,
    primaries: Primaries<'a>,
    notes: &'a Notebook,
    deadline: Deadline,
    exclusion: Exclusion<'a>,
    final_position: FinalPositions<'a>,
}

impl<'a> Candidacy<'a> {
    pub(crate) fn new(context: &'a Context) -> Self {
        Self {
            node: &context.node,
            instance: &context.node.instance,
            cluster: &context.node.cluster,
            primaries: Primaries::new(&context.node),
            notes: &context.notes,
            deadline: context.node.deadline,
            exclusion: Exclusion::new(context),
            final_position: FinalPositions::new(context),
        }
    }

    /// Sets this node's promotion score during `start`. A failure is only a warning, since the instance runs.
    pub(crate) fn stand_if_nobody_is_promoted(&self, has_instance: bool, durable: Option<&Durable>) {
        if let Err(error) = self.update_own_score(has_instance, durable, self.deadline.at_most(QUESTIONS)) {
            log::warn!("cannot set this node's promotion score: {error}; a primary's monitor will set it");
        }
    }

    fn update_own_score(
        &self,
        has_instance: bool,
        durable: Option<&Durable>,
        deadline: Deadline,
    ) -> Result<(), Failure> {
        let own = self.node.name()?;
        // With a score it would look like a standby that is merely absent.
        if data_directory::missing_program(self.instance).is_some() {
            return scores::write(self.cluster, &[(own, None)], deadline).map_err(Failure::of);
        }
        let scores = scores::read(self.cluster, deadline).map_err(Failure::of)?;
        let facts = Facts { own: &own, scores: &scores, has_instance, knows_record: durable.is_some() };
        let mut may_stand = is_eligible(facts, || self.primaries.promoted_nodes(deadline).ok());
        if let Some(durable) = durable.filter(|_| may_stand) {
            if let Some(found) = self.exclusion.settle_objection(&own, durable, deadline)? {
                log::warn!("{}", objection_in_words(&found, &own, self.cluster));
                may_stand = false;
            }
        }
        // A node is not back until it has an instance (see `reinstates_itself`) and has checked the record.
        let has_come = has_instance && durable.is_some_and(|durable| objection_to_all(durable).is_none());
        let noted = if has_come { here::publish(self.cluster, deadline).map_err(Failure::of) } else { Ok(()) };
        let written = match score_at_start(scores.get(&own).copied(), may_stand) {
            Some(score) if durable.is_some_and(|durable| durable.remote.contains(&own)) => {
                scores::write_remote(self.cluster, &own, score, deadline)
            }
            Some(score) => scores::write(self.cluster, &[(own, Some(score))], deadline),
            None => Ok(()),
        };
        written.map_err(Failure::of).and(noted)
    }

    /// Marks this node as established in the cluster and withdraws its final position. A node that streams, or serves
    /// as the cluster's primary, has not just come back, whoever started its instance: this agent, an earlier version,
    /// or Pacemaker before a restart. The mark is published once, and again when it may have been lost.
    pub(crate) fn note_here(&self, role: Role, timeline: Option<Timeline>) {
        if self.notes.load().here {
            return;
        }
        if let Err(error) = here::publish(self.cluster, self.deadline.at_most(QUESTIONS / 4)) {
            return log::warn!("cannot mark this node as established in the cluster: {error}");
        }
        match self.final_position.withdraw(role, timeline) {
            Ok(true) => self.notes.change(|notes| (notes.here, notes.cut_off_ms) = (true, None)),
            Ok(false) => {}
            Err(error) => log::warn!("cannot withdraw this node's final position: {error}"),
        }
    }

    /// Lets a candidate that an election excluded stand again at its next monitor. The objection may be gone; if not,
    /// the next election raises it again.
    pub(crate) fn stand_again(&self) {
        if self.notes.load().candidate {
            self.stand_if_possible();
        }
    }

    /// Whether this standby streams from a primary that the cluster still has; the answer is cached in the notes. A WAL
    /// receiver trusts a primary whose node has lost power for `wal_receiver_timeout`, or forever. A standby with a
    /// promotion score need not check, since it can be promoted as it is. In doubt, a primary is assumed to exist.
    pub(crate) fn check_and_note_primary(&self) -> bool {
        let now = ms_since_boot();
        if now < self.notes.load().upstream_trusted_until_ms {
            return true;
        }
        let (own, deadline) = (self.node.name(), self.deadline.at_most(QUESTIONS / 4));
        let (Ok(own), Ok(scores)) = (own, scores::read(self.cluster, deadline)) else { return true };
        let would_stand = |promoted: &[NodeName]| {
            stands_again(scores.get(&own).copied(), promoted.iter().any(|node| *node != own), false)
        };
        let until = if would_stand(&[]) {
            let Ok(promoted) = self.primaries.promoted_nodes(deadline) else { return true };
            if would_stand(&promoted) {
                return false;
            }
            now + BELIEVED_MS
        } else {
            u64::MAX
        };
        self.notes.change(|notes| notes.upstream_trusted_until_ms = until);
        true
    }

    /// Stands for election although the server accepts no connections yet: it may be waiting for the end of a lost
    /// primary's transaction. It stands like any other standby once little is left to replay. Returns the objection, if
    /// any.
    pub(crate) fn stand_while_recovering(&self) -> Option<String> {
        let is_streaming = progress::streams_by_title(self.instance) == Some(true) && self.check_and_note_primary();
        let is_away = self.note_stream(is_streaming);
        if !is_away && !self.notes.load().candidate {
            return None;
        }
        self.stand_if(&|| has_replayed(&by_files::vote(self.instance, self.deadline.at_most(REPLAY))))
    }

    /// For a standby that is not streaming: stands for election if no node is promoted and there is no objection to
    /// this one. Returns the objection, if any.
    pub(crate) fn stand_if_possible(&self) -> Option<String> {
        self.stand_if(&|| true)
    }

    /// Like [`Self::stand_if_possible`], but only if `is_ready` returns true.
    pub(crate) fn stand_if(&self, is_ready: &dyn Fn() -> bool) -> Option<String> {
        let standing = self.try_to_stand(is_ready, self.deadline.at_most(QUESTIONS / 2));
        let standing = standing.unwrap_or_else(|failure| {
            log::warn!("this node cannot stand for election again: {failure}");
            Standing::NotNow
        });
        if standing != Standing::NotNow {
            self.notes.change(|notes| notes.candidate = false);
        }
        let Standing::Refused(why) = standing else { return None };
        self.notes.warn_once(&why);
        Some(why)
    }

    fn may_stand_again(&self) -> bool {
        let notes = self.notes.load();
        let noted = Noted { since: notes.undecided_since_ms, seen: notes.undecided_seen_ms };
        may_stand_again(noted, notes.stood_ms, ms_since_boot())
    }

    fn try_to_stand(&self, is_ready: &dyn Fn() -> bool, deadline: Deadline) -> Result<Standing, Failure> {
        if !self.may_stand_again() {
            return Ok(Standing::NotNow);
        }
        let own = self.node.name()?;
        let scores = scores::read(self.cluster, deadline).map_err(Failure::of)?;
        let now = scores.get(&own).copied();
        if !stands_again(now, false, false) {
            erased::restore_score(self.cluster, &own, deadline);
            return Ok(Standing::Stands);
        }
        let promoted = self.primaries.promoted_nodes(deadline).map_err(Failure::of)?;
        if !stands_again(now, promoted.iter().any(|node| *node != own), false) || !is_ready() {
            return Ok(Standing::NotNow);
        }
        let durable = ledger::read(self.cluster, deadline).map_err(Failure::of)?;
        let why = match self.exclusion.settle_objection(&own, &durable, deadline)? {
            None => "no objection to this node is on record",
            Some(found) if self.exclusion.may_fetch(&own, &found, &durable, deadline)? => {
                "this node can fetch the missing WAL from another standby"
            }
            Some(found) => return Ok(Standing::Refused(objection_in_words(&found, &own, self.cluster))),
        };
        if let Some(found) = self.too_few_for_claim(&own, &durable, deadline)? {
            return Ok(Standing::Refused(objection_in_words(&found, &own, self.cluster)));
        }
        log::info!("standing for election again: there is no primary, and {why}");
        scores::write(self.cluster, &[(own, Some(Score::CANDIDATE))], deadline).map_err(Failure::of)?;
        self.notes.change(|notes| notes.stood_ms = Some(ms_since_boot()));
        Ok(Standing::Stands)
    }

    /// The objection that the next election would raise even if every running standby reported its position.
    fn too_few_for_claim(
        &self,
        own: &NodeName,
        durable: &Durable,
        deadline: Deadline,
    ) -> Result<Option<Objection>, Failure> {
        let recorded = durable.claim.for_system(|| sync::system(self.node, deadline).ok());
        if recorded == Recorded::Absent {
            return Ok(None);
        }
        let standbys = members::standbys(self.cluster, deadline).map_err(Failure::of)?;
        Ok(uncovered(&recorded, &standbys.into_iter().chain([own.clone()]).into_set()))
    }

    /// Counts consecutive monitors that found the standby not streaming, and returns whether its stream is lost.
    pub(crate) fn note_stream(&self, streams: bool) -> bool {
        let before = self.notes.load();
        let looks = stream::monitors_without(before.looks_without_stream, streams);
        let refused = before.refused.clone().filter(|_| !streams);
        let cloned_behind = before.cloned_behind && !streams;
        let relaunch = before.relaunch.clone().filter(|_| !streams);
        let upstream_trusted_until_ms = if streams { before.upstream_trusted_until_ms } else { 0 };
        self.notes.save(
            &Notes {
                looks_without_stream: looks,
                refused,
                cloned_behind,
                relaunch,
                upstream_trusted_until_ms,
                ..before.clone()
            },
            &before,
        );
        stream::is_lost(looks)
    }
}
