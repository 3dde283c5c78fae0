//! The election: every present node tells its position before a promotion.
//!
//! In `pre-promote` each node publishes its vote, then reads all votes. Whoever finds the set complete
//! decides for the candidate, and where the candidate is not the best corrects the scores, so that
//! Pacemaker plans anew before it promotes. That is at least the node that publishes last. `promote`
//! reads the votes once more and decides again.
//!
//! No node waits for another one here: under load Pacemaker runs the notifications of a transition one
//! after the other (tried, 2.1.5), and a wait for the next would never end.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use super::notes::Notes;
use super::promote::PROMOTION;
use super::record::Reserved;
use super::{Agent, failed};
use crate::cluster::{ClusterError, ballots, ledger, members, record, scores};
use crate::instance::Session;
use crate::instance::files::{control, promise, volume};
use crate::instance::process::progress;
use crate::instance::rejoin::supervisor::{self, Rejoining};
use crate::instance::server::{conflict, observe, position, replication};
use crate::instance::wal::{gap, reach};
use crate::policy::election::candidacy::Objection;
use crate::policy::election::durable::Durable;
use crate::policy::election::final_position::{end_after, fork_binds};
use crate::policy::election::patience::{Noted, begin, is_over, is_waited_for, voters};
use crate::policy::election::rules::{
    Poll, REPLAY_TOLERANCE, Verdict, binding, electorate, has_diverged, insists, judge, missing_bytes,
};
use crate::policy::election::vote::{Source, source};
use crate::policy::follow::FIRST_RELOADABLE_VERSION;
use crate::policy::lifecycle::progress::{LONG_START, takes_long};
use crate::policy::lifecycle::promote::{is_done, stand_ins};
use crate::sys::{Pace, ms_since_boot};
use crate::types::{Ballot, Failure, NodeName, Position, Reach, Role, Score, State, Timeline, Vote};

/// How long a node waits for its own instance to know its position. Another node's recovery may have to
/// wait for the end of this notification; the election's own timeout is kept over all attempts.
const ONE_ATTEMPT: Duration = Duration::from_secs(15);

/// How long it is looked at how fast a server replays.
const REPLAY: Duration = Duration::from_secs(2);

/// How long a voter's volumes may take to answer. A snapshot freezes them for less, as a rule.
const FROZEN: Duration = Duration::from_secs(2);

/// How long after its attributes a node may still be held for present.
const NOTICED: Duration = Duration::from_secs(3);

type Ballots = Vec<(NodeName, Ballot)>;

type Scores = BTreeMap<NodeName, Score>;

/// An election that this node has won.
#[derive(Debug)]
pub(super) struct Elected {
    /// The timeline that it is on.
    timeline: Timeline,
    /// Whose votes there are.
    voters: Vec<NodeName>,
    /// Who may be promoted as well.
    stand_ins: Vec<NodeName>,
    /// The highest number of a timeline that is on record.
    on_record: Option<Timeline>,
}

impl Agent {
    /// Takes this node's part before a promotion.
    pub(super) fn hold_election(&self) {
        let result = match self.request.notification.promote.as_slice() {
            [candidate] => self.vote_and_decide(candidate),
            others => Err(Failure::generic(format!("{} nodes are to be promoted; set promoted-max=1", others.len()))),
        };
        if let Err(failure) = result {
            log::warn!("election: {failure}");
        }
    }

    fn vote_and_decide(&self, candidate: &NodeName) -> Result<(), Failure> {
        let own = self.own_name()?;
        let among = self.request.notification.present_at_promotion();
        // An instance that this transition stops has no vote: it has left its position behind.
        if !among.contains(&own) {
            return Ok(());
        }
        self.judge_unwatched();
        let picked = self.note_election(candidate, own == *candidate, &among);
        let scores = if picked > 1 { self.scores_before() } else { Scores::new() };
        let durable = self.cast_vote(&own, &among)?;
        let ballots = ballots::all(&self.cluster, self.deadline).map_err(failed)?;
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
        let durable = durable.unwrap_or_else(|| ledger::query(&self.cluster, self.deadline).map_err(failed))?;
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

    /// Publishes this node's vote. Returns what is on record, unless that has no bearing on it: each question costs a switchover
    /// some percent of its outage.
    fn cast_vote(&self, own: &NodeName, among: &[NodeName]) -> Result<Option<Result<Durable, Failure>>, Failure> {
        let publish =
            |vote| ballots::publish(&self.cluster, &Ballot::Vote(among.to_vec(), vote), self.deadline).map_err(failed);
        let is_handed_over = self.request.notification.demote.iter().any(|primary| among.contains(primary));
        let (vote, durable) = match is_handed_over.then(|| self.timeline_in_line()).flatten() {
            None => self.while_reading_durable(|| self.await_own_vote()),
            Some(timeline) => match self.await_own_vote() {
                Vote::At(reach) if reach.position.timeline == timeline => {
                    return publish(Vote::At(reach)).map(|()| None);
                }
                vote => self.while_reading_durable(|| vote),
            },
        };
        let durable = durable.and_then(|durable| self.doubt_minority((own, &vote), among, durable));
        let vote = durable.as_ref().map_or(vote.clone(), |durable| self.in_line(vote, durable));
        publish(self.with_what_was_told(vote, own, durable.as_ref().ok())?)?;
        Ok(Some(durable))
    }

    /// A vote takes the place of this node's last word. That it cannot tell now takes back nothing of that.
    fn with_what_was_told(&self, vote: Vote, own: &NodeName, durable: Option<&Durable>) -> Result<Vote, Failure> {
        let Vote::Unknown { why, at_least } = vote else { return Ok(vote) };
        let ballots = ballots::all(&self.cluster, self.deadline).map_err(failed)?;
        let told = match ballot_of(own, &ballots) {
            Some(Ballot::Vote(_, before)) => before.at_least(),
            Some(Ballot::Final(at, system)) => {
                let counts =
                    |durable: &Durable| durable.record.is_none() || durable.counts(&(own.clone(), *at, *system), None);
                durable.is_none_or(counts).then(|| end_after(*at))
            }
            None => None,
        };
        Ok(Vote::Unknown { why, at_least: at_least.max(told) })
    }

    /// The scores that Pacemaker picked the candidate by: whoever decides this election corrects them after this node has voted.
    fn scores_before(&self) -> Scores {
        scores::read(&self.cluster, self.deadline).unwrap_or_else(|error| {
            log::warn!("election: cannot read the promotion scores: {error}");
            Scores::new()
        })
    }

    /// Notes when an election began that is not decided yet, who is to be promoted, and whether it is this
    /// node. Returns how often in a row the same node was picked, this time included, and not promoted.
    fn note_election(&self, candidate: &NodeName, is_own: bool, among: &[NodeName]) -> u32 {
        let path = self.notes_path();
        let before = Notes::load(&path);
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
        notes.save(&path, &before);
        times
    }

    /// Does something else while what is on record is read.
    fn while_reading_durable<T>(&self, work: impl FnOnce() -> T) -> (T, Result<Durable, Failure>) {
        let (done, durable) = std::thread::scope(|scope| {
            let durable = scope.spawn(|| ledger::query(&self.cluster, self.deadline));
            (work(), durable.join())
        });
        (done, durable.unwrap_or(Err(ClusterError::Output("cibadmin"))).map_err(failed))
    }

    /// Decides over `candidate` by the votes of the other nodes and by what stopped instances left.
    fn judge(
        &self,
        candidate: &NodeName,
        own: &Vote,
        among: &[NodeName],
        (ballots, durable): (&Ballots, &Durable),
        insists: bool,
    ) -> Result<Verdict, Failure> {
        if let Some(verdict) = self.unheard_primary(ballots, durable) {
            return Ok(verdict);
        }
        let votes = others_among(candidate, among, ballots);
        let mut left = self.left(ballots, durable);
        left.extend(durable.had_at_fork().filter(|_| fork_binds(&votes)));
        let left = binding(&left, candidate, &votes);
        let timed_out = self.election_timed_out(&votes);
        let is_reloadable = self.instance.major_version().is_some_and(|major| major >= FIRST_RELOADABLE_VERSION);
        let record = durable.record.as_ref().map(|record| &record.history);
        let can_fetch = is_reloadable && !has_diverged(own, &votes, record);
        let poll = Poll { own, votes: &votes, left: &left, timed_out, insists, can_fetch };
        let reaches = votes.iter().map(|(_, vote)| vote).chain([own]).filter_map(Vote::reach);
        let on_record = self.on_record_for(durable, reaches.map(|reach| reach.position.timeline)).map_err(failed)?;
        Ok(judge(candidate, &poll, &on_record))
    }

    /// The refusal where the last primary has told nothing, and may be one still. Pacemaker forgets that at a refresh, and plans a promotion
    /// beside the probe where it is to start nothing on that node. What a node has published goes when it is lost.
    fn unheard_primary(&self, ballots: &Ballots, durable: &Durable) -> Option<Verdict> {
        let last = durable.record.as_ref().map(|record| &record.primary);
        let node = last.filter(|last| ballot_of(last, ballots).is_none() && !durable.tells_of(last))?.clone();
        if durable.in_maintenance.contains(&node) {
            return Some(Verdict::Barred { objection: Objection::InMaintenance { primary: node } });
        }
        let says_so =
            || record::primaries(&self.cluster, self.deadline).is_ok_and(|all| all.iter().any(|it| it.primary == node));
        (progress::streams_by_title(&self.instance) == Some(true) && says_so())
            .then_some(Verdict::AnotherPrimary { node })
    }

    /// What stopped nodes have, which nobody has given up.
    fn left(&self, ballots: &Ballots, durable: &Durable) -> Vec<(NodeName, Position)> {
        let private = ballots.iter().filter_map(|(node, ballot)| match ballot {
            Ballot::Final(position, system) => Some((node.clone(), *position, *system)),
            Ballot::Vote(..) => None,
        });
        let left: Vec<_> = private.chain(durable.left.iter().cloned()).collect();
        let system = || Some(control::control_data(&self.instance, self.deadline).ok()?.system);
        let own = if left.is_empty() { None } else { system() };
        left.into_iter().filter(|left| durable.counts(left, own)).map(|(node, at, _)| (node, at)).collect()
    }

    /// The verdict for the log and for the exit reason.
    fn in_words(&self, verdict: &Verdict, candidate: &NodeName) -> String {
        let way_out = |node: &NodeName, left: Position| ledger::way_to_give_up(&self.cluster, node, left);
        let against = |objection: &Objection| self.objection_in_words(candidate, objection);
        in_words(verdict, candidate, &way_out, &against)
    }

    /// Whether the present, still undecided election has lasted for `election_timeout`, for those too who have not told.
    fn election_timed_out(&self, votes: &[(NodeName, Vote)]) -> bool {
        let timeout = self.request.parameters.election_timeout().unwrap_or_else(|failure| {
            log::warn!("{failure}; using 60 seconds");
            Duration::from_secs(60)
        });
        let among: Vec<_> = votes.iter().map(|(node, _)| node.clone()).collect();
        let (now, mut over) = (ms_since_boot(), false);
        self.change_notes(|notes| {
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
        scores::write(&self.cluster, &wanted, self.deadline).map_err(failed)?;
        if !self.let_pacemaker_notice(&changes) {
            log::warn!(
                "election: the corrected scores are not in the configuration yet; promote will refuse if need be"
            );
        }
        Ok(())
    }

    /// What is planned begins when this notification ends, unless Pacemaker has noticed the new scores by then.
    /// That its controller has read them cannot be asked, hence the moment at the end. False when they are not even in the
    /// configuration.
    pub(super) fn let_pacemaker_notice(&self, scores: &[(NodeName, Score)]) -> bool {
        let are_there = scores::await_scores(&self.cluster, scores, self.deadline.at_most(Duration::from_secs(2)));
        if are_there {
            std::thread::sleep(Duration::from_millis(100));
        }
        are_there
    }

    /// This node's vote, waiting a while for an instance that will know its position by itself.
    fn await_own_vote(&self) -> Vote {
        // The other half is for telling it.
        let deadline = self.deadline.at_most(ONE_ATTEMPT.min(self.deadline.remaining() / 2));
        // Nobody is promoted now, whom a worker could work with.
        self.end_untouched_work();
        let mut pace = Pace::up_to(Duration::from_millis(100));
        let mut session = None;
        loop {
            let (vote, may_change) = self.own_vote(&mut session);
            if !may_change || !pace.step(deadline) {
                let look_again = || self.own_vote(&mut None).0;
                let vote = if session.is_none() { self.with_slow_start(vote) } else { vote };
                return self.with_room(self.with_replay(vote, session.as_ref(), look_again));
            }
        }
    }

    /// A node that has little to replay, and whose recovery has been at work for long all the same, says so.
    fn with_slow_start(&self, vote: Vote) -> Vote {
        let Some(reach) = vote.reach().filter(|reach| reach.to_replay <= REPLAY_TOLERANCE).cloned() else {
            return vote;
        };
        if self.is_candidate() {
            self.await_short_start();
        }
        let is_long =
            progress::starts_for(&self.instance).is_some_and(|time| time >= LONG_START) && !self.is_done_but_shut();
        let replaying = is_long && progress::is_replaying(&self.instance, None, self.deadline.at_most(REPLAY));
        Vote::At(Reach { replaying, ..reach })
    }

    /// Until it is over, or long, or gets nowhere. The promotion would wait for it as well.
    fn await_short_start(&self) {
        let is_short = || progress::starts_for(&self.instance).is_some_and(|time| time < LONG_START);
        if !is_short() {
            return;
        }
        let patience = self.deadline.at_most(self.deadline.remaining() / 2);
        let (mut pace, mut watch) = (Pace::up_to(Duration::from_millis(25)), progress::watch_startup(&self.instance));
        while pace.step(patience) && is_short() && watch.idle_for() < REPLAY {}
    }

    pub(super) fn is_candidate(&self) -> bool {
        self.own_name().is_ok_and(|own| self.request.notification.promote.contains(&own))
    }

    /// A node that has no room for the promotion says so, and one that can write nothing.
    fn with_room(&self, vote: Vote) -> Vote {
        match vote {
            Vote::At(reach) if reach.unfit.is_none() => {
                let unfit = volume::lack_of_room_to_promote(&self.instance, self.deadline.at_most(ONE_ATTEMPT));
                let unfit = unfit.or_else(|| volume::stuck_volume(&self.instance, self.deadline.at_most(FROZEN)));
                Vote::At(Reach { unfit, ..reach })
            }
            vote => vote,
        }
    }

    /// A node that has much to replay, and will be at it for long, says so.
    fn with_replay(&self, vote: Vote, session: Option<&Session>, look_again: impl FnOnce() -> Vote) -> Vote {
        let Some(before) = vote.reach().map(|reach| reach.to_replay).filter(|bytes| *bytes > REPLAY_TOLERANCE) else {
            return vote;
        };
        // A promotion would end them as well, and find out only then how much there is to replay.
        if self.is_candidate()
            && conflict::end_clients_in_the_way(&self.instance, session, self.deadline.at_most(REPLAY))
                .is_ok_and(|ended| ended > 0)
        {
            log::warn!("the connections of clients whose queries hold up the replay of this candidate are ended");
        }
        let (begin, deadline) = (Instant::now(), self.deadline.at_most(REPLAY));
        if !progress::is_replaying(&self.instance, session, deadline) {
            return vote;
        }
        // It goes on with that meanwhile, so that a promotion comes no later.
        std::thread::sleep(deadline.remaining());
        match look_again() {
            Vote::At(reach) => {
                let replayed = before.saturating_sub(reach.to_replay);
                let replaying = takes_long(reach.to_replay, replayed, begin.elapsed());
                Vote::At(Reach { replaying, ..reach })
            }
            _ => vote,
        }
    }

    /// Whether this server, which lets nobody in, is done with its WAL all the same.
    pub(super) fn is_done_but_shut(&self) -> bool {
        let control = control::control_data(&self.instance, self.deadline);
        let follows =
            reach::recovers_as_standby(&self.instance) && control.is_ok_and(|control| control.is_in_archive_recovery());
        follows && is_done(&reach::reach_by_files(&self.instance, self.deadline.at_most(ONE_ATTEMPT)))
    }

    /// This node's position now, and whether another look may tell more. The connection is kept.
    fn own_vote(&self, session: &mut Option<Session>) -> (Vote, bool) {
        let look = self.deadline.at_most(Duration::from_secs(2));
        if session.is_none() {
            if !self.instance.is_running() && self.holds_nothing() {
                return (Vote::Void, false);
            }
            if matches!(supervisor::rejoining(&self.instance), Ok(Rejoining::UnderWay(_))) {
                let at_least = reach::reach_by_files(&self.instance, self.deadline.at_most(ONE_ATTEMPT)).at_least();
                let why = "it is about to be rewound or cloned, and whoever is at work on that does not end".to_owned();
                return (Vote::Unknown { why, at_least }, true);
            }
            let found = observe::observe(&self.instance, look);
            let Some(open) = found.session else { return self.vote_without_connection(&found.state) };
            *session = Some(open);
        }
        // A disk may be slow.
        let disk = self.deadline.at_most(ONE_ATTEMPT);
        match session.as_ref().map(|session| position::position(&self.instance, session, disk)) {
            Some(Ok(vote)) => {
                let may_change = vote.may_change();
                (vote, may_change)
            }
            Some(Err(error)) => {
                *session = None;
                self.vote_without_connection(&State::Silent { was: Role::Standby, why: error.to_string() })
            }
            None => (Vote::Silent, true),
        }
    }

    /// The vote of an instance that gives no connection: its files tell how far its WAL reaches.
    fn vote_without_connection(&self, state: &State) -> (Vote, bool) {
        let disk = self.deadline.at_most(ONE_ATTEMPT);
        let unknown = |why: &str, at_least| Vote::Unknown { why: why.to_owned(), at_least };
        let found = match source(state, reach::recovers_as_standby(&self.instance)) {
            Source::Primary => return (Vote::Primary, false),
            Source::Nothing(why) => unknown(why, None),
            Source::Replication => replication::position_by_replication(&self.instance, disk),
            Source::Files => reach::reach_by_files(&self.instance, disk),
            Source::AtLeastFiles(why) => unknown(why, reach::reach_by_files(&self.instance, disk).at_least()),
        };
        let may_change = matches!(found, Vote::Unknown { .. }) && !matches!(state, State::Stopped | State::Absent(_));
        (found, may_change)
    }

    /// Whether what this node's instance holds does not count: it is being made, or is to be made, from a primary. What
    /// somebody has put into the directory meanwhile counts.
    pub(super) fn holds_nothing(&self) -> bool {
        match supervisor::rejoining(&self.instance) {
            Ok(Rejoining::No) => false,
            Ok(Rejoining::Waiting(_)) => self.instance.missing().is_some(),
            // It is to be rewound or cloned, and is still what it was.
            Ok(Rejoining::UnderWay(marker) | Rejoining::Interrupted(marker)) => !marker.is_untouched(),
            // A server that has begun to recover may have streamed since, and acknowledged commits.
            Ok(Rejoining::Done(_)) => !reach::has_begun_to_recover(&self.instance),
            Err(_) => true,
        }
    }

    /// The last guard: reads the votes once more, with this node's position of now, discards them, and reserves the
    /// number of the new timeline. What the cluster's tools do at the same time costs an outage no time. Returns who may be
    /// promoted as well, should this node not get there, and that number. What the votes came to `before` in this action still
    /// holds: the server was only started anew, and has the same WAL.
    ///
    /// # Errors
    /// When no election was held, or it does not allow the promotion.
    pub(super) fn confirm_election<'a>(
        &self,
        session: Option<&Session>,
        before: &'a mut Option<Elected>,
    ) -> Result<(&'a [NodeName], Reserved), Failure> {
        let (elected, reserved) = std::thread::scope(|scope| {
            let reserved = scope.spawn(|| record::reserved(&self.cluster, self.deadline));
            (before.take().map_or_else(|| self.elected(session), Ok), reserved.join())
        });
        let Elected { timeline: own, voters, stand_ins, on_record } = before.insert(elected?);
        // The last outlives the nodes, and a new primary that was lost before it was on record.
        let used = reserved
            .unwrap_or(Ok(None))
            .map_err(failed)?
            .max(*on_record)
            .max(promise::promised_timeline(&self.instance));
        let (discarded, reserved) = std::thread::scope(|scope| {
            let discarding =
                scope.spawn(|| ballots::discard_votes(&self.cluster, voters, self.deadline).map_err(failed));
            let reserved = self.reserve_timeline(*own, used, voters);
            (discarding.join().unwrap_or(Ok(())), reserved)
        });
        discarded.and(reserved).map(|reserved| (stand_ins.as_slice(), reserved))
    }

    /// What the votes come to, if they allow the promotion. What another node has more is fetched first: Pacemaker promotes
    /// this one whatever the scores say, and to refuse costs a failure and a restart.
    fn elected(&self, session: Option<&Session>) -> Result<Elected, Failure> {
        let own = self.own_name()?;
        // What nodes alone had that were lost since they voted is not within reach.
        let mut lost: Vec<NodeName> = Vec::new();
        let mut has_fetched = false;
        let mut hidden = None;
        let (mut waiting, mut replaying) = (None, None);
        loop {
            let (ballots, durable) = self.while_reading_durable(|| ballots::all(&self.cluster, self.deadline));
            let ballots = ballots.map_err(failed)?;
            let Some(Ballot::Vote(voted_among, _)) = ballot_of(&own, &ballots) else {
                let notify =
                    "set the meta attribute notify=true on the clone; if it is set, the next attempt will hold one";
                return Err(Failure::generic(format!("no election was held before this promotion: {notify}")));
            };
            let mut among = electorate(ballots.iter().filter_map(electors));
            among.retain(|node| !lost.contains(node));
            let durable = durable?;
            let vote = self.in_line(self.await_own_position(session)?, &durable);
            let durable = self.doubt_minority((&own, &vote), &among, durable)?;
            // Whatever becomes of this action, whoever is promoted next has to have what was fetched.
            if std::mem::take(&mut has_fetched) {
                let ballot = Ballot::Vote(voted_among.clone(), vote.clone());
                ballots::publish(&self.cluster, &ballot, self.deadline).map_err(failed)?;
            }
            if let Some(source) = hidden.take().filter(|source: &NodeName| !lost.contains(source)) {
                return Err(Failure::generic(format!(
                    "{source} could not tell where its WAL ends; what it is known to have was fetched, and the next election asks it anew"
                )));
            }
            if let Some(other) = among.iter().find(|node| !lost.is_empty() && **node != own) {
                return Err(Failure::generic(format!(
                    "a node was lost while its WAL was fetched, and {other} may have received more from it since it voted; the next \
                     election asks it anew"
                )));
            }
            let verdict = self.judge(&own, &vote, &among, (&ballots, &durable), true)?;
            let words = self.in_words(&verdict, &own);
            match (&verdict, &vote) {
                (Verdict::Promote { .. }, Vote::At(Reach { position, to_replay, .. })) => {
                    self.read_unreplayed(*position, *to_replay)?;
                    log::info!("election of {own}: {words}");
                    let voters = ballots.iter().filter(|(_, ballot)| matches!(ballot, Ballot::Vote(..)));
                    let voters: Vec<_> = voters.map(|(node, _)| node.clone()).collect();
                    let last = durable.record.as_ref().map(|record| &record.primary);
                    let followers = voters.iter().chain(last).filter(|node| **node != own).map(ToString::to_string);
                    self.change_notes(|notes| notes.followers = followers.collect());
                    let stand_ins = stand_ins(*position, &others_among(&own, &among, &ballots));
                    return Ok(Elected {
                        timeline: position.timeline,
                        voters,
                        stand_ins,
                        on_record: durable.highest_timeline(),
                    });
                }
                (Verdict::CatchUp { from, theirs, .. }, _) => {
                    log::info!("election of {own}: {words}");
                    let fetched = self.fetch(from, *theirs, session);
                    has_fetched = true;
                    hidden = matches!(vote_of(from, &ballots), Vote::Unknown { .. }).then(|| from.clone());
                    let hint = unsent_in_words(from, &ballots);
                    if !fetched.map_err(|why| Failure::generic(format!("{words}: {hint}{why}")))? {
                        lost = self.lost_with(from)?;
                        if !lost.contains(from) {
                            let why = format!("{from} is in the cluster, and its position is no longer told");
                            return Err(Failure::generic(format!("{words}: {why}; the next attempt asks it anew")));
                        }
                    }
                }
                (Verdict::Replays { other: None, .. }, _) if self.has_time_to_wait(&mut replaying, &words) => {}
                (Verdict::Wait { others }, _) if self.goes_on_waiting(&mut waiting, others, &words) => {}
                _ => return Err(Failure::generic(words)),
            }
        }
    }

    /// What is not read in a quarter of the time is not replayed in the rest of it.
    fn read_unreplayed(&self, until: Position, to_replay: u64) -> Result<(), Failure> {
        let why =
            gap::why_short_of(&self.instance, until, to_replay, self.deadline.at_most(self.deadline.remaining() / 4));
        why.map_or(Ok(()), |why| Err(Failure::generic(format!("a promotion would not reach {until}: {why}"))))
    }

    /// Waits a moment for nodes that did not vote, as long as there is time for the promotion after that.
    fn goes_on_waiting(&self, waiting: &mut Option<Pace>, others: &[(NodeName, Vote)], words: &str) -> bool {
        if waiting.is_none() {
            let picked = Notes::load(&self.notes_path()).picked_times;
            let unmanaged = members::unmanaged(&self.cluster, self.deadline).unwrap_or_default();
            if !is_waited_for(others, picked, &unmanaged) {
                return false;
            }
            let unmanaged = others.iter().map(|(node, _)| node).filter(|node| unmanaged.contains(node));
            let unmanaged: Vec<_> = unmanaged.map(NodeName::as_str).collect();
            let why = if unmanaged.is_empty() { "" } else { "; unmanaged, or in maintenance: " };
            log::warn!("{words}{why}{}", unmanaged.join(", "));
        }
        self.has_time_to_wait(waiting, words)
    }

    /// Waits a moment, where there is time for the promotion after that.
    fn has_time_to_wait(&self, waiting: &mut Option<Pace>, words: &str) -> bool {
        if waiting.is_none() {
            log::info!("{words}");
        }
        let patience = self.deadline.at_most(self.deadline.remaining().saturating_sub(PROMOTION));
        waiting.get_or_insert_with(|| Pace::up_to(Duration::from_secs(1))).step(patience)
    }

    fn fetch(&self, from: &NodeName, theirs: Position, session: Option<&Session>) -> Result<bool, String> {
        let deadline = self.deadline.at_most(self.deadline.remaining().saturating_sub(PROMOTION));
        self.catch_up(from, theirs, session, deadline)
    }

    /// The nodes that the cluster has lost, once this one is among them. Its attributes may go a moment earlier.
    fn lost_with(&self, node: &NodeName) -> Result<Vec<NodeName>, Failure> {
        let deadline = self.deadline.at_most(NOTICED);
        let mut pace = Pace::up_to(Duration::from_millis(100));
        loop {
            let lost = members::lost(self.deadline).map_err(failed)?;
            if lost.contains(node) || !pace.step(deadline) {
                return Ok(lost);
            }
        }
    }

    /// Who may be promoted instead of this node by the votes as they are; nobody, when this node's own position is not known.
    pub(super) fn stand_ins_by_votes(&self) -> Vec<NodeName> {
        let (Ok(own), Ok(ballots)) = (self.own_name(), ballots::all(&self.cluster, self.deadline)) else {
            return Vec::new();
        };
        match ballot_of(&own, &ballots) {
            Some(Ballot::Vote(among, Vote::At(ours))) => stand_ins(ours.position, &others_among(&own, among, &ballots)),
            _ => Vec::new(),
        }
    }

    /// Has another node promoted, because this one does not get there. Pacemaker plans anew after the promotion's failure.
    pub(super) fn yield_to(&self, other: &NodeName) -> Result<(), Failure> {
        let scores = [(other.clone(), Score::ELECTED), (self.own_name()?, Score::CANDIDATE)];
        let wanted = scores.clone().map(|(node, score)| (node, Some(score)));
        scores::write(&self.cluster, &wanted, self.deadline).map_err(failed)?;
        self.let_pacemaker_notice(&scores);
        Ok(())
    }

    fn await_own_position(&self, session: Option<&Session>) -> Result<Vote, Failure> {
        let mut pace = Pace::up_to(Duration::from_millis(50));
        let look = || position::position_by(&self.instance, session, self.deadline);
        loop {
            let vote = look().map_err(|e| Failure::generic(e.to_string()))?;
            if !vote.may_change() || !pace.step(self.deadline) {
                return Ok(self.with_replay(vote, session, || look().unwrap_or(Vote::Silent)));
            }
        }
    }
}

/// Whether the scores preferred the better node already: then something stronger than they are is against it.
fn are_corrected(scores: &Scores, candidate: &NodeName, better: &NodeName) -> bool {
    scores.get(candidate).is_some_and(|score| *score <= Score::CANDIDATE)
        && scores.get(better).is_some_and(|score| *score >= Score::ELECTED)
}

fn ballot_of<'a>(node: &NodeName, ballots: &'a Ballots) -> Option<&'a Ballot> {
    ballots.iter().find(|(from, _)| from == node).map(|(_, ballot)| ballot)
}

fn others_among(candidate: &NodeName, among: &[NodeName], ballots: &Ballots) -> Vec<(NodeName, Vote)> {
    let others = among.iter().filter(|node| *node != candidate);
    others.map(|node| (node.clone(), vote_of(node, ballots))).collect()
}

fn electors((node, ballot): &(NodeName, Ballot)) -> Option<(&NodeName, &[NodeName])> {
    match ballot {
        Ballot::Vote(among, _) => Some((node, among)),
        Ballot::Final(..) => None,
    }
}

fn vote_of(node: &NodeName, ballots: &Ballots) -> Vote {
    match ballot_of(node, ballots) {
        Some(Ballot::Vote(_, vote)) => vote.clone(),
        Some(Ballot::Final(..)) | None => Vote::Silent,
    }
}

/// The verdict for the log and for the exit reason: the values compared and the way out.
fn in_words(
    verdict: &Verdict,
    candidate: &NodeName,
    way_out: &dyn Fn(&NodeName, Position) -> String,
    against: &dyn Fn(&Objection) -> String,
) -> String {
    match verdict {
        Verdict::Promote { left_out } if left_out.is_empty() => "no present node has more WAL; promoting".to_owned(),
        Verdict::Promote { left_out } => {
            format!("promoting without {}, which could not tell in time and may hold more", named(left_out))
        }
        Verdict::Yield { to, theirs, ours } => {
            format!("{candidate} is not the best ({}): {to} has {theirs} and is to be promoted", vote_in_words(ours))
        }
        Verdict::CatchUp { from, theirs, ours, because } => {
            format!(
                "{candidate} has {ours}, {from} has {theirs} and is not to be promoted ({because}); fetching what is missing from it"
            )
        }
        Verdict::Wait { others } if others.is_empty() => {
            format!(
                "{candidate} cannot tell its own position yet; when election_timeout is over it yields to a node that is known to \
                 have as much"
            )
        }
        Verdict::Wait { others } => {
            format!("the position of {} is not known; waiting for it up to election_timeout", named(others))
        }
        Verdict::Replays { other, to_replay } if *to_replay <= REPLAY_TOLERANCE => format!(
            "{} is still at its recovery, with little WAL to replay; that is waited for; after a crash PostgreSQL syncs each \
             file first, which recovery_init_sync_method = syncfs (14 and newer) makes quicker",
            other.as_ref().unwrap_or(candidate)
        ),
        Verdict::Replays { other: None, to_replay } => format!(
            "{candidate} has {} MB of WAL to replay before it can take writes, and is at it; it stands for election again when \
             that is done",
            to_replay >> 20
        ),
        Verdict::Replays { other: Some(node), to_replay } => format!(
            "{node} has what {candidate} has, or more, and {} MB of WAL to replay before others can fetch it or it can take \
             writes; that is waited for",
            to_replay >> 20
        ),
        Verdict::DataElsewhere { node, theirs, ours } => format!(
            "{node} was stopped with WAL up to {theirs} and has not told more since; {candidate} has {ours}, at least {} bytes \
             less; start {node} again, or give its data up with: {}",
            missing_bytes(theirs.end, ours.end),
            way_out(node, *theirs)
        ),
        Verdict::DataInFork { node, theirs, ours } => format!(
            "{node} is on a timeline that no promotion by Pacemaker made, and has {} bytes before that, up to {theirs}, which \
             {candidate} lacks: it has {ours}; stop the instance on {node}: then this reason names the command that gives them up",
            theirs.end.bytes_beyond(ours.end)
        ),
        Verdict::Hidden { node, theirs, why, ours } => format!(
            "{node} has WAL up to {theirs} at least and cannot tell where it ends ({why}); {candidate} has {ours}, {} bytes less; \
             mend the instance on {node}, or stop the resource there: then this reason names the command that gives its data up",
            theirs.end.bytes_beyond(ours.end)
        ),
        Verdict::AnotherPrimary { node } => {
            format!("{node} takes writes as a primary; stop it before another one is promoted")
        }
        Verdict::Barred { objection } => against(objection),
    }
}

/// What goes before the reason of a fetch in vain.
fn unsent_in_words(from: &NodeName, ballots: &Ballots) -> String {
    match vote_of(from, ballots).reach() {
        Some(reach) if !reach.serves => {
            format!(
                "{from} sends no more than it has replayed since its start: end its recovery_min_apply_delay or its pause; "
            )
        }
        _ => String::new(),
    }
}

fn named(votes: &[(NodeName, Vote)]) -> String {
    let names: Vec<_> = votes.iter().map(|(node, vote)| format!("{node} ({})", vote_in_words(vote))).collect();
    names.join(", ")
}

fn vote_in_words(vote: &Vote) -> String {
    match vote {
        Vote::At(Reach { position, to_replay, unfit, .. }) => {
            let replay = if *to_replay > 0 {
                format!(", {} MB of it to replay", to_replay.div_ceil(1 << 20))
            } else {
                String::new()
            };
            let unfit = unfit.as_ref().map_or_else(String::new, |why| format!(", but {why}"));
            format!("{position}{replay}{unfit}")
        }
        Vote::Unknown { why, at_least: Some(at) } => format!("{why}, at least {at}"),
        Vote::Unknown { why, at_least: None } => why.clone(),
        Vote::Incomplete { why, until } => format!("{why}, and has WAL up to {until}"),
        Vote::Primary => "takes writes".to_owned(),
        Vote::Silent => "did not answer".to_owned(),
        Vote::Fork(until) => format!("is on a timeline made by hand, from {until} on"),
        Vote::Void => "has no instance yet: it is being rewound or cloned, or waits for that".to_owned(),
    }
}
