//! `promote`: the last guard, and the promotion itself. Here it is judged whether the rules were right.

use super::election::apply;
use super::pacemaker::{best, demote, outdate, restarted};
use super::{Demotion, Found, Promotion, Step};
use crate::judge;
use crate::model::Cluster;
use crate::state::{Instance, Mark, Node, Paper, Plan, State};
use crate::translate::election::Confirmation;
use crate::wal::Kind;

pub(super) fn steps(cluster: &Cluster, state: &State, to: &mut Found) {
    let Some(plan) = state.plan else { return };
    if plan.notified != plan.among {
        return;
    }
    let candidate = plan.candidate;
    let is_best = best(state).contains(&candidate);
    if is_best {
        to.try_add(Step::Promote(candidate, Promotion::Done), promote(cluster, state, plan, Promotion::Done));
    } else {
        to.add(Step::GiveUp, State { plan: None, ..*state });
    }
    if state.lapses == 0 {
        return;
    }
    let spent = State { lapses: state.lapses - 1, ..*state };
    let ways: &[_] = match is_best {
        true => &[Promotion::KilledBefore, Promotion::KilledAfter],
        false => &[Promotion::Unnoticed],
    };
    for how in ways {
        to.try_add(Step::Promote(candidate, *how), promote(cluster, &spent, plan, *how));
    }
}

fn promote(cluster: &Cluster, state: &State, plan: Plan, how: Promotion) -> Result<State, String> {
    let mut caught_up = *state;
    let Some(Elected { left_out, resumes }) = catch_up_until_elected(cluster, &mut caught_up, plan.candidate) else {
        for node in caught_up.nodes.iter_mut().filter(|node| node.mark == Mark::Counted) {
            node.mark = Mark::None;
        }
        return Ok(restarted(cluster, &caught_up, plan.candidate));
    };
    let (state, mut next) = (&caught_up, caught_up);
    let timeline = (!resumes).then(|| reserve(cluster, &mut next, plan.candidate));
    discard_votes(cluster, &mut next);
    if how == Promotion::KilledBefore {
        return Ok(restarted(cluster, &next, plan.candidate));
    }
    judge::promotion(state, plan.candidate, left_out)?;
    let tip = state.node(plan.candidate).tip;
    let end = match timeline {
        Some(timeline) => next.wal.append(tip, Kind::Promotion, timeline),
        None => judge::resumption(state, plan.candidate).map(|()| Some(tip))?,
    };
    let Some(end) = end else { return Ok(restarted(cluster, &next, plan.candidate)) };
    next.plan = None;
    let node = next.node_mut(plan.candidate);
    (node.instance, node.tip, node.published, node.waits) = (Instance::Primary, end, None, false);
    if how == Promotion::KilledAfter {
        let demoted = demote(cluster, &next, plan.candidate, Demotion::Clean);
        return Ok(restarted(cluster, &demoted, plan.candidate));
    }
    outdate(&mut next);
    Ok(next)
}

/// See [`Confirmation::Promote`].
#[derive(Default)]
struct Elected {
    left_out: u8,
    resumes: bool,
}

/// `None` unless the election allows the promotion. WAL that was fetched stays even then.
fn catch_up_until_elected(cluster: &Cluster, state: &mut State, candidate: u8) -> Option<Elected> {
    let node = state.node(candidate);
    if node.instance != Instance::Standby {
        return None;
    }
    if !cluster.advisor.rules().asks_again {
        return Some(Elected::default());
    }
    if matches!(node.paper, Paper::None | Paper::Left(_)) {
        return None;
    }
    loop {
        match cluster.advisor.confirmation(state, candidate) {
            Confirmation::Promote { left_out, resumes } => {
                state.node_mut(candidate).waits = resumes;
                return Some(Elected { left_out, resumes });
            }
            Confirmation::Fetch { from, votes_hold } if serves(state, from, candidate) => {
                let tip = state.node(from).tip;
                let node = state.node_mut(candidate);
                (node.tip, node.paper, node.waits) = (tip, Paper::At(tip), false);
                if !votes_hold {
                    return None;
                }
            }
            Confirmation::Fetch { .. } | Confirmation::Refuse => return None,
        }
    }
}

/// Whether the candidate gets what this node has.
fn serves(state: &State, from: u8, candidate: u8) -> bool {
    let (theirs, ours) = (state.node(from), state.node(candidate));
    let runs = theirs.up && theirs.instance == Instance::Standby && !theirs.waits;
    runs && !theirs.cut && !ours.cut && ours.tip != theirs.tip && state.wal.has(theirs.tip, ours.tip)
}

/// The number of the new timeline, noted on all others that voted.
fn reserve(cluster: &Cluster, state: &mut State, candidate: u8) -> u8 {
    let record = state.configuration.record.map_or(0, |(at, _)| state.wal.timeline(at));
    let used = state.nodes.iter().filter(|node| node.up).map(|node| node.reserved).max().unwrap_or(0).max(record);
    let own = state.wal.timeline(state.node(candidate).tip);
    let timeline = cluster.advisor.next_timeline(own, used);
    for number in (0..state.count).filter(|number| *number != candidate) {
        let node = state.node_mut(number);
        if has_voted(node) {
            node.reserved = timeline;
        }
    }
    timeline
}

fn discard_votes(cluster: &Cluster, state: &mut State) {
    if cluster.advisor.rules().discards_votes {
        for node in state.nodes.iter_mut().filter(|node| has_voted(node)) {
            (node.paper, node.among) = (Paper::None, 0);
        }
    }
}

fn has_voted(node: &Node) -> bool {
    !matches!(node.paper, Paper::None | Paper::Left(_))
}

/// Writes scores, for what else has to.
pub(super) fn write_scores(state: &mut State, changes: &crate::translate::Changes) {
    apply(state, changes);
}
