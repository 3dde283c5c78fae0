//! What one look after the slots knows, and how it remembers failures.

use std::collections::BTreeMap;
use std::time::Duration;

use crate::agent::notes::SlotNotes;
use crate::cluster::{Cluster, ClusterError};
use crate::instance::{Instance, Session, SlotFacts};
use crate::policy::slots::view::Volume;
use crate::sys::{Deadline, ms_since_boot};
use crate::types::{Members, NodeName, SlotName};

/// One look after the slots, with what the next one is to know.
pub(super) struct Keeper<'a> {
    pub(super) instance: &'a Instance,
    pub(super) cluster: &'a Cluster,
    pub(super) session: &'a Session,
    pub(super) deadline: Deadline,
    pub(super) own: NodeName,
    pub(super) facts: SlotFacts,
    pub(super) notes: SlotNotes,
}

/// The longest that one question to the cluster may take: what it would tell can wait for another monitor.
pub(super) const QUESTION: Duration = Duration::from_secs(1);

/// How long after a failure the same is not tried again.
pub(super) const RETRY: Duration = Duration::from_secs(120);

/// What the server does not tell.
pub(super) struct Surroundings {
    pub(super) members: Option<Members>,
    pub(super) left_for: BTreeMap<SlotName, Duration>,
    pub(super) volume: Option<Volume>,
}

/// What an order has left of the connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Connection {
    Usable,
    /// Its last query may not be answered yet.
    Spent,
}

/// Logs a failure unless it is remembered, and remembers it.
pub(super) fn tell_once(notes: &mut SlotNotes, what: &str, why: &str) {
    if notes.refused.insert(what.to_owned(), ms_since_boot()).is_none() {
        log::warn!("cannot {what}: {why}");
    }
}

/// As [`tell_once`], of the cluster's tools.
pub(super) fn tell_of_cluster(notes: &mut SlotNotes, what: &str, why: &ClusterError) {
    tell_once(notes, what, &why.to_string());
}
