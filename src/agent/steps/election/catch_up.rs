//! Before its promotion, the candidate fetches missing WAL from a standby that is ahead of it.
//!
//! The other node's WAL sender serves what it has received or replayed, and every node accepts the replication role of
//! every other. Whatever the outcome, the candidate's settings are restored afterwards. The fetched WAL stays, so an
//! interrupted attempt is not wasted.

use std::time::{Duration, Instant};

use crate::agent::context::Context;
use crate::agent::steps::follow::{self, FIXED, Problem, parsed, problem};
use crate::agent::steps::server::recovery;
use crate::cluster::{ballots, members};
use crate::instance::process::progress;
use crate::instance::server::{replay, temporary_upstream, upstream};
use crate::instance::wal::reach;
use crate::instance::{Session, TemporaryUpstream, peer, position};
use crate::policy::standby::follow::address;
use crate::sys::{Deadline, Pace};
use crate::types::{Ballot, Conninfo, Lsn, NodeName, Position, Vote};

/// How long the fetch may make no progress before it is abandoned. A refused connection is retried every
/// `wal_retrieve_retry_interval`, 5 s, and another node's recovery may be waiting for this action to end.
const STALLED: Duration = Duration::from_secs(8);

/// How often to check that the other node is still present, and how often to log progress.
const BETWEEN_LOOKS: Duration = Duration::from_secs(1);
const BETWEEN_REPORTS: Duration = Duration::from_secs(5);

/// The time limit for restoring the settings.
const ENDING: Duration = Duration::from_secs(5);

/// Streams from another standby until this one has reached its position. Returns false if the other node leaves the
/// cluster meanwhile; the caller must then repeat the election. Without a session, progress is read from the
/// server's files.
pub fn fetch(
    cx: &Context,
    from: &NodeName,
    theirs: Position,
    session: Option<&Session>,
    deadline: Deadline,
) -> Result<bool, Problem> {
    let begin = Instant::now();
    let addresses = members::addresses(cx.cluster(), deadline).map_err(problem)?;
    let host = address(from, &addresses.of_nodes);
    let conninfo = conninfo_to(cx, session, host, deadline)?;
    session.map_or(Ok(()), |session| end_pause(session, deadline))?;
    let temporary = temporary_upstream::begin(cx.instance(), &conninfo, deadline).map_err(problem)?;
    let fetched = unblock_until_fetched(cx, from, theirs, host, session, deadline);
    end_catching_up(cx, temporary)?;
    let fetched = fetched?;
    if fetched {
        log::info!("caught up with {from} after {} ms", begin.elapsed().as_millis());
    }
    Ok(fetched)
}

fn end_catching_up(cx: &Context, temporary: TemporaryUpstream) -> Result<(), Problem> {
    let ended = temporary_upstream::end(cx.instance(), temporary, Deadline::after(ENDING));
    ended.map_err(|e| format!("cannot restore the settings changed for fetching WAL: {e}; the next action retries"))
}

/// Polls until the position is reached, terminating clients that block the replay. Returns false if the other node
/// has left.
fn unblock_until_fetched(
    cx: &Context,
    from: &NodeName,
    theirs: Position,
    host: &str,
    session: Option<&Session>,
    deadline: Deadline,
) -> Result<bool, Problem> {
    let mut pace = Pace::up_to(Duration::from_millis(50));
    let (mut looked, mut reported, mut held_up) = (Instant::now(), Instant::now(), Instant::now());
    let (mut end, mut replayed, mut moved) = (Lsn(0), Lsn(0), Instant::now());
    let mut resent = None;
    let mut watch = progress::watch_startup(cx.instance());
    loop {
        // Reading the files may be slow, and the result reflects the moment when it began.
        let asked = Instant::now();
        let (now, replays) = fetched_so_far(cx, session, deadline)?;
        if now >= theirs.end && reaches(cx, theirs, session, deadline)? {
            return Ok(true);
        }
        // The server connects to the other node only after it has replayed its local WAL.
        if now > end || replays > replayed {
            (end, replayed, moved) = (now.max(end), replays, Instant::now());
        }
        if looked.elapsed() >= BETWEEN_LOOKS {
            looked = Instant::now();
            // On a narrow link, it takes long to be sent the beginning of the last segment again.
            let written = session.and_then(|session| upstream::written(session, deadline)).filter(|at| *at < end);
            if written > resent {
                (resent, moved) = (written, Instant::now());
            }
            if !is_still_there(cx, from, deadline) {
                log::warn!("{from} left the election while its WAL was being fetched, at {end}");
                return Ok(false);
            }
        }
        if reported.elapsed() >= BETWEEN_REPORTS {
            reported = Instant::now();
            log::info!("fetching from {from}: at {end} of {}", theirs.end);
        }
        // A startup process that waits for a query does not pick up the new upstream.
        recovery::terminate_blocking_clients(cx, session, watch.idle_for(), &mut held_up);
        if asked.duration_since(moved) >= STALLED || !pace.step(deadline) {
            return Err(why_nothing_comes(cx, from, host, end, session, deadline));
        }
    }
}

/// Where the WAL ends, and how far it is replayed.
fn fetched_so_far(cx: &Context, session: Option<&Session>, deadline: Deadline) -> Result<(Lsn, Lsn), Problem> {
    // A read may fail while the files are being written.
    let Some(session) = session else {
        return Ok(reach::recovery_by_files(cx.instance(), deadline).unwrap_or((Lsn(0), Lsn(0))));
    };
    let following = upstream::following(session, None, deadline).map_err(problem)?;
    let replayed = following.replayed.unwrap_or(Lsn(0));
    Ok((following.received.map_or(replayed, |received| received.max(replayed)), replayed))
}

fn reaches(cx: &Context, theirs: Position, session: Option<&Session>, deadline: Deadline) -> Result<bool, Problem> {
    let vote = position::vote_with_fallback(cx.instance(), session, deadline).map_err(problem)?;
    Ok(matches!(vote, Vote::At(reach) if reach.position >= theirs))
}

/// Whether the node's vote is still published: a ballot disappears with its node.
fn is_still_there(cx: &Context, node: &NodeName, deadline: Deadline) -> bool {
    let ballots = ballots::read_all(cx.cluster(), deadline.at_most(BETWEEN_LOOKS));
    ballots
        .map_or(true, |ballots| ballots.iter().any(|(from, ballot)| from == node && matches!(ballot, Ballot::Vote(..))))
}

fn why_nothing_comes(
    cx: &Context,
    from: &NodeName,
    host: &str,
    end: Lsn,
    session: Option<&Session>,
    deadline: Deadline,
) -> Problem {
    let streams = match session {
        Some(session) => upstream::following(session, None, deadline.at_most(BETWEEN_LOOKS)).is_ok_and(|it| it.streams),
        None => progress::streams_by_title(cx.instance()) == Some(true),
    };
    match streams {
        true => {
            format!("{from} ({host}) sends no WAL beyond {end}: it may have to replay that WAL first")
        }
        false => format!(
            "it does not stream from {from} ({host}) and is at {end}; see the server log; if {from} has removed \
             that WAL, let {from} be promoted (lift the ban or rule, or free up space there); otherwise check that \
             pg_hba.conf of {from} accepts the replication role as the primary's does, that the node attribute {} \
             or the node name gives its address, and that its timeline begins at or after the end of this node's \
             WAL",
            members::address_name(cx.cluster())
        ),
    }
}

/// The current connection string, redirected to `host`.
fn conninfo_to(cx: &Context, session: Option<&Session>, host: &str, deadline: Deadline) -> Result<Conninfo, Problem> {
    let upstream = match session {
        Some(session) => follow::upstream(session, deadline)?,
        None => upstream::read_from_files(cx.instance(), deadline).map_err(problem)?,
    };
    if upstream.fixed {
        return Err(FIXED.to_owned());
    }
    Ok(peer::conninfo_to(cx.instance(), &parsed(upstream.conninfo)?, host, deadline))
}

/// Restores the settings that a killed action left changed. Never fails the action.
pub fn restore_interrupted(cx: &Context) {
    match temporary_upstream::end_leftover(cx.instance(), cx.deadline().at_most(ENDING)) {
        Ok(false) => {}
        Ok(true) => log::info!("restored the settings that an interrupted promotion had changed for fetching WAL"),
        Err(error) => {
            log::warn!("cannot restore the settings that a promotion had changed for fetching WAL: {error}")
        }
    }
}

fn end_pause(session: &Session, deadline: Deadline) -> Result<(), Problem> {
    if upstream::following(session, None, deadline).map_err(problem)?.paused {
        replay::resume(session, deadline).map_err(|e| format!("its replay is paused and cannot be resumed: {e}"))?;
    }
    Ok(())
}
