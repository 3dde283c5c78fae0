//! Which timelines the cluster created. This is noted beside the data directory, where it survives a reboot.

use std::collections::BTreeMap;
use std::time::Duration;

use crate::agent::context::Context;
use crate::agent::fallback::Fallback;
use crate::agent::steps::restored;
use crate::cluster::{ballots, members, record, reserved};
use crate::instance::directories::restored::is_noted;
use crate::instance::files::promise;
use crate::policy::election::ballots::final_positions;
use crate::policy::election::origin::{Descent, Evidence, TimelineFacts, descent};
use crate::policy::election::records::Records;
use crate::policy::election::unanimous::{self, is_followed_by_all, may_be_shared};
use crate::survey::timeline::QUESTIONS;
use crate::sys::Deadline;
use crate::types::{Failure, History, NodeName, Position, Record, Timeline, Vote};

/// The time limit for a disk write during a notification; the service address moves only after that has ended.
const NOTIFIED: Duration = Duration::from_secs(2);

/// Forgets the manually created timeline, once the instance has been cloned or rewound, or the cluster has adopted
/// the timeline.
pub fn forget_timeline_by_hand(cx: &Context) {
    if promise::timeline_by_hand(cx.instance()).is_none() {
        return;
    }
    if let Err(error) = promise::note_timeline_by_hand(cx.instance(), None, cx.deadline().at_most(QUESTIONS)) {
        log::warn!("cannot remove the outdated note of a manually created timeline: {error}");
    }
}

/// This node's vote, cut back to the fork point if its timeline is not one of the cluster's, and withheld by a
/// backup that has not caught up.
pub fn limit_to_cluster_history(cx: &Context, vote: Vote, records: &Records) -> Vote {
    let timeline = vote.reach().map(|reach| reach.position.timeline);
    let vote = timeline.and_then(|timeline| fork_of(cx, timeline, records)).map_or(vote, Vote::Fork);
    restored::limit(cx, vote, Some(records))
}

/// Like `limit_to_cluster_history`, for an election, which another node may have begun on finding that all are on this
/// timeline.
pub fn adopt_or_limit(cx: &Context, vote: Vote, records: &Records) -> Vote {
    let fork = vote.reach().and_then(|reach| adopt_or_find_fork(cx, reach.position.timeline, records));
    restored::limit(cx, fork.map_or(vote, Vote::Fork), Some(records))
}

/// The timeline that this node knows to be the cluster's without any query: it created or followed it, and has seen
/// no manual intervention or restore.
pub fn known_cluster_timeline(cx: &Context) -> Option<Timeline> {
    let followed = cx.notes.load().stream.followed_timeline();
    let is_untouched = promise::timeline_by_hand(cx.instance()).is_none() && promise::wrote_on(cx.instance()).is_none();
    followed.max(promise::own_timeline(cx.instance())).filter(|_| is_untouched && !is_noted(cx.instance()))
}

/// Where `timeline` forked from the history on record, if an administrator created it.
pub fn fork_of(cx: &Context, timeline: Timeline, records: &Records) -> Option<Position> {
    let record = records.record.as_ref()?;
    let (by_hand, wrote_on) = (promise::timeline_by_hand(cx.instance()), promise::wrote_on(cx.instance()));
    let facts = TimelineFacts { timeline, record: &record.history, by_hand, wrote_on };
    let verdict = descent(&facts, &Inquiry { cx, timeline, records, record });
    log::debug!("verdict on the descent of timeline {timeline}: {verdict:?}, from {facts:?}");
    match verdict {
        Descent::Cluster => None,
        Descent::Continued => {
            log::info!(
                "timeline {timeline} was created manually while the cluster was stopped, and continues the \
                 cluster's WAL"
            );
            None
        }
        Descent::Fork(at) => Some(at),
    }
}

/// [`fork_of`] for a standby without a primary. If all nodes have followed its timeline, that becomes the cluster's.
pub fn adopt_or_find_fork(cx: &Context, timeline: Timeline, records: &Records) -> Option<Position> {
    let fork = fork_of(cx, timeline, records)?;
    let is_shared = publish_and_compare(cx, timeline, records).unwrap_or_else(|failure| {
        log::warn!("cannot see whether all nodes are on timeline {timeline}: {failure}");
        false
    });
    if !is_shared {
        return Some(fork);
    }
    log::warn!("timeline {timeline} was created by hand, and all nodes have followed it; it is the cluster's now");
    if promise::promised_timeline(cx.instance()) < Some(timeline) {
        promise(cx, timeline, QUESTIONS);
    }
    forget_timeline_by_hand(cx);
    None
}

/// Tells the other nodes which timeline this one is on, and returns whether all are.
fn publish_and_compare(cx: &Context, timeline: Timeline, records: &Records) -> Result<bool, Failure> {
    let (cluster, deadline) = (cx.cluster(), cx.deadline().at_most(QUESTIONS));
    let (Some(record), None) = (&records.record, promise::wrote_on(cx.instance())) else { return Ok(false) };
    // A restored backup may lack commits that this node had as the primary.
    if is_noted(cx.instance()) {
        return Ok(false);
    }
    let mut own = cx.timelines().identified(timeline, deadline).map_err(Failure::of)?;
    // A checkpoint may have removed the record that identifies the promotion.
    if let Some(noted) = promise::timeline_by_hand(cx.instance()).filter(|noted| noted.is_same(&own.last())) {
        let id = own.last().id.or(noted.id);
        own = own.with_last_id(id);
    }
    if !may_be_shared(&own, &record.history) {
        return Ok(false);
    }
    record::publish_by_hand(cluster, own.last(), deadline)?;
    let present = members::present(deadline)?;
    let ballots = ballots::read_all(cluster, deadline)?;
    let left = final_positions(&ballots, records, || None);
    let facts = unanimous::VoteFacts {
        record,
        are_all_present: records.nodes.iter().all(|node| present.contains(node)),
        standbys: &members::standbys(cluster, deadline)?,
        refused_for: &record::by_hand(cluster, deadline)?,
        final_positions: &Vec::from_iter(left.into_iter().map(|(_, position)| position)),
    };
    let verdict = is_followed_by_all(&own, facts);
    log::debug!("verdict on whether all nodes are on {own}: {verdict}, from {facts:?}");
    Ok(verdict)
}

/// Writes the timeline number that this node's promotion will use to a file that survives a reboot. Returns false
/// if that fails.
pub fn promise_own(cx: &Context, timeline: Timeline) -> bool {
    is_promised(timeline, &promise::promise_own_timeline(cx.instance(), timeline, cx.deadline().at_most(QUESTIONS)))
}

/// Writes the number of a timeline that another node creates to a file that survives a reboot.
pub fn promise(cx: &Context, timeline: Timeline, within: Duration) {
    is_promised(timeline, &promise::promise_timeline(cx.instance(), timeline, cx.deadline().at_most(within)));
}

/// After another node's promotion: writes the timeline number that it reserved on this node to the file, and
/// returns it.
pub fn promise_what_is_reserved(cx: &Context) -> Result<Option<Timeline>, Failure> {
    let witnessed = reserved::by_node(cx.cluster(), cx.deadline().at_most(QUESTIONS))?;
    let reserved = witnessed.get(&cx.node.name()?).copied();
    if let Some(timeline) = reserved.filter(|timeline| promise::promised_timeline(cx.instance()) < Some(*timeline)) {
        promise(cx, timeline, NOTIFIED);
    }
    Ok(reserved)
}

/// Reserves the timeline again that this node's promotion has made, if that is not on record. All nodes may have lost
/// power before the others noted it, and they would take what they have received of it for an administrator's.
pub fn reserve_unrecorded(cx: &Context, own: &NodeName, timeline: Timeline, records: &Records, deadline: Deadline) {
    let is_unrecorded = records.record.as_ref().is_some_and(|record| record.history.last().timeline < timeline);
    let is_by_hand = || promise::timeline_by_hand(cx.instance()).is_some_and(|noted| noted.timeline == timeline);
    if !is_unrecorded || promise::own_timeline(cx.instance()) != Some(timeline) || is_by_hand() {
        return;
    }
    // A higher number shows that this node has taken part in a later promotion.
    let reserve = |all: BTreeMap<NodeName, Timeline>| match all.get(own) < Some(&timeline) {
        true => reserved::publish(cx.cluster(), timeline, std::slice::from_ref(own), deadline),
        false => Ok(()),
    };
    if let Err(error) = reserved::by_node(cx.cluster(), deadline).and_then(reserve) {
        log::warn!("cannot tell the other nodes that timeline {timeline} is the cluster's: {error}");
    }
}

/// For a streaming standby: notes the timeline that the primary publishes as one of the cluster's. This covers a
/// node that was absent when it was created, and a record that is lost or replaced by an old one. Checked once per
/// timeline.
pub fn promise_what_is_followed(cx: &Context, timeline: Option<Timeline>) {
    let Some(timeline) = timeline.filter(|timeline| timeline.0 > 1) else { return };
    if cx.notes.load().stream.followed_timeline == Some(timeline.0) {
        return;
    }
    let deadline = cx.deadline().at_most(QUESTIONS);
    let Some(primary) = cx.primaries().published(deadline).or_warn(None) else { return };
    if primary.history.last().timeline != timeline {
        return;
    }
    let Some(own) = cx.timelines().identified(timeline, deadline).known() else { return };
    if !primary.history.last().is_same(&own.last()) {
        let other = primary.primary;
        return log::warn!(
            "this standby's timeline {timeline} differs from the one that {other} created with the same number, \
             although it streams from that node; clone it again with 'pgbaton reinit NODE'"
        );
    }
    if promise::timeline_by_hand(cx.instance()).is_some_and(|noted| noted.timeline == timeline) {
        forget_timeline_by_hand(cx);
    }
    if promise::promised_timeline(cx.instance()) < Some(timeline) {
        promise(cx, timeline, QUESTIONS);
    }
    cx.notes.change(|notes| notes.stream.followed_timeline = Some(timeline.0));
}

fn is_promised<E: std::fmt::Display>(timeline: Timeline, written: &Result<(), E>) -> bool {
    if let Err(error) = written {
        log::warn!("cannot note beside the data directory that timeline {timeline} is the cluster's: {error}");
    }
    written.is_ok()
}

/// Gathers the evidence about one timeline on demand.
struct Inquiry<'a> {
    cx: &'a Context,
    timeline: Timeline,
    records: &'a Records,
    record: &'a Record,
}

impl Evidence for Inquiry<'_> {
    fn is_promised(&self) -> bool {
        self.cx.timelines().is_promised(self.timeline, self.records).or_warn(false)
    }

    fn knows_the_record(&self) -> bool {
        let last = self.record.history.last().timeline;
        last.0 == 1
            || self.cx.notes.load().stream.followed_timeline == Some(last.0)
            || self.cx.node.name().is_ok_and(|own| own == self.record.primary)
    }

    fn history(&self, identified: bool) -> Option<History> {
        let (timelines, deadline) = (self.cx.timelines(), self.cx.deadline());
        match identified {
            true => timelines.identified(self.timeline, deadline.at_most(QUESTIONS)).known(),
            false => timelines.lineage(self.timeline).known(),
        }
    }

    fn continues(&self, history: &History) -> bool {
        self.cx.timelines().is_of_last_primary(history, self.records)
    }
}
