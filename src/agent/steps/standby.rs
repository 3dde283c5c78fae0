//! What a monitor does for a standby that answers.

use super::election::{candidacy, exclusion, final_position, lineage};
use super::report::{self, CALL};
use super::server::overrides;
use super::{archive, remedy, sync};
use crate::agent::context::Context;
use crate::agent::fallback::Fallback;
use crate::instance::files::{data_directory, volume};
use crate::instance::process::{processes, progress};
use crate::instance::server::reads;
use crate::instance::{Following, Session};
use crate::policy::condition::Condition;
use crate::policy::instance_state::Activity;
use crate::policy::standby::standby_health::{Health, Stall, TimelineRelation};
use crate::survey::server;
use crate::sys::Deadline;
use crate::types::Role;

/// Checks what a standby is doing, and repairs it if needed. `None` if its state cannot be read.
pub fn check_and_repair(cx: &Context, session: &Session) -> Option<Condition> {
    let deadline = cx.deadline().at_most(CALL);
    let following = server::following_of(&cx.node, session, deadline).known()?;
    let (health, relation) = remedy::health::track(cx, session, &following);
    let streams = following.streams && !following.from_itself && relation != TimelineRelation::Abandoned;
    if streams {
        archive::retain_and_offer(cx, session, &following);
    }
    let mut condition =
        condition_of(cx, &following, session, cx.deadline().at_most(CALL)).with_health(health, relation);
    if overrides::runs_without_archive(cx) {
        condition = condition.without_archive();
    }
    if streams && has_other_collation(cx, session) {
        condition = condition.with_other_collation();
    }
    if streams {
        while_streaming(cx, session, &following);
    } else {
        while_not_streaming(cx, session, &following);
    }
    let is_lost = candidacy::note_stream(cx, streams && candidacy::check_and_note_primary(cx));
    // A server that the agent has confined to its timeline will not leave it, and commits may wait for this standby.
    let is_confined = health == Health::Stalled(Stall::Timeline) && processes::overrides(cx.instance()).is_some();
    let is_cut_off = is_lost || is_confined;
    let stall = if let Health::Stalled(stall) = health { Some(stall) } else { None };
    if !is_cut_off && stall.is_none() {
        return Some(condition);
    }
    match remedy::for_open_server(cx, session, &following, stall, is_cut_off) {
        Ok(Some(remedied)) => Some(remedied),
        Ok(None) if is_cut_off => Some(stand_or_report_why_not(cx, condition)),
        Ok(None) => Some(condition),
        Err(failure) => {
            log::warn!("this standby does not follow: {failure}");
            Some(condition)
        }
    }
}

/// A standby that streams may be elected, so it is made ready for that.
fn while_streaming(cx: &Context, session: &Session, following: &Following) {
    exclusion::track_stream_or_disqualify(cx, Some(true));
    candidacy::note_here(cx, Role::Standby, following.timeline);
    lineage::promise_what_is_followed(cx, following.timeline);
    forget_what_is_past(cx);
    sync::candidate::prepare_ahead(cx, session);
    report::list_kept(cx);
}

/// One that does not may hold up commits, or miss some.
fn while_not_streaming(cx: &Context, session: &Session, following: &Following) {
    sync::queries::end_if_commits_need_standby(cx, Some(session));
    let streams = if following.from_itself { Some(false) } else { progress::streams_by_title(cx.instance()) };
    exclusion::track_stream_or_disqualify(cx, streams);
}

fn has_other_collation(cx: &Context, session: &Session) -> bool {
    let major = data_directory::major_version(cx.instance()).unwrap_or_default();
    reads::has_other_collation(session, major, cx.deadline().at_most(CALL)).unwrap_or(false)
}

/// The part of [`check_and_repair`] that needs no login.
pub fn check_without_login(cx: &Context) {
    if progress::streams_by_title(cx.instance()) == Some(true) {
        forget_what_is_past(cx);
    }
}

/// For a standby that streams: its upstream now knows what is confirmed.
fn forget_what_is_past(cx: &Context) {
    cx.notes.change(|notes| notes.sync.forget_confirmed());
    forget_decided_election(cx);
}

/// The condition to report.
fn condition_of(cx: &Context, following: &Following, session: &Session, deadline: Deadline) -> Condition {
    let mut condition = if !following.streams && volume::lack_of_space_to_promote(cx.instance(), deadline).is_some() {
        Condition::no_space()
    } else {
        server::replay_condition(cx.instance(), following, session, deadline)
    };
    if *condition.state.activity() == Activity::NotStreaming {
        condition = Condition::interrupted(&server::interruption_of_stream(cx.instance(), session, deadline));
    }
    condition
}

/// Forgets an election once there is a primary: the next one is a new election, however soon it comes. Streaming is
/// no proof, since a receiver notices a lost primary late. A vote remains if the election was refused and the
/// primary carried on.
fn forget_decided_election(cx: &Context) {
    let is_noted = cx.notes.load().election.is_undecided();
    let promoted = || cx.primaries().promoted_nodes(cx.deadline().at_most(CALL)).unwrap_or_default();
    if is_noted && !promoted().is_empty() {
        cx.node.name().iter().for_each(|own| final_position::withdraw_vote(cx, own));
        cx.notes.change(|notes| notes.election.forget());
    }
}

/// Stands for election or reports why not, when there is no primary or nothing keeps this standby from following
/// it.
fn stand_or_report_why_not(cx: &Context, condition: Condition) -> Condition {
    candidacy::stand_if_possible(cx).map_or(condition, Condition::not_to_be_promoted)
}
