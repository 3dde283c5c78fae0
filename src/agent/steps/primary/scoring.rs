//! The promotion scores, which the primary's monitor maintains.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use super::disqualifications::{self, Look, away_for};
use super::notes::ScoreMemory;
use super::publication;
use crate::agent::context::Context;
use crate::agent::event::Event;
use crate::agent::notes::Notes;
use crate::agent::steps::reachability;
use crate::agent::steps::server::takeover;
use crate::agent::steps::slots::copies;
use crate::agent::timer::Timer;
use crate::cluster::{ClusterError, members, scores};
use crate::instance::process::progress;
use crate::instance::server::standbys;
use crate::instance::{Receiver, Sending, Session};
use crate::policy::condition::Condition;
use crate::policy::election::disqualification;
use crate::policy::election::followers::{
    count_streaming, expected, is_stalled, is_starting, note_progress, publishes_oldest_wal, switches_segment,
};
use crate::policy::election::scores::{Connected, Plan, View, plan};
use crate::policy::lifecycle::monitor::{FLUSH_HANGS, FlushSeen, unflushed_since};
use crate::policy::lifecycle::progress::{ALL, CLOSE};
use crate::policy::standby::lag;
use crate::survey::peers::{connected_as, names_of_close};
use crate::sys::{Deadline, Pace, ms_since_boot};
use crate::types::{ExitCode, Failure, Lsn, NodeName, Position, Score};

/// The part of a monitor's time that updating the scores may take.
const TIME: Duration = Duration::from_secs(4);

/// The time limit for asking the attribute daemon whether a score was lost, while a demotion waits.
const RESTORATION: Duration = Duration::from_secs(3);

type Scores = BTreeMap<NodeName, Score>;

/// The observed standbys, and the changes that follow from them.
struct Judgement {
    scores: Scores,
    connected: Vec<Connected>,
    /// Those of them that are not stalled.
    healthy: Vec<Connected>,
    maxlag: Option<u64>,
    away_for: BTreeMap<NodeName, Duration>,
    disqualifications: disqualification::Plan,
    plan: Plan,
}

impl Judgement {
    fn has_nothing_to_do(&self) -> bool {
        self.plan == Plan::default()
            && self.disqualifications.disqualify.is_empty()
            && self.disqualifications.reinstate.is_empty()
    }
}

/// Updates the scores, and returns how many standbys follow, if known. A failure is only a warning: a primary that
/// serves clients has not failed.
pub fn update(cx: &Context, session: &Session) -> Option<Condition> {
    let deadline = cx.deadline().at_most(TIME);
    let sending = standbys::sending(session, deadline).map_err(Failure::of);
    let updated = sending.and_then(|sending| try_update(cx, Some(session), sending, deadline));
    updated.map_err(|reason| log::warn!("the promotion scores were not updated: {reason}")).ok()
}

/// Updates the scores of a primary that refuses the agent's session, if it answers on a replication connection.
pub fn update_without_session(cx: &Context) -> Result<(), Failure> {
    let sending =
        standbys::sending_without_session(cx.instance(), cx.deadline().at_most(cx.deadline().remaining() / 2));
    try_update(cx, None, sending.map_err(Failure::of)?, cx.deadline().at_most(TIME)).map(drop)
}

fn try_update(
    cx: &Context,
    session: Option<&Session>,
    sending: Sending,
    deadline: Deadline,
) -> Result<Condition, Failure> {
    let own = cx.node.name()?;
    let before = cx.notes.load();
    let mut notes = before.clone();
    notes.scoring.unflushed = unflushed(cx, &sending, before.scoring.unflushed);
    notes.election.forget();
    let read = disqualifications::reread_and_repair_records(cx, &own, Some(sending.timeline), &mut notes, deadline);
    let Judgement { scores, connected, healthy, maxlag, away_for, disqualifications, plan } =
        look_at(cx, &own, &sending, &mut notes, deadline)?;
    notes.scoring.scores = notes.scoring.scores.filter(|_| plan.changes.is_empty());
    notes.wal.close = names_of_close(&healthy, sending.end, CLOSE);
    notes.wal.flushed = Some((sending.timeline.0, sending.end.0));
    notes.origin.promotion = None;
    notes.scoring.positions_hidden = warn_if_hidden(&connected, before.scoring.positions_hidden);
    // Record first, then the score: a disqualified node must not look like one that was merely absent.
    let at = Some(position_of(&sending));
    let look = Look { own: &own, at, connected: &connected, scores: &scores, maxlag, away_for: &away_for };
    disqualifications::write(cx, &look, disqualifications, &mut notes, deadline);
    let others: Vec<_> = scores.keys().filter(|node| **node != own).collect();
    let expected = note_followers(&others, &connected, &mut notes);
    notes.scoring.waits_at_start = connected.iter().any(is_starting);
    cx.notes.save(&notes, &before);
    let written = write_scores(cx, plan, deadline);
    publication::publish_timeline(cx, sending.timeline, read, deadline);
    if let Some(session) = session
        && publishes_oldest_wal(&others, &healthy)
    {
        publication::publish_oldest(cx, session, &sending, deadline);
        publication::archive_what_cannot_be_sent(cx, session, sending.timeline, deadline);
    }
    let running = || members::standbys(cx.cluster(), deadline).unwrap_or_default();
    if let Some(session) = session
        && switches_segment(&connected, before.scoring.waits_at_start, running)
    {
        publication::leave_first_segment(cx, session, sending.timeline, deadline);
    }
    publication::publish_lag(cx, &lag::bounds(&connected, sending.end), &before, deadline);
    written.map(|()| Condition::of_primary(count_streaming(&expected, &healthy), expected.len()))
}

fn unflushed(cx: &Context, sending: &Sending, before: Option<(FlushSeen, u64)>) -> Option<(FlushSeen, u64)> {
    let server = progress::postmaster_identity(cx.instance()).filter(|_| sending.is_awaited);
    unflushed_since(before, server.map(|server| (server, sending.end.0)), ms_since_boot())
}

/// The flushed position and how long it has been stuck, if that is too long.
pub fn hanging_wal(cx: &Context) -> Option<(Lsn, Duration)> {
    let ((_, end), since) = cx.notes.load().scoring.unflushed?;
    let lasts = Duration::from_millis(ms_since_boot().saturating_sub(since));
    (lasts >= FLUSH_HANGS).then_some((Lsn(end), lasts))
}

/// Fails the monitor if WAL cannot be flushed and another node has all of this primary's WAL. Such a primary
/// acknowledges no more commits, so the other node takes over; this one may have to be fenced.
pub fn fail_when_unflushed(cx: &Context, session: &Session) -> Result<(), Failure> {
    let Some((end, lasts)) = hanging_wal(cx) else { return Ok(()) };
    let s = lasts.as_secs();
    let what = format!("the disk of pg_wal hangs: commits wait, and no WAL after {end} has been flushed for {s} s");
    let close = cx.peers().close_standbys(session, ALL).unwrap_or_default();
    let Some(other) = takeover::find_successor(cx, Some(&close)) else {
        log::warn!("{what}; no other node is known to have all of this node's WAL, so it stays the primary");
        return Ok(());
    };
    let why = format!("{what}; {other} has all of this node's WAL and can take over; check the disk");
    Err(Failure::new(ExitCode::FailedPromoted, why))
}

/// Judges by the scores cached by an earlier monitor. Reads them from the cluster if the cache is old or something
/// has to change.
fn look_at(
    cx: &Context,
    own: &NodeName,
    sending: &Sending,
    notes: &mut Notes,
    deadline: Deadline,
) -> Result<Judgement, Failure> {
    let senders = senders(sending);
    if let Some(scores) = notes.scoring.scores.as_ref().filter(|memory| memory.is_fresh(&senders)).and_then(recall) {
        let judgement = judge_by(cx, scores, own, sending, notes, deadline)?;
        if judgement.has_nothing_to_do() {
            return Ok(judgement);
        }
    }
    let scores = scores::read(cx.cluster(), deadline)?;
    if scores.contains_key(own) {
        notes.report.note_attributes_found();
    } else {
        notes.forget_on(Event::AttributesLost);
    }
    notes.scoring.scores = Some(memory_of(&scores, senders));
    judge_by(cx, scores, own, sending, notes, deadline)
}

fn judge_by(
    cx: &Context,
    scores: Scores,
    own: &NodeName,
    sending: &Sending,
    notes: &mut Notes,
    deadline: Deadline,
) -> Result<Judgement, Failure> {
    let known = scores.keys().chain([own]).cloned().collect();
    let connected = cluster_nodes_among(&sending.receivers, known, notes, deadline)?;
    let away_for = away_for(notes);
    let maxlag = cx.request.parameters.maxlag().unwrap_or_else(|failure| {
        log::warn!("{failure}; applying no lag limit");
        None
    });
    let now = ms_since_boot();
    note_progress(&mut notes.scoring.flush_progress, &connected, sending.end, now);
    let (mut stalled, healthy): (Vec<_>, Vec<_>) =
        connected.iter().cloned().partition(|standby| is_stalled(standby, &notes.scoring.flush_progress, now));
    // Beyond `maxlag`, a stalled standby does not get the grace of an absent one.
    stalled.retain(|it| it.flushed.zip(maxlag).is_some_and(|(at, limit)| sending.end.bytes_beyond(at) > limit));
    let counted = [healthy.as_slice(), &stalled].concat();
    let at = Some(position_of(sending));
    let look = Look { own, at, connected: &counted, scores: &scores, maxlag, away_for: &away_for };
    let (disqualifications, mut barred) = disqualifications::plan_changes(cx, &look, notes);
    barred.extend(reachability::without_score(&notes.reachability));
    let end = sending.end;
    let view = View { own, end, connected: &counted, scores: &scores, missing_for: &away_for, maxlag, barred: &barred };
    let mut priorities = copies::priorities(cx, &notes.slots);
    // Wrong results weigh more than a lost slot, or the administrator's preference.
    let unlike = notes.warnings.other_collations();
    if !unlike.is_empty() {
        priorities = priorities.preferring(scores.keys().filter(|node| !unlike.contains(node)));
    }
    let plan = plan(&view, &priorities);
    log::debug!("verdict on the promotion scores: {plan:?}, from {view:?}");
    Ok(Judgement { scores, connected, healthy, maxlag, away_for, disqualifications, plan })
}

/// Restores this primary's promotion score if the attribute daemon has lost it, which would explain why Pacemaker
/// demotes it. Returns whether the score was lost and is back in the cluster configuration. The next monitor
/// publishes the other attributes again.
///
/// When a node's attribute daemon restarts, Pacemaker erases all attributes of that node (seen with 2.1.5:
/// `attrd_erase_attrs`, and `attrd_peer_remove` on the other nodes) and computes a transition at once. A changed
/// score makes it abort that transition before the next action, and this primary has the best score again.
pub fn defend_own_score(cx: &Context, own: &NodeName) -> bool {
    let deadline = cx.deadline().at_most(RESTORATION);
    let restored = restore_lost_score(cx, own, deadline);
    restored.unwrap_or_else(|why| {
        log::warn!("cannot see whether this node's promotion score is lost: {why}");
        false
    })
}

fn restore_lost_score(cx: &Context, own: &NodeName, deadline: Deadline) -> Result<bool, ClusterError> {
    if scores_of_new_daemon(cx, deadline)?.contains_key(own) {
        return Ok(false);
    }
    cx.notes.forget_on(Event::AttributesLost);
    scores::write(cx.cluster(), &[(own.clone(), Some(Score::PRIMARY))], deadline)?;
    let restored = scores::let_pacemaker_notice(cx.cluster(), &[(own.clone(), Score::PRIMARY)], cx.deadline());
    let outcome = match restored {
        true => "and has been restored: the demotion is cancelled",
        false => "and is not back in the cluster configuration yet: the demotion proceeds",
    };
    log::warn!("this primary's promotion score was lost with the attribute daemon, {outcome}");
    Ok(restored)
}

/// Reads the scores with retries, since the attribute daemon may still be starting.
fn scores_of_new_daemon(cx: &Context, deadline: Deadline) -> Result<Scores, ClusterError> {
    let mut pace = Pace::up_to(Duration::from_millis(100));
    loop {
        match scores::read(cx.cluster(), deadline) {
            Err(_) if pace.step(deadline) => {}
            scores => return scores,
        }
    }
}

fn write_scores(cx: &Context, plan: Plan, deadline: Deadline) -> Result<(), Failure> {
    for (node, score) in &plan.changes {
        log::info!("promotion score of {node}: {score}");
    }
    let changes: Vec<_> = plan.changes.into_iter().map(|(node, score)| (node, Some(score))).collect();
    scores::write(cx.cluster(), &changes, deadline).map_err(Failure::of)
}

/// The WAL receivers that are cluster nodes. Nodes with a score are known without a query. Other names are looked
/// up once, and those that are not nodes are noted, so that neither the query nor the log line is repeated.
fn cluster_nodes_among(
    receivers: &[Receiver],
    mut known: BTreeSet<NodeName>,
    notes: &mut Notes,
    deadline: Deadline,
) -> Result<Vec<Connected>, Failure> {
    let is_known = |name: &str, known: &BTreeSet<NodeName>| NodeName::of_application(name, known).is_some();
    notes.scoring.ignored_receivers.retain(|name| receivers.iter().any(|receiver| receiver.name == *name));
    let is_new = |receiver: &&Receiver| {
        !is_known(&receiver.name, &known) && !notes.scoring.ignored_receivers.contains(&receiver.name)
    };
    if receivers.iter().any(|receiver| is_new(&receiver)) {
        let nodes = members::nodes(deadline)?;
        known.extend(nodes);
        // Only the CIB has the remote nodes.
        known.extend(notes.scoring.members.iter().flat_map(|it| &it.nodes).filter_map(|name| name.parse().ok()));
    }
    for receiver in receivers {
        if !is_known(&receiver.name, &known) && !notes.scoring.ignored_receivers.contains(&receiver.name) {
            match receiver.name.as_str() {
                NodeName::OTHER_SITE => log::info!("the other site has connected"),
                name => log::info!("ignoring the WAL receiver '{name}': its application_name is not a node name"),
            }
            notes.scoring.ignored_receivers.push(receiver.name.clone());
        }
    }
    let connected =
        |receiver: &Receiver| Some(connected_as(NodeName::of_application(&receiver.name, &known)?.clone(), receiver));
    Ok(receivers.iter().filter_map(connected).collect())
}

/// Notes and returns the nodes that should stream from this primary.
fn note_followers(scored: &[&NodeName], connected: &[Connected], notes: &mut Notes) -> BTreeSet<NodeName> {
    let members = notes.scoring.members.as_ref().map(|known| known.nodes.as_slice());
    let expected = expected(scored, connected, &notes.scoring.followers, members);
    notes.scoring.followers = expected.iter().map(ToString::to_string).collect();
    expected
}

fn position_of(sending: &Sending) -> Position {
    Position { timeline: sending.timeline, end: sending.end }
}

/// Returns whether the agent's role cannot see the standbys' positions, and warns about that once.
fn warn_if_hidden(connected: &[Connected], reported: bool) -> bool {
    let hidden = connected.iter().any(Connected::is_hidden);
    if hidden && !reported {
        log::warn!(
            "the agent's role cannot see the standbys' positions; grant it pg_monitor; until then connected standbys \
             keep their promotion scores, and one that was absent for 20 s stays disqualified after it reconnects"
        );
    }
    hidden
}

fn senders(sending: &Sending) -> String {
    let mut senders: Vec<_> = sending.receivers.iter().map(|receiver| receiver.sender.as_str()).collect();
    senders.sort_unstable();
    senders.join(" ")
}

fn memory_of(scores: &Scores, senders: String) -> ScoreMemory {
    let scores: Vec<_> = scores.iter().map(|(node, score)| format!("{node}={score}")).collect();
    ScoreMemory { read: Timer::now(), senders, scores: scores.join(" ") }
}

/// The cached scores; `None` if the cache is corrupt.
fn recall(memory: &ScoreMemory) -> Option<Scores> {
    let pair = |text: &str| {
        let (node, score) = text.split_once('=')?;
        Some((node.parse().ok()?, score.parse().ok()?))
    };
    memory.scores.split_whitespace().map(pair).collect()
}
