//! What a primary says of its timeline: to the others, and for the time after it.

use std::path::Path;
use std::time::Duration;

use super::notes::Notes;
use super::{Agent, failed, finish};
use crate::cluster::record;
use crate::instance::files::control;
use crate::instance::server::standbys;
use crate::instance::wal::{planted, timelines};
use crate::instance::{Sending, Session};
use crate::policy::election::durable::Durable;
use crate::sys::{Deadline, Running};
use crate::types::{Failure, NodeName, Record, Timeline};

/// The number that a promotion is to use, and the other nodes that keep it.
#[derive(Debug)]
pub(super) struct Reserved {
    timeline: Timeline,
    keepers: Vec<NodeName>,
    /// This node has noted it, too.
    promised: bool,
}

impl Agent {
    /// Publishes the timeline that this primary writes, once after each promotion. A failure is a warning,
    /// and the next monitor tries again. `read` is what this monitor has found on record, if it has looked.
    pub(super) fn publish_timeline(&self, timeline: Timeline, read: Option<Durable>, deadline: Deadline) {
        let path = self.notes_path();
        let before = Notes::load(&path);
        if before.published_timeline == Some(timeline.0) {
            return;
        }
        match self.write_record(timeline, read, deadline) {
            Ok(()) => {
                Notes { published_timeline: Some(timeline.0), ..before.clone() }.save(&path, &before);
                self.advice_on_order().iter().for_each(|text| log::warn!("{text}"));
            }
            Err(failure) => {
                self.log_refusal_once(&format!("the record of timeline {timeline} was not written: {failure}"))
            }
        }
    }

    fn write_record(&self, timeline: Timeline, read: Option<Durable>, deadline: Deadline) -> Result<(), Failure> {
        let failed = |e: &dyn std::fmt::Display| Failure::generic(e.to_string());
        let control = control::control_data(&self.instance, deadline).map_err(|e| failed(&e))?;
        if let Err(why) = control.rewindable() {
            log::warn!(
                "this primary cannot be rewound when it loses the role: {why}, or have the cluster restart this server"
            );
        }
        let history =
            timelines::history_of(&self.instance, timeline, control.segment_size, deadline).map_err(|e| failed(&e))?;
        let written = read
            .map_or_else(|| record::last_primary(&self.cluster, deadline), |read| Ok(read.record))
            .map_err(|e| failed(&e))?;
        let known = written.as_ref().filter(|record| record.system == control.system);
        let history = known.map_or(history.clone(), |record| history.with_ids_of(&record.history));
        let since = known.map_or(Timeline(1), |record| record.history.last().timeline);
        let history = timelines::with_ids_since(&self.instance, history, since, control.segment_size, deadline);
        let record = Record { system: control.system, primary: self.own_name()?, history };
        let publishing = record::begin_publishing_primary(&self.cluster, Some(&record)).map_err(|e| failed(&e))?;
        if written.as_ref() != Some(&record) {
            log::info!("the record in the cluster configuration: {record}");
            record::write_record(&self.cluster, &record, deadline).map_err(|e| failed(&e))?;
        }
        publishing.finish(deadline).map(drop).map_err(|e| failed(&e))
    }

    /// Withdraws what this node has published as a primary.
    pub(super) fn withdraw(&self) {
        let has_oldest = self.in_cluster() && Notes::load(&self.notes_path()).published_oldest.is_some();
        let mut started = self.begin_withdrawing();
        started.extend(has_oldest.then(|| record::begin_publishing_oldest(&self.cluster, None).ok()).flatten());
        self.finish_withdrawing(started);
        self.change_notes(|notes| notes.published_oldest = None);
    }

    /// Starts withdrawing its timeline, for a demotion, which has something else to do meanwhile. Its oldest WAL counts for nobody without.
    pub(super) fn begin_withdrawing(&self) -> Vec<Running> {
        if !self.in_cluster() {
            return Vec::new();
        }
        let published = Notes::load(&self.notes_path()).published_timeline;
        published.and_then(|_| record::begin_publishing_primary(&self.cluster, None).ok()).into_iter().collect()
    }

    /// Waits shortly until it is withdrawn; that it is not is a warning. An action that is killed before leaves its notes to the
    /// next one.
    pub(super) fn finish_withdrawing(&self, started: Vec<Running>) {
        let shortly = self.deadline.at_most(Duration::from_secs(1));
        for running in started {
            if let Err(error) = running.finish(shortly) {
                log::warn!("cannot withdraw what this node has published as a primary: {error}");
            }
        }
        self.change_notes(|notes| {
            notes.published_timeline = None;
            (notes.scores, notes.deep_interval_ms) = (None, None);
            // Who was away from this primary says nothing about the next one.
            notes.missing.clear();
            notes.roster = None;
        });
    }

    /// While a member of the cluster is not connected, it may want to know how far this primary's WAL goes
    /// back.
    pub(super) fn publish_oldest(&self, session: &Session, sending: &Sending, deadline: Deadline) {
        let path = self.notes_path();
        let before = Notes::load(&path);
        let oldest = match standbys::oldest_wal(session, deadline) {
            Ok(Some(oldest)) if oldest <= sending.end => oldest.to_string(),
            Ok(_) => return,
            Err(error) => return log::debug!("the oldest WAL is not known: {error}"),
        };
        if before.published_oldest.as_deref() == Some(oldest.as_str()) {
            return;
        }
        match finish(record::begin_publishing_oldest(&self.cluster, Some(&oldest)), deadline) {
            Ok(()) => Notes { published_oldest: Some(oldest), ..before.clone() }.save(&path, &before),
            Err(error) => log::warn!("the oldest WAL was not published: {error}"),
        }
    }

    /// A standby whose WAL ends with a segment, within a record, asks for the next one, which this primary has not before its timeline leaves
    /// the segment that it began in ("ahead of the upstream server's flush position", where newer minor versions wait). On an idle one that may
    /// take hours. Not for a node that is away: the sooner a segment is left, the sooner a checkpoint removes it.
    pub(super) fn leave_first_segment(&self, session: &Session, timeline: Timeline, deadline: Deadline) {
        let Ok(history) = timelines::lineage_of(&self.instance, timeline) else { return };
        if let Err(error) = standbys::leave_segment_of(session, history.last().begin, deadline) {
            log::debug!("the first segment of timeline {timeline} is left by and by: {error}");
        }
    }

    /// A server may find the history of a lost primary's timeline in its archive while it is promoted, and name that as the parent. Its
    /// sender then looks for the rest of the timeline before in a file that nobody has (`WalSndSegmentOpen` in walsender.c). Who lacks
    /// some of that gets it from the archive, with this timeline's first segment.
    pub(super) fn archive_what_cannot_be_sent(&self, session: &Session, timeline: Timeline, deadline: Deadline) {
        if timelines::has_unreached_parent(&self.instance, timeline)
            && planted::archiving(session, deadline).is_ok_and(|found| found.is_on)
        {
            self.leave_first_segment(session, timeline, deadline);
        }
    }

    fn announce(&self, timeline: Timeline) -> Result<(), Failure> {
        record::announce(&self.cluster, timeline, self.deadline).map_err(|error| {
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
    pub(super) fn reserve_timeline(
        &self,
        own: Timeline,
        used: Option<Timeline>,
        voters: &[NodeName],
    ) -> Result<Reserved, Failure> {
        let used = used.unwrap_or(own).max(own);
        let next = Timeline(used.0.saturating_add(1));
        let this = self.own_name()?;
        let keepers: Vec<_> = voters.iter().filter(|node| **node != this).cloned().collect();
        let promised = self.keep_number(next, &keepers)?;
        let skipped: Vec<Timeline> = (own.0 + 1..=used.0).map(Timeline).collect();
        if !skipped.is_empty() {
            log::info!("timeline {used} was used by a primary that this instance knows nothing of; skipping to {next}");
        }
        let planted = planted::plant_histories(&self.instance, &skipped, self.deadline);
        planted.map_err(|e| Failure::generic(format!("cannot skip the numbers of used timelines: {e}")))?;
        Ok(Reserved { timeline: next, keepers, promised })
    }

    /// Whether this node has noted it durably.
    fn keep_number(&self, timeline: Timeline, keepers: &[NodeName]) -> Result<bool, Failure> {
        let (promised, reserved) = std::thread::scope(|scope| {
            let promised = scope.spawn(|| self.promise_own(timeline));
            let reserved = record::reserve(&self.cluster, timeline, keepers, self.deadline).map_err(failed);
            (promised.join().unwrap_or(false), reserved)
        });
        reserved?;
        if !promised && keepers.is_empty() {
            self.announce(timeline)?;
        }
        Ok(promised)
    }

    /// After the promotion. What is reserved on other nodes is not enough when all of them are lost before this primary's first monitor.
    pub(super) fn announce_what_is_not_noted(&self, reserved: &Reserved) {
        if !reserved.promised && !reserved.keepers.is_empty() {
            self.announce(reserved.timeline).unwrap_or_else(|why| log::warn!("{why}"));
        }
    }

    /// After the promotion. PostgreSQL asks its archive, too, which numbers are used (`existsTimeLineHistory` in timeline.c), and
    /// has taken a higher one than was reserved when that has the history of a timeline that was given up. The skipped ones are
    /// planted: who follows asks this server for them, which does not look into the archive for others. When that fails, or the
    /// action is killed before, or the server lets nobody in, the first monitor puts the timeline on record.
    pub(super) fn reserve_what_was_taken(&self, session: Option<&Session>, reserved: &Reserved) {
        let deadline = self.deadline.at_most(Duration::from_secs(2));
        let taken =
            session.and_then(|session| standbys::sending(session, deadline).ok()).map(|sending| sending.timeline);
        let Some(taken) = taken.filter(|taken| *taken > reserved.timeline) else { return };
        let skipped: Vec<Timeline> = (reserved.timeline.0..taken.0).map(Timeline).collect();
        log::warn!("the server has taken timeline {taken}: its archive has the history of {}", reserved.timeline);
        let planted =
            planted::plant_histories(&self.instance, &skipped, deadline).map_err(|e| Failure::generic(e.to_string()));
        if let Err(why) = self.keep_number(taken, &reserved.keepers).and(planted.map(|()| true)) {
            log::warn!("timeline {taken} is not promised until this primary's first monitor: {why}");
        }
    }
}
