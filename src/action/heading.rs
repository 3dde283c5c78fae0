//! A server that goes for a timeline which was given up: of a primary that was lost at once, or that a person made.
//!
//! It takes the youngest one of which it finds a history, in its archive, too, and leaves that for one of its children only
//! (`rescanLatestTimeLine` in xlogrecovery.c).

use std::time::Duration;

use super::Agent;
use super::notes::Notes;
use super::start::{Check, Launching, ONE_LOOK};
use crate::instance::Session;
use crate::instance::process::options;
use crate::instance::server::position;
use crate::instance::wal::{misleading, timelines};
use crate::policy::condition::Condition;
use crate::sys::Pace;
use crate::types::{Failure, Position, Record, Timeline};

/// So many monitors in a row find a standby without a stream before it is started anew: a primary that recovers in place is back by then.
const LOOKS: u32 = 6;

impl Agent {
    /// For a standby that nothing else keeps from following this primary: it is started anew for the primary's timeline.
    pub(super) fn head_for(&self, primary: &Record, session: &Session) -> Result<Option<Condition>, Failure> {
        if Notes::load(&self.notes_path()).looks_without_stream < LOOKS {
            return Ok(None);
        }
        let Some(own) = self.whereabouts(session) else { return Ok(None) };
        let wanted = primary.history.last().timeline;
        let younger =
            misleading::younger_timelines(&self.instance, own.timeline).into_iter().map(|begin| begin.timeline);
        let given_up = younger.chain([own.timeline]).find(|timeline| !primary.history.has(*timeline));
        let Some(given_up) = given_up else { return Ok(None) };
        // A server does not start for a timeline of which there is no history.
        let may_go_there =
            !options::keeps_to(&self.instance, wanted) && timelines::lineage_of(&self.instance, wanted).is_ok();
        if !may_go_there || !self.has_no_wal_left(session) || !self.is_promoted_there(&primary.primary)? {
            return Ok(None);
        }
        log::warn!(
            "this standby, at {own}, may go for timeline {given_up}, which was given up; it is started anew to follow to {wanted}"
        );
        let mut launching = Launching::default();
        launching.keep_to(self, wanted)?;
        self.launch_standby(Check::Nothing, launching)?;
        Ok(Some(Condition::standby("starting", None)))
    }

    /// The own timeline of such a server that is about to be promoted. It would write the other one into the history of the new
    /// timeline, as its parent (`writeTimeLineHistory` gets the target), and other nodes would not find where theirs part. What its archive has
    /// is replayed first.
    pub(super) fn heads_elsewhere(&self, session: &Session) -> Option<Timeline> {
        let own = self.whereabouts(session)?;
        let younger = misleading::younger_timelines(&self.instance, own.timeline);
        // It does not go for one that began before, but for one whose fork it has streamed past since its last connection: that cannot be
        // told from the many that it never went for.
        let elsewhere = younger.into_iter().find(|begin| begin.begin >= own.end)?.timeline;
        if options::keeps_to(&self.instance, own.timeline) {
            return None;
        }
        // It may be looking into its archive at this moment.
        let (mut pace, shortly) = (Pace::up_to(Duration::from_millis(50)), self.deadline.at_most(ONE_LOOK));
        while !self.has_no_wal_left(session) {
            if !pace.step(shortly) {
                return None;
            }
        }
        log::warn!(
            "the server, at {own}, may go for timeline {elsewhere}, which was given up; it is started anew to be promoted where it is"
        );
        Some(own.timeline)
    }

    /// Neither of its own nor in its archive.
    fn has_no_wal_left(&self, session: &Session) -> bool {
        position::waits_for_wal(session, self.deadline.at_most(ONE_LOOK)).unwrap_or(false)
    }

    pub(super) fn whereabouts(&self, session: &Session) -> Option<Position> {
        position::whereabouts(&self.instance, session, self.deadline.at_most(ONE_LOOK))
    }
}
