//! The election: every node that is present reports its position before a promotion.
//!
//! In `pre-promote` each node publishes its vote, then reads all votes. Any node that finds the set complete, which
//! includes the last one to publish, judges the candidate. If the candidate is not the best, it corrects the scores, so
//! that Pacemaker computes a new transition before it promotes. `promote` reads the votes and decides again.
//!
//! No node waits for another here: under load Pacemaker runs the notifications of a transition one after the other
//! (tested with 2.1.5), so waiting for the next one would never end. A corrected score then cancels the notifications
//! that are still to come. So a node does not refuse on votes that an earlier refusal has counted: it leaves that to the
//! last node to vote again. Otherwise a node that is notified late could never report that its recovery has ended.

use super::{misconfigured, unmonitored, voter};
use crate::agent::context::Context;
use crate::agent::notes::Notes;
use crate::cluster::reports::read_reachability;
use crate::cluster::tally::{self, Tally};
use crate::cluster::{members, scores, state};
use crate::parameters::Parameters;
use crate::policy::election::ballots::{
    Ballots, is_complete, is_settled, may_leave_refusal, objection_before_votes, vote_of,
};
use crate::policy::election::candidacy::Objection;
use crate::policy::election::count::Round;
use crate::policy::election::durable::Durable;
use crate::policy::election::patience::{DELIVERY, Noted, begin, is_over, times_picked, voters};
use crate::policy::election::rules::Verdict;
use crate::policy::election::scores::{Scores, are_corrected, correct, pacemaker_insists};
use crate::policy::election::words::verdict_for_log;
use crate::sys::{Pace, concurrently, ms_since_boot};
use crate::types::{Failure, NodeName, Score, Vote};

/// Casts this node's vote in `pre-promote`, and decides the election if all votes are in.
pub(crate) fn hold(cx: &Context) {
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
    let own = cx.node.name()?;
    let among = cx.request.notification.present_at_promotion();
    // An instance that this transition stops does not vote: its final position counts instead.
    if !among.contains(&own) {
        return Ok(());
    }
    unmonitored::disqualify_if_unmonitored(cx);
    let is_first = cx.notes.load().election.picked.is_none();
    let picked = note_election(cx, candidate, own == *candidate, &among);
    let scores = if picked > 1 { scores_before(cx) } else { Scores::new() };
    let (cast, durable) = voter::cast_vote(cx, &own, &among)?;
    let is_plain_handover = is_first && durable.is_none() && is_settled(&cast);
    let ballots = if is_plain_handover { cx.records().ballots() } else { mark_and_read(cx) }?;
    if !is_complete(&own, candidate, &among, &ballots) {
        // The last node to vote would not raise this objection.
        let durable = durable.and_then(Result::ok).unwrap_or_default();
        if let Some(primary) = forgotten_primary(cx, &durable).filter(|_| own == *candidate) {
            return have_probed(cx, primary, candidate);
        }
        let found = objection_before_votes(&among, &ballots, &durable).filter(|_| own == *candidate);
        return found.map_or(Ok(()), |objection| carry_out(cx, &Verdict::Barred { objection }, candidate, &scores));
    }
    let (vote, nothing) = (vote_of(candidate, &ballots), Durable::default());
    // A primary that is promoted again may still have its vote of an election that it made fail.
    if vote == Vote::Primary && own != *candidate {
        return Ok(());
    }
    let round = Round { candidate, vote: &vote, among: &among, ballots: &ballots, durable: &nothing, insists: false };
    // No position on record is ahead of the primary that hands over; `promote` checks anyway.
    if durable.is_none() && cx.request.notification.is_switchover() {
        if let verdict @ Verdict::Promote(_) = judge_and_note_voters(cx, round)? {
            return carry_out(cx, &verdict, candidate, &scores);
        }
    }
    let durable = durable.unwrap_or_else(|| cx.records().required_durable())?;
    let round = Round { durable: &durable, ..round };
    let mut verdict = judge_and_note_voters(cx, round)?;
    // The candidate's agent may be able to read it.
    if own != *candidate && matches!(verdict, Verdict::Barred { objection: Objection::Unreadable { .. } }) {
        return Ok(());
    }
    if pacemaker_insists(&verdict, candidate, picked, &scores) || yields_in_vain(cx, &verdict, candidate) {
        verdict = judge_and_note_voters(cx, Round { insists: true, ..round })?;
    }
    // A promotion whose fetch fails would have the candidate restarted, again and again.
    if matches!(verdict, Verdict::CatchUp { .. }) {
        verdict = read_reachability(cx.cluster(), cx.deadline()).unwrap_or_default().applied_to(verdict, candidate);
    }
    if matches!(verdict, Verdict::Promote(_) | Verdict::CatchUp { .. }) {
        return carry_out(cx, &verdict, candidate, &scores);
    }
    let Tally { new, counted } = tally_with_own_vote(cx, &own);
    let due: Vec<_> = counted.into_iter().filter(|node| *node != own && among.contains(node)).collect();
    if may_leave_refusal(&verdict, &own, candidate, &ballots) && is_any_notified(cx, &due) {
        return Ok(());
    }
    carry_out(cx, &verdict, candidate, &scores)?;
    tally::mark_counted(cx.cluster(), &new, cx.deadline()).map_err(Failure::of)
}

/// Whether the scores prefer the better node already, and the candidate cannot connect to that. Writing them again would
/// not hold the promotion up.
fn yields_in_vain(cx: &Context, verdict: &Verdict, candidate: &NodeName) -> bool {
    let Verdict::Yield { to, .. } = verdict else { return false };
    let reachability = read_reachability(cx.cluster(), cx.deadline()).unwrap_or_default();
    reachability.has_no_route(candidate, to) && are_corrected(&scores_before(cx), candidate, verdict)
}

/// Marks this node's vote as new, and reads all votes.
fn mark_and_read(cx: &Context) -> Result<Ballots, Failure> {
    let (marked, ballots) = concurrently(|| tally::mark_new(cx.cluster(), cx.deadline()), || cx.records().ballots());
    marked.unwrap_or_else(|error| log::warn!("election: cannot mark this node's vote as new: {error}"));
    ballots
}

/// Waits until this node's own mark has been delivered. All nodes get the marks in the same order, so two nodes cannot
/// each leave a refusal to the other. If the tally cannot be read, nobody is waited for.
fn tally_with_own_vote(cx: &Context, own: &NodeName) -> Tally {
    let (mut pace, patience) = (Pace::up_to(DELIVERY / 20), cx.deadline().at_most(DELIVERY));
    loop {
        let found = tally::read(cx.cluster(), cx.deadline()).unwrap_or_default();
        if !found.counted.contains(own) {
            return found;
        }
        if !pace.step(patience) {
            return Tally::default();
        }
    }
}

/// After a failed promotion. A refusal may have been left to a node whose notifications fail, which must not cost a
/// failure in every round.
pub(crate) fn stop_waiting_for_new_votes(cx: &Context) {
    if cx.request.in_cluster() {
        let forgotten = tally::forget_counted(cx.cluster(), cx.deadline());
        forgotten.unwrap_or_else(|error| log::warn!("election: cannot stop waiting for new votes: {error}"));
    }
}

/// Pacemaker lists an unmanaged instance in the notifications, but sends it none.
fn is_any_notified(cx: &Context, nodes: &[NodeName]) -> bool {
    let unmanaged = || members::unmanaged(cx.cluster(), cx.deadline());
    !nodes.is_empty() && unmanaged().is_ok_and(|unmanaged| nodes.iter().any(|node| !unmanaged.contains(node)))
}

/// A primary whose node went into maintenance between its reload and its second promotion.
fn forgotten_primary<'a>(cx: &Context, durable: &'a Durable) -> Option<&'a NodeName> {
    let last = &durable.record.as_ref()?.primary;
    (durable.in_maintenance.contains(last) && cx.primaries().is_reloaded(last.as_str())).then_some(last)
}

/// Only a probe runs on that node. Without one, Pacemaker would try to promote the standbys until it gives them up.
fn have_probed(cx: &Context, primary: &NodeName, candidate: &NodeName) -> Result<(), Failure> {
    log::warn!("Pacemaker has forgotten that {primary}, which is in maintenance, is the primary; having it probed");
    write_scores(cx, &[(candidate.clone(), Score::NEVER)])?;
    state::refresh(cx.cluster(), primary, cx.deadline()).map_err(Failure::of)
}

/// The scores by which Pacemaker picked the candidate. They are corrected only after this node has voted.
fn scores_before(cx: &Context) -> Scores {
    cx.records().scores().unwrap_or_else(|error| {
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
pub(crate) fn judge_and_note_voters(cx: &Context, round: Round<'_>) -> Result<Verdict, Failure> {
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

/// Logs the verdict, and makes Pacemaker plan again when the candidate must not be promoted.
fn carry_out(cx: &Context, verdict: &Verdict, candidate: &NodeName, before: &Scores) -> Result<(), Failure> {
    log::info!("election of {candidate}: {}", verdict_for_log(verdict, candidate, cx.cluster().resource()));
    let changes = correct(verdict, candidate, are_corrected(before, candidate, verdict));
    if !changes.is_empty() && !write_scores(cx, &changes)? {
        log::warn!("election: the corrected scores are not in the configuration yet; promote will refuse if necessary");
    }
    Ok(())
}

/// Writes the scores, and returns whether Pacemaker has seen them.
fn write_scores(cx: &Context, changes: &[(NodeName, Score)]) -> Result<bool, Failure> {
    let wanted: Vec<_> = changes.iter().map(|(node, score)| (node.clone(), Some(*score))).collect();
    scores::write(cx.cluster(), &wanted, cx.deadline()).map_err(Failure::of)?;
    Ok(scores::let_pacemaker_notice(cx.cluster(), changes, cx.deadline()))
}

/// Sets the scores so that `other` is promoted instead of this node, which is stuck. Pacemaker computes a new
/// transition after the failed promotion.
pub(crate) fn yield_to(cx: &Context, other: &NodeName) -> Result<(), Failure> {
    write_scores(cx, &[(other.clone(), Score::ELECTED), (cx.node.name()?, Score::CANDIDATE)]).map(drop)
}
