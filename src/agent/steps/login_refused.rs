//! Upkeep of a server that refuses the agent's login.
//!
//! A primary whose clients have taken all its connections still shows its standbys on a replication connection. Any
//! other cannot see them, so it disqualifies only nodes that are out of the cluster or stopped. It
//! publishes that it is alive, and a standby that is not streaming disqualifies itself on seeing that.

use std::collections::BTreeMap;

use super::election::candidacy;
use super::election::exclusion::{self, TIME};
use super::primary::disqualifications::{self, Look, away_for};
use super::primary::{publication, scoring};
use crate::agent::context::Context;
use crate::agent::fallback::Fallback;
use crate::cluster::{finish, heartbeats, members, scores};
use crate::instance::process::progress;
use crate::policy::condition::Condition;
use crate::policy::election::scores::Connected;
use crate::sys::{Deadline, ms_since_boot};
use crate::types::{Failure, NodeName, Score, SenderState};

/// For a standby: disqualifies it if the primary has gone on without it, and stands for election if there is none.
pub fn track_stream_and_stand(cx: &Context) -> Option<Condition> {
    let streams = progress::streams_by_title(cx.instance());
    exclusion::track_stream_or_disqualify(cx, streams);
    // No other node gives it a score: its primary, if there was one, may refuse the agent's login too.
    let is_away = candidacy::note_stream(cx, streams == Some(true) && candidacy::check_and_note_primary(cx));
    let why_not = if is_away { candidacy::stand_if_possible(cx) } else { None };
    why_not.map(Condition::not_to_be_promoted)
}

/// Keeps the scores, or else publishes that this primary is alive and disqualifies absent nodes. Both only if the agent
/// promoted this server.
pub fn score_or_publish_heartbeat(cx: &Context) {
    if !cx.runs_promoted_server() {
        return;
    }
    match scoring::update_without_session(cx) {
        Ok(()) => return,
        Err(failure) => log::debug!("the promotion scores were not updated: {failure}"),
    }
    if let Err(failure) = publish_alive(cx, cx.deadline().at_most(TIME)) {
        log::warn!("cannot publish that this primary is alive but unable to see its standbys: {failure}");
    }
}

fn publish_alive(cx: &Context, deadline: Deadline) -> Result<(), Failure> {
    let own = cx.node.name()?;
    let before = cx.notes.load();
    finish(heartbeats::begin_publishing_as_primary(cx.cluster(), &ms_since_boot().to_string()), deadline)?;
    keep_own_score(cx, &own, deadline)?;
    let mut notes = before.clone();
    let read = disqualifications::reread_and_repair_records(cx, &own, None, &mut notes, deadline);
    // Any member with a running instance may be connected.
    let mut present = members::present(deadline)?;
    let standbys = members::standbys(cx.cluster(), deadline)?;
    present.retain(|node| standbys.contains(node));
    let connected: Vec<_> = present.into_iter().map(unseen).collect();
    let (away_for, scores) = (away_for(&notes), BTreeMap::new());
    let (own, away_for) = (&own, &away_for);
    let look = Look { own, at: None, connected: &connected, scores: &scores, maxlag: None, away_for };
    let (disqualifications, _) = disqualifications::plan_changes(cx, &look, &notes);
    disqualifications::write(cx, &look, disqualifications, &mut notes, deadline);
    cx.notes.save(&notes, &before);
    if let Some(timeline) =
        notes.published.timeline().is_none().then(|| cx.timelines().own_timeline(deadline).known()).flatten()
    {
        publication::publish_timeline(cx, timeline, read, deadline);
    }
    Ok(())
}

/// Restores this primary's score in a probe. Restarting cluster services in maintenance mode wipes all scores, and
/// Pacemaker would demote this primary when maintenance ends, before its first monitor. If another node has a
/// primary's score by now, that score decides which one stays.
pub fn keep_score_of_promoted(cx: &Context) {
    if !cx.runs_promoted_server() {
        return;
    }
    let deadline = cx.deadline().at_most(TIME);
    let own = cx.node.name();
    let scores = scores::read(cx.cluster(), deadline);
    let Some((own, scores)) = own.ok().zip(scores.ok()) else { return };
    if scores.values().any(|score| *score >= Score::PRIMARY) {
        return;
    }
    let kept = scores::write(cx.cluster(), &[(own, Some(Score::PRIMARY))], deadline);
    kept.unwrap_or_else(|why| log::warn!("this primary may be without a promotion score: {why}"));
}

/// Restores the score after a restart of the attribute daemon; without one Pacemaker would demote this primary.
fn keep_own_score(cx: &Context, own: &NodeName, deadline: Deadline) -> Result<(), Failure> {
    let scores = scores::read(cx.cluster(), deadline)?;
    let has_it = scores.get(own).is_some_and(|score| *score >= Score::PRIMARY);
    let wanted = (own.clone(), Some(Score::PRIMARY));
    if has_it { Ok(()) } else { scores::write(cx.cluster(), &[wanted], deadline).map_err(Failure::of) }
}

fn unseen(name: NodeName) -> Connected {
    Connected { name, state: SenderState::Hidden, flushed: None, replayed: None }
}
