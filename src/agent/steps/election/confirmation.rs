//! The final check: `promote` reads the votes again, and fetches WAL from a node that is ahead.

use std::time::Duration;

use super::catch_up::CatchUp;
use super::exclusion::Exclusion;
use super::lineage::Lineage;
use super::poll::Election;
use super::reservation::{Reservation, Reserved};
use super::voter::Voter;
use crate::agent::context::Context;
use crate::agent::notes::Notebook;
use crate::agent::steps::sync::candidate::Candidate;
use crate::agent::steps::sync::gate::Gate;
use crate::cluster::{Cluster, ballots, members, reserved};
use crate::instance::files::promise;
use crate::instance::wal::gap;
use crate::instance::{Instance, Session};
use crate::policy::election::ballots::{ballot_of, electors, others_among, vote_of};
use crate::policy::election::count::Round;
use crate::policy::election::grounds::Grounds;
use crate::policy::election::patience::{DELIVERY, Wait, wait_for};
use crate::policy::election::refetch::refuse_stale_votes;
use crate::policy::election::rules::{Verdict, electorate};
use crate::policy::election::words::unsent_in_words;
use crate::policy::election::words::verdict_in_words;
use crate::policy::lifecycle::promote::stand_ins;
use crate::policy::sync::known::Known;
use crate::policy::sync::target::trusted;
use crate::survey::ledger::Ledger;
use crate::survey::node::{Node, ONE_LOOK};
use crate::sys::{Deadline, Pace, concurrently};
use crate::types::{Ballot, Failure, NodeName, Position, Reach, Recorded, Timeline, Vote};

/// How long a node may still be listed as present after its attributes have disappeared.
const NOTICED: Duration = Duration::from_secs(3);

/// An election that this node has won.
#[derive(Debug)]
pub(crate) struct Elected {
    /// This node's current timeline.
    timeline: Timeline,
    /// The nodes that voted.
    voters: Vec<NodeName>,
    /// Other nodes that could be promoted instead.
    stand_ins: Vec<NodeName>,
    /// The highest timeline on record.
    on_record: Option<Timeline>,
    /// Its setting for synchronous commits takes effect only with a restart.
    needs_restart: bool,
}

/// A wait for votes.
struct Awaited {
    /// How many were missing when it began.
    count: usize,
    pace: Pace,
    until: Deadline,
}

/// The time kept for the promotion itself when waiting for free space or for WAL.
pub(crate) const PROMOTION: Duration = Duration::from_secs(5);

/// Confirms the election in `promote`.
pub(crate) struct Confirmation<'a> {
    node: &'a Node,
    instance: &'a Instance,
    cluster: &'a Cluster,
    notes: &'a Notebook,
    deadline: Deadline,
    catch_up: CatchUp<'a>,
    election: Election<'a>,
    exclusion: Exclusion<'a>,
    gate: Gate<'a>,
    ledger: Ledger<'a>,
    lineage: Lineage<'a>,
    reservation: Reservation<'a>,
    sync: Candidate<'a>,
    voter: Voter<'a>,
}

impl<'a> Confirmation<'a> {
    pub(crate) fn new(context: &'a Context) -> Self {
        Self {
            node: &context.node,
            instance: &context.node.instance,
            cluster: &context.node.cluster,
            notes: &context.notes,
            deadline: context.node.deadline,
            catch_up: CatchUp::new(context),
            election: Election::new(context),
            exclusion: Exclusion::new(context),
            gate: Gate::new(context),
            ledger: Ledger::new(&context.node),
            lineage: Lineage::new(context),
            reservation: Reservation::new(context),
            sync: Candidate::new(context),
            voter: Voter::new(context),
        }
    }

    /// Evaluates the votes again with this node's current position, discards them, and reserves the number of the new
    /// timeline. The cluster's tools run concurrently to keep the outage short. Returns the nodes that could be
    /// promoted instead should this one get stuck, and the reservation; `None` if the server must first be restarted for
    /// its commits to wait for standbys. A result from `before` in the same action still
    /// holds: the server was only restarted and has the same WAL.
    ///
    /// # Errors
    /// When no election was held, or it does not allow the promotion.
    pub(crate) fn confirm<'b>(
        &self,
        session: Option<&Session>,
        before: &'b mut Option<Elected>,
    ) -> Result<Option<(&'b [NodeName], Reserved)>, Failure> {
        let (reserved, elected) = concurrently(
            || reserved::highest(self.cluster, self.deadline),
            || before.take().map_or_else(|| self.catch_up_until_elected(session), Ok),
        );
        let Elected { timeline: own, voters, stand_ins, on_record, needs_restart } = before.insert(elected?);
        if std::mem::take(needs_restart) {
            return Ok(None);
        }
        // This node's file survives the loss of all nodes, and of a new primary that was not on record yet.
        let used = reserved.map_err(Failure::of)?.max(*on_record).max(promise::promised_timeline(self.instance));
        let (discarded, reserved) = concurrently(
            || ballots::discard(self.cluster, voters, self.deadline).map_err(Failure::of),
            || self.reservation.reserve_timeline(*own, used, voters),
        );
        discarded.and(reserved).map(|reserved| Some((stand_ins.as_slice(), reserved)))
    }

    /// The result of the election, if it allows the promotion. WAL is first fetched from a node that is ahead:
    /// Pacemaker promotes this node whatever the scores say, and refusing costs a failure and a restart.
    fn catch_up_until_elected(&self, session: Option<&Session>) -> Result<Elected, Failure> {
        let own = self.node.name()?;
        // WAL held only by nodes that were lost after voting is out of reach.
        let mut lost: Vec<NodeName> = Vec::new();
        let mut has_fetched = false;
        let mut hidden = None;
        let (mut waiting, mut replaying) = (None, None);
        loop {
            let (ballots, durable) = self.ledger.while_reading_durable(|| self.ledger.ballots());
            let ballots = ballots?;
            let Some(Ballot::Vote(voted_among, _)) = ballot_of(&own, &ballots) else {
                let notify =
                    "set the meta attribute notify=true on the clone; if it is set, the next attempt will hold one";
                return Err(Failure::generic(format!("no election was held before this promotion: {notify}")));
            };
            let mut among = electorate(ballots.iter().filter_map(electors));
            among.retain(|node| !lost.contains(node));
            let durable = durable?;
            let vote = self.lineage.limit_to_cluster_history(self.voter.unblock_and_await_position(session)?, &durable);
            let durable = self.exclusion.disqualify_if_in_minority((&own, &vote), &among, durable)?;
            // However this action ends, the next node to be promoted must have the WAL that was fetched.
            if std::mem::take(&mut has_fetched) {
                self.voter.publish(&Ballot::Vote(voted_among.clone(), vote.clone()))?;
            }
            refuse_stale_votes(&own, &among, hidden.take(), &lost)?;
            let round = Round {
                candidate: &own,
                vote: &vote,
                among: &among,
                ballots: &ballots,
                durable: &durable,
                insists: true,
            };
            let verdict = self.election.judge_and_note_voters(round)?;
            let words = verdict_in_words(&verdict, &own, self.cluster);
            match (&verdict, &vote) {
                (Verdict::Promote(grounds), Vote::At(Reach { position, to_replay, .. })) => {
                    self.read_unreplayed(*position, *to_replay)?;
                    log::info!("election of {own}: {words}");
                    let needs_restart = !self.secure_commits(round, grounds, session)?;
                    return Ok(Elected { needs_restart, ..self.note_victory(round, *position) });
                }
                (Verdict::CatchUp { from, theirs, .. }, _) => {
                    log::info!("election of {own}: {words}");
                    let source = vote_of(from, &ballots);
                    if !self.fetch((from, &source), *theirs, session, &words)? {
                        lost = self.lost_with(from, &words)?;
                    }
                    has_fetched = true;
                    hidden = matches!(source, Vote::Unknown { .. }).then(|| from.clone());
                }
                (Verdict::Replays { other: None, .. }, _) if self.wait_if_time_remains(&mut replaying, &words) => {}
                (Verdict::Wait { others }, _) if self.wait_for_votes(&mut waiting, others, &words) => {}
                _ => return Err(Failure::generic(words)),
            }
        }
    }

    /// Passes the gate, and puts the setting into effect that keeps the record of synchronous commits; false if that
    /// needs a restart. It precedes the reservation, so that a refusal uses up no timeline.
    fn secure_commits(&self, round: Round<'_>, grounds: &Grounds, session: Option<&Session>) -> Result<bool, Failure> {
        self.gate.await_copies(round, grounds, session, self.before_promotion())?;
        let was_last = round.durable.record.as_ref().is_some_and(|record| record.primary == *round.candidate);
        self.notes.change(|notes| notes.sync.begin_anew(grounds.ours, grounds.claim.as_ref(), was_last));
        let recorded = if grounds.claim.is_some() { round.durable.claim.clone() } else { Recorded::Absent };
        let known = Known { recorded, ..Known::of(round.durable) };
        let trusted = trusted(grounds.ours, &others_among(round.candidate, round.among, round.ballots));
        self.sync.prepare((&known, &trusted), session, self.before_promotion().at_least(ONE_LOOK))
    }

    /// The deadline of a wait that must leave time for the promotion.
    pub(crate) fn before_promotion(&self) -> Deadline {
        self.deadline.at_most(self.deadline.remaining().saturating_sub(PROMOTION))
    }

    /// Checks that the WAL still to be replayed is readable. What cannot be read in a quarter of the remaining time
    /// could not be replayed in the rest.
    fn read_unreplayed(&self, until: Position, to_replay: u64) -> Result<(), Failure> {
        let why =
            gap::why_short_of(self.instance, until, to_replay, self.deadline.at_most(self.deadline.remaining() / 4));
        why.map_or(Ok(()), |why| Err(Failure::generic(format!("a promotion would not reach {until}: {why}"))))
    }

    /// Waits briefly for nodes that have not voted. Returns false once they are waited for no longer.
    fn wait_for_votes(&self, awaited: &mut Option<Awaited>, others: &[(NodeName, Vote)], words: &str) -> bool {
        // A vote that arrives may leave only nodes that are waited for longer.
        awaited.take_if(|it| it.count > others.len());
        let awaited = awaited.get_or_insert_with(|| self.begin_waiting(others, words));
        awaited.pace.step(awaited.until)
    }

    fn begin_waiting(&self, others: &[(NodeName, Vote)], words: &str) -> Awaited {
        let unmanaged = members::unmanaged(self.cluster, self.deadline).unwrap_or_default();
        let wait = wait_for(others, self.notes.load().picked_times, &unmanaged);
        let (until, step) = match wait {
            Wait::No => (self.deadline.at_most(Duration::ZERO), Duration::ZERO),
            Wait::ForDelivery => (self.before_promotion().at_most(DELIVERY), DELIVERY / 20),
            Wait::ForTimeout => (self.before_promotion(), Duration::from_secs(1)),
        };
        if wait != Wait::No {
            let unmanaged = others.iter().map(|(node, _)| node).filter(|node| unmanaged.contains(node));
            let unmanaged: Vec<_> = unmanaged.map(NodeName::as_str).collect();
            let why = if unmanaged.is_empty() { "" } else { "; unmanaged, or in maintenance: " };
            log::warn!("{words}{why}{}", unmanaged.join(", "));
        }
        Awaited { count: others.len(), pace: Pace::up_to(step), until }
    }

    /// Waits briefly. Returns false once only the time for the promotion is left.
    fn wait_if_time_remains(&self, waiting: &mut Option<Pace>, words: &str) -> bool {
        if waiting.is_none() {
            log::info!("{words}");
        }
        let patience = self.before_promotion();
        waiting.get_or_insert_with(|| Pace::up_to(Duration::from_secs(1))).step(patience)
    }

    /// Fetches WAL from another node; false if that node has left meanwhile. `verdict` prefixes an error message.
    fn fetch(
        &self,
        (from, vote): (&NodeName, &Vote),
        theirs: Position,
        session: Option<&Session>,
        verdict: &str,
    ) -> Result<bool, Failure> {
        let deadline = self.before_promotion();
        let fetched = self.catch_up.fetch(from, theirs, session, deadline);
        fetched.map_err(|why| Failure::generic(format!("{verdict}: {}{why}", unsent_in_words(from, vote))))
    }

    /// Notes which nodes are expected to follow this one.
    fn note_victory(&self, round: Round<'_>, position: Position) -> Elected {
        let Round { candidate: own, among, ballots, durable, .. } = round;
        let voted = ballots.iter().filter(|(_, ballot)| !matches!(ballot, Ballot::Final(..)));
        let voters: Vec<_> = voted.map(|(node, _)| node.clone()).collect();
        let last = durable.record.as_ref().map(|record| &record.primary);
        let followers = voters.iter().chain(last).filter(|node| *node != own).map(ToString::to_string);
        self.notes.change(|notes| notes.followers = followers.collect());
        let stand_ins = stand_ins(position, &others_among(own, among, ballots));
        Elected {
            timeline: position.timeline,
            voters,
            stand_ins,
            on_record: durable.highest_timeline(),
            needs_restart: false,
        }
    }

    /// Waits until the cluster lists `node` as lost, and returns all lost nodes. A node's attributes may disappear a
    /// moment earlier.
    fn lost_with(&self, node: &NodeName, verdict: &str) -> Result<Vec<NodeName>, Failure> {
        let deadline = self.deadline.at_most(NOTICED);
        let mut pace = Pace::up_to(Duration::from_millis(100));
        loop {
            let lost = members::lost(self.deadline).map_err(Failure::of)?;
            if lost.contains(node) {
                return Ok(lost);
            }
            if !pace.step(deadline) {
                let why = format!("{node} is still in the cluster but no longer reports its position");
                return Err(Failure::generic(format!("{verdict}: {why}; the next attempt asks it again")));
            }
        }
    }

    /// The nodes that could be promoted instead of this one, by the current votes; none if this node's position is
    /// unknown.
    pub(crate) fn stand_ins_by_votes(&self) -> Vec<NodeName> {
        let (Ok(own), Ok(ballots)) = (self.node.name(), self.ledger.ballots()) else {
            return Vec::new();
        };
        match ballot_of(&own, &ballots) {
            Some(Ballot::Vote(among, Vote::At(ours))) => stand_ins(ours.position, &others_among(&own, among, &ballots)),
            _ => Vec::new(),
        }
    }
}
