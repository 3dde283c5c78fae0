//! Which timelines the cluster created. This is noted beside the data directory, where it survives a reboot.

use std::time::Duration;

use crate::agent::context::Context;
use crate::agent::fallback::Fallback;
use crate::agent::notes::Notebook;
use crate::cluster::{Cluster, reserved};
use crate::instance::Instance;
use crate::instance::files::promise;
use crate::policy::election::durable::Durable;
use crate::policy::election::lineage::{Descent, Evidence, Facts, descent};
use crate::survey::node::Node;
use crate::survey::primary::Primaries;
use crate::survey::timeline::{QUESTIONS, Timelines};
use crate::sys::Deadline;
use crate::types::History;
use crate::types::{Failure, Position, Record, Timeline, Vote};

/// The time limit for a disk write during a notification; the service address moves only after that has ended.
const NOTIFIED: Duration = Duration::from_secs(2);

/// Distinguishes the cluster's timelines from those that an administrator created.
pub(crate) struct Lineage<'a> {
    node: &'a Node,
    instance: &'a Instance,
    cluster: &'a Cluster,
    notes: &'a Notebook,
    deadline: Deadline,
    primaries: Primaries<'a>,
    timelines: Timelines<'a>,
}

impl<'a> Lineage<'a> {
    #[inline(never)]
    pub(crate) fn new(context: &'a Context) -> Self {
        Self {
            node: &context.node,
            instance: &context.node.instance,
            cluster: &context.node.cluster,
            notes: &context.notes,
            deadline: context.node.deadline,
            primaries: Primaries::new(&context.node),
            timelines: Timelines::new(&context.node),
        }
    }

    /// Forgets the manually created timeline, once the instance has been cloned or rewound, or the cluster has adopted
    /// the timeline.
    pub(crate) fn forget_timeline_by_hand(&self) {
        if promise::timeline_by_hand(self.instance).is_none() {
            return;
        }
        if let Err(error) = promise::note_timeline_by_hand(self.instance, None, self.deadline.at_most(QUESTIONS)) {
            log::warn!("cannot remove the outdated note of a manually created timeline: {error}");
        }
    }

    /// This node's vote, cut back to the fork point if its timeline is not one of the cluster's.
    pub(crate) fn limit_to_cluster_history(&self, vote: Vote, durable: &Durable) -> Vote {
        let timeline = vote.reach().map(|reach| reach.position.timeline);
        timeline.and_then(|timeline| self.fork_of(timeline, durable)).map_or(vote, Vote::Fork)
    }

    /// The timeline that this node knows to be the cluster's without any query: it created or followed it, and has seen
    /// no manual intervention.
    pub(crate) fn known_cluster_timeline(&self) -> Option<Timeline> {
        let followed = self.notes.load().followed_timeline.map(Timeline);
        let is_untouched =
            promise::timeline_by_hand(self.instance).is_none() && promise::wrote_on(self.instance).is_none();
        followed.max(promise::own_timeline(self.instance)).filter(|_| is_untouched)
    }

    /// Where `timeline` forked from the history on record, if an administrator created it.
    pub(crate) fn fork_of(&self, timeline: Timeline, durable: &Durable) -> Option<Position> {
        let record = durable.record.as_ref()?;
        let (by_hand, wrote_on) = (promise::timeline_by_hand(self.instance), promise::wrote_on(self.instance));
        let facts = Facts { timeline, record: &record.history, by_hand, wrote_on };
        match descent(&facts, &Inquiry { lineage: self, timeline, durable, record }) {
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

    /// Writes the timeline number that this node's promotion will use to a file that survives a reboot. Returns false
    /// if that fails.
    pub(crate) fn promise_own(&self, timeline: Timeline) -> bool {
        is_promised(timeline, &promise::promise_own_timeline(self.instance, timeline, self.deadline.at_most(QUESTIONS)))
    }

    /// Writes the number of a timeline that another node creates to a file that survives a reboot.
    pub(crate) fn promise(&self, timeline: Timeline, within: Duration) {
        is_promised(timeline, &promise::promise_timeline(self.instance, timeline, self.deadline.at_most(within)));
    }

    /// After another node's promotion: writes the timeline number that it reserved on this node to the file, and
    /// returns it.
    pub(crate) fn promise_what_is_reserved(&self) -> Result<Option<Timeline>, Failure> {
        let witnessed = reserved::by_node(self.cluster, self.deadline.at_most(QUESTIONS)).map_err(Failure::of)?;
        let reserved = witnessed.get(&self.node.name()?).copied();
        if let Some(timeline) = reserved.filter(|timeline| promise::promised_timeline(self.instance) < Some(*timeline))
        {
            self.promise(timeline, NOTIFIED);
        }
        Ok(reserved)
    }

    /// For a streaming standby: notes the timeline that the primary publishes as one of the cluster's. This covers a
    /// node that was absent when it was created, and a record that is lost or replaced by an old one. Checked once per
    /// timeline.
    pub(crate) fn promise_what_is_followed(&self, timeline: Option<Timeline>) {
        let Some(timeline) = timeline.filter(|timeline| timeline.0 > 1) else { return };
        if self.notes.load().followed_timeline == Some(timeline.0) {
            return;
        }
        let deadline = self.deadline.at_most(QUESTIONS);
        let Some(primary) = self.primaries.published(deadline).or_warn(None) else { return };
        if primary.history.last().timeline != timeline {
            return;
        }
        let Some(own) = self.timelines.identified(timeline, deadline).known() else { return };
        if !primary.history.last().is_same(&own.last()) {
            let other = primary.primary;
            return log::warn!(
                "this standby's timeline {timeline} differs from the one that {other} created with the same number, \
                 although it streams from that node; clone it again with 'pgbaton reinit NODE'"
            );
        }
        if promise::timeline_by_hand(self.instance).is_some_and(|noted| noted.timeline == timeline) {
            self.forget_timeline_by_hand();
        }
        if promise::promised_timeline(self.instance) < Some(timeline) {
            self.promise(timeline, QUESTIONS);
        }
        self.notes.change(|notes| notes.followed_timeline = Some(timeline.0));
    }
}

fn is_promised<E: std::fmt::Display>(timeline: Timeline, written: &Result<(), E>) -> bool {
    if let Err(error) = written {
        log::warn!("cannot note beside the data directory that timeline {timeline} is the cluster's: {error}");
    }
    written.is_ok()
}

/// Gathers the evidence about one timeline on demand.
struct Inquiry<'a> {
    lineage: &'a Lineage<'a>,
    timeline: Timeline,
    durable: &'a Durable,
    record: &'a Record,
}

impl Evidence for Inquiry<'_> {
    fn is_promised(&self) -> bool {
        self.lineage.timelines.is_promised(self.timeline, self.durable).or_warn(false)
    }

    fn knows_the_record(&self) -> bool {
        let last = self.record.history.last().timeline;
        last.0 == 1
            || self.lineage.notes.load().followed_timeline == Some(last.0)
            || self.lineage.node.name().is_ok_and(|own| own == self.record.primary)
    }

    fn history(&self, identified: bool) -> Option<History> {
        let Lineage { timelines, deadline, .. } = self.lineage;
        match identified {
            true => timelines.identified(self.timeline, deadline.at_most(QUESTIONS)).known(),
            false => timelines.lineage(self.timeline).known(),
        }
    }

    fn continues(&self, history: &History) -> bool {
        self.lineage.timelines.is_of_last_primary(history, self.durable)
    }
}
