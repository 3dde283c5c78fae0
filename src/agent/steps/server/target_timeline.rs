//! A server that targets an abandoned timeline: that of a primary that was lost at once, or of a manual promotion.
//!
//! PostgreSQL picks the latest timeline for which it finds a history file, in the archive too, and leaves it only for a
//! descendant (`rescanLatestTimeLine` in xlogrecovery.c).

use std::time::Duration;

use crate::agent::context::Context;
use crate::instance::files::control;
use crate::instance::process::{options, progress};
use crate::instance::wal::{misleading, timelines};
use crate::instance::{Instance, Session};
use crate::policy::lifecycle::target_timeline::{ahead, hides_checkpoint};
use crate::survey::node::ONE_LOOK;
use crate::survey::position::Positions;
use crate::sys::{Deadline, Pace};
use crate::types::{Lsn, Position, Timeline};

/// A server that finds its checkpoint has usually begun its recovery, or exited, at this age.
const TO_BEGIN: Duration = Duration::from_secs(2);

/// Detects a server that targets an abandoned timeline.
pub(crate) struct TargetTimeline<'a> {
    instance: &'a Instance,
    deadline: Deadline,
    positions: Positions<'a>,
}

impl<'a> TargetTimeline<'a> {
    pub(crate) fn new(context: &'a Context) -> Self {
        Self {
            instance: &context.node.instance,
            deadline: context.node.deadline,
            positions: Positions::new(&context.node),
        }
    }

    /// The current timeline of a server that is about to be promoted, if it targets an abandoned one. It would record
    /// the target as the new timeline's parent (`writeTimeLineHistory` gets the target), and other nodes would not find
    /// their fork point. WAL from the archive is replayed first.
    pub(crate) fn targets_abandoned(&self, session: &Session) -> Option<Timeline> {
        let own = self.positions.current_position(session)?;
        let younger = misleading::younger_timelines(self.instance, own.timeline);
        let elsewhere = ahead(own, &younger)?;
        if options::keeps_to(self.instance, own.timeline) {
            return None;
        }
        // It may be reading from its archive right now.
        let (mut pace, shortly) = (Pace::up_to(Duration::from_millis(50)), self.deadline.at_most(ONE_LOOK));
        while !self.positions.has_no_wal_left(session) {
            if !pace.step(shortly) {
                return None;
            }
        }
        log::warn!(
            "the server, at {own}, may target the abandoned timeline {elsewhere}; restarting it to promote it on its \
             current timeline"
        );
        Some(own.timeline)
    }

    /// The own timeline of a starting server, if it waits for its checkpoint on an abandoned one.
    pub(crate) fn misses_checkpoint(&self) -> Option<Timeline> {
        let age = progress::age(self.instance).filter(|age| *age >= TO_BEGIN)?;
        let target = misleading::target_before_recovery(self.instance, age)?;
        let control = control::read(self.instance, self.deadline.at_most(ONE_LOOK)).ok()?;
        let checkpoint = Position { timeline: control.timeline, end: Lsn(control.checkpoint.0 + 1) };
        let foreign = hides_checkpoint(checkpoint, &target).then(|| target.last().timeline)?;
        let own = timelines::youngest_timeline(self.instance, &control);
        (!options::keeps_to(self.instance, own)).then(|| {
            log::warn!(
                "the server waits for its checkpoint; restarting it on timeline {own} only: restore_command finds \
                 {:08X}.history, of a timeline foreign to this instance",
                foreign.0
            );
            own
        })
    }
}
