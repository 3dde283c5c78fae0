//! The primary's monitor disqualifies nodes that do not follow it from promotion, and reinstates them.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use super::notes::KnownNodes;
use crate::agent::context::Context;
use crate::agent::fallback::Fallback;
use crate::agent::notes::Notes;
use crate::agent::steps::sync::restoration;
use crate::agent::timer::Timer;
use crate::cluster::{finish, members, record, safety_records};
use crate::instance::Session;
use crate::instance::server::standbys;
use crate::instance::wal::timelines;
use crate::policy::election::candidacy::Disqualification;
use crate::policy::election::disqualification::{Plan, View, plan};
use crate::policy::election::origin::is_record_stale;
use crate::policy::election::records::Records;
use crate::policy::election::scores::Connected;
use crate::sys::repeats::NEWS;
use crate::sys::{Deadline, now};
use crate::types::{Lsn, Moment, NodeName, Position, Role, Score, Stored, Timeline};

/// How long one write may take.
const WRITE: Duration = Duration::from_secs(2);

/// What one monitor of the primary has observed.
pub struct Look<'a> {
    pub own: &'a NodeName,
    /// The end of the primary's WAL, if known.
    pub at: Option<Position>,
    pub connected: &'a [Connected],
    pub scores: &'a BTreeMap<NodeName, Score>,
    pub maxlag: Option<u64>,
    pub away_for: &'a BTreeMap<NodeName, Duration>,
}

/// Which nodes to disqualify and to reinstate, and the resulting set of disqualified nodes.
pub fn plan_changes(cx: &Context, look: &Look<'_>, notes: &Notes) -> (Plan, BTreeSet<NodeName>) {
    let known = notes.scoring.members.clone().unwrap_or_default();
    let mut disqualified: BTreeSet<NodeName> = parsed(&known.disqualified);
    let nodes: BTreeSet<_> = parsed(&known.nodes).into_iter().chain(look.scores.keys().cloned()).collect();
    let Look { own, connected, maxlag, away_for, .. } = *look;
    let end = look.at.map_or(Lsn(0), |at| at.end);
    let may_return = connected.iter().any(|standby| disqualified.contains(&standby.name));
    let begin = look.at.filter(|_| may_return).map_or(Lsn(0), |at| begin_of(cx, at.timeline));
    let view = View { own, end, begin, connected, maxlag, nodes: &nodes, disqualified: &disqualified, away_for };
    let plan = plan(&view);
    log::debug!("verdict on disqualifications: {plan:?}, from {view:?}");
    disqualified.extend(plan.disqualify.iter().map(|(node, _)| node.clone()));
    disqualified.retain(|node| !plan.reinstate.contains(node));
    (plan, disqualified)
}

fn begin_of(cx: &Context, timeline: Timeline) -> Lsn {
    let lineage = timelines::lineage_of(cx.instance(), timeline);
    lineage.map_or(Lsn(0), |history| history.last().begin)
}

/// Puts the plan on record, and notes which nodes are absent. A failure is a warning, and the next monitor retries.
pub fn write(cx: &Context, look: &Look<'_>, plan: Plan, notes: &mut Notes, deadline: Deadline) {
    let now = Timer::now();
    let since = |node: &NodeName| notes.absences.missing.get(node.as_str()).copied().unwrap_or(now);
    notes.absences.missing = plan.away.iter().map(|node| (node.to_string(), since(node))).collect();
    let Some(known) = notes.scoring.members.as_mut() else { return };
    let mut disqualified = parsed(&known.disqualified);
    for (node, is_disqualified) in write_changes(cx, look, plan.disqualify, &plan.reinstate, deadline) {
        if is_disqualified {
            // Makes the next monitor read the record and find the disqualification unconfirmed.
            known.expire();
            disqualified.insert(node)
        } else {
            disqualified.remove(&node)
        };
    }
    known.disqualified = names(&disqualified);
}

/// Reads the records again unless the notes are fresh, since an administrator may reinstate a node. Returns what was
/// read, if anything.
///
/// It may write the CIB: it restores the record of synchronous commits, removes an obsolete announcement, and confirms
/// disqualifications. If the record of the last primary is out of date, as in a restored old configuration,
/// [`super::publication::publish_timeline`] then rewrites it.
pub fn reread_and_repair_records(
    cx: &Context,
    own: &NodeName,
    timeline: Option<Timeline>,
    notes: &mut Notes,
    deadline: Deadline,
) -> Option<Records> {
    if notes.scoring.members.as_ref().is_some_and(KnownNodes::is_fresh) {
        return None;
    }
    let records = restoration::read_and_restore(cx, Role::Primary, deadline);
    let records = records.map_err(|error| log::warn!("cannot see which nodes are disqualified: {error}")).ok()?;
    let is_old = |timeline| is_out_of_date(cx, &records, own, timeline, deadline);
    if notes.published.timeline.is_some() && timeline.is_some_and(is_old) {
        log::warn!("the record in the cluster configuration is out of date; rewriting it");
        notes.published.timeline = None;
    }
    forget_announced(cx, &records, deadline);
    confirm_disqualifications(cx, &records, deadline);
    let disqualified = records.disqualifications.keys().map(ToString::to_string).collect();
    let nodes = records.nodes.iter().chain(&records.remote).map(ToString::to_string).collect();
    notes.scoring.members = Some(KnownNodes { read: Timer::now(), nodes, disqualified });
    notes.sync.note_records(&records);
    Some(records)
}

/// Confirms disqualifications. Quorum must be checked after they were read: see [`Disqualification::confirmed`].
fn confirm_disqualifications(cx: &Context, records: &Records, deadline: Deadline) {
    let disqualifications = records
        .disqualifications
        .iter()
        .filter_map(|(node, disqualification)| Some((node, disqualification.confirmed()?)));
    let mut disqualifications = disqualifications.peekable();
    if disqualifications.peek().is_none() || !members::has_quorum(deadline.at_most(WRITE)).unwrap_or(false) {
        return;
    }
    for (node, disqualification) in disqualifications {
        if let Err(error) = finish(
            safety_records::begin_writing_disqualification(cx.cluster(), node, Some(&disqualification)),
            deadline.at_most(WRITE),
        ) {
            return log::warn!("cannot confirm the disqualification of {node} yet: {error}");
        }
    }
}

fn forget_announced(cx: &Context, records: &Records, deadline: Deadline) {
    let Some(timeline) = records.announced.filter(|_| records.announced_is_on_record()) else { return };
    match finish(record::begin_removing_announced(cx.cluster(), timeline), deadline.at_most(WRITE)) {
        Ok(()) => log::info!("timeline {timeline}, which a promotion had announced, is on record"),
        Err(error) => log::warn!("cannot remove the announcement of timeline {timeline}: {error}"),
    }
}

fn is_out_of_date(cx: &Context, records: &Records, own: &NodeName, timeline: Timeline, deadline: Deadline) -> bool {
    if records.why_unreadable(&Stored::Record).is_some() {
        return false;
    }
    let record = records.record.as_ref().map(|record| (&record.primary, record.history.last().timeline));
    is_record_stale((own, timeline), record, || cx.primaries().published(deadline).map(|it| it.is_some()).or_warn(true))
}

/// The disqualified nodes that are streaming now, and will have all WAL after a clean shutdown.
pub fn disqualified_but_streaming(cx: &Context, session: &Session) -> Vec<String> {
    let disqualified = cx.notes.load().scoring.members.unwrap_or_default().disqualified;
    if disqualified.is_empty() || !standbys::shutdown_awaits_receivers(session, cx.deadline().at_most(WRITE)) {
        return Vec::new();
    }
    let sending = standbys::sending(session, cx.deadline().at_most(WRITE));
    let receivers = sending.map(|sending| sending.receivers).unwrap_or_default();
    let is_connected = |node: &NodeName| receivers.iter().any(|receiver| receiver.is_streaming_to(node));
    names(&parsed(&disqualified).into_iter().filter(is_connected).collect())
}

/// Reinstates the nodes that received all remaining WAL at this node's demotion, once its final position is on
/// record. The cluster continues with them, and this node must know that if it comes back alone.
pub fn reinstate_after_handover(cx: &Context, deadline: Deadline) {
    for node in parsed(&cx.notes.load().wal.handed_to) {
        match finish(safety_records::begin_writing_disqualification(cx.cluster(), &node, None), deadline.at_most(WRITE))
        {
            Ok(()) => log::info!("{node} received all of this primary's WAL: it may be promoted again"),
            Err(error) => {
                log::warn!("{node} stays disqualified although it received all of this primary's WAL: {error}")
            }
        }
    }
}

/// Writes all changes concurrently. Returns those that succeeded, each with whether the node is now disqualified.
fn write_changes(
    cx: &Context,
    look: &Look<'_>,
    disqualify: Vec<(NodeName, String)>,
    reinstate: &[NodeName],
    deadline: Deadline,
) -> Vec<(NodeName, bool)> {
    // Under `sync`, a node that has as much may lack no acknowledged commit.
    let from = || look.at.map(|at| cx.notes.load().sync.confirmed().unwrap_or(at));
    let disqualification = disqualify
        .into_iter()
        .map(|(node, why)| (node, Some(Disqualification::unconfirmed(from(), Moment::from(now()).compact(), &why))));
    let changes = disqualification.chain(reinstate.iter().map(|node| (node.clone(), None)));
    let begun: Vec<_> = changes
        .map(|(node, disqualification)| {
            match &disqualification {
                Some(disqualification) => log::warn!(target: NEWS, "{node} is not to be promoted: {disqualification}"),
                None => log::info!("{node} has caught up with this primary: it may be promoted again"),
            }
            let writing =
                safety_records::begin_writing_disqualification(cx.cluster(), &node, disqualification.as_ref());
            (node, disqualification.is_some(), writing)
        })
        .collect();
    let ended = begun.into_iter().filter_map(|(node, is_disqualified, writing)| {
        let written = finish(writing, deadline.at_most(WRITE));
        written
            .map_err(|error| log::warn!("cannot record the disqualification or reinstatement of {node} yet: {error}"))
            .ok()?;
        Some((node, is_disqualified))
    });
    ended.collect()
}

/// How long each node has been absent, according to this primary's monitors.
pub fn away_for(notes: &Notes) -> BTreeMap<NodeName, Duration> {
    notes.absences.missing.iter().filter_map(|(name, since)| Some((name.parse().ok()?, since.elapsed()))).collect()
}

fn parsed(names: &[String]) -> BTreeSet<NodeName> {
    names.iter().filter_map(|name| name.parse().ok()).collect()
}

fn names(nodes: &BTreeSet<NodeName>) -> Vec<String> {
    nodes.iter().map(ToString::to_string).collect()
}
