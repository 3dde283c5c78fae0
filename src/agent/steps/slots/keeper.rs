//! What one round of slot upkeep knows. Facts that do not come from the server are taken from the notes while they are
//! fresh, otherwise from the cluster, which costs a program run.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use super::notes::SlotNotes;
use crate::agent::timer::Timer;
use crate::cluster::{Cluster, ClusterError, members, safety_records, scores, wal_retention};
use crate::instance::files::volume;
use crate::instance::server::standbys;
use crate::instance::{Instance, Receiver, Session, SlotFacts, SqlError};
use crate::policy::site::facts::StandbySite;
use crate::policy::slots::plan::{left_behind, needs_look};
use crate::policy::slots::primary_slot::{View, needs_published_hold};
use crate::policy::slots::view::{KnownMembers, Volume, asks_for_members, own_slots};
use crate::sys::Deadline;
use crate::types::{Hold, Lsn, Members, NodeName, Role, SlotName};

/// The time limit for one query to the cluster: the answer can wait for another monitor.
pub(super) const QUESTION: Duration = Duration::from_secs(1);

/// How long to wait before retrying what failed.
pub(super) const RETRY: Duration = Duration::from_secs(120);

/// How often a standby asks for the primary's published hold while it lacks what it needs.
const BETWEEN_HOLD_READS: Duration = Duration::from_secs(60);
const READ_NODES: &str = "read the cluster's nodes";
const READ_HOLD: &str = "read what the primary published about slots";

/// One round of slot upkeep, with the notes for the next.
pub(super) struct Keeper<'a> {
    pub(super) instance: &'a Instance,
    pub(super) cluster: &'a Cluster,
    pub(super) session: &'a Session,
    pub(super) deadline: Deadline,
    pub(super) own: NodeName,
    pub(super) facts: SlotFacts,
    pub(super) notes: SlotNotes,
    /// The other site has a slot, like a node that never leaves.
    pub(super) has_other_site: bool,
    pub(super) standby_site: Option<&'a StandbySite>,
    /// The oldest WAL that this standby retains for the archive.
    pub(super) unarchived: Option<Lsn>,
}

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

/// Notes a failure, so that it is not retried before [`RETRY`]. Only a new one is logged.
pub(super) fn note_failure(notes: &mut SlotNotes, what: &str, why: &str) {
    if notes.refused.insert(what.to_owned(), Timer::now()).is_none() {
        log::warn!("cannot {what}: {why}");
    }
}

/// Whether this failed too recently to be retried.
pub(super) fn failed_lately(keeper: &Keeper<'_>, what: &str) -> bool {
    keeper.notes.refused.get(what).is_some_and(|since| !since.has_run(RETRY))
}

/// The flush positions of the connected standbys. Without the cluster's node list, their names are taken as node names.
pub(super) fn flushed(keeper: &Keeper<'_>, members: Option<&Members>) -> Result<BTreeMap<NodeName, Lsn>, SqlError> {
    let ask = if keeper.standby_site.is_some() { standbys::cascading } else { standbys::sending };
    let receivers = ask(keeper.session, keeper.deadline)?.receivers;
    let node = |name: &str| match members {
        Some(members) => NodeName::of_application(name, &members.nodes).cloned(),
        None => name.parse().ok(),
    };
    let follows = |receiver: &Receiver| receiver.state.may_send_wal();
    let mut standbys: Vec<_> = receivers.into_iter().filter(follows).collect();
    // A node that rejoins at the other site shares its leader's name. The last entry wins, so the one further behind.
    standbys.sort_by_key(|it| Reverse(it.flushed.filter(|_| it.name == NodeName::OTHER_SITE)));
    // The other site has all that a standby leader has received from it.
    let is_fed = keeper.facts.streaming && keeper.standby_site.is_some_and(|site| site.followed().is_some());
    let upstream = is_fed.then(|| (NodeName::other_site(), keeper.facts.end));
    Ok(standbys
        .iter()
        .filter_map(|receiver| Some((node(&receiver.name)?, receiver.flushed?)))
        .chain(upstream)
        .collect())
}

/// Gathers the facts that do not come from the server.
pub(super) fn refresh_surroundings(keeper: &mut Keeper<'_>, role: Role, somebody_is_away: bool) -> Surroundings {
    let members = refresh_members(keeper, somebody_is_away);
    let left_for = track_departures(keeper, role, members.as_ref());
    Surroundings { members, left_for, volume: check_volume(keeper.instance, &mut keeper.notes) }
}

/// Makes the next refresh ask the cluster, even if that has failed lately.
pub(super) fn make_members_due(notes: &mut SlotNotes) {
    notes.nodes_asked = None;
    notes.refused.remove(READ_NODES);
}

/// The nodes of the cluster, or `None` if unknown. Asks the cluster when that is due, and notes its answer.
fn refresh_members(keeper: &mut Keeper<'_>, somebody_is_away: bool) -> Option<Members> {
    let known = KnownMembers {
        age: keeper.notes.nodes_asked.map(Timer::elapsed),
        misses_node: somebody_is_away || !keeper.notes.left.is_empty(),
        misses_instance: keeper.notes.instances.len() < keeper.notes.nodes.len(),
    };
    if asks_for_members(known) && !failed_lately(keeper, READ_NODES) {
        match ask_for_members(keeper) {
            Ok(members) => note(keeper, &members),
            Err(error) => note_failure(&mut keeper.notes, READ_NODES, &error.to_string()),
        }
    }
    let other_site = || keeper.has_other_site.then(NodeName::other_site);
    let nodes = |names: &[String]| names.iter().filter_map(|name| name.parse().ok()).chain(other_site()).collect();
    let members = Members { nodes: nodes(&keeper.notes.nodes), instances: nodes(&keeper.notes.instances) };
    (!keeper.notes.nodes.is_empty()).then_some(members)
}

/// Every instance that was started has a promotion score, if only minus infinity.
fn ask_for_members(keeper: &Keeper<'_>) -> Result<Members, ClusterError> {
    let cluster = keeper.cluster;
    let mut nodes: BTreeSet<_> = members::nodes(keeper.deadline.at_most(QUESTION))?.into_iter().collect();
    nodes.extend(safety_records::read(cluster, keeper.deadline.at_most(QUESTION))?.remote);
    if !nodes.contains(&keeper.own) {
        return Err(ClusterError::Output("crm_node -l"));
    }
    Ok(Members { nodes, instances: scores::read(cluster, keeper.deadline.at_most(QUESTION))?.into_keys().collect() })
}

fn note(keeper: &mut Keeper<'_>, members: &Members) {
    let names = |nodes: &BTreeSet<NodeName>| nodes.iter().map(ToString::to_string).collect();
    keeper.notes.nodes = names(&members.nodes);
    keeper.notes.instances = names(&members.instances);
    keeper.notes.nodes_asked = Some(Timer::now());
    keeper.notes.refused.remove(READ_NODES);
}

/// For each slot whose node has left the cluster, how long ago that was. Updates the notes.
fn track_departures(keeper: &mut Keeper<'_>, role: Role, members: Option<&Members>) -> BTreeMap<SlotName, Duration> {
    let Some(members) = members else { return BTreeMap::new() };
    let left = left_behind(&keeper.facts.slots, members, &keeper.own, role);
    let since = |name: &SlotName| keeper.notes.left.get(name.as_str()).copied().unwrap_or_else(Timer::now);
    let left: BTreeMap<_, _> = left.into_iter().map(|name| (since(&name), name)).map(|(s, n)| (n, s)).collect();
    keeper.notes.left = left.iter().map(|(name, since)| (name.to_string(), *since)).collect();
    left.into_iter().map(|(name, since)| (name, since.elapsed())).collect()
}

/// The volume that holds the WAL. A failure is logged once, and noted for that.
pub(super) fn check_volume(instance: &Instance, notes: &mut SlotNotes) -> Option<Volume> {
    let found = volume::wal_volume(instance);
    found.map_err(|cause| note_failure(notes, "check the volume of pg_wal", &cause.to_string())).ok()
}

/// How long no WAL receiver has been streaming. Updates the notes.
pub(super) fn track_stream(keeper: &mut Keeper<'_>) -> Duration {
    if keeper.facts.streaming {
        keeper.notes.not_streaming_since = None;
        return Duration::ZERO;
    }
    keeper.notes.not_streaming_since.get_or_insert_with(Timer::now).elapsed()
}

/// The replay position at the previous check, if the slots are due for a check against the primary's published hold.
/// Notes the present position if there is no earlier one.
pub(super) fn schedule_check(keeper: &mut Keeper<'_>) -> Option<Lsn> {
    let end = keeper.facts.end;
    let before = keeper.notes.looked_at.as_deref().and_then(|text| text.parse().ok()).filter(|at| *at <= end);
    let Some(before) = before else {
        keeper.notes.looked_at = Some(end.to_string());
        return None;
    };
    let failed_lately = keeper.notes.look_failed.is_some_and(|since| !since.has_run(BETWEEN_HOLD_READS));
    (!failed_lately && needs_look(&keeper.facts.slots, end, before, keeper.facts.segment)).then_some(before)
}

/// The primary's published hold, if there is reason to read it. The outer `None` means that it was not read or the
/// cluster did not answer, the inner one that there is none. Notes when it was read.
pub(super) fn refresh_hold(
    keeper: &mut Keeper<'_>,
    not_streaming_for: Duration,
    for_slots: bool,
) -> Option<Option<Hold>> {
    let for_name = wants_hold_for_name(keeper, not_streaming_for);
    let for_rows = wants_hold_for_rows(keeper);
    if !(for_slots || for_name || for_rows) || failed_lately(keeper, READ_HOLD) {
        return None;
    }
    keeper.notes.rows_asked = for_rows.then(Timer::now).or(keeper.notes.rows_asked);
    let word = wal_retention::read_hold(keeper.cluster, keeper.deadline.at_most(QUESTION));
    let word = word.map_err(|error| note_failure(&mut keeper.notes, READ_HOLD, &error.to_string())).ok()?;
    keeper.notes.refused.remove(READ_HOLD);
    // After a promotion, the first monitors of all nodes run at once: the primary may be just about to publish.
    let is_first_miss = word.is_none() && keeper.notes.look_failed.is_none();
    if for_name && !is_first_miss {
        keeper.notes.name_asked = Some(Timer::now());
    }
    if for_slots && word.is_some() {
        keeper.notes.looked_at = Some(keeper.facts.end.to_string());
    }
    keeper.notes.look_failed = word.is_none().then(Timer::now);
    Some(word)
}

/// A former primary's slots keep their `xmin`, however little WAL is written.
fn wants_hold_for_rows(keeper: &Keeper<'_>) -> bool {
    let holds_rows = own_slots(&keeper.facts.slots).iter().any(|own| own.slot.holds_rows && own.slot.user.is_none());
    holds_rows && keeper.notes.rows_asked.is_none_or(|asked| asked.has_run(BETWEEN_HOLD_READS / 4))
}

fn wants_hold_for_name(keeper: &Keeper<'_>, not_streaming_for: Duration) -> bool {
    let own = SlotName::of(&keeper.own);
    let view = View { value: &keeper.facts.primary_slot_name, own: &own, used: true, not_streaming_for };
    let asked_lately = keeper.notes.name_asked.is_some_and(|asked| !asked.has_run(BETWEEN_HOLD_READS));
    needs_published_hold(&view) && keeper.notes.written_name.is_none() && !asked_lately
}
