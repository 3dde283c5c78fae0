//! What does a node do in the pre-promote notification?
//!
//! Each node publishes its vote, and then reads all votes. Any node that finds them complete, which includes the last
//! one to vote, has them counted ([`super::count`]). If the candidate must not be promoted, that node corrects the
//! scores, so that Pacemaker plans again before it promotes. The first row that applies decides:
//!
//! | the situation | this node |
//! |---|---|
//! | this transition stops its instance | does not vote: its final position counts instead |
//! | votes are missing, and it is not the candidate | leaves the decision to a later voter |
//! | votes are missing, and Pacemaker has forgotten a primary in maintenance | has that node probed |
//! | votes are missing | refuses only for an entry in a newer format, which no other node would |
//! | another node is the candidate, and has voted as a primary | leaves the decision to that node |
//! | in a switchover, the votes alone allow the promotion | allows it, without reading the records |
//! | the verdict is that an entry has a newer format, and it is not the candidate | leaves the decision to the candidate |
//! | the candidate should yield, but Pacemaker has picked it despite corrected scores | counts again, for a candidate that cannot yield |
//! | the candidate should fetch WAL from a node that it cannot reach | goes on with a refusal instead |
//! | the verdict allows the promotion | allows it |
//! | a voter that gets notifications has not voted since the last refusal | leaves the refusal to that node, if it [may](may_leave_refusal) |
//! | any other | refuses, and marks the votes as counted |
//!
//! Clients are waiting, and most facts cost a call of Pacemaker's tools. So [`next`] asks for one fact at a time, and
//! only when a rule needs it.
//!
//! No node waits for another: under load Pacemaker runs the notifications of a transition one after the other (tested
//! with 2.1.5), so waiting for the next one would never end. A corrected score then cancels the notifications that are
//! still to come. That is why a refusal is left to the last node to vote again. Otherwise a node that is notified late
//! could never report that its recovery has ended.

use std::borrow::Cow;

use super::ballots::{Ballots, is_complete, is_settled, may_leave_refusal, objection_before_votes, vote_of};
use super::candidacy::Objection;
use super::count::Round;
use super::records::Records;
use super::rules::Verdict;
use super::scores::{Scores, are_corrected, correct, pacemaker_insists};
use crate::policy::reachability::without_fetch;
use crate::types::{Failure, NodeName, Score, Vote};

/// What the notification tells a node.
#[derive(Clone, Copy, Debug)]
pub struct Notification<'a> {
    /// This node.
    pub own: &'a NodeName,
    /// The node that Pacemaker picked.
    pub candidate: &'a NodeName,
    /// The nodes whose instance runs when the promotion comes.
    pub voters: &'a [NodeName],
    /// A primary is demoted and keeps running.
    pub is_switchover: bool,
}

/// What the steps so far have found out. Each fact is `None` until its step has been taken.
#[derive(Clone, Debug, Default)]
pub struct RoundFacts {
    /// From [`Step::NotePick`].
    pub pick: Option<Pick>,
    /// From [`Step::ReadScoresAtPick`].
    pub scores_at_pick: Option<Scores>,
    /// From [`Step::Vote`].
    pub own_vote: Option<Vote>,
    /// From [`Step::Vote`] if the vote needed them, else from [`Step::ReadRecords`].
    pub records: Option<Result<Records, Failure>>,
    /// From [`Step::ReadBallots`] or [`Step::MarkVoteAndReadBallots`].
    pub ballots: Option<Ballots>,
    /// From [`Step::AskIfReloaded`].
    pub is_last_primary_reloaded: Option<bool>,
    /// From [`Step::CountWithoutRecords`].
    pub verdict_without_records: Option<Verdict>,
    /// From [`Step::Count`].
    pub verdict: Option<Verdict>,
    /// From [`Step::AskIfBetterNodeIsUnreachable`].
    pub is_better_node_unreachable: Option<bool>,
    /// From [`Step::ReadScoresNow`].
    pub scores_now: Option<Scores>,
    /// From [`Step::CountWithoutYielding`].
    pub verdict_without_yielding: Option<Verdict>,
    /// From [`Step::AskIfSourceIsUnreachable`].
    pub is_source_unreachable: Option<bool>,
    /// From [`Step::ReadTally`].
    pub tally: Option<Tally>,
    /// From [`Step::AskIfAnyIsNotified`].
    pub is_later_voter_notified: Option<bool>,
}

/// Pacemaker's pick of the candidate, as this node has seen it.
#[derive(Clone, Copy, Debug)]
pub struct Pick {
    /// No node was picked before in this election.
    pub is_first: bool,
    /// How many times in a row, including this one, the candidate was picked without being promoted.
    pub times: u32,
}

/// The voters, by whether they have voted since the last refusal.
#[derive(Clone, Debug, Default)]
pub struct Tally {
    /// Those that have.
    pub new: Vec<NodeName>,
    /// Those that have not.
    pub counted: Vec<NodeName>,
}

/// What this node does next.
#[derive(Debug)]
pub enum Step<'a> {
    /// Note that the candidate was picked, and when the election began.
    NotePick,
    /// Read the scores by which Pacemaker picked the candidate. No node corrects them before this one has voted.
    ReadScoresAtPick,
    /// Publish this node's vote.
    Vote,
    /// Read the ballots of all nodes.
    ReadBallots,
    /// Also mark this node's vote as new in the [`Tally`].
    MarkVoteAndReadBallots,
    /// Find out whether this node, the last primary, still runs and was to be promoted a second time.
    AskIfReloaded(&'a NodeName),
    /// Count the votes as if nothing were on record.
    CountWithoutRecords(Count<'a>),
    /// Read the records in the CIB.
    ReadRecords,
    /// Count the votes.
    Count(Count<'a>),
    /// Find out whether the candidate has published that it cannot reach this node, to which it should yield.
    AskIfBetterNodeIsUnreachable(&'a NodeName),
    /// Read the scores, which another voter may have corrected by now.
    ReadScoresNow,
    /// Count the votes for a candidate that Pacemaker promotes whatever the scores say.
    CountWithoutYielding(Count<'a>),
    /// Find out whether the candidate has published that it cannot reach this node, from which it should fetch WAL.
    AskIfSourceIsUnreachable(&'a NodeName),
    /// Read the [`Tally`], once it has this node's mark.
    ReadTally,
    /// Find out whether Pacemaker sends notifications to any of these nodes.
    AskIfAnyIsNotified(Vec<NodeName>),
    /// Carry this out. It is the last step.
    Finish(Decision),
}

/// What a count of the votes goes by.
#[derive(Debug)]
pub struct Count<'a> {
    notification: Notification<'a>,
    vote: Vote,
    ballots: &'a Ballots,
    records: Cow<'a, Records>,
    insists: bool,
}

impl<'a> Count<'a> {
    fn new(notification: Notification<'a>, ballots: &'a Ballots, records: Cow<'a, Records>) -> Self {
        Count { notification, vote: vote_of(notification.candidate, ballots), ballots, records, insists: false }
    }

    /// The argument of [`super::count::verdict`].
    pub fn round(&self) -> Round<'_> {
        Round {
            candidate: self.notification.candidate,
            vote: &self.vote,
            among: self.notification.voters,
            ballots: self.ballots,
            records: &self.records,
            insists: self.insists,
        }
    }
}

/// How the notification ends on this node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Decision {
    /// Another node decides.
    Leave(Left),
    /// The promotion may go ahead.
    Allow(Verdict),
    /// Pacemaker must plan again.
    Refuse {
        /// Why.
        verdict: Verdict,
        /// The scores to write.
        scores: Vec<(NodeName, Score)>,
        /// The nodes whose votes are to be marked as counted.
        counted: Vec<NodeName>,
    },
    /// Pacemaker must probe this node, which is still the primary.
    Probe(NodeName),
    /// The records cannot be read, so only `promote` can decide.
    Fail(Failure),
}

/// Why a node leaves the decision to another.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Left {
    /// This transition stops its instance.
    NotAVoter,
    /// The last node to vote decides.
    VotesAreMissing,
    /// A primary that is promoted again may still have its vote of an election that it made fail.
    CandidateIsPrimary,
    /// The candidate's agent may be able to read the entry.
    NewerFormat,
    /// A node that has yet to vote again may have news.
    NewVotesAreDue,
}

/// The step that follows from the facts so far.
pub fn next<'a>(notification: Notification<'a>, facts: &'a RoundFacts) -> Step<'a> {
    let Notification { own, candidate, voters, .. } = notification;
    if !voters.contains(own) {
        return leave(Left::NotAVoter);
    }
    let Some(pick) = facts.pick else { return Step::NotePick };
    if pick.times > 1 && facts.scores_at_pick.is_none() {
        return Step::ReadScoresAtPick;
    }
    let Some(own_vote) = &facts.own_vote else { return Step::Vote };
    let Some(ballots) = &facts.ballots else {
        // No refusal has to wait for a better vote of this node, so a switchover is spared the mark.
        let is_plain_handover = pick.is_first && facts.records.is_none() && is_settled(own_vote);
        return if is_plain_handover { Step::ReadBallots } else { Step::MarkVoteAndReadBallots };
    };

    if !is_complete(own, candidate, voters, ballots) {
        return while_votes_are_missing(notification, ballots, facts);
    }
    if own != candidate && vote_of(candidate, ballots) == Vote::Primary {
        return leave(Left::CandidateIsPrimary);
    }
    match &facts.records {
        None => without_records(notification, ballots, facts),
        Some(Ok(records)) => judge(Count::new(notification, ballots, Cow::Borrowed(records)), pick, facts),
        Some(Err(failure)) => Step::Finish(Decision::Fail(failure.clone())),
    }
}

/// The candidate raises the objections that the last node to vote would not.
fn while_votes_are_missing<'a>(notification: Notification<'a>, ballots: &Ballots, facts: &'a RoundFacts) -> Step<'a> {
    let is_candidate = notification.own == notification.candidate;
    let records = match &facts.records {
        Some(Ok(records)) => Some(records),
        Some(Err(_)) | None => None,
    };
    // Its node may have gone into maintenance between its reload and its second promotion.
    if let Some(primary) = records.and_then(last_primary_in_maintenance) {
        let Some(is_reloaded) = facts.is_last_primary_reloaded else { return Step::AskIfReloaded(primary) };
        if is_reloaded && is_candidate {
            return Step::Finish(Decision::Probe(primary.clone()));
        }
    }
    match objection_before_votes(notification.voters, ballots, records.unwrap_or(&Records::default())) {
        Some(objection) if is_candidate => refuse(Verdict::Barred { objection }, notification, Vec::new(), facts),
        Some(_) | None => leave(Left::VotesAreMissing),
    }
}

fn last_primary_in_maintenance(records: &Records) -> Option<&NodeName> {
    let last = &records.record.as_ref()?.primary;
    records.in_maintenance.contains(last).then_some(last)
}

/// No position on record is ahead of a primary that hands over, and `promote` reads the records anyway.
fn without_records<'a>(notification: Notification<'a>, ballots: &'a Ballots, facts: &RoundFacts) -> Step<'a> {
    if !notification.is_switchover {
        return Step::ReadRecords;
    }
    match &facts.verdict_without_records {
        None => Step::CountWithoutRecords(Count::new(notification, ballots, Cow::Owned(Records::default()))),
        Some(verdict @ Verdict::Promote(_)) => Step::Finish(Decision::Allow(verdict.clone())),
        Some(_) => Step::ReadRecords,
    }
}

/// All votes are in, and the records are read.
fn judge<'a>(count: Count<'a>, pick: Pick, facts: &'a RoundFacts) -> Step<'a> {
    let Notification { own, candidate, .. } = count.notification;
    let Some(verdict) = &facts.verdict else { return Step::Count(count) };
    if own != candidate && matches!(verdict, Verdict::Barred { objection: Objection::Unreadable { .. } }) {
        return leave(Left::NewerFormat);
    }
    let Verdict::Yield { to: better, .. } = verdict else { return conclude(verdict, &count, facts) };

    let scores_at_pick = facts.scores_at_pick.as_ref();
    if scores_at_pick.is_some_and(|scores| pacemaker_insists(verdict, candidate, pick.times, scores)) {
        return judge_without_yielding(count, facts);
    }
    // Writing the same scores again would not hold the promotion up, and its fetch would fail.
    let Some(is_unreachable) = facts.is_better_node_unreachable else {
        return Step::AskIfBetterNodeIsUnreachable(better);
    };
    if is_unreachable {
        let Some(scores_now) = &facts.scores_now else { return Step::ReadScoresNow };
        if are_corrected(scores_now, candidate, verdict) {
            return judge_without_yielding(count, facts);
        }
    }
    conclude(verdict, &count, facts)
}

fn judge_without_yielding<'a>(count: Count<'a>, facts: &'a RoundFacts) -> Step<'a> {
    match &facts.verdict_without_yielding {
        None => Step::CountWithoutYielding(Count { insists: true, ..count }),
        Some(verdict) => conclude(verdict, &count, facts),
    }
}

fn conclude<'a>(verdict: &'a Verdict, count: &Count<'a>, facts: &RoundFacts) -> Step<'a> {
    match verdict {
        Verdict::Promote(_) => Step::Finish(Decision::Allow(verdict.clone())),
        Verdict::CatchUp { from, .. } => match facts.is_source_unreachable {
            None => Step::AskIfSourceIsUnreachable(from),
            Some(false) => Step::Finish(Decision::Allow(verdict.clone())),
            // A promotion whose fetch fails would have the candidate restarted, again and again.
            Some(true) => refuse_unless_votes_are_due(without_fetch(verdict.clone()), count, facts),
        },
        Verdict::Yield { .. }
        | Verdict::Wait { .. }
        | Verdict::Replays { .. }
        | Verdict::DataElsewhere { .. }
        | Verdict::DataInFork { .. }
        | Verdict::Hidden { .. }
        | Verdict::AnotherPrimary { .. }
        | Verdict::Barred { .. } => refuse_unless_votes_are_due(verdict.clone(), count, facts),
    }
}

fn refuse_unless_votes_are_due<'a>(verdict: Verdict, count: &Count<'a>, facts: &RoundFacts) -> Step<'a> {
    let Notification { own, candidate, voters, .. } = count.notification;
    let Some(tally) = &facts.tally else { return Step::ReadTally };
    let due: Vec<_> = tally.counted.iter().filter(|node| *node != own && voters.contains(node)).cloned().collect();
    if !due.is_empty() && may_leave_refusal(&verdict, own, candidate, count.ballots) {
        let Some(is_notified) = facts.is_later_voter_notified else { return Step::AskIfAnyIsNotified(due) };
        if is_notified {
            return leave(Left::NewVotesAreDue);
        }
    }
    refuse(verdict, count.notification, tally.new.clone(), facts)
}

fn refuse(
    verdict: Verdict,
    notification: Notification<'_>,
    counted: Vec<NodeName>,
    facts: &RoundFacts,
) -> Step<'static> {
    let candidate = notification.candidate;
    let were_corrected = facts.scores_at_pick.as_ref().is_some_and(|scores| are_corrected(scores, candidate, &verdict));
    let scores = correct(&verdict, candidate, were_corrected);
    Step::Finish(Decision::Refuse { verdict, scores, counted })
}

fn leave(why: Left) -> Step<'static> {
    Step::Finish(Decision::Leave(why))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::policy::election::ballots::others_among;
    use crate::policy::election::rules::{Poll, decide};
    use crate::types::{Ballot, Lsn, Newer, Position, Record, Stored, SystemId, Timeline};

    fn name(node: &str) -> NodeName {
        node.parse().unwrap()
    }

    fn at(end: u64) -> Vote {
        Vote::At(Position { timeline: Timeline(1), end: Lsn(end) }.into())
    }

    /// A cluster in which `a` is the candidate, and `a` and `b` vote.
    #[derive(Clone)]
    struct Cluster {
        own: &'static str,
        votes: Vec<(&'static str, Vote)>,
        is_switchover: bool,
        vote_needs_records: bool,
        records: Result<Records, Failure>,
        times: u32,
        scores: Scores,
        is_unreachable: bool,
        counted: Vec<NodeName>,
        is_notified: bool,
    }

    impl Cluster {
        fn new(own: &'static str, of_candidate: Vote, of_other: Vote) -> Self {
            Cluster {
                own,
                votes: vec![("a", of_candidate), ("b", of_other)],
                is_switchover: false,
                vote_needs_records: true,
                records: Ok(Records::default()),
                times: 1,
                scores: Scores::new(),
                is_unreachable: false,
                counted: Vec::new(),
                is_notified: true,
            }
        }

        /// The names of the steps, and the decision.
        fn play(&self) -> (String, Decision) {
            let (own, voters) = (name(self.own), [name("a"), name("b")]);
            let notification =
                Notification { own: &own, candidate: &voters[0], voters: &voters, is_switchover: self.is_switchover };
            let ballots = self.votes.iter().map(|(node, vote)| (name(node), Ballot::Vote(Vec::new(), vote.clone())));
            let ballots: Ballots = ballots.collect();
            let (mut facts, mut taken) = (RoundFacts::default(), Vec::new());
            loop {
                let step = next(notification, &facts);
                let word = format!("{step:?}").split('(').next().unwrap().to_owned();
                match step {
                    Step::NotePick => facts.pick = Some(Pick { is_first: self.times == 1, times: self.times }),
                    Step::ReadScoresAtPick => facts.scores_at_pick = Some(self.scores.clone()),
                    Step::Vote => {
                        facts.own_vote = Some(vote_of(&own, &ballots));
                        facts.records = self.vote_needs_records.then(|| self.records.clone());
                    }
                    Step::ReadBallots | Step::MarkVoteAndReadBallots => facts.ballots = Some(ballots.clone()),
                    Step::AskIfReloaded(_) => facts.is_last_primary_reloaded = Some(true),
                    Step::CountWithoutRecords(count) => facts.verdict_without_records = Some(verdict(count.round())),
                    Step::ReadRecords => facts.records = Some(self.records.clone()),
                    Step::Count(count) => facts.verdict = Some(verdict(count.round())),
                    Step::AskIfBetterNodeIsUnreachable(_) => {
                        facts.is_better_node_unreachable = Some(self.is_unreachable);
                    }
                    Step::ReadScoresNow => facts.scores_now = Some(self.scores.clone()),
                    Step::CountWithoutYielding(count) => facts.verdict_without_yielding = Some(verdict(count.round())),
                    Step::AskIfSourceIsUnreachable(_) => facts.is_source_unreachable = Some(self.is_unreachable),
                    Step::ReadTally => {
                        facts.tally = Some(Tally { new: vec![own.clone()], counted: self.counted.clone() })
                    }
                    Step::AskIfAnyIsNotified(_) => facts.is_later_voter_notified = Some(self.is_notified),
                    Step::Finish(decision) => return (taken.join(" "), decision),
                }
                assert!(!taken.contains(&word), "{word} is asked for twice");
                taken.push(word);
            }
        }
    }

    fn verdict(round: Round<'_>) -> Verdict {
        if let Some(objection) = objection_before_votes(round.among, round.ballots, round.records) {
            return Verdict::Barred { objection };
        }
        decide(&Poll {
            own: round.vote,
            votes: &others_among(round.candidate, round.among, round.ballots),
            final_positions: &[],
            absent: &[],
            timed_out: false,
            insists: round.insists,
            can_fetch: true,
        })
    }

    fn corrected() -> Scores {
        Scores::from([(name("a"), Score::CANDIDATE), (name("b"), Score::ELECTED)])
    }

    fn in_newer_format() -> Result<Records, Failure> {
        Ok(Records { unreadable: vec![(Stored::Record, Newer(2))], ..Records::default() })
    }

    const VOTE: &str = "NotePick Vote MarkVoteAndReadBallots";

    #[test]
    fn an_ordinary_failover_votes_and_counts_once() {
        let (steps, decision) = Cluster::new("b", at(9), at(9)).play();
        assert_eq!(steps, format!("{VOTE} Count"));
        assert!(matches!(decision, Decision::Allow(Verdict::Promote(_))));
    }

    #[test]
    fn a_switchover_reads_the_records_only_if_the_votes_do_not_allow_it() {
        let handover =
            |vote| Cluster { is_switchover: true, vote_needs_records: false, ..Cluster::new("b", vote, at(9)) };
        let (steps, decision) = handover(at(9)).play();
        assert_eq!(steps, "NotePick Vote ReadBallots CountWithoutRecords");
        assert!(matches!(decision, Decision::Allow(Verdict::Promote(_))));

        let (steps, decision) = handover(at(8)).play();
        assert!(steps.contains("CountWithoutRecords ReadRecords Count "), "{steps}");
        assert!(matches!(decision, Decision::Refuse { .. }));

        let after_crash = Cluster { is_switchover: false, ..handover(at(9)) };
        assert_eq!(after_crash.play().0, "NotePick Vote ReadBallots ReadRecords Count");
        let second_attempt = Cluster { times: 2, ..handover(at(9)) };
        assert!(second_attempt.play().0.contains("MarkVoteAndReadBallots"));
    }

    #[test]
    fn a_refusal_corrects_the_scores_and_marks_the_new_votes() {
        let (steps, decision) = Cluster::new("b", at(8), at(9)).play();
        assert_eq!(steps, format!("{VOTE} Count AskIfBetterNodeIsUnreachable ReadTally"));
        let Decision::Refuse { scores, counted, .. } = decision else { panic!("{decision:?}") };
        assert_eq!((Scores::from_iter(scores), counted), (corrected(), vec![name("b")]));
    }

    #[test]
    fn a_refusal_is_left_only_to_a_node_that_will_vote_again() {
        let due = Cluster { counted: vec![name("a")], ..Cluster::new("b", at(8), at(9)) };
        assert_eq!(due.play().1, Decision::Leave(Left::NewVotesAreDue));
        let unmanaged = Cluster { is_notified: false, ..due.clone() };
        let no_other_voter = Cluster { counted: vec![name("b"), name("c")], ..due };
        for cluster in [unmanaged, no_other_voter] {
            assert!(matches!(cluster.play().1, Decision::Refuse { .. }));
        }
    }

    #[test]
    fn a_candidate_that_pacemaker_insists_on_fetches_only_from_a_node_that_it_reaches() {
        let again = Cluster { times: 2, scores: corrected(), ..Cluster::new("b", at(8), at(9)) };
        assert!(matches!(again.play().1, Decision::Allow(Verdict::CatchUp { .. })));
        for times in [1, 2] {
            let (_, decision) = Cluster { times, is_unreachable: true, ..again.clone() }.play();
            let Decision::Refuse { verdict: Verdict::Hidden { .. }, scores, .. } = decision else {
                panic!("{decision:?}")
            };
            assert_eq!(scores, [(name("a"), Score::NEVER)]);
        }
        let uncorrected = Cluster { is_unreachable: true, ..Cluster::new("b", at(8), at(9)) };
        assert!(matches!(uncorrected.play().1, Decision::Refuse { verdict: Verdict::Yield { .. }, .. }));
    }

    #[test]
    fn only_the_candidate_objects_before_all_have_voted() {
        let last = Record { system: SystemId(1), primary: name("c"), history: "1@0/0".parse().unwrap() };
        let in_maintenance = Records { record: Some(last), in_maintenance: vec![name("c")], ..Records::default() };
        let alone = |own, records| Cluster { votes: vec![(own, at(9))], records, ..Cluster::new(own, at(9), at(9)) };
        assert_eq!(alone("a", Ok(in_maintenance.clone())).play().1, Decision::Probe(name("c")));
        assert!(matches!(alone("a", in_newer_format()).play().1, Decision::Refuse { .. }));
        let unreadable = Err(Failure::generic("no answer"));
        for cluster in [alone("b", Ok(in_maintenance)), alone("b", in_newer_format()), alone("a", unreadable)] {
            assert_eq!(cluster.play().1, Decision::Leave(Left::VotesAreMissing));
        }
    }

    #[test]
    fn only_the_candidate_judges_by_its_own_role_and_agent() {
        assert_eq!(Cluster::new("b", Vote::Primary, at(9)).play().1, Decision::Leave(Left::CandidateIsPrimary));
        assert!(matches!(Cluster::new("a", Vote::Primary, at(9)).play().1, Decision::Refuse { .. }));
        let newer = |own| Cluster { records: in_newer_format(), ..Cluster::new(own, at(9), at(9)) };
        assert_eq!(newer("b").play().1, Decision::Leave(Left::NewerFormat));
        assert!(matches!(newer("a").play().1, Decision::Refuse { .. }));
    }

    #[test]
    fn a_node_that_is_stopped_does_nothing() {
        assert_eq!(Cluster::new("c", at(9), at(9)).play(), (String::new(), Decision::Leave(Left::NotAVoter)));
    }

    #[test]
    fn without_the_records_a_failover_is_not_judged() {
        let failure = Failure::generic("no answer");
        let cluster = Cluster { records: Err(failure.clone()), ..Cluster::new("a", at(9), at(9)) };
        assert_eq!(cluster.play(), (VOTE.to_owned(), Decision::Fail(failure)));
    }
}
