//! Takes the steps of the agent's election, as `src/agent/steps/election` does, with the answers that a state gives.

use std::convert::Infallible;

use pgbaton::internals::policy::election::ballots::{Ballots, vote_of};
use pgbaton::internals::policy::election::candidacy::OnRecord;
use pgbaton::internals::policy::election::catch_up::refuse_stale_votes;
use pgbaton::internals::policy::election::confirmation;
use pgbaton::internals::policy::election::count::{Questions, Round, verdict_by};
use pgbaton::internals::policy::election::final_position::last_before;
use pgbaton::internals::policy::election::records::Records;
use pgbaton::internals::policy::election::resumption;
use pgbaton::internals::policy::election::round::{self, Decision, Notification, Pick, RoundFacts, Step, Tally};
use pgbaton::internals::policy::election::rules::Verdict;
use pgbaton::internals::policy::election::timeout::times_picked;
use pgbaton::internals::policy::follow::FIRST_RELOADABLE_VERSION;
use pgbaton::internals::types::{Ballot, NodeName, Reach, Record, SystemId, Timeline, Vote};

use super::{Advisor, Changes, Key, history, level_of, position, put_history, remembered, score_of};
use crate::state::{Level, Mark, Node, Paper, Plan, State, Undecided};
use crate::wal::{At, Tree};

const SYSTEM: SystemId = SystemId(1);

/// A node in its pre-promote notification. The state has its vote already.
#[derive(Clone, Copy, Debug)]
pub struct Voter {
    /// Which node.
    pub number: u8,
    /// [`Node::picked`] before this notification.
    pub picked_before: u8,
    /// Its vote needed the records.
    pub has_read_records: bool,
    /// The nodes that the candidate says it cannot reach, a bit for each.
    pub unreachable: u8,
}

/// What a notification does after the vote.
#[derive(Clone, Copy, Debug)]
pub struct Outcome {
    /// It marks the vote as new.
    pub marks_vote: bool,
    /// How it ends.
    pub ending: Ending,
}

/// [`Decision`].
#[derive(Clone, Copy, Debug)]
pub enum Ending {
    /// Another node decides.
    Left,
    /// The promotion may go ahead.
    Allowed,
    /// Pacemaker is to plan again.
    Refused {
        /// The scores.
        changes: Changes,
        /// Whose votes are counted now, a bit for each.
        counted: u8,
    },
}

/// [`confirmation::Step`]. No time passes within a step of the model, so a wait ends in a refusal.
#[derive(Clone, Copy, Debug)]
pub enum Confirmation {
    /// Promote.
    Promote {
        /// Who has reported no position in time, a bit for each.
        left_out: u8,
        /// It has stayed down, and is started as a primary instead.
        resumes: bool,
    },
    /// Fetch WAL first.
    Fetch {
        /// From this node.
        from: u8,
        /// The votes may be counted again afterwards.
        votes_hold: bool,
    },
    /// Fail.
    Refuse,
}

impl Advisor {
    /// What the agent's round does on this node.
    pub fn round(&self, state: &State, plan: Plan, voter: Voter) -> Outcome {
        let mut key = key_of_count(state, plan.candidate, plan.among, voter.number);
        key.put(voter.number, 2).put(voter.picked_before, 3).put(voter.unreachable, 4);
        key.put(u8::from(voter.has_read_records), 1).put(u8::from(plan.is_switchover), 1);
        for node in &state.nodes {
            key.put(node.score as u8, 4).put(node.mark as u8, 2);
        }
        remembered(&self.outcomes, key, || self.round_anew(state, plan, voter))
    }

    fn round_anew(&self, state: &State, plan: Plan, voter: Voter) -> Outcome {
        let (own, candidate) = (&self.name(voter.number), &self.name(plan.candidate));
        let voters = &Vec::from_iter(self.set(state, plan.among));
        let notification = Notification { own, candidate, voters, is_switchover: plan.is_switchover };
        let is_unreachable = |node: &NodeName| voter.unreachable >> self.number(node) & 1 != 0;
        let key = key_of_count(state, plan.candidate, plan.among, voter.number);
        let verdict = |round: Round<'_>, has_records: bool| {
            let mut key = key;
            key.put(u8::from(round.insists), 1).put(u8::from(has_records), 1);
            remembered(&self.verdicts, key, || self.count(state, voter.number, round))
        };
        let (mut facts, mut marks_vote) = (RoundFacts::default(), false);
        (self.rules.misleads)(&mut facts);
        loop {
            let step = round::next(notification, &facts);
            self.taken.borrow_mut().insert(name_of(&step));
            match step {
                Step::NotePick => facts.pick = Some(self.pick(candidate, voter.picked_before)),
                Step::ReadScoresAtPick => facts.scores_at_pick = Some(self.scores(state)),
                Step::Vote => {
                    facts.own_vote = Some(vote_of(own, &self.ballots(state)));
                    facts.records = voter.has_read_records.then(|| Ok(self.records(state)));
                }
                Step::ReadBallots => facts.ballots = Some(self.ballots(state)),
                Step::MarkVoteAndReadBallots => (facts.ballots, marks_vote) = (Some(self.ballots(state)), true),
                Step::CountWithoutRecords(count) => facts.verdict_without_records = Some(verdict(count.round(), false)),
                Step::ReadRecords => facts.records = Some(Ok(self.records(state))),
                Step::Count(count) => facts.verdict = Some(verdict(count.round(), true)),
                Step::AskIfBetterNodeIsUnreachable(node) => {
                    facts.is_better_node_unreachable = Some(is_unreachable(node))
                }
                Step::ReadScoresNow => facts.scores_now = Some(self.scores(state)),
                Step::CountWithoutYielding(count) => {
                    facts.verdict_without_yielding = Some(verdict(count.round(), true))
                }
                Step::AskIfSourceIsUnreachable(node) => facts.is_source_unreachable = Some(is_unreachable(node)),
                Step::ReadTally => facts.tally = Some(self.tally(state, voter.number, marks_vote)),
                Step::AskIfAnyIsNotified(_) => facts.is_later_voter_notified = Some(true),
                Step::Finish(Decision::Leave(_)) => return Outcome { marks_vote, ending: Ending::Left },
                Step::Finish(Decision::Allow(_)) => return Outcome { marks_vote, ending: Ending::Allowed },
                Step::Finish(Decision::Refuse { scores, counted, .. }) => {
                    let ending = Ending::Refused { changes: self.changes(scores), counted: self.bits(&counted) };
                    return Outcome { marks_vote, ending };
                }
                Step::AskIfReloaded(_) | Step::Finish(Decision::Probe(_) | Decision::Fail(_)) => {
                    unreachable!("no node is in maintenance, and the CIB always answers")
                }
            }
        }
    }

    /// Whether some round has taken the step of this name.
    pub fn has_taken(&self, step: &str) -> bool {
        self.taken.borrow().contains(step)
    }

    /// What `promote` does next on the candidate, which is a standby. It goes by its present position.
    pub fn confirmation(&self, state: &State, candidate: u8) -> Confirmation {
        let mut state = *state;
        let among = self.electorate(&state);
        let node = state.node_mut(candidate);
        node.paper = Paper::At(node.tip);
        let mut key = key_of_count(&state, candidate, among, candidate);
        let waits = state.node(candidate).waits;
        for node in &state.nodes {
            key.put(u8::from(waits && node.up), 1);
        }
        remembered(&self.confirmations, key, || self.confirmation_anew(&state, candidate, among))
    }

    fn confirmation_anew(&self, state: &State, number: u8, among: u8) -> Confirmation {
        let (candidate, among) = (&self.name(number), &Vec::from_iter(self.set(state, among)));
        let (ballots, records) = (&self.ballots(state), &self.records(state));
        let vote = &vote_of(candidate, ballots);
        let round = Round { candidate, vote, among, ballots, records, insists: true };
        match confirmation::next(round, &self.count(state, number, round)) {
            confirmation::Step::Promote { grounds, .. } => {
                let present: Vec<_> = state.nodes_where(|node| node.up).map(|node| self.name(node)).collect();
                let resumes = state.node(number).waits
                    && (self.rules.obstacle)(candidate, SYSTEM, grounds, records, &present).is_none();
                if resumes {
                    self.taken.borrow_mut().insert("Resume");
                }
                Confirmation::Promote { left_out: self.bits(grounds.left_out().map(|(node, _)| node)), resumes }
            }
            confirmation::Step::Fetch { from, is_lower_bound, .. } => {
                let votes_hold =
                    refuse_stale_votes(candidate, among, is_lower_bound.then(|| from.clone()), &[]).is_ok();
                Confirmation::Fetch { from: self.number(from), votes_hold }
            }
            confirmation::Step::AwaitReplay | confirmation::Step::AwaitVotes(_) | confirmation::Step::Refuse => {
                Confirmation::Refuse
            }
        }
    }

    /// The score with which a node that stays down at its start asks to be picked; `None` if it is not the last primary.
    pub fn score_while_waiting(&self, state: &State, number: u8) -> Option<Level> {
        let (own, node) = (self.name(number), state.node(number));
        let timeline = Timeline(state.wal.timeline(node.tip).into());
        let is_last = resumption::is_last_primary(&own, SYSTEM, timeline, self.records(state).record.as_ref());
        is_last.then(|| resumption::score(score_of(node.score)).map_or(node.score, level_of))
    }

    /// The verdict that this node finds.
    fn count(&self, state: &State, number: u8, round: Round<'_>) -> Verdict {
        let Ok(verdict) = verdict_by(self.rules.judge, round, &Answers { advisor: self, state, number });
        verdict
    }

    /// A third pick in a row is not told from the second.
    fn pick(&self, candidate: &NodeName, picked_before: u8) -> Pick {
        let before = picked_before.checked_sub(1).map(|node| self.name(node));
        Pick { is_first: before.is_none(), times: times_picked(candidate, before.as_ref().map(NodeName::as_str), 1) }
    }

    fn ballots(&self, state: &State) -> Ballots {
        (0..state.count).filter_map(|node| Some((self.name(node), ballot(&state.wal, state.node(node))?))).collect()
    }

    fn records(&self, state: &State) -> Records {
        let last_primary =
            |(at, by)| Record { system: SYSTEM, primary: self.name(by), history: history(&state.wal, at) };
        let final_position =
            |node| Some((self.name(node), last_before(position(&state.wal, state.node(node).left?)), None));
        Records {
            record: state.configuration.record.map(last_primary),
            final_positions: (0..state.count).filter_map(final_position).collect(),
            disqualifications: self.disqualifications(state),
            nodes: Vec::from_iter(self.set(state, u8::MAX)),
            ..Records::default()
        }
    }

    /// A node that does not find its own vote to be new goes by no tally.
    fn tally(&self, state: &State, own: u8, has_marked: bool) -> Tally {
        let mark = |node: u8| if node == own && has_marked { Mark::New } else { state.node(node).mark };
        if mark(own) == Mark::Counted {
            return Tally::default();
        }
        let with = |wanted| (0..state.count).filter(|node| mark(*node) == wanted).map(|node| self.name(node)).collect();
        Tally { new: with(Mark::New), counted: with(Mark::Counted) }
    }
}

/// What a node answers in a count.
struct Answers<'a> {
    advisor: &'a Advisor,
    state: &'a State,
    number: u8,
}

impl Questions for Answers<'_> {
    type Error = Infallible;

    /// Pacemaker plans no promotion beside a primary here.
    fn is_sending(&self, _: &NodeName) -> bool {
        false
    }

    fn system(&self) -> Option<SystemId> {
        Some(SYSTEM)
    }

    fn timed_out(&self, _: &[(NodeName, Vote)]) -> bool {
        self.state.node(self.number).undecided == Undecided::TooLong
    }

    fn major_version(&self) -> Option<u32> {
        Some(FIRST_RELOADABLE_VERSION)
    }

    fn on_record(&self, records: &Records, _: impl Iterator<Item = Timeline>) -> Result<OnRecord, Infallible> {
        Ok(OnRecord { witnessed: self.advisor.on_record(self.state).witnessed, ..records.on_record() })
    }
}

fn ballot(wal: &Tree, node: &Node) -> Option<Ballot> {
    let unknown = |at_least| Vote::Unknown { why: "it is still replaying".to_owned(), at_least };
    let vote = match node.paper {
        Paper::None => return None,
        Paper::Left(at) => return Some(Ballot::Final(last_before(position(wal, at)), None)),
        Paper::At(at) => {
            let unfit = node.unfit.then(|| "its replay is delayed".to_owned());
            Vote::At(Reach { unfit, ..Reach::from(position(wal, at)) })
        }
        Paper::Unknown => unknown(None),
        Paper::AtLeast(at) => unknown(Some(position(wal, at))),
        Paper::Primary => Vote::Primary,
        Paper::Void => Vote::Void,
    };
    // Only `Advisor::electorate` asks among whom a node has voted.
    Some(Ballot::Vote(Vec::new(), vote))
}

fn name_of(step: &Step<'_>) -> &'static str {
    match step {
        Step::NotePick => "NotePick",
        Step::ReadScoresAtPick => "ReadScoresAtPick",
        Step::Vote => "Vote",
        Step::ReadBallots => "ReadBallots",
        Step::MarkVoteAndReadBallots => "MarkVoteAndReadBallots",
        Step::AskIfReloaded(_) => "AskIfReloaded",
        Step::CountWithoutRecords(_) => "CountWithoutRecords",
        Step::ReadRecords => "ReadRecords",
        Step::Count(_) => "Count",
        Step::AskIfBetterNodeIsUnreachable(_) => "AskIfBetterNodeIsUnreachable",
        Step::ReadScoresNow => "ReadScoresNow",
        Step::CountWithoutYielding(_) => "CountWithoutYielding",
        Step::AskIfSourceIsUnreachable(_) => "AskIfSourceIsUnreachable",
        Step::ReadTally => "ReadTally",
        Step::AskIfAnyIsNotified(_) => "AskIfAnyIsNotified",
        Step::Finish(_) => "Finish",
    }
}

/// All that a count on the node `counter` depends on.
fn key_of_count(state: &State, candidate: u8, among: u8, counter: u8) -> Key {
    let (mut key, wal) = (Key::new(), &state.wal);
    key.put(candidate, 2).put(among, 4).put(u8::from(state.node(counter).undecided == Undecided::TooLong), 1);
    for node in state.nodes.iter().take(usize::from(state.count)) {
        put_paper(&mut key, wal, node.paper);
        put_at(&mut key, wal, node.left);
        key.put(u8::from(node.unfit), 1).put(node.reserved, 4);
    }
    key.put(state.configuration.disqualified, 4).put(u8::from(state.configuration.record.is_some()), 1);
    if let Some((at, by)) = state.configuration.record {
        put_history(key.put(by, 2), wal, at);
    }
    key
}

fn put_at(key: &mut Key, wal: &Tree, at: Option<At>) {
    key.put(at.map_or(0, |at| wal.timeline(at)), 4).put(at.map_or(0, |at| wal.depth(at)), 5);
}

fn put_paper(key: &mut Key, wal: &Tree, paper: Paper) {
    let (kind, at) = match paper {
        Paper::None => (0, None),
        Paper::At(at) => (1, Some(at)),
        Paper::Unknown => (2, None),
        Paper::AtLeast(at) => (3, Some(at)),
        Paper::Primary => (4, None),
        Paper::Void => (5, None),
        Paper::Left(at) => (6, Some(at)),
    };
    key.put(kind, 3);
    put_at(key, wal, at);
}
