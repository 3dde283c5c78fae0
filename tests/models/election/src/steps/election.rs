//! The notifications before a promotion.

use super::pacemaker::best;
use super::{Found, Notice, Step};
use crate::model::Cluster;
use crate::state::{Instance, Level, Mark, Node, Paper, Plan, State, Undecided};
use crate::translate::Changes;
use crate::translate::election::{Confirmation, Ending, Voter};
use crate::words::node as name;

pub(super) fn steps(cluster: &Cluster, state: &State, to: &mut Found) {
    let Some(plan) = state.plan else { return };
    for number in (0..state.count).filter(|node| (plan.among & !plan.notified) >> node & 1 != 0) {
        let mut notify = |state: &State, notice| {
            to.try_add(Step::Notify(number, notice), notified(cluster, state, plan, number, notice));
        };
        notify(state, Notice::Heard);
        if plan.is_switchover {
            notify(state, Notice::UnsureOfTimeline);
        }
        if unreachable_from(state, plan.candidate) != 0 {
            notify(state, Notice::UnawareOfCut);
        }
        if state.lapses == 0 {
            continue;
        }
        let spent = State { lapses: state.lapses - 1, ..*state };
        notify(&spent, Notice::Lost);
        notify(&spent, Notice::Killed);
        if cluster.settings.throttled {
            notify(&spent, Notice::Unnoticed);
        }
        if state.node(number).instance == Instance::Standby {
            notify(&spent, Notice::NotKnown);
            notify(&spent, Notice::AtLeast);
        }
    }
}

fn notified(cluster: &Cluster, state: &State, plan: Plan, number: u8, notice: Notice) -> Result<State, String> {
    let mut next = *state;
    let notified = plan.notified | 1 << number;
    // Only notifications ask whether it is a switchover, so the states after the last one need not differ by that.
    next.plan = Some(Plan { notified, is_switchover: plan.is_switchover && notified != plan.among, ..plan });
    if notice == Notice::Lost {
        return Ok(next);
    }
    let node = next.node_mut(number);
    let picked_before = node.picked;
    // A candidate that is picked again may need its WAL.
    node.waits &= number == plan.candidate || picked_before != plan.candidate + 1;
    note(node, plan.candidate);
    (node.paper, node.among) = (vote(node, notice), plan.among);
    if notice == Notice::Killed {
        return Ok(next);
    }
    let is_plain_vote = matches!(node.paper, Paper::At(_)) && notice != Notice::UnsureOfTimeline;
    let voter = Voter {
        number,
        picked_before,
        has_read_records: !(plan.is_switchover && is_plain_vote),
        unreachable: if notice == Notice::UnawareOfCut { 0 } else { unreachable_from(state, plan.candidate) },
    };
    let outcome = cluster.advisor.round(&next, plan, voter);
    // Without throttling every node votes in every round, and the marks would only multiply the states.
    if cluster.settings.throttled && outcome.marks_vote {
        next.node_mut(number).mark = Mark::New;
    }
    match outcome.ending {
        Ending::Left => return Ok(next),
        Ending::Allowed => {}
        Ending::Refused { changes, counted } => {
            apply(&mut next, &changes);
            for node in (0..state.count).filter(|node| counted >> node & 1 != 0 && cluster.settings.throttled) {
                next.node_mut(node).mark = Mark::Counted;
            }
        }
    }
    let has_changed_scores = (0..state.count).any(|node| next.node(node).score != state.node(node).score);
    if !has_changed_scores {
        no_fetch_in_vain(cluster, &next, plan.candidate, voter.unreachable)?;
    } else if cluster.settings.throttled && notice != Notice::Unnoticed {
        // Pacemaker aborts the transition, with the notifications that are still to come.
        next.plan = None;
    }
    Ok(next)
}

/// The standbys that this node cannot connect to, a bit for each.
fn unreachable_from(state: &State, number: u8) -> u8 {
    let is_cut = state.node(number).cut;
    let unreachable = state.nodes_where(|node| node.up && node.instance == Instance::Standby && (is_cut || node.cut));
    unreachable.filter(|node| *node != number).fold(0, |bits, node| bits | 1 << node)
}

/// The manual says of a best node that cannot be reached: "No promotion is tried meanwhile."
fn no_fetch_in_vain(cluster: &Cluster, state: &State, candidate: u8, unreachable: u8) -> Result<(), String> {
    if unreachable == 0 || !best(state).contains(&candidate) {
        return Ok(());
    }
    match cluster.advisor.confirmation(state, candidate) {
        Confirmation::Fetch { from, .. } if unreachable >> from & 1 != 0 => Err(format!(
            "{} is to be promoted, and is known not to reach {}, whose WAL it must fetch",
            name(candidate),
            name(from)
        )),
        Confirmation::Fetch { .. } | Confirmation::Promote { .. } | Confirmation::Refuse => Ok(()),
    }
}

fn note(node: &mut Node, candidate: u8) {
    if node.undecided == Undecided::No {
        node.undecided = Undecided::Yes;
    }
    node.picked = candidate + 1;
}

/// What a node says of itself. One that replays has the end of its WAL on disk, and says what it has replayed: less.
fn vote(node: &Node, notice: Notice) -> Paper {
    match (node.instance, notice) {
        (Instance::Standby, Notice::NotKnown) => Paper::Unknown,
        (Instance::Standby, Notice::AtLeast) => Paper::AtLeast(node.tip),
        (Instance::Standby, _) => Paper::At(node.tip),
        (Instance::Primary, _) => Paper::Primary,
        (Instance::Void, _) => Paper::Void,
        // From its files.
        (Instance::Down | Instance::Failed | Instance::Held, _) => Paper::At(node.tip),
    }
}

/// Scores of nodes that are there.
pub(super) fn apply(state: &mut State, changes: &Changes) {
    for (node, change) in state.nodes.iter_mut().zip(changes) {
        if let Some(level) = change.filter(|_| node.up) {
            node.score = level;
        }
    }
}

/// After a promotion somewhere in the cluster.
pub(super) fn forget(node: &mut Node) {
    (node.undecided, node.picked) = (Undecided::No, 0);
}

/// Whether the score allows a promotion.
pub(super) fn allows(level: Level) -> bool {
    level > Level::Never
}
