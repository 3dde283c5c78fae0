//! The election: every present node tells its position before a promotion.
//!
//! In `pre-promote` each node publishes its vote, then reads all votes. Whoever finds the set complete
//! decides for the candidate, and where the candidate is not the best corrects the scores, so that
//! Pacemaker plans anew before it promotes. That is at least the node that publishes last. `promote`
//! reads the votes once more and decides again.
//!
//! No node waits for another one here: under load Pacemaker runs the notifications of a transition one
//! after the other (tried, 2.1.5), and a wait for the next would never end.

use std::time::Duration;

use super::exclusion::Exclusion;
use super::unwatched::Unwatched;
use super::voter::Voter;
use crate::agent::context::Context;
use crate::agent::notes::{Notebook, Notes};
use crate::cluster::{Cluster, ballots, ledger, scores};
use crate::instance::Instance;
use crate::ocf::Request;
use crate::policy::election::ballots::{Ballots, ballot_of, others_among, vote_of};
use crate::policy::election::candidacy::Objection;
use crate::policy::election::correction::{Scores, are_corrected};
use crate::policy::election::durable::Durable;
use crate::policy::election::final_position::fork_binds;
use crate::policy::election::patience::{Noted, begin, is_over, voters};
use crate::policy::election::rules::{Poll, Verdict, binding, has_diverged, insists, judge};
use crate::policy::election::words::in_words;
use crate::policy::follow::FIRST_RELOADABLE_VERSION;
use crate::survey::ledger::Ledger;
use crate::survey::node::Node;
use crate::sys::{Deadline, ms_since_boot};
use crate::types::{Ballot, Failure, NodeName, Position, Score, Vote};

/// Holds the election before a promotion.
pub(crate) struct Election<'a> {
    request: &'a Request,
    node: &'a Node,
    instance: &'a Instance,
    cluster: &'a Cluster,
    notes: &'a Notebook,
    deadline: Deadline,
    exclusion: Exclusion<'a>,
    ledger: Ledger<'a>,
    unwatched: Unwatched<'a>,
    voter: Voter<'a>,
}

impl<'a> Election<'a> {
    pub(crate) fn new(context: &'a Context) -> Self {
        Self {
            request: &context.request,
            node: &context.node,
            instance: &context.node.instance,
            cluster: &context.node.cluster,
            notes: &context.notes,
            deadline: context.node.deadline,
            exclusion: Exclusion::new(context),
            ledger: Ledger::new(&context.node),
            unwatched: Unwatched::new(context),
            voter: Voter::new(context),
        }
    }

    /// Takes this node's part before a promotion.
    pub(crate) fn hold(&self) {
        let result = match self.request.notification.promote.as_slice() {
            [candidate] => self.vote_and_decide(candidate),
            others => Err(Failure::generic(format!("{} nodes are to be promoted; set promoted-max=1", others.len()))),
        };
        if let Err(failure) = result {
            log::warn!("election: {failure}");
        }
    }

    fn vote_and_decide(&self, candidate: &NodeName) -> Result<(), Failure> {
        let own = self.node.name()?;
        let among = self.request.notification.present_at_promotion();
        // An instance that this transition stops has no vote: it has left its position behind.
        if !among.contains(&own) {
            return Ok(());
        }
        self.unwatched.strike_off_if_unwatched();
        let picked = self.note_election(candidate, own == *candidate, &among);
        let scores = if picked > 1 { self.scores_before() } else { Scores::new() };
        let durable = self.voter.cast_vote(&own, &among)?;
        let ballots = ballots::all(self.cluster, self.deadline).map_err(Failure::of)?;
        let complete = among.iter().all(|node| matches!(ballot_of(node, &ballots), Some(Ballot::Vote(..))));
        if !complete {
            return Ok(());
        }
        let own_vote = vote_of(candidate, &ballots);
        let judge_by =
            |durable: &Durable, insists| self.judge(candidate, &own_vote, &among, (&ballots, durable), insists);
        // Nothing on record has more than the primary that hands over; `promote` asks all the same.
        if durable.is_none() {
            if let verdict @ Verdict::Promote { .. } = judge_by(&Durable::default(), false)? {
                log::info!("election of {candidate}: {}", self.in_words(&verdict, candidate));
                return Ok(());
            }
        }
        let durable = durable.unwrap_or_else(|| ledger::query(self.cluster, self.deadline).map_err(Failure::of))?;
        let judge = |insists| judge_by(&durable, insists);
        let mut verdict = judge(false)?;
        if let Verdict::Yield { to, theirs, ours } = &verdict {
            if insists(picked, *theirs, ours) && are_corrected(&scores, candidate, to) {
                verdict = judge(true)?;
            }
        }
        log::info!("election of {candidate}: {}", self.in_words(&verdict, candidate));
        self.correct_scores(candidate, &scores, &verdict)
    }

    /// The scores that Pacemaker picked the candidate by: whoever decides this election corrects them after this node has voted.
    fn scores_before(&self) -> Scores {
        scores::read(self.cluster, self.deadline).unwrap_or_else(|error| {
            log::warn!("election: cannot read the promotion scores: {error}");
            Scores::new()
        })
    }

    /// Notes when an election began that is not decided yet, who is to be promoted, and whether it is this
    /// node. Returns how often in a row the same node was picked, this time included, and not promoted.
    fn note_election(&self, candidate: &NodeName, is_own: bool, among: &[NodeName]) -> u32 {
        let before = self.notes.load();
        let (since, seen, now) = (before.undecided_since_ms, before.undecided_seen_ms, ms_since_boot());
        let began = Some(begin(Noted { since, seen }, now));
        let again = before.picked.as_deref() == Some(candidate.as_str());
        let times = if again { before.picked_times.saturating_add(1).max(2) } else { 1 };
        let notes = Notes {
            undecided_since_ms: began,
            undecided_seen_ms: Some(now),
            undecided_voters: voters(&before.undecided_voters, among, began == since, now),
            candidate: before.candidate || is_own,
            picked: Some(candidate.to_string()),
            picked_times: times,
            ..before.clone()
        };
        self.notes.save(&notes, &before);
        times
    }

    /// Decides over `candidate` by the votes of the other nodes and by what stopped instances left.
    pub(crate) fn judge(
        &self,
        candidate: &NodeName,
        own: &Vote,
        among: &[NodeName],
        (ballots, durable): (&Ballots, &Durable),
        insists: bool,
    ) -> Result<Verdict, Failure> {
        if let Some(verdict) = self.ledger.unheard_primary(ballots, durable) {
            return Ok(verdict);
        }
        let votes = others_among(candidate, among, ballots);
        let mut left = self.ledger.final_positions(ballots, durable);
        left.extend(durable.had_at_fork().filter(|_| fork_binds(&votes)));
        let left = binding(&left, candidate, &votes);
        let timed_out = self.track_timeout(&votes);
        let is_reloadable = self.instance.major_version().is_some_and(|major| major >= FIRST_RELOADABLE_VERSION);
        let record = durable.record.as_ref().map(|record| &record.history);
        let can_fetch = is_reloadable && !has_diverged(own, &votes, record);
        let poll = Poll { own, votes: &votes, left: &left, timed_out, insists, can_fetch };
        let reaches = votes.iter().map(|(_, vote)| vote).chain([own]).filter_map(Vote::reach);
        let on_record =
            self.ledger.on_record_for(durable, reaches.map(|reach| reach.position.timeline)).map_err(Failure::of)?;
        Ok(judge(candidate, &poll, &on_record))
    }

    /// The verdict for the log and for the exit reason.
    pub(crate) fn in_words(&self, verdict: &Verdict, candidate: &NodeName) -> String {
        let way_out = |node: &NodeName, left: Position| ledger::way_to_give_up(self.cluster, node, left);
        let against = |objection: &Objection| self.exclusion.objection_in_words(candidate, objection);
        in_words(verdict, candidate, &way_out, &against)
    }

    /// Whether the present, still undecided election has lasted for `election_timeout`, for those too who have not told.
    fn track_timeout(&self, votes: &[(NodeName, Vote)]) -> bool {
        let timeout = self.request.parameters.election_timeout().unwrap_or_else(|failure| {
            log::warn!("{failure}; using 60 seconds");
            Duration::from_secs(60)
        });
        let among: Vec<_> = votes.iter().map(|(node, _)| node.clone()).collect();
        let (now, mut over) = (ms_since_boot(), false);
        self.notes.change(|notes| {
            // Some may be named by another node's vote alone.
            notes.undecided_voters = voters(&notes.undecided_voters, &among, true, now);
            over = is_over(notes.undecided_since_ms.unwrap_or(now), &notes.undecided_voters, votes, now, timeout);
        });
        over
    }

    /// Makes Pacemaker plan anew when the candidate must not be promoted. When scores were corrected
    /// already and Pacemaker picks the same node again, a location constraint is stronger than they are:
    /// then only minus infinity keeps the node from being promoted. Its next monitor lifts that. Several
    /// nodes may do this at the same time; they all write the same.
    fn correct_scores(&self, candidate: &NodeName, before: &Scores, verdict: &Verdict) -> Result<(), Failure> {
        let changes = match verdict {
            Verdict::Promote { .. } | Verdict::CatchUp { .. } => return Ok(()),
            Verdict::Wait { .. }
            | Verdict::Replays { .. }
            | Verdict::DataElsewhere { .. }
            | Verdict::DataInFork { .. }
            | Verdict::Hidden { .. }
            | Verdict::AnotherPrimary { .. }
            | Verdict::Barred { .. } => {
                vec![(candidate.clone(), Score::NEVER)]
            }
            Verdict::Yield { to, .. } => {
                let demoted = if are_corrected(before, candidate, to) { Score::NEVER } else { Score::CANDIDATE };
                vec![(to.clone(), Score::ELECTED), (candidate.clone(), demoted)]
            }
        };
        let wanted: Vec<_> = changes.iter().map(|(node, score)| (node.clone(), Some(*score))).collect();
        scores::write(self.cluster, &wanted, self.deadline).map_err(Failure::of)?;
        if !scores::let_pacemaker_notice(self.cluster, &changes, self.deadline) {
            log::warn!(
                "election: the corrected scores are not in the configuration yet; promote will refuse if need be"
            );
        }
        Ok(())
    }

    /// Has another node promoted, because this one does not get there. Pacemaker plans anew after the promotion's failure.
    pub(crate) fn yield_to(&self, other: &NodeName) -> Result<(), Failure> {
        let scores = [(other.clone(), Score::ELECTED), (self.node.name()?, Score::CANDIDATE)];
        let wanted = scores.clone().map(|(node, score)| (node, Some(score)));
        scores::write(self.cluster, &wanted, self.deadline).map_err(Failure::of)?;
        scores::let_pacemaker_notice(self.cluster, &scores, self.deadline);
        Ok(())
    }
}
