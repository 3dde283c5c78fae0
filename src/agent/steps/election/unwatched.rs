//! A standby whose server is found down by whatever comes first after a time without monitors: see [`went_unwatched`].

use std::time::Duration;

use super::exclusion::Exclusion;
use super::final_position::FinalPositions;
use crate::agent::context::Context;
use crate::agent::notes::Notebook;
use crate::cluster::{Cluster, members, record};
use crate::instance::Instance;
use crate::ocf::Request;
use crate::policy::election::unfed::went_unwatched;
use crate::survey::node::Node;
use crate::sys::{Deadline, ms_since_boot};
use crate::types::Failure;

/// How exactly it is noted: not every monitor writes.
const BETWEEN_NOTES_MS: i64 = 30_000;

/// Before any boot.
const LONG_AGO_MS: i64 = -3_600_000;

/// How long the cluster may take.
const TIME: Duration = Duration::from_secs(3);

/// Notices a time without monitors.
pub(crate) struct Unwatched<'a> {
    request: &'a Request,
    node: &'a Node,
    instance: &'a Instance,
    cluster: &'a Cluster,
    notes: &'a Notebook,
    deadline: Deadline,
    exclusion: Exclusion<'a>,
    final_position: FinalPositions<'a>,
}

impl<'a> Unwatched<'a> {
    pub(crate) fn new(context: &'a Context) -> Self {
        Self {
            request: &context.request,
            node: &context.node,
            instance: &context.node.instance,
            cluster: &context.node.cluster,
            notes: &context.notes,
            deadline: context.node.deadline,
            exclusion: Exclusion::new(context),
            final_position: FinalPositions::new(context),
        }
    }

    /// For a recurring monitor that has found an instance at work.
    pub(crate) fn note_watched(&self) {
        let now = now();
        let is_fresh = |watched| (0..BETWEEN_NOTES_MS).contains(&(now - watched));
        if !self.notes.load().watched_ms.is_some_and(is_fresh) {
            self.notes.change(|notes| notes.watched_ms = Some(now));
        }
    }

    /// For each action that may come before the next such monitor, and starts the server, has it started or gives its vote.
    pub(crate) fn strike_off_if_unwatched(&self) {
        let watched = self.notes.load().watched_ms;
        if went_unwatched(watched, now()) && !self.instance.is_running() {
            if let Err(failure) = self.strike_off_unwatched() {
                return log::warn!("it is not on record yet that this standby may lack something: {failure}");
            }
        }
        self.notes.change(|notes| notes.watched_ms = None);
    }

    /// For a probe that has found the server down. In maintenance mode nobody starts it after a boot, and no monitor of the primary sees
    /// that.
    pub(crate) fn record_down_in_maintenance(&self) {
        let deadline = self.deadline.at_most(TIME);
        let own =
            if self.request.in_cluster() && self.instance.missing().is_none() { self.node.name().ok() } else { None };
        if own.is_some_and(|own| members::is_in_maintenance(self.cluster, &own, deadline).unwrap_or(false)) {
            // What cannot be put on record now is by a later action.
            self.notes.change(|notes| notes.watched_ms = Some(LONG_AGO_MS));
            self.strike_off_if_unwatched();
            self.leave_in_maintenance(deadline);
        }
    }

    /// Pacemaker promotes another node as soon as it hears that the last primary's server is down, and asks this one nothing before its
    /// maintenance ends.
    fn leave_in_maintenance(&self, deadline: Deadline) {
        let record = record::last_primary(self.cluster, deadline).ok().flatten();
        if record.is_some_and(|record| self.node.name().is_ok_and(|own| own == record.primary)) {
            self.final_position.record_unstopped();
        }
    }

    fn strike_off_unwatched(&self) -> Result<(), Failure> {
        let (own, deadline) = (self.node.name()?, self.deadline.at_most(TIME));
        let Some(last) =
            record::last_primary(self.cluster, deadline).map_err(Failure::of)?.map(|record| record.primary)
        else {
            return Ok(());
        };
        if last == own {
            return Ok(());
        }
        let why = format!("its server was found down after a time without monitors, and {last} may have gone on");
        self.exclusion.strike_off_self(why, deadline)
    }
}

fn now() -> i64 {
    i64::try_from(ms_since_boot()).unwrap_or(i64::MAX)
}
