//! The final check: `promote` reads the votes again, and fetches WAL from a node that is ahead.
//!
//! The election in the pre-promote notification can only change scores, and Pacemaker ignores its result. So this is
//! the one place that can keep a node without some WAL from being promoted.
//!
//! A *vote* is a node's position. A *ballot* is the attribute that carries a vote, or the final position of a stopped
//! node. A *round* is one count of the ballots.

use std::time::Duration;

use super::reservation::{self, Reserved};
use super::{catch_up, exclusion, lineage, poll, voter};
use crate::agent::context::Context;
use crate::agent::steps::site::guard::{self, Allowed};
use crate::agent::steps::sync;
use crate::cluster::{ballots, members, reserved};
use crate::instance::files::promise;
use crate::instance::wal::gap;
use crate::instance::{Session, position};
use crate::policy::election::ballots::{ballot_of, electors, others_among, vote_of};
use crate::policy::election::catch_up::refuse_stale_votes;
use crate::policy::election::confirmation::{Step, next};
use crate::policy::election::count::Round;
use crate::policy::election::records::Records;
use crate::policy::election::resumption;
use crate::policy::election::rules::{Grounds, electorate};
use crate::policy::election::timeout::{DELIVERY, Wait, wait_for};
use crate::policy::election::words::{unsent_in_words, verdict_for_log};
use crate::policy::lifecycle::promote::stand_ins;
use crate::policy::sync::target::{Known, trusted};
use crate::survey::node::ONE_LOOK;
use crate::sys::{Deadline, Pace, concurrently};
use crate::types::{Ballot, Failure, NodeName, Position, Recorded, SystemId, Timeline, Vote};

/// How long a node may still be listed as present after its attributes have disappeared.
const NOTICED: Duration = Duration::from_secs(3);

/// The time kept for the promotion itself when waiting for free space or for WAL.
pub const PROMOTION: Duration = Duration::from_secs(5);

/// What a node that has won the election does next.
#[derive(Debug)]
pub enum Confirmation {
    /// The server may be promoted.
    Confirmed {
        /// The nodes that could be promoted instead, should this one get stuck.
        stand_ins: Vec<NodeName>,
        /// The ID of the new timeline.
        reserved: Reserved,
    },
    /// The server must be restarted for its commits to wait for standbys. No vote is discarded and no ID reserved yet.
    RestartFirst,
}

/// Whether the last primary may be started as a primary.
#[derive(Debug)]
pub enum Resumption {
    /// The votes are discarded, and its files have the `synchronous_standby_names` that it needs.
    Confirmed,
    /// For this reason it has to be promoted. Nothing was changed.
    Impossible(String),
}

/// An election that this node has won.
#[derive(Debug)]
pub struct Elected {
    /// This node's current timeline.
    timeline: Timeline,
    /// The nodes that voted.
    voters: Vec<NodeName>,
    /// Other nodes that could be promoted instead.
    stand_ins: Vec<NodeName>,
    /// The highest timeline on record.
    on_record: Option<Timeline>,
    sync_setting: SyncSetting,
}

/// Whether the server has the `synchronous_standby_names` under which it may take writes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum SyncSetting {
    InEffect,
    NeedsRestart,
}

/// What one round is decided on.
struct ElectionFacts {
    /// This node's vote as it is now, which may be beyond the one in its ballot.
    vote: Vote,
    /// The voters that this node's ballot names.
    voted_among: Vec<NodeName>,
    /// The voters that any ballot names, without those that were lost since.
    among: Vec<NodeName>,
    ballots: Vec<(NodeName, Ballot)>,
    records: Records,
}

/// What fetches of WAL leave for the rounds after them.
#[derive(Default)]
struct Fetches {
    /// The nodes that were lost when a source left. WAL that only they hold is out of reach.
    lost: Vec<NodeName>,
    /// This node's ballot is from before the last fetch.
    is_ballot_outdated: bool,
    /// The source of the last fetch, if it knew only a lower bound of its position.
    hidden_source: Option<NodeName>,
}

/// A wait for votes.
struct Awaited {
    /// How many were missing when it began.
    missing: usize,
    pace: Pace,
    until: Deadline,
}

/// Counts the votes again with this node's current position, discards them, and reserves the ID of the new timeline.
/// The cluster's tools run concurrently to keep the outage short.
///
/// The result is left in `earlier`. One that is there from an earlier attempt of the same action still holds: the
/// server was only restarted, and has the same WAL.
pub fn confirm(
    cx: &Context,
    session: Option<&Session>,
    earlier: &mut Option<Elected>,
) -> Result<Confirmation, Failure> {
    let ((highest_reserved, allowed), elected) = concurrently(
        || {
            let highest_reserved = reserved::highest(cx.cluster(), cx.deadline());
            let allowed = guard::allow_promotion(cx);
            (highest_reserved, allowed)
        },
        || match earlier.take() {
            Some(elected) => Ok(elected),
            None => catch_up_until_elected(cx, session),
        },
    );
    // The site's refusal comes first: it holds for every node here, whoever has the most WAL.
    let allowed = match allowed {
        Ok(allowed) => allowed,
        Err(refusal) => {
            guard::note_refusal(cx);
            return Err(refusal);
        }
    };
    let elected = earlier.insert(elected?);
    if elected.sync_setting == SyncSetting::NeedsRestart {
        // The caller restarts the server before it asks again.
        elected.sync_setting = SyncSetting::InEffect;
        return Ok(Confirmation::RestartFirst);
    }

    // An ID may be known in any one of these places alone. This node's file survives the loss of all nodes, and of a
    // new primary that was not on record yet.
    let highest_reserved = highest_reserved?;
    let promised = promise::promised_timeline(cx.instance());
    let mut highest_used = highest_reserved.max(elected.on_record).max(promised);
    if let Allowed::Activation { left_to_other_site } = allowed {
        highest_used = highest_used.max(Some(left_to_other_site));
        reservation::announce_activation(cx, elected.timeline, highest_used)?;
    }

    // Both must precede the first write. After it the votes are out of date, and the timeline exists even if this node
    // is lost before any other has heard of it.
    let (discarded, reserved) = concurrently(
        || ballots::discard(cx.cluster(), &elected.voters, cx.deadline()),
        || reservation::reserve_timeline(cx, elected.timeline, highest_used, &elected.voters),
    );
    discarded?;
    let reserved = reserved?;
    Ok(Confirmation::Confirmed { stand_ins: elected.stand_ins.clone(), reserved })
}

/// Like [`confirm`], for a last primary whose server is down. It reserves no timeline ID.
pub fn confirm_resumption(cx: &Context, system: SystemId) -> Result<Resumption, Failure> {
    let allowed = guard::allow_promotion(cx).inspect_err(|_| guard::note_refusal(cx))?;
    if let Allowed::Activation { .. } = allowed {
        return Ok(Resumption::Impossible("the other site has had the primary".to_owned()));
    }
    let own = cx.node.name()?;
    let (mut awaited_own_vote, mut awaited_votes) = (None, None);
    loop {
        let by_files = || Some(position::vote_by_files(cx.instance(), cx.deadline()));
        let Some(ElectionFacts { vote, among, ballots, records, .. }) = gather_facts(cx, &own, None, by_files, &[])?
        else {
            wait_for_own_vote(cx, &mut awaited_own_vote)?;
            continue;
        };
        let round =
            Round { candidate: &own, vote: &vote, among: &among, ballots: &ballots, records: &records, insists: true };
        let verdict = poll::judge_and_note_voters(cx, round)?;
        let words = verdict_for_log(&verdict, &own, cx.cluster().resource());
        match next(round, &verdict) {
            Step::Promote { grounds, .. } => {
                let present = members::present(cx.deadline())?;
                if let Some(obstacle) = resumption::obstacle(&own, system, grounds, &records, &present) {
                    return Ok(Resumption::Impossible(obstacle.to_string()));
                }
                log::info!("election of {own}: {words}");
                // The server is down, so its next start puts the setting into effect.
                secure_commits(cx, round, grounds, None)?;
                let elected = note_victory(cx, round, grounds.ours, SyncSetting::InEffect);
                ballots::discard(cx.cluster(), &elected.voters, cx.deadline())?;
                cx.notes.change(|notes| notes.presence.forget_doubt());
                return Ok(Resumption::Confirmed);
            }
            Step::Fetch { .. } | Step::AwaitReplay => return Ok(Resumption::Impossible(words)),
            Step::AwaitVotes(others) => wait_for_votes(cx, &mut awaited_votes, others, &words)?,
            Step::Refuse => return Err(Failure::generic(words)),
        }
    }
}

/// The result of the election, if it allows the promotion. WAL is first fetched from a node that is ahead:
/// Pacemaker promotes this node whatever the scores say, and refusing costs a failure and a restart.
fn catch_up_until_elected(cx: &Context, session: Option<&Session>) -> Result<Elected, Failure> {
    let own = cx.node.name()?;
    let mut fetches = Fetches::default();
    let mut awaited_own_vote = None;
    let mut awaited_votes = None;
    let mut awaited_replay = None;
    loop {
        let settled = || voter::settled_position(cx, session);
        let Some(facts) = gather_facts(cx, &own, session, settled, &fetches.lost)? else {
            wait_for_own_vote(cx, &mut awaited_own_vote)?;
            continue;
        };
        let ElectionFacts { vote, voted_among, among, ballots, records } = facts;
        if fetches.is_ballot_outdated {
            // However this action ends, the next node to be promoted must have the WAL that was fetched.
            voter::publish(cx, &Ballot::Vote(voted_among, vote.clone()))?;
            fetches.is_ballot_outdated = false;
        }
        let hidden_source = fetches.hidden_source.take();
        refuse_stale_votes(&own, &among, hidden_source, &fetches.lost)?;

        // Pacemaker insists on this node, since the promotion is under way.
        let round =
            Round { candidate: &own, vote: &vote, among: &among, ballots: &ballots, records: &records, insists: true };
        let verdict = poll::judge_and_note_voters(cx, round)?;
        log::debug!("verdict of the confirmation: {verdict:?}, from {round:?}");
        let words = verdict_for_log(&verdict, &own, cx.cluster().resource());
        match next(round, &verdict) {
            Step::Promote { grounds, reach } => {
                // The vote counts WAL that was received. PostgreSQL ends recovery at the first record that it cannot read.
                check_unreplayed(cx, reach.position, reach.to_replay)?;
                log::info!("election of {own}: {words}");
                let sync_setting = secure_commits(cx, round, grounds, session)?;
                return Ok(note_victory(cx, round, reach.position, sync_setting));
            }
            Step::Fetch { from, until, is_lower_bound } => {
                log::info!("election of {own}: {words}");
                let source_has_stayed = match catch_up::fetch(cx, from, until, session, before_promotion(cx)) {
                    Ok(has_stayed) => has_stayed,
                    Err(why) => {
                        let unsent = unsent_in_words(from, &vote_of(from, &ballots));
                        return Err(Failure::generic(format!("{words}: {unsent}{why}")));
                    }
                };
                if !source_has_stayed {
                    fetches.lost = await_loss_of(cx, from, &words)?;
                }
                // Even a fetch that was cut short may have brought some WAL.
                fetches.is_ballot_outdated = true;
                if is_lower_bound {
                    fetches.hidden_source = Some(from.clone());
                }
            }
            Step::AwaitReplay => wait_for_replay(cx, &mut awaited_replay, &words)?,
            Step::AwaitVotes(others) => wait_for_votes(cx, &mut awaited_votes, others, &words)?,
            Step::Refuse => return Err(Failure::generic(words)),
        }
    }
}

/// Reads the ballots, the records and this node's position. It may terminate clients that block the replay, and
/// disqualify this node. `None` if this node's vote is not among the ballots.
fn gather_facts(
    cx: &Context,
    own: &NodeName,
    session: Option<&Session>,
    settled: impl FnOnce() -> Option<Vote>,
    lost: &[NodeName],
) -> Result<Option<ElectionFacts>, Failure> {
    let read = || cx.record_reader().while_reading_records(|| cx.record_reader().ballots());
    let ((ballots, records), settled_vote) = concurrently(read, settled);
    let ballots = ballots?;
    // Every promotion discards the votes, so one of this node's shows that the nodes were asked since the last.
    let Some(Ballot::Vote(voted_among, _)) = ballot_of(own, &ballots) else {
        return Ok(None);
    };
    let voted_among = voted_among.clone();
    // Another ballot may name a voter that this node's does not, and that voter may have the most WAL.
    let mut among = electorate(ballots.iter().filter_map(electors));
    among.retain(|node| !lost.contains(node));

    let records = records?;
    let vote = match settled_vote {
        Some(vote) => vote,
        None => voter::unblock_and_await_position(cx, session)?,
    };
    let vote = lineage::limit_to_cluster_history(cx, vote, &records);
    let records = exclusion::disqualify_if_in_minority(cx, (own, &vote), &among, records)?;
    Ok(Some(ElectionFacts { vote, voted_among, among, ballots, records }))
}

/// Waits for copies of this node's WAL, and sets `synchronous_standby_names` so that the record of synchronous commits
/// stays true. It precedes the reservation, so that a refusal uses up no timeline ID.
fn secure_commits(
    cx: &Context,
    round: Round<'_>,
    grounds: &Grounds,
    session: Option<&Session>,
) -> Result<SyncSetting, Failure> {
    sync::copies::await_enough(cx, round, grounds, session, before_promotion(cx))?;

    let was_last_primary = round.records.record.as_ref().is_some_and(|record| record.primary == *round.candidate);
    cx.notes.change(|notes| notes.sync.begin_anew(grounds.ours, grounds.sync_record.as_ref(), was_last_primary));

    // A record that did not bind the election does not bind the setting either.
    let recorded = if grounds.sync_record.is_some() { round.records.sync_record.clone() } else { Recorded::Absent };
    let known = Known { recorded, ..Known::of(round.records) };
    let trusted = trusted(grounds.ours, &others_among(round.candidate, round.among, round.ballots));
    // The setting has to be in effect before the first commit: a monitor would come too late.
    let is_in_effect =
        sync::candidate::prepare(cx, (&known, &trusted), session, before_promotion(cx).at_least(ONE_LOOK))?;
    if is_in_effect { Ok(SyncSetting::InEffect) } else { Ok(SyncSetting::NeedsRestart) }
}

/// The deadline of a wait that must leave time for the promotion.
pub fn before_promotion(cx: &Context) -> Deadline {
    cx.deadline().at_most(cx.deadline().remaining().saturating_sub(PROMOTION))
}

/// Fails unless the WAL still to be replayed is readable.
fn check_unreplayed(cx: &Context, until: Position, to_replay: u64) -> Result<(), Failure> {
    // What cannot be read in a quarter of the remaining time could not be replayed in the rest.
    let deadline = cx.deadline().at_most(cx.deadline().remaining() / 4);
    if let Some(why) = gap::why_short_of(cx.instance(), until, to_replay, deadline) {
        return Err(Failure::generic(format!("a promotion would not reach {until}: {why}")));
    }
    Ok(())
}

/// Sleeps briefly for this node's vote, and fails once it cannot be on its way any more. The vote passes through
/// Corosync like any other, but the DC's order to promote its own instance does not.
fn wait_for_own_vote(cx: &Context, awaited: &mut Option<Awaited>) -> Result<(), Failure> {
    let awaited = awaited.get_or_insert_with(|| {
        log::info!("election: waiting for this node's WAL position to be delivered");
        Awaited { missing: 1, pace: Pace::up_to(DELIVERY / 20), until: before_promotion(cx).at_most(DELIVERY) }
    });
    let has_time = awaited.pace.step(awaited.until);
    if !has_time {
        let notify = "set the meta attribute notify=true on the clone; if it is set, the next attempt will hold one";
        return Err(Failure::generic(format!("no election was held before this promotion: {notify}")));
    }
    Ok(())
}

/// Sleeps briefly for the votes of the `others`. Fails with the verdict's `words` once they are waited for no longer.
fn wait_for_votes(
    cx: &Context,
    awaited: &mut Option<Awaited>,
    others: &[(NodeName, Vote)],
    words: &str,
) -> Result<(), Failure> {
    // A vote that arrives may leave only nodes that are waited for longer.
    if awaited.as_ref().is_some_and(|awaited| awaited.missing > others.len()) {
        *awaited = None;
    }
    let awaited = awaited.get_or_insert_with(|| begin_waiting(cx, others, words));
    let has_time = awaited.pace.step(awaited.until);
    if !has_time {
        return Err(Failure::generic(words));
    }
    Ok(())
}

fn begin_waiting(cx: &Context, others: &[(NodeName, Vote)], words: &str) -> Awaited {
    // Pacemaker sends an unmanaged instance no notification, so a further attempt would not bring its vote either.
    let unmanaged = members::unmanaged(cx.cluster(), cx.deadline()).unwrap_or_default();
    let picked_times = cx.notes.load().election.picked_times;
    let wait = wait_for(others, picked_times, &unmanaged);
    log::debug!(
        "verdict on missing votes: {wait:?}, from {others:?}, picked {picked_times} times, unmanaged {unmanaged:?}"
    );
    let (until, longest_step) = match wait {
        Wait::No => (cx.deadline().at_most(Duration::ZERO), Duration::ZERO),
        Wait::ForDelivery => (before_promotion(cx).at_most(DELIVERY), DELIVERY / 20),
        Wait::ForTimeout => (before_promotion(cx), Duration::from_secs(1)),
    };
    if wait != Wait::No {
        let not_notified = others.iter().map(|(node, _)| node).filter(|node| unmanaged.contains(node));
        let not_notified: Vec<_> = not_notified.map(NodeName::as_str).collect();
        if not_notified.is_empty() {
            log::warn!("{words}");
        } else {
            log::warn!("{words}; unmanaged, or in maintenance: {}", not_notified.join(", "));
        }
    }
    Awaited { missing: others.len(), pace: Pace::up_to(longest_step), until }
}

/// Sleeps briefly for this node's replay. Fails with the verdict's `words` once only the time for the promotion is left.
fn wait_for_replay(cx: &Context, pace: &mut Option<Pace>, words: &str) -> Result<(), Failure> {
    if pace.is_none() {
        log::info!("{words}");
    }
    let time_limit = before_promotion(cx);
    let pace = pace.get_or_insert_with(|| Pace::up_to(Duration::from_secs(1)));
    let has_time = pace.step(time_limit);
    if !has_time {
        return Err(Failure::generic(words));
    }
    Ok(())
}

/// Notes which nodes are expected to follow this one.
fn note_victory(cx: &Context, round: Round<'_>, position: Position, sync_setting: SyncSetting) -> Elected {
    let Round { candidate: own, among, ballots, records, .. } = round;
    // A final position is no vote, and is not discarded with the votes.
    let votes = ballots.iter().filter(|(_, ballot)| !matches!(ballot, Ballot::Final(..)));
    let voters: Vec<_> = votes.map(|(node, _)| node.clone()).collect();
    let last_primary = records.record.as_ref().map(|record| &record.primary);
    let followers = voters.iter().chain(last_primary).filter(|node| *node != own);
    cx.notes.change(|notes| notes.scoring.expect_followers(followers));
    let stand_ins = stand_ins(position, &others_among(own, among, ballots));
    Elected { timeline: position.timeline, voters, stand_ins, on_record: records.highest_timeline(), sync_setting }
}

/// Waits until the cluster lists `node` as lost, and returns all lost nodes. A node's attributes may disappear a
/// moment earlier.
fn await_loss_of(cx: &Context, node: &NodeName, words: &str) -> Result<Vec<NodeName>, Failure> {
    let deadline = cx.deadline().at_most(NOTICED);
    let mut pace = Pace::up_to(Duration::from_millis(100));
    loop {
        let lost = members::lost(cx.deadline())?;
        if lost.contains(node) {
            return Ok(lost);
        }
        let has_time = pace.step(deadline);
        if !has_time {
            // Its WAL is still within reach, so it must not be left out.
            let why = format!("{node} is still in the cluster but no longer reports its position");
            return Err(Failure::generic(format!("{words}: {why}; the next attempt asks it again")));
        }
    }
}

/// The nodes that could be promoted instead of this one, by the current votes; none if this node's position is
/// unknown.
pub fn stand_ins_by_votes(cx: &Context) -> Vec<NodeName> {
    let own = cx.node.name();
    let ballots = cx.record_reader().ballots();
    let (Ok(own), Ok(ballots)) = (own, ballots) else { return Vec::new() };
    let Some(Ballot::Vote(among, Vote::At(ours))) = ballot_of(&own, &ballots) else { return Vec::new() };
    stand_ins(ours.position, &others_among(&own, among, &ballots))
}
