//! The number of the timeline that a promotion makes, reserved so that no other timeline has it.

use std::path::Path;
use std::time::Duration;

use super::lineage::Lineage;
use crate::agent::context::Context;
use crate::cluster::{Cluster, record};
use crate::instance::server::standbys;
use crate::instance::wal::planted;
use crate::instance::{Instance, Session};
use crate::policy::election::origin::next_timeline;
use crate::survey::node::Node;
use crate::sys::Deadline;
use crate::types::{Failure, NodeName, Timeline};

/// The number that a promotion is to use, and the other nodes that keep it.
#[derive(Debug)]
pub(crate) struct Reserved {
    timeline: Timeline,
    keepers: Vec<NodeName>,
    /// This node has noted it, too.
    promised: bool,
}

/// Reserves the number of the next timeline.
pub(crate) struct Reservation<'a> {
    node: &'a Node,
    instance: &'a Instance,
    cluster: &'a Cluster,
    deadline: Deadline,
    lineage: Lineage<'a>,
}

impl<'a> Reservation<'a> {
    pub(crate) fn new(context: &'a Context) -> Self {
        Self {
            node: &context.node,
            instance: &context.node.instance,
            cluster: &context.node.cluster,
            deadline: context.node.deadline,
            lineage: Lineage::new(context),
        }
    }

    fn announce(&self, timeline: Timeline) -> Result<(), Failure> {
        record::announce(self.cluster, timeline, self.deadline).map_err(|error| {
            let directory = self.instance.data_directory().parent().unwrap_or(Path::new("/")).display();
            Failure::generic(format!(
                "cannot note that timeline {timeline} is made by the cluster: not beside the data directory, where its owner may \
                 not write, on no other node, since none is there, and not in the cluster configuration: {error}; move the data \
                 directory from {directory} into a directory of the owner's"
            ))
        })
    }

    /// Sees to it that the coming promotion uses a number that no other timeline has.
    ///
    /// PostgreSQL takes the number after the last one that it knows of. A primary that was lost before anybody received
    /// its timeline may have used that number: the two would then look like one. So each promotion reserves its number
    /// on all other nodes that vote (this one's own data will have it), and one that finds numbers reserved has PostgreSQL
    /// skip them: a history file is enough (`findNewestTimeLine` in timeline.c).
    ///
    /// Should all nodes be lost before the new primary's first monitor has written the record, something has to tell its timeline
    /// from one that a person made: this node's file, what is reserved on another node, or else the cluster configuration. A
    /// change of that makes Pacemaker plan anew, so it is the last choice.
    pub(crate) fn reserve_timeline(
        &self,
        own: Timeline,
        used: Option<Timeline>,
        voters: &[NodeName],
    ) -> Result<Reserved, Failure> {
        let next = next_timeline(own, used);
        let this = self.node.name()?;
        let keepers: Vec<_> = voters.iter().filter(|node| **node != this).cloned().collect();
        let promised = self.keep_number(next, &keepers)?;
        let skipped: Vec<Timeline> = (own.0 + 1..next.0).map(Timeline).collect();
        if let Some(used) = skipped.last() {
            log::info!("timeline {used} was used by a primary that this instance knows nothing of; skipping to {next}");
        }
        let planted = planted::plant_histories(self.instance, &skipped, self.deadline);
        planted.map_err(|e| Failure::generic(format!("cannot skip the numbers of used timelines: {e}")))?;
        Ok(Reserved { timeline: next, keepers, promised })
    }

    /// Whether this node has noted it durably.
    fn keep_number(&self, timeline: Timeline, keepers: &[NodeName]) -> Result<bool, Failure> {
        let (promised, reserved) = std::thread::scope(|scope| {
            let promised = scope.spawn(|| self.lineage.promise_own(timeline));
            let reserved = record::reserve(self.cluster, timeline, keepers, self.deadline).map_err(Failure::of);
            (promised.join().unwrap_or(false), reserved)
        });
        reserved?;
        if !promised && keepers.is_empty() {
            self.announce(timeline)?;
        }
        Ok(promised)
    }

    /// After the promotion. What is reserved on other nodes is not enough when all of them are lost before this primary's first monitor.
    pub(crate) fn announce_what_is_not_noted(&self, reserved: &Reserved) {
        if !reserved.promised && !reserved.keepers.is_empty() {
            self.announce(reserved.timeline).unwrap_or_else(|why| log::warn!("{why}"));
        }
    }

    /// After the promotion. PostgreSQL asks its archive, too, which numbers are used (`existsTimeLineHistory` in timeline.c), and
    /// has taken a higher one than was reserved when that has the history of a timeline that was given up. The skipped ones are
    /// planted: who follows asks this server for them, which does not look into the archive for others. When that fails, or the
    /// action is killed before, or the server lets nobody in, the first monitor puts the timeline on record.
    pub(crate) fn reserve_what_was_taken(&self, session: Option<&Session>, reserved: &Reserved) {
        let deadline = self.deadline.at_most(Duration::from_secs(2));
        let taken =
            session.and_then(|session| standbys::sending(session, deadline).ok()).map(|sending| sending.timeline);
        let Some(taken) = taken.filter(|taken| *taken > reserved.timeline) else { return };
        let skipped: Vec<Timeline> = (reserved.timeline.0..taken.0).map(Timeline).collect();
        log::warn!("the server has taken timeline {taken}: its archive has the history of {}", reserved.timeline);
        let planted = planted::plant_histories(self.instance, &skipped, deadline).map_err(Failure::of);
        if let Err(why) = self.keep_number(taken, &reserved.keepers).and(planted.map(|()| true)) {
            log::warn!("timeline {taken} is not promised until this primary's first monitor: {why}");
        }
    }
}
