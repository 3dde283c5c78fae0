//! Keeps Pacemaker aware of the primary across a reload.
//!
//! Pacemaker records a successful `reload-agent` as a `start`, in place of the `promote` (`pcmk__create_history_xml`,
//! 2.1.5 and 3.0). Only the recurring monitor's result would then show the role, and maintenance mode removes that: the
//! primary would count as a standby. Editing the history would not last, since each new DC has it written anew.
//!
//! So the primary raises its score before `reload-agent` returns. That ends the transition before the monitor starts.
//! The next one finds no promoted instance, and promotes the one with the best score: this one. That changes nothing in
//! the server, and is recorded like any promotion.
//!
//! The standbys vote as always, since they cannot be sure that the candidate still runs. The primary does not, and
//! nobody judges it or corrects a score. If another node is the candidate, the primary's vote refuses it.

use crate::agent::context::Context;
use crate::cluster::{ballots, scores};
use crate::instance::files::signal_file;
use crate::survey::node::{Node, ONE_LOOK};
use crate::types::{Ballot, Failure, Score};

/// Whether the running server is the one that the cluster has made its primary.
pub fn is_primary(cx: &Context) -> bool {
    !signal_file::has_standby_signal(cx.instance()) && cx.runs_promoted_server()
}

/// At the end of `reload-agent`.
pub fn ask(cx: &Context) {
    match raise_score(cx) {
        Ok(()) => log::info!("reloaded; Pacemaker will promote this primary again, which only renews its record"),
        Err(why) => log::warn!(
            "Pacemaker may forget in maintenance mode that this is the primary: {why}; run crm_resource --refresh"
        ),
    }
}

fn raise_score(cx: &Context) -> Result<(), Failure> {
    let (own, Node { cluster, deadline, .. }) = (cx.node.name()?, &cx.node);
    let before = scores::read(cluster, *deadline)?.remove(&own);
    // Only a change ends the transition, and no monitor may have lowered it since the last reload.
    let score = if before == Some(Score::ELECTED) { Score::REELECTED } else { Score::ELECTED };
    cx.notes.change(|notes| notes.scoring.scores = None);
    scores::write(cluster, &[(own.clone(), Some(score))], *deadline)?;
    let is_noticed = (0..3).any(|_| scores::let_pacemaker_notice(cluster, &[(own.clone(), score)], *deadline));
    is_noticed.ok_or_else(|| Failure::generic("its score has not reached the configuration"))
}

/// In `promote`: no later election may count these votes. If this fails, each standby withdraws its own afterwards.
pub fn discard_votes(cx: &Context) {
    let (cluster, deadline) = (cx.cluster(), cx.deadline().at_most(2 * ONE_LOOK));
    let discarded = ballots::read_all(cluster, deadline).and_then(|all| {
        let votes = all.into_iter().filter(|(_, ballot)| matches!(ballot, Ballot::Vote(..)));
        ballots::discard(cluster, &votes.map(|(node, _)| node).collect::<Vec<_>>(), deadline)
    });
    discarded.unwrap_or_else(|error| log::warn!("cannot discard the reported WAL positions: {error}"));
}
