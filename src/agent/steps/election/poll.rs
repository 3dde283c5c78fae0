//! The election in the pre-promote notification: takes the steps that [`crate::policy::election::round`] picks.

use super::{misconfigured, unmonitored, voter};
use crate::agent::context::Context;
use crate::agent::notes::Notes;
use crate::cluster::reports::read_reachability;
use crate::cluster::{members, scores, state, tally};
use crate::parameters::Parameters;
use crate::policy::election::ballots::{Ballots, needs_new_vote};
use crate::policy::election::count::Round;
use crate::policy::election::round::{Decision, Notification, Pick, RoundFacts, Step, Tally, next};
use crate::policy::election::rules::Verdict;
use crate::policy::election::scores::Scores;
use crate::policy::election::timeout::{DELIVERY, Noted, begin, is_over, times_picked, voters};
use crate::policy::election::words::verdict_for_log;
use crate::sys::{Pace, concurrently, ms_since_boot};
use crate::types::{Failure, NodeName, Score, Vote};

/// Casts this node's vote in `pre-promote`, and decides the election if all votes are in.
pub fn hold(cx: &Context) {
    let result = match cx.request.notification.promote.as_slice() {
        [candidate] => vote_and_decide(cx, candidate).and_then(|()| withdraw_if_misconfigured(cx, candidate)),
        others => Err(Failure::generic(format!("{} nodes are to be promoted; set promoted-max=1", others.len()))),
    };
    if let Err(failure) = result {
        log::warn!("election: {failure}");
    }
}

/// Only the candidate knows its files, and it need not be the node that decides.
fn withdraw_if_misconfigured(cx: &Context, candidate: &NodeName) -> Result<(), Failure> {
    if !cx.is_candidate() || !misconfigured::ignores_reloads(cx) {
        return Ok(());
    }
    let among = cx.request.notification.present_at_promotion();
    let Some(why) = misconfigured::obstacle_by_votes(cx, candidate, &among) else { return Ok(()) };
    log::warn!("{candidate} is not promoted: {why}");
    write_scores(cx, &[(candidate.clone(), Score::NEVER)]).map(drop)
}

fn vote_and_decide(cx: &Context, candidate: &NodeName) -> Result<(), Failure> {
    let own = &cx.node.name()?;
    let voters = &cx.request.notification.present_at_promotion();
    let notification = Notification { own, candidate, voters, is_switchover: cx.request.notification.is_switchover() };
    let mut facts = RoundFacts::default();
    loop {
        match next(notification, &facts) {
            Step::NotePick => {
                unmonitored::disqualify_if_unmonitored(cx);
                let is_first = cx.notes.load().election.picked.is_none();
                let times = note_election(cx, candidate, own == candidate, voters);
                facts.pick = Some(Pick { is_first, times });
            }
            Step::ReadScoresAtPick => facts.scores_at_pick = Some(read_scores(cx)),
            Step::Vote => {
                let (vote, records) = voter::cast_vote(cx, own, voters)?;
                facts.own_vote = Some(vote);
                facts.records = records;
            }
            Step::ReadBallots => facts.ballots = Some(cx.record_reader().ballots()?),
            Step::MarkVoteAndReadBallots => facts.ballots = Some(mark_and_read(cx)?),
            Step::AskIfReloaded(primary) => {
                facts.is_last_primary_reloaded = Some(cx.primaries().is_reloaded(primary.as_str()));
            }
            Step::CountWithoutRecords(count) => {
                facts.verdict_without_records = Some(judge_and_note_voters(cx, count.round())?);
            }
            Step::ReadRecords => facts.records = Some(cx.record_reader().required_records()),
            Step::Count(count) => facts.verdict = Some(judge_and_note_voters(cx, count.round())?),
            Step::AskIfBetterNodeIsUnreachable(node) => {
                facts.is_better_node_unreachable = Some(has_no_route(cx, candidate, node));
            }
            Step::ReadScoresNow => facts.scores_now = Some(read_scores(cx)),
            Step::CountWithoutYielding(count) => {
                facts.verdict_without_yielding = Some(judge_and_note_voters(cx, count.round())?);
            }
            Step::AskIfSourceIsUnreachable(node) => {
                facts.is_source_unreachable = Some(has_no_route(cx, candidate, node));
            }
            Step::ReadTally => facts.tally = Some(tally_with_own_vote(cx, own)),
            Step::AskIfAnyIsNotified(nodes) => facts.is_later_voter_notified = Some(is_any_notified(cx, &nodes)),
            Step::Finish(decision) => return carry_out(cx, decision, candidate),
        }
    }
}

fn carry_out(cx: &Context, decision: Decision, candidate: &NodeName) -> Result<(), Failure> {
    match decision {
        Decision::Leave(why) => {
            log::debug!("election of {candidate}: this node leaves the decision to another: {why:?}");
            Ok(())
        }
        Decision::Allow(verdict) => {
            log_verdict(cx, &verdict, candidate);
            Ok(())
        }
        Decision::Refuse { verdict, scores, counted } => {
            log_verdict(cx, &verdict, candidate);
            let is_noticed = write_scores(cx, &scores)?;
            if !is_noticed {
                log::warn!(
                    "election: the corrected scores are not in the configuration yet; promote will refuse if necessary"
                );
            }
            tally::mark_counted(cx.cluster(), &counted, cx.deadline()).map_err(Failure::of)
        }
        Decision::Probe(primary) => have_probed(cx, &primary, candidate),
        Decision::Fail(failure) => Err(failure),
    }
}

fn log_verdict(cx: &Context, verdict: &Verdict, candidate: &NodeName) {
    log::info!("election of {candidate}: {}", verdict_for_log(verdict, candidate, cx.cluster().resource()));
}

/// By what `from` has published. If that cannot be read, every node counts as reachable.
fn has_no_route(cx: &Context, from: &NodeName, to: &NodeName) -> bool {
    read_reachability(cx.cluster(), cx.deadline()).unwrap_or_default().has_no_route(from, to)
}

/// Marks this node's vote as new, and reads all votes.
fn mark_and_read(cx: &Context) -> Result<Ballots, Failure> {
    let (marked, ballots) =
        concurrently(|| tally::mark_new(cx.cluster(), cx.deadline()), || cx.record_reader().ballots());
    marked.unwrap_or_else(|error| log::warn!("election: cannot mark this node's WAL position as new: {error}"));
    ballots
}

/// Waits until this node's own mark has been delivered. All nodes get the marks in the same order, so two nodes cannot
/// each leave a refusal to the other. If the tally cannot be read, nobody is waited for.
fn tally_with_own_vote(cx: &Context, own: &NodeName) -> Tally {
    let (mut pace, time_limit) = (Pace::up_to(DELIVERY / 20), cx.deadline().at_most(DELIVERY));
    loop {
        let found = tally::read(cx.cluster(), cx.deadline()).unwrap_or_default();
        if !found.counted.contains(own) {
            return found;
        }
        if !pace.step(time_limit) {
            return Tally::default();
        }
    }
}

/// After a failed promotion. A refusal may have been left to a node whose notifications fail, which must not cost a
/// failure in every round.
pub fn stop_waiting_for_new_votes(cx: &Context) {
    if cx.request.in_cluster() {
        forget_counted(cx)
            .unwrap_or_else(|error| log::warn!("election: cannot stop waiting for new WAL positions: {error}"));
    }
}

fn forget_counted(cx: &Context) -> Result<(), Failure> {
    let mut nodes = tally::read(cx.cluster(), cx.deadline())?.counted;
    if !nodes.is_empty() {
        let ballots = cx.record_reader().ballots()?;
        nodes.retain(|node| !needs_new_vote(node, &ballots));
    }
    Ok(tally::forget(cx.cluster(), &nodes, cx.deadline())?)
}

/// Pacemaker lists an unmanaged instance in the notifications, but sends it none.
fn is_any_notified(cx: &Context, nodes: &[NodeName]) -> bool {
    let Ok(unmanaged) = members::unmanaged(cx.cluster(), cx.deadline()) else { return false };
    nodes.iter().any(|node| !unmanaged.contains(node))
}

/// Only a probe runs on that node. Without one, Pacemaker would try to promote the standbys until it gives them up.
fn have_probed(cx: &Context, primary: &NodeName, candidate: &NodeName) -> Result<(), Failure> {
    log::warn!("Pacemaker has forgotten that {primary}, which is in maintenance, is the primary; having it probed");
    write_scores(cx, &[(candidate.clone(), Score::NEVER)])?;
    state::refresh(cx.cluster(), primary, cx.deadline()).map_err(Failure::of)
}

fn read_scores(cx: &Context) -> Scores {
    cx.record_reader().scores().unwrap_or_else(|error| {
        log::warn!("election: cannot read the promotion scores: {error}");
        Scores::new()
    })
}

/// Notes when the undecided election began, which node is the candidate, and whether it is this one. Returns how
/// many times in a row, including this one, that node was picked without being promoted.
fn note_election(cx: &Context, candidate: &NodeName, is_own: bool, among: &[NodeName]) -> u32 {
    let (now, mut times) = (ms_since_boot(), 0);
    cx.notes.change(|Notes { election, .. }| {
        let since = election.undecided_since_ms;
        let began = Some(begin(Noted { since, seen: election.undecided_seen_ms }, now));
        times = times_picked(candidate, election.picked.as_deref(), election.picked_times);
        (election.undecided_since_ms, election.undecided_seen_ms) = (began, Some(now));
        election.undecided_voters = voters(&election.undecided_voters, among, began == since, now);
        election.candidate |= is_own;
        (election.picked, election.picked_times) = (Some(candidate.to_string()), times);
    });
    times
}

/// The verdict of a round, with `election_timeout` counted over all attempts.
pub fn judge_and_note_voters(cx: &Context, round: Round<'_>) -> Result<Verdict, Failure> {
    let verdict = cx.count().verdict(round, &|votes| track_timeout(cx, votes))?;
    log::debug!("verdict of the election: {verdict:?}, from {round:?}");
    Ok(verdict)
}

/// Whether the undecided election has lasted for `election_timeout`, also for each node that has not reported its
/// position. Notes when each voter was first seen.
fn track_timeout(cx: &Context, votes: &[(NodeName, Vote)]) -> bool {
    let timeout = cx.request.parameters.election_timeout().unwrap_or_else(|failure| {
        let default = Parameters::read(|_| None).election_timeout().unwrap_or_default();
        log::warn!("{failure}; using {} seconds", default.as_secs());
        default
    });
    let among: Vec<_> = votes.iter().map(|(node, _)| node.clone()).collect();
    let (now, mut over) = (ms_since_boot(), false);
    cx.notes.change(|notes| {
        // Some voters may be known only from another node's vote.
        notes.election.undecided_voters = voters(&notes.election.undecided_voters, &among, true, now);
        over = is_over(
            notes.election.undecided_since_ms.unwrap_or(now),
            &notes.election.undecided_voters,
            votes,
            now,
            timeout,
        );
    });
    over
}

/// Writes the scores, and returns whether Pacemaker has seen them.
fn write_scores(cx: &Context, changes: &[(NodeName, Score)]) -> Result<bool, Failure> {
    let wanted: Vec<_> = changes.iter().map(|(node, score)| (node.clone(), Some(*score))).collect();
    scores::write(cx.cluster(), &wanted, cx.deadline())?;
    Ok(scores::let_pacemaker_notice(cx.cluster(), changes, cx.deadline()))
}

/// Sets the scores so that `other` is promoted instead of this node, which is stuck. Pacemaker computes a new
/// transition after the failed promotion.
pub fn yield_to(cx: &Context, other: &NodeName) -> Result<(), Failure> {
    write_scores(cx, &[(other.clone(), Score::ELECTED), (cx.node.name()?, Score::CANDIDATE)]).map(drop)
}
