//! This node's vote: its position, and any obstacle to promoting it.

use std::time::{Duration, Instant};

use super::{exclusion, lineage, misconfigured};
use crate::agent::context::Context;
use crate::agent::steps::{rejoin, restored};
use crate::cluster::ballots;
use crate::instance::files::volume;
use crate::instance::process::progress;
use crate::instance::server::replay::{self, Startup};
use crate::instance::server::upstream;
use crate::instance::{Session, SqlError, position};
use crate::policy::election::ballots::{is_settled, published_minimum};
use crate::policy::election::records::Records;
use crate::policy::election::rules::REPLAY_TOLERANCE;
use crate::policy::lifecycle::progress::{LONG_START, takes_long, time_left};
use crate::policy::standby::lag::NEGLIGIBLE;
use crate::policy::standby::standby_health::Hold;
use crate::survey::position::ONE_ATTEMPT;
use crate::sys::Pace;
use crate::types::{Ballot, Failure, NodeName, Reach, Vote};

/// How long the replay speed of a server is measured.
const REPLAY: Duration = Duration::from_secs(2);

/// How long a voter's volumes may take to respond. A snapshot usually freezes them for less.
const FROZEN: Duration = Duration::from_secs(2);

/// Publishes this node's vote. Returns it with what is on record, unless the vote did not need that: each query
/// adds a few percent to the outage of a switchover.
pub fn cast_vote(
    cx: &Context,
    own: &NodeName,
    among: &[NodeName],
) -> Result<(Vote, Option<Result<Records, Failure>>), Failure> {
    let publish = |vote: Vote| publish(cx, &Ballot::Vote(among.to_vec(), vote.clone())).map(|()| vote);
    let is_handed_over = cx.request.notification.demote.iter().any(|primary| among.contains(primary));
    let (vote, records) = match is_handed_over.then(|| lineage::known_cluster_timeline(cx)).flatten() {
        None => cx.record_reader().while_reading_records(|| unblock_and_await_vote(cx)),
        Some(timeline) => match unblock_and_await_vote(cx) {
            Vote::At(reach) if reach.position.timeline == timeline => {
                return publish(Vote::At(reach)).map(|vote| (vote, None));
            }
            vote => cx.record_reader().while_reading_records(|| vote),
        },
    };
    let records = records.and_then(|records| exclusion::disqualify_if_in_minority(cx, (own, &vote), among, records));
    let vote = match &records {
        Ok(records) => lineage::adopt_or_limit(cx, vote, records),
        Err(_) => restored::limit(cx, vote, None),
    };
    let vote = misconfigured::mark(cx, own, among, vote);
    Ok((publish(with_published_minimum(cx, vote, own, records.as_ref().ok())?)?, Some(records)))
}

/// Tries twice: Pacemaker ignores a failed notification, and the promotion would fail for the lack of this vote.
pub(super) fn publish(cx: &Context, ballot: &Ballot) -> Result<(), Failure> {
    let attempt = || ballots::publish(cx.cluster(), ballot, cx.deadline()).map_err(Failure::of);
    attempt().or_else(|failure| {
        log::warn!("election: {failure}; reporting the WAL position again");
        attempt()
    })
}

/// A vote replaces this node's previous ballot, so an unknown position keeps the published one as a lower bound.
fn with_published_minimum(
    cx: &Context,
    vote: Vote,
    own: &NodeName,
    records: Option<&Records>,
) -> Result<Vote, Failure> {
    let Vote::Unknown { why, at_least } = vote else { return Ok(vote) };
    let ballots = cx.record_reader().ballots()?;
    Ok(Vote::Unknown { why, at_least: at_least.max(published_minimum(own, &ballots, records)) })
}

/// This node's vote. Waits a while for an instance whose position will become known by itself. Terminates a
/// rejoin worker that has not changed any data yet, and clients that block the replay.
fn unblock_and_await_vote(cx: &Context) -> Vote {
    // The other half of the time is for publishing the vote.
    let deadline = cx.deadline().at_most(ONE_ATTEMPT.min(cx.deadline().remaining() / 2));
    // There is no primary now that a worker could rewind or clone from.
    rejoin::worker::end_untouched_work(cx);
    let mut pace = Pace::up_to(Duration::from_millis(100));
    let mut session = None;
    loop {
        let (vote, may_change) = cx.positions().own_vote(&mut session);
        if !may_change || !pace.step(deadline) {
            let look_again = || cx.positions().own_vote(&mut None).0;
            let vote = if session.is_none() { with_slow_start(cx, vote) } else { vote };
            return probe_volumes(cx, unblock_and_time_replay(cx, vote, session.as_ref(), look_again));
        }
    }
}

/// Marks the vote as unfit if the node lacks the free space for a promotion, or a volume accepts no writes.
fn probe_volumes(cx: &Context, vote: Vote) -> Vote {
    match vote {
        Vote::At(reach) if reach.unfit.is_none() => {
            let unfit = volume::lack_of_space_to_promote(cx.instance(), cx.deadline().at_most(ONE_ATTEMPT));
            let unfit = unfit.or_else(|| volume::stuck_volume(cx.instance(), cx.deadline().at_most(FROZEN)));
            Vote::At(Reach { unfit, ..reach })
        }
        vote => vote,
    }
}

/// Marks the vote as still replaying if little WAL is left but recovery has been running for a long time.
fn with_slow_start(cx: &Context, vote: Vote) -> Vote {
    let Some(reach) = vote.reach().filter(|reach| reach.to_replay <= REPLAY_TOLERANCE).cloned() else {
        return vote;
    };
    if cx.is_candidate() {
        await_short_start(cx);
    }
    let is_long = progress::starts_for(cx.instance()).is_some_and(|time| time >= LONG_START)
        && !cx.positions().is_replayed_but_closed();
    let replaying = is_long && replay::is_replaying(cx.instance(), None, cx.deadline().at_most(REPLAY));
    Vote::At(Reach { replaying, ..reach })
}

/// Waits until the startup ends, has become long, or makes no progress. The promotion would wait for it too.
fn await_short_start(cx: &Context) {
    let is_short = || progress::starts_for(cx.instance()).is_some_and(|time| time < LONG_START);
    if !is_short() {
        return;
    }
    let time_limit = cx.deadline().at_most(cx.deadline().remaining() / 2);
    let (mut pace, mut watch) = (Pace::up_to(Duration::from_millis(25)), progress::watch_startup(cx.instance()));
    while pace.step(time_limit) && is_short() && watch.idle_for() < REPLAY {}
}

/// If WAL is left to replay: terminates clients that hold up replay on the candidate, watches replay for a while, and
/// marks the vote as still replaying if the rest will take long.
fn unblock_and_time_replay(
    cx: &Context,
    vote: Vote,
    session: Option<&Session>,
    look_again: impl FnOnce() -> Vote,
) -> Vote {
    let Some(reach) = vote.reach().filter(|reach| reach.to_replay > 0).cloned() else { return vote };
    // A promotion would terminate them too, and only then find out how much there is to replay.
    let unblocks = cx.is_candidate() && reach.to_replay > NEGLIGIBLE;
    if unblocks {
        let ended = replay::terminate_blocking_clients(cx.instance(), session, cx.deadline().at_most(REPLAY));
        if ended.is_ok_and(|ended| ended > 0) {
            log::warn!("terminated client connections whose queries hold up replay on this candidate");
        }
    }
    if let Some(timed) = session.and_then(|session| time_replay(cx, reach.clone(), session, unblocks).ok()) {
        return Vote::At(timed);
    }
    // Without SQL, progress shows only in whole segments; `with_slow_start` goes by the time instead.
    if reach.to_replay <= REPLAY_TOLERANCE {
        return vote;
    }
    time_replay_by_votes(cx, reach.to_replay, session, look_again).unwrap_or(vote)
}

/// Watches replay only until it is seen to be quick, so an ordinary failover waits for none of this.
fn time_replay(cx: &Context, mut reach: Reach, session: &Session, is_unblocked: bool) -> Result<Reach, SqlError> {
    let (end, deadline, limit) = (reach.end(), cx.deadline().at_most(REPLAY), cx.deadline().at_most(2 * REPLAY));
    let mut pace = Pace::up_to(Duration::from_millis(100));
    let (mut first, mut asks_archive) = (None, false);
    loop {
        let startup = replay::startup(session, limit)?;
        let replayed = upstream::following(session, None, limit)?.replayed;
        reach.to_replay = replayed.map_or(reach.to_replay, |replayed| end.bytes_beyond(replayed));
        match startup {
            Startup::Replays => {}
            Startup::Held(Hold::Query) if is_unblocked => {}
            // The rest is a part of a record, or waits for something that the promotion ends.
            Startup::WaitsForWal | Startup::Held(_) => return Ok(reach),
        }
        let (before, begin, watch) =
            first.get_or_insert_with(|| (reach.to_replay, Instant::now(), progress::watch_startup(cx.instance())));
        let (done, within) = (before.saturating_sub(reach.to_replay), begin.elapsed());
        // It does so again and again for the rest of a record that the lost primary has sent in part.
        asks_archive |= progress::fetches_for(cx.instance()).is_some();
        if time_left(reach.to_replay, done, within) <= REPLAY || (asks_archive && reach.to_replay <= NEGLIGIBLE) {
            return Ok(reach);
        }
        let has_time = pace.step(deadline);
        if !has_time {
            // One that does nothing at all is not waited for.
            let may_be_at_end = asks_archive && reach.to_replay <= REPLAY_TOLERANCE;
            let works = done > 0 || (!may_be_at_end && watch.has_worked());
            reach.replaying = works && takes_long(reach.to_replay, done, within);
            return Ok(reach);
        }
    }
}

/// For a server that does not show what its startup process waits for.
fn time_replay_by_votes(
    cx: &Context,
    before: u64,
    session: Option<&Session>,
    look_again: impl FnOnce() -> Vote,
) -> Option<Vote> {
    let (begin, deadline) = (Instant::now(), cx.deadline().at_most(REPLAY));
    if !replay::is_replaying(cx.instance(), session, deadline) {
        return None;
    }
    // Replay continues meanwhile, so this does not delay the promotion.
    std::thread::sleep(deadline.remaining());
    let Vote::At(reach) = look_again() else { return None };
    let replaying = takes_long(reach.to_replay, before.saturating_sub(reach.to_replay), begin.elapsed());
    Some(Vote::At(Reach { replaying, ..reach }))
}

/// This node's position, if one look shows that there is nothing to wait for.
pub(super) fn settled_position(cx: &Context, session: Option<&Session>) -> Option<Vote> {
    position::vote(cx.instance(), session?, cx.deadline()).ok().filter(is_settled)
}

/// This node's position for `promote`, once it has settled or the time is up. Terminates clients that block the
/// replay.
pub fn unblock_and_await_position(cx: &Context, session: Option<&Session>) -> Result<Vote, Failure> {
    let mut pace = Pace::up_to(Duration::from_millis(50));
    let look = || position::vote_with_fallback(cx.instance(), session, cx.deadline());
    loop {
        let vote = look()?;
        if !vote.may_change() || !pace.step(cx.deadline()) {
            return Ok(unblock_and_time_replay(cx, vote, session, || look().unwrap_or(Vote::Silent)));
        }
    }
}
