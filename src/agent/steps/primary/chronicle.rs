//! Entering a promotion in the ledger. The old primary does its part while it still serves, and the new one in its
//! first monitor, so neither adds to the outage. Every failure is only a warning.

use std::time::Duration;

use crate::agent::context::Context;
use crate::agent::notes::Notebook;
use crate::cluster::{Cluster, ClusterError, handover, promotions};
use crate::policy::succession::{Facts, entry};
use crate::sys::{Deadline, now};
use crate::types::{NodeName, Record, Timeline};

/// The time limit for writing an attribute.
const BRIEFLY: Duration = Duration::from_secs(1);

/// Keeps the ledger of promotions.
pub(crate) struct Chronicle<'a> {
    cluster: &'a Cluster,
    notes: &'a Notebook,
    deadline: Deadline,
}

impl<'a> Chronicle<'a> {
    pub(crate) fn new(context: &'a Context) -> Self {
        Self { cluster: &context.node.cluster, notes: &context.notes, deadline: context.node.deadline }
    }

    /// Tells the successor that this primary has served until now.
    pub(crate) fn announce_handover(&self, successor: &NodeName) {
        self.call_off_handover();
        let notes = self.notes.load();
        let Some(timeline) = notes.published_timeline.or(notes.flushed.map(|(timeline, _)| timeline)) else { return };
        self.notes.change(|notes| notes.handover_to = Some(successor.to_string()));
        self.tell(successor, Some((Timeline(timeline), now())));
    }

    /// Takes back a handover that no demotion has followed, or a later failover would pass for a switchover.
    pub(crate) fn call_off_handover(&self) {
        if let Some(successor) = self.notes.load().handover_to.and_then(|name| name.parse().ok()) {
            self.tell(&successor, None);
            self.notes.change(|notes| notes.handover_to = None);
        }
    }

    fn tell(&self, successor: &NodeName, handover: Option<(Timeline, Duration)>) {
        if let Err(error) = handover::announce(self.cluster, successor, handover, self.deadline.at_most(BRIEFLY)) {
            log::warn!("the ledger may confuse a switchover with a failover: {error}");
        }
    }

    /// Writes the record together with the entry for this node's promotion. Returns false if the record is still to be
    /// written, for which half of the time is left.
    pub(crate) fn enter_with_record(&self, record: &Record, before: Option<&Record>, deadline: Deadline) -> bool {
        let Some(at) = self.notes.load().promoted_at_ms.map(Duration::from_millis) else { return false };
        let entered = self.enter(at, record, before, deadline.at_most(deadline.remaining() / 2));
        entered.map_err(|error| log::warn!("this promotion was not entered in the ledger: {error}")).is_ok()
    }

    fn enter(
        &self,
        at: Duration,
        record: &Record,
        before: Option<&Record>,
        deadline: Deadline,
    ) -> Result<(), ClusterError> {
        let found = promotions::read(self.cluster, &before.unwrap_or(record).primary, &record.primary, deadline)?;
        let facts = Facts {
            at,
            seen_promoted: self.notes.load().seen_promoted,
            handovers: handover::announced(self.cluster, deadline)?,
            intents: handover::intents(self.cluster, deadline).unwrap_or_default(),
            causes: found.causes.clone(),
        };
        promotions::write_with_record(self.cluster, &found, &entry(record, before, facts), record, deadline)
    }
}
