//! The state of one round of slot upkeep, and how it remembers failures.

use std::collections::BTreeMap;
use std::time::Duration;

use crate::agent::notes::SlotNotes;
use crate::cluster::{Cluster, ClusterError};
use crate::instance::{Instance, Session, SlotFacts};
use crate::policy::slots::view::Volume;
use crate::sys::{Deadline, ms_since_boot};
use crate::types::{Members, NodeName, SlotName};

/// One round of slot upkeep, with the notes for the next.
pub(super) struct Keeper<'a> {
    pub(super) instance: &'a Instance,
    pub(super) cluster: &'a Cluster,
    pub(super) session: &'a Session,
    pub(super) deadline: Deadline,
    pub(super) own: NodeName,
    pub(super) facts: SlotFacts,
    pub(super) notes: SlotNotes,
}

/// The time limit for one query to the cluster: the answer can wait for another monitor.
pub(super) const QUESTION: Duration = Duration::from_secs(1);

/// How long to wait before retrying what failed.
pub(super) const RETRY: Duration = Duration::from_secs(120);

/// The facts that do not come from the server.
pub(super) struct Surroundings {
    pub(super) members: Option<Members>,
    pub(super) left_for: BTreeMap<SlotName, Duration>,
    pub(super) volume: Option<Volume>,
}

/// The state of the connection after a command.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Connection {
    Usable,
    /// Its last query may still be running.
    Spent,
}

/// Logs a failure unless it is remembered, and remembers it.
pub(super) fn warn_once(notes: &mut SlotNotes, what: &str, why: &str) {
    if notes.refused.insert(what.to_owned(), ms_since_boot()).is_none() {
        log::warn!("cannot {what}: {why}");
    }
}

/// Like [`warn_once`], for an error of the cluster's tools.
pub(super) fn warn_of_cluster(notes: &mut SlotNotes, what: &str, why: &ClusterError) {
    warn_once(notes, what, &why.to_string());
}
