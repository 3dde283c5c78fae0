//! Which timelines are the cluster's: noted beside the data directory, where it outlives the node.

use std::time::Duration;

use crate::agent::context::Context;
use crate::agent::fallback::Fallback;
use crate::agent::notes::Notebook;
use crate::cluster::{Cluster, record};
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

/// How long a disk may take in a notification, for whose end the address waits.
const NOTIFIED: Duration = Duration::from_secs(2);

/// Tells the cluster's timelines from those that a person made.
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

    /// The instance was made anew, or rewound to the primary's line: what a person has made of it is gone.
    pub(crate) fn forget_timeline_by_hand(&self) {
        if promise::timeline_by_hand(self.instance).is_none() {
            return;
        }
        if let Err(error) = promise::note_timeline_by_hand(self.instance, None, self.deadline.at_most(QUESTIONS)) {
            log::warn!("that a person made a timeline of this instance, which is gone, stays noted: {error}");
        }
    }

    /// A vote of this node, which counts only as far as its timeline is one of the cluster's.
    pub(crate) fn in_line(&self, vote: Vote, durable: &Durable) -> Vote {
        let timeline = vote.reach().map(|reach| reach.position.timeline);
        timeline.and_then(|timeline| self.fork_of(timeline, durable)).map_or(vote, Vote::Fork)
    }

    /// The timeline that this node knows to be the cluster's without a question: it has made it, or followed it, and no person
    /// was seen at work.
    pub(crate) fn timeline_in_line(&self) -> Option<Timeline> {
        let followed = self.notes.load().followed_timeline.map(Timeline);
        let is_untouched =
            promise::timeline_by_hand(self.instance).is_none() && promise::wrote_on(self.instance).is_none();
        followed.max(promise::own_timeline(self.instance)).filter(|_| is_untouched)
    }

    /// Where this timeline of this node has left the record's, if an administrator made it.
    pub(crate) fn fork_of(&self, timeline: Timeline, durable: &Durable) -> Option<Position> {
        let record = durable.record.as_ref()?;
        let (by_hand, wrote_on) = (promise::timeline_by_hand(self.instance), promise::wrote_on(self.instance));
        let facts = Facts { timeline, record: &record.history, by_hand, wrote_on };
        match descent(&facts, &Inquiry { lineage: self, timeline, durable, record }) {
            Descent::Cluster => None,
            Descent::Continued => {
                log::info!(
                    "timeline {timeline}, which a person made while the cluster was stopped, goes on where that had ended"
                );
                None
            }
            Descent::Fork(at) => Some(at),
        }
    }

    /// For a promotion of this node: the number that it is about to use, in a file that outlives the node. False when it is not written.
    pub(crate) fn promise_own(&self, timeline: Timeline) -> bool {
        is_promised(timeline, &promise::promise_own_timeline(self.instance, timeline, self.deadline.at_most(QUESTIONS)))
    }

    /// The same of a timeline that another node makes.
    pub(crate) fn promise(&self, timeline: Timeline, within: Duration) {
        is_promised(timeline, &promise::promise_timeline(self.instance, timeline, self.deadline.at_most(within)));
    }

    /// After a promotion elsewhere: what it was about to use was reserved on this node, and is returned.
    pub(crate) fn promise_what_is_reserved(&self) -> Result<Option<Timeline>, Failure> {
        let witnessed = record::witnessed(self.cluster, self.deadline.at_most(QUESTIONS)).map_err(Failure::of)?;
        let reserved = witnessed.get(&self.node.name()?).copied();
        if let Some(timeline) = reserved.filter(|timeline| promise::promised_timeline(self.instance) < Some(*timeline))
        {
            self.promise(timeline, NOTIFIED);
        }
        Ok(reserved)
    }

    /// For a standby that streams: the timeline that the cluster's primary says it writes is the cluster's, also for a node that
    /// was away when it was made, and should the record be lost or replaced by an old one. Asked once for each timeline.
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
                "this standby's timeline {timeline} is not the one that {other} made under the same number, though it streams from \
                 there; clone it anew"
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
        log::warn!("cannot note beside the data directory that timeline {timeline} is made by the cluster: {error}");
    }
    written.is_ok()
}

/// The questions about one timeline.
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
