//! A standby whose server is found down by whatever comes first after a time without monitors: see [`went_unwatched`].

use std::time::Duration;

use super::notes::Notes;
use super::{Agent, failed};
use crate::cluster::{members, record};
use crate::policy::election::unfed::went_unwatched;
use crate::sys::{Deadline, ms_since_boot};
use crate::types::Failure;

/// How exactly it is noted: not every monitor writes.
const BETWEEN_NOTES_MS: i64 = 30_000;

/// Before any boot.
const LONG_AGO_MS: i64 = -3_600_000;

/// How long the cluster may take.
const TIME: Duration = Duration::from_secs(3);

impl Agent {
    /// For a recurring monitor that has found an instance at work.
    pub(super) fn note_watched(&self) {
        let now = now();
        let is_fresh = |watched| (0..BETWEEN_NOTES_MS).contains(&(now - watched));
        if !Notes::load(&self.notes_path()).watched_ms.is_some_and(is_fresh) {
            self.change_notes(|notes| notes.watched_ms = Some(now));
        }
    }

    /// For each action that may come before the next such monitor, and starts the server, has it started or gives its vote.
    pub(super) fn judge_unwatched(&self) {
        let watched = Notes::load(&self.notes_path()).watched_ms;
        if went_unwatched(watched, now()) && !self.instance.is_running() {
            if let Err(failure) = self.strike_off_unwatched() {
                return log::warn!("it is not on record yet that this standby may lack something: {failure}");
            }
        }
        self.change_notes(|notes| notes.watched_ms = None);
    }

    /// For a probe that has found the server down. In maintenance mode nobody starts it after a boot, and no monitor of the primary sees
    /// that.
    pub(super) fn judge_down_in_maintenance(&self) {
        let deadline = self.deadline.at_most(TIME);
        let own = if self.in_cluster() && self.instance.missing().is_none() { self.own_name().ok() } else { None };
        if own.is_some_and(|own| members::is_in_maintenance(&self.cluster, &own, deadline).unwrap_or(false)) {
            // What cannot be put on record now is by a later action.
            self.change_notes(|notes| notes.watched_ms = Some(LONG_AGO_MS));
            self.judge_unwatched();
            self.leave_in_maintenance(deadline);
        }
    }

    /// Pacemaker promotes another node as soon as it hears that the last primary's server is down, and asks this one nothing before its
    /// maintenance ends.
    fn leave_in_maintenance(&self, deadline: Deadline) {
        let record = record::last_primary(&self.cluster, deadline).ok().flatten();
        if record.is_some_and(|record| self.own_name().is_ok_and(|own| own == record.primary)) {
            self.leave_on_record();
        }
    }

    fn strike_off_unwatched(&self) -> Result<(), Failure> {
        let (own, deadline) = (self.own_name()?, self.deadline.at_most(TIME));
        let Some(last) = record::last_primary(&self.cluster, deadline).map_err(failed)?.map(|record| record.primary)
        else {
            return Ok(());
        };
        if last == own {
            return Ok(());
        }
        let why = format!("its server was found down after a time without monitors, and {last} may have gone on");
        self.put_on_record(why, deadline)
    }
}

fn now() -> i64 {
    i64::try_from(ms_since_boot()).unwrap_or(i64::MAX)
}
