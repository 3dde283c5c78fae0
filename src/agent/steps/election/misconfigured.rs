//! A standby whose files have a mistake for which PostgreSQL ignores every reload.
//!
//! It can be promoted as it is, but takes neither a new `synchronous_standby_names` nor an upstream to fetch WAL from.
//! If it needs one, `promote` must not find that out: Pacemaker would stop the server, which could not start again.

use crate::agent::context::Context;
use crate::agent::steps::sync;
use crate::agent::steps::sync::candidate::needs_new_setting;
use crate::instance::files::settings;
use crate::policy::election::ballots::{Ballots, others_among, vote_of};
use crate::policy::election::timeout::DELIVERY;
use crate::policy::sync::target::trusted;
use crate::survey;
use crate::survey::node::ONE_LOOK;
use crate::sys::Pace;
use crate::types::{NodeName, Reach, Vote};

/// Whether this is such a standby. Clients are waiting, so the files are read only if a monitor has found a mistake,
/// or before a failover with synchronous commits.
pub(super) fn ignores_reloads(cx: &Context) -> bool {
    let may_matter = sync::mode::is_on(cx) && !cx.request.notification.is_switchover();
    (may_matter || cx.notes.load().next_start.has_mistake())
        && settings::blocks_reloads(cx.instance(), cx.deadline().at_most(ONE_LOOK))
}

/// Why such a standby cannot be promoted with these nodes as its standbys.
pub(super) fn obstacle(cx: &Context, own: &NodeName, followers: &[NodeName]) -> Option<String> {
    let known = survey::sync::known(&cx.node, cx.deadline().at_most(ONE_LOOK)).ok()?;
    let is_needed = needs_new_setting(cx, own, &known, &followers.iter().cloned().collect());
    is_needed.then(|| in_words("change synchronous_standby_names"))
}

/// Like `obstacle`, for a candidate that has voted. The nodes that have yet to vote are expected to follow it.
pub(super) fn obstacle_by_votes(cx: &Context, own: &NodeName, among: &[NodeName]) -> Option<String> {
    let has_voted = |ballots: &Ballots| among.iter().all(|node| vote_of(node, ballots) != Vote::Silent);
    let (mut pace, time_limit) = (Pace::up_to(DELIVERY / 20), cx.deadline().at_most(DELIVERY));
    let mut ballots = cx.record_reader().ballots().ok()?;
    while !has_voted(&ballots) && pace.step(time_limit) {
        ballots = cx.record_reader().ballots().ok()?;
    }
    let (ours, votes) = (vote_of(own, &ballots).reach()?.position, others_among(own, among, &ballots));
    if votes.iter().any(|(_, vote)| vote.at_least() > Some(ours)) {
        return Some(in_words("fetch WAL from another standby"));
    }
    let mut followers = Vec::from_iter(trusted(ours, &votes));
    followers.extend(votes.into_iter().filter(|(_, vote)| *vote == Vote::Silent).map(|(node, _)| node));
    obstacle(cx, own, &followers)
}

/// Marks the vote of a standby with an [`obstacle`] as unfit, so that others fetch its WAL instead of yielding to it.
pub(super) fn mark(cx: &Context, own: &NodeName, among: &[NodeName], vote: Vote) -> Vote {
    match vote {
        Vote::At(reach) if reach.unfit.is_none() && cx.notes.load().next_start.has_mistake() && ignores_reloads(cx) => {
            Vote::At(Reach { unfit: obstacle(cx, own, among), ..reach })
        }
        vote => vote,
    }
}

fn in_words(need: &str) -> String {
    format!("it cannot {need} while its configuration files have a mistake; correct them")
}
