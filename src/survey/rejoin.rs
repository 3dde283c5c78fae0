//! What keeps this instance from following the primary, and how far an earlier rejoin has got.

use std::time::Duration;

use super::node::{Fact, Node, Unknown};
use super::primary::Primaries;
use crate::cluster::{Cluster, record, wal_retention};
use crate::instance::files::{control, data_directory, promise, settings};
use crate::instance::other_site::Client;
use crate::instance::rejoin::{Found, marker};
use crate::instance::wal::{gap, reach, timelines};
use crate::instance::{ControlData, Instance, Session, position};
use crate::policy::rejoin::attempt::{AttemptFacts, Attempted, Progress, is_futile, may_be_behind};
use crate::policy::rejoin::plan::{Plan, Work};
use crate::policy::rejoin::standing::{OwnWal, Reference, Standing, Trouble, diagnose, standing, too_far_behind};
use crate::policy::site::facts::StandbySite;
use crate::sys::Deadline;
use crate::types::{Failure, History, Lsn, NodeName, Record, Rejoin, Timeline};

/// Compares this instance with a primary.
#[derive(Debug)]
pub struct Comparison<'a> {
    node: &'a Node,
    instance: &'a Instance,
    cluster: &'a Cluster,
    deadline: Deadline,
    primaries: Primaries<'a>,
    site: Option<&'a StandbySite>,
}

impl<'a> Comparison<'a> {
    /// For this node.
    pub fn new(node: &'a Node) -> Self {
        Self {
            node,
            instance: &node.instance,
            cluster: &node.cluster,
            deadline: node.deadline,
            primaries: Primaries::new(node),
            site: None,
        }
    }

    /// The comparison at a standby site: see [`Primaries::at`].
    pub fn at(self, site: Option<&'a StandbySite>) -> Self {
        Self { primaries: self.primaries.at(site), site, ..self }
    }

    /// Whether a rewound instance can never become consistent with the current primary. If so, returns the history of
    /// the source it was rewound from, and how far it may have replayed.
    pub fn is_futile(&self, done: &Plan) -> Fact<Option<(History, Lsn)>> {
        let Work::Rewind(rewind) = &done.work else { return Ok(None) };
        let Some(primary) = self.primaries.promoted()? else { return Ok(None) };
        let judged = || {
            let control = control::read(self.instance, self.deadline).map_err(|e| e.to_string())?;
            let Some(needed) = control.min_recovery else { return Ok(None) };
            let end = reach::end_by_files(self.instance, &control, self.deadline)?.map(|found| found.end);
            let history = timelines::history_of(self.instance, needed.timeline, control.segment_size, self.deadline);
            let history = history.map_err(|e| e.to_string())?;
            let source = OwnWal { system: control.system, history, end: Some(needed.end) };
            // Its server keeps connecting to the node named in its configuration.
            let asks_another = rewind.primary.host.is_some() && rewind.primary.node != primary.primary.as_str();
            let futile = is_futile(end, &source, asks_another, &Reference::of(&primary));
            Ok::<_, String>(futile.then_some((source.history, end.unwrap_or(needed.end))))
        };
        judged().map_err(|why| Unknown(format!("cannot compare this rewound instance with {}: {why}", primary.primary)))
    }

    /// The facts for deciding on another attempt to rewind or clone.
    pub fn attempt_facts(&self, plan: &Plan, primary: Option<&Record>) -> Result<AttemptFacts, Failure> {
        // What an administrator has asked for is finished whatever the parameter says.
        let rejoin = if plan.work.is_requested() { Rejoin::Clone } else { self.node.parameters.rejoin()? };
        Ok(self.facts_if(plan, primary, rejoin))
    }

    /// Like `attempt_facts`, as if the parameter `rejoin` had this value.
    pub fn facts_if(&self, plan: &Plan, primary: Option<&Record>, rejoin: Rejoin) -> AttemptFacts {
        let progress = match marker::find(plan, self.instance.data_directory()) {
            Found::Same => Progress::of(&plan.work),
            Found::Nothing => Progress::Missing,
            Found::Another => Progress::Replaced,
        };
        let system = || control::read(self.instance, self.deadline).ok().map(|control| control.system);
        AttemptFacts::of(plan, progress, primary, rejoin, system)
    }

    /// What still keeps this instance from following after an attempt. Its own files alone do not show that it is too
    /// far behind.
    pub fn trouble_after(&self, old: &Plan, primary: &Record) -> Fact<Option<Trouble>> {
        let deadline = self.deadline.at_most(Duration::from_secs(5));
        let behind = || {
            // A rewound instance may not be consistent yet.
            let (end, _) = reach::recovery_by_files(self.instance, deadline).ok()?;
            self.too_far_behind(&primary.primary, end, deadline).ok().flatten()
        };
        // A rewound instance contains changes from WAL that it has yet to receive, so it looks diverged: see
        // [`Self::is_futile`].
        let was_done = old.done_before().is_some();
        let trouble = if was_done { Ok(None) } else { self.of_stopped(primary) };
        let facts = Attempted {
            has_trouble: matches!(trouble, Ok(Some(_))),
            was_clone: !old.work.is_rewind(),
            was_done,
            rejoin: self.node.parameters.rejoin().ok(),
        };
        let has_archive = || settings::read_one(self.instance, "restore_command", deadline).is_some();
        may_be_behind(facts, has_archive).then(behind).flatten().map_or(trouble, |behind| Ok(Some(behind)))
    }

    /// Why this instance must not stand for election, if its system identifier differs from the last primary's. One
    /// that has merely diverged may be all that is left of the data, so the election compares it with the others.
    pub fn foreign_system_error(&self, last: &Record) -> Option<Failure> {
        let shortly = self.deadline.at_most(Duration::from_secs(5));
        let control = control::read(self.instance, shortly).ok()?;
        if control.system == last.system {
            return None;
        }
        let foreign = Trouble::Foreign { ours: control.system, theirs: last.system };
        // After a major upgrade other nodes may have new, empty databases; without a record one of them could be
        // promoted.
        let history = timelines::history_of(self.instance, control.timeline, control.segment_size, shortly).ok();
        let own = history.zip(self.node.name().ok());
        let own = own.map(|(history, primary)| Record { system: control.system, primary, history });
        let cure =
            own.map_or_else(|| record::remove_command(self.cluster), |own| record::write_command(self.cluster, &own));
        Some(Failure::generic(format!(
            "{foreign}; correct pgdata or datadir, or, if this is the database to keep, declare it: {cure}"
        )))
    }

    /// What keeps a stopped instance from following `primary`. If that is unknown it can be started, and the server
    /// itself will either follow or not.
    pub fn of_stopped(&self, primary: &Record) -> Fact<Option<Trouble>> {
        if data_directory::is_empty(self.instance) {
            return Ok(Some(Trouble::Empty));
        }
        if data_directory::missing(self.instance).is_some() {
            return Ok(None);
        }
        let unknown = |why| Unknown(format!("cannot compare this instance with {}: {why}", primary.primary));
        self.compare_stopped(primary).map_err(unknown)
    }

    fn standing_to(&self, own: &OwnWal, primary: &Record) -> Standing {
        standing(own, &Reference::of(primary), promise::timeline_by_hand(self.instance))
    }

    fn compare_stopped(&self, primary: &Record) -> Result<Option<Trouble>, String> {
        let control = control::read(self.instance, self.deadline).map_err(|e| e.to_string())?;
        let own = timelines::own_wal(self.instance, &control, self.deadline).map_err(|e| e.to_string())?;
        let mut found = self.standing_to(&own, primary);
        if found == Standing::NeedsEnd {
            let whole = reach::whole_wal(self.instance, &control, self.deadline);
            let beyond =
                gap::beyond_break(self.instance, whole.as_ref().ok().and_then(|own| own.end), &control, self.deadline);
            let mut own = whole.or_else(|why| beyond.map(|_| own.clone()).ok_or(why))?;
            // Its data files contain changes up to there, even if that WAL is gone.
            own.end = own.end.max(control.min_recovery.map(|needed| needed.end)).max(beyond.map(|found| found.end));
            found = self.standing_to(&own, primary);
        }
        Ok(self.trouble(found, own.history.last().timeline, &control))
    }

    /// The diagnosis for this instance, which is on `timeline`, given the result of the comparison.
    fn trouble(&self, standing: Standing, timeline: Timeline, control: &ControlData) -> Option<Trouble> {
        let wrote_on = promise::wrote_on(self.instance).map(|from| from.timeline).filter(|on| *on == timeline);
        diagnose(standing, wrote_on, control.rewindable())
    }

    /// What keeps a running standby from following `primary`, including being too far behind.
    pub fn of_running(
        &self,
        session: &Session,
        primary: &Record,
        deadline: Deadline,
    ) -> Result<Option<Trouble>, Failure> {
        let failed =
            |why: String| Failure::generic(format!("cannot compare this instance with {}: {why}", primary.primary));
        let Some(position) = position::end_of_wal(self.instance, session, deadline) else { return Ok(None) };
        let control = control::read(self.instance, deadline).map_err(|e| failed(e.to_string()))?;
        let history = timelines::history_of(self.instance, position.timeline, control.segment_size, deadline);
        let history = history.map_err(|e| failed(e.to_string()))?;
        let own = OwnWal { system: control.system, history, end: Some(position.end) };
        let found = match self.trouble(self.standing_to(&own, primary), position.timeline, &control) {
            // The last data received may be a partial record that no other node has; the files show where the last
            // complete one ends.
            Some(Trouble::Diverged(..)) => self.compare_stopped(primary).map_err(failed)?,
            found => found,
        };
        match found {
            Some(found) => Ok(Some(found)),
            None => self.too_far_behind(&primary.primary, position.end, deadline),
        }
    }

    /// Whether WAL from `end` on is no longer available on the primary, which publishes its oldest WAL while a cluster
    /// node is not connected.
    pub fn too_far_behind(&self, primary: &NodeName, end: Lsn, deadline: Deadline) -> Result<Option<Trouble>, Failure> {
        let leader = self.site.and_then(|site| site.leader.as_ref()).map(|(leader, _)| leader);
        let leader = leader.filter(|leader| Some(*leader) != self.cluster.given_name());
        let oldest = match (self.site.and_then(StandbySite::followed), leader) {
            // Nobody publishes that for a standby leader.
            (Some((other, _)), None) => {
                Client::new(self.instance, deadline).ok().and_then(|it| it.oldest_wal(other, deadline))
            }
            _ => wal_retention::read_oldest(self.cluster, leader.unwrap_or(primary), deadline)?,
        };
        Ok(too_far_behind(end, oldest))
    }
}
