//! With `follow=promoted`, a promotion waits until the voters have copies of the candidate's last WAL, so that nobody
//! reads rows that only the candidate has.

use std::time::Duration;

use super::mode;
use super::queries;
use super::zones;
use crate::agent::context::Context;
use crate::agent::steps::follow;
use crate::cluster::{members, state};
use crate::instance::peer::{PHYSICAL, Route};
use crate::instance::server::{standbys, sync};
use crate::instance::{Session, SqlError};
use crate::policy::election::ballots::{others_among, vote_of};
use crate::policy::election::count::Round;
use crate::policy::election::rules::Grounds;
use crate::policy::instance_state::InstanceState;
use crate::policy::standby::follow::address;
use crate::policy::sync::target::{self, Wish, attaches, gate};
use crate::survey::node::ONE_LOOK;
use crate::sys::{Deadline, Pace};
use crate::types::{Failure, NodeName, Position, Vote, listed};

/// How long a voter waits for the candidate's vote before it asks the candidate's server. Pacemaker may notify the nodes
/// one after the other, and at a cold start it runs no monitor before the promotion.
const CANDIDATES_VOTE: Duration = Duration::from_secs(1);

/// How long a promotion waits for the voters, unless `sync` is strict.
const FETCHING: Duration = Duration::from_secs(5);

fn wish(cx: &Context) -> Option<Wish> {
    mode::wish(cx).ok().flatten().filter(|_| follow::follows_promoted(cx))
}

/// After its vote, makes this standby stream from the candidate.
pub fn attach_to_candidate(cx: &Context) {
    if let [candidate] = cx.request.notification.promote.as_slice() {
        attach(cx, None, candidate, CANDIDATES_VOTE);
    }
}

/// For a monitor during an election: does that again. It may have failed, or the candidate have voted too late.
pub fn attach_late(cx: &Context, session: &Session) {
    let candidate = cx.notes.load().election.picked();
    candidate.iter().for_each(|candidate| attach(cx, Some(session), candidate, Duration::ZERO));
}

fn attach(cx: &Context, session: Option<&Session>, candidate: &NodeName, time_limit: Duration) {
    let Some(own) = wish(cx).and_then(|_| cx.node.name().ok()).filter(|own| own != candidate) else { return };
    let is_notified = cx.request.notification.promote.contains(candidate);
    let (mut pace, time_limit) = (Pace::up_to(Duration::from_millis(50)), cx.deadline().at_most(time_limit));
    while let Ok(ballots) = cx.record_reader().ballots() {
        let (ours, theirs) = (vote_of(&own, &ballots), vote_of(candidate, &ballots));
        if attaches(&ours, &theirs) {
            follow::follow_candidate(cx, candidate);
            let has_all = |vote: &Vote| vote.reach().map(|it| it.position) >= theirs.reach().map(|it| it.position);
            // Only under `sync=strict` does the candidate wait for long.
            if !has_all(&ours) && wish(cx).is_some_and(|wish| wish.is_strict) && queries::is_held_up(cx) {
                queries::end_unless_others_serve(cx, session, candidate, |node| has_all(&vote_of(node, &ballots)));
            }
            return;
        }
        if ours.reach().is_none() || theirs != Vote::Silent {
            return;
        }
        if !pace.step(time_limit) {
            let served = is_notified.then(|| served_by(cx, candidate)).flatten();
            if served.is_some_and(|theirs| attaches(&ours, &Vote::At(theirs.into()))) {
                follow::follow_candidate(cx, candidate);
            }
            return;
        }
    }
}

/// The position up to which that node's server would send WAL, if it is a standby.
fn served_by(cx: &Context, node: &NodeName) -> Option<Position> {
    let (instance, deadline) = (cx.instance(), cx.deadline().at_most(2 * ONE_LOOK));
    // Without a server, any user may listen on its port and ask for the password.
    if state::of_all(cx.cluster(), deadline).ok()?.get(node).is_some_and(InstanceState::may_have_no_server) {
        return None;
    }
    let addresses = members::addresses(cx.cluster(), deadline).ok()?;
    let route = Route::upstream(instance, deadline).ok()?.to(instance, address(node, &addresses.of_nodes), deadline);
    let statements = ["IDENTIFY_SYSTEM", "SHOW transaction_read_only"].map(str::to_owned);
    let answer = route.ask(instance, &[PHYSICAL], &statements, deadline).ok()?;
    answer.text("transaction_read_only").filter(|value| *value == "on")?;
    Some(Position { timeline: answer.get("timeline")?, end: answer.get("xlogpos")? })
}

/// Waits until enough voters have this candidate's WAL.
///
/// Fails under `sync=strict`, when they do not have it by the deadline.
pub fn await_enough(
    cx: &Context,
    round: Round<'_>,
    grounds: &Grounds,
    session: Option<&Session>,
    deadline: Deadline,
) -> Result<(), Failure> {
    let Some((wish, sync_record)) = wish(cx).zip(grounds.sync_record.as_ref()) else { return Ok(()) };
    let ours = grounds.ours;
    let votes = others_among(round.candidate, round.among, round.ballots);
    let oldest = || standbys::oldest_wal(session?, deadline.at_most(ONE_LOOK)).ok()?;
    let among = |votes: &[(NodeName, Vote)]| gate(sync_record, ours, votes, oldest);
    let found = zones::refresh(cx).map_or_else(|| among(&votes), |zones| zones.gate(round.candidate, &votes, among));
    let (lack, refuses) = match found {
        target::Gate::Open => return Ok(()),
        target::Gate::Unattainable => ("too few standbys can fetch it now".to_owned(), false),
        target::Gate::Awaits(needed, nodes) => {
            let time_limit = if wish.is_strict { deadline } else { deadline.at_most(FETCHING) };
            match await_holders(cx, (needed, &nodes), ours, session, time_limit) {
                Ok(true) => return Ok(()),
                Ok(false) => (format!("{} did not fetch it in time", listed(&nodes, ", ")), wish.is_strict),
                // A server that accepts no connections sends no WAL either, however long it is given.
                Err(error) => (error.to_string(), false),
            }
        }
    };
    let what = format!("the WAL up to {ours} has too few copies: {lack}");
    if refuses {
        return Err(Failure::generic(format!(
            "not promoted: {what}; see the standbys' logs, end any pause or delay of their replay, or set \
             sync=on"
        )));
    }
    log::warn!("{what}; promoting anyway: readers may see rows that no standby has yet");
    Ok(())
}

/// Fails only if the server has never answered.
fn await_holders(
    cx: &Context,
    (needed, nodes): (usize, &[NodeName]),
    ours: Position,
    mut session: Option<&Session>,
    time_limit: Deadline,
) -> Result<bool, SqlError> {
    let (mut pace, mut has_answered) = (Pace::up_to(Duration::from_millis(50)), session.is_some());
    loop {
        match sync::look(cx.instance(), session, cx.deadline().at_most(ONE_LOOK)) {
            Ok(look) if look.holders(nodes, ours.end).len() >= needed => return Ok(true),
            Ok(_) => has_answered = true,
            Err(_) if has_answered => session = None,
            Err(error) => return Err(error),
        }
        if !pace.step(time_limit) {
            return Ok(false);
        }
    }
}
