//! The record of the timelines: who wrote last, and which history that has.
//!
//! It is kept twice. Every promoted node publishes it as the private attribute `pgbaton-<resource>-timeline`,
//! for as long as it is promoted: what is there is true of a node that is there. And it is written to the
//! cluster configuration, in a property set of its own, where it survives all nodes. A change of the
//! configuration makes Pacemaker plan anew, so that is done once after each promotion.
//!
//! A third thing survives a primary that was lost before anybody received its new timeline: the highest number that a
//! promotion was about to use. It is put as the private attribute `pgbaton-<resource>-reserved` on all nodes.

use std::collections::BTreeMap;
use std::fmt;
use std::str::FromStr;

use super::formats::{self, unreadable_attribute};
use super::{Cluster, ClusterError, Entry, attributes, bounded};
use crate::sys::{Deadline, Program, Running};
use crate::types::{Gather, Lsn, NodeName, Record, Stored, Timeline, Unreadable, Versioned};

impl fmt::Display for Record {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {} {}", self.system, self.primary, self.history)
    }
}

impl FromStr for Record {
    type Err = ();

    fn from_str(text: &str) -> Result<Self, ()> {
        let (system, rest) = text.trim().split_once(' ').ok_or(())?;
        let (primary, history) = rest.split_once(' ').ok_or(())?;
        Ok(Record {
            system: system.parse().map_err(drop)?,
            primary: primary.parse().map_err(drop)?,
            history: history.parse().map_err(drop)?,
        })
    }
}

/// What the promoted nodes say of themselves.
///
/// # Errors
/// When the attribute daemon does not answer, or one of the attributes cannot be read.
pub fn primaries(cluster: &Cluster, deadline: Deadline) -> Result<Vec<Record>, ClusterError> {
    let entries = attributes::read_attribute(&timeline_name(cluster), deadline)?;
    let read = |entry: &Entry| {
        let parse = |text: &str| text.parse().ok().filter(|record: &Record| record.primary == entry.node);
        formats::read(&entry.value, parse).map_err(|why| unreadable_attribute(&timeline_name(cluster), entry, why))
    };
    entries.iter().map(read).collect()
}

/// Starts publishing what this node is the primary of; `None` when it is none any more.
///
/// # Errors
/// When the tool cannot be started.
pub fn begin_publishing_primary(cluster: &Cluster, record: Option<&Record>) -> Result<Running, ClusterError> {
    let value = record.map(ToString::to_string);
    attributes::write_attribute(cluster, &timeline_name(cluster), value.as_deref(), None, true)
}

/// The record in the cluster configuration, if there is one.
///
/// # Errors
/// When the cluster does not answer, or the record cannot be read.
pub fn last_primary(cluster: &Cluster, deadline: Deadline) -> Result<Option<Record>, ClusterError> {
    stored(cluster, deadline)?.transpose().map_err(|why| unreadable(cluster, why))
}

/// The error for a record that cannot be read.
#[must_use]
pub fn unreadable(cluster: &Cluster, why: Unreadable) -> ClusterError {
    ClusterError::Unreadable { what: Stored::Record.to_string(), why, command: way_to_remove_record(cluster) }
}

/// Like [`last_primary`], for a caller that has its own rule for a record that cannot be read.
///
/// # Errors
/// When the cluster does not answer.
pub fn stored(cluster: &Cluster, deadline: Deadline) -> Result<Option<Versioned<Record>>, ClusterError> {
    let output = record_tool(cluster).args(["--query", "--quiet"]).output(bounded(deadline))?;
    // Exit status 105 (6 in 2.1.5 for some sections): there is none.
    if !output.status.success() {
        return Ok(None);
    }
    let text = output.stdout.trim();
    Ok((!text.is_empty()).then(|| formats::read(text, |text| text.parse().ok())))
}

/// Writes the record to the cluster configuration.
///
/// # Errors
/// When it is not written.
pub fn write_record(cluster: &Cluster, record: &Record, deadline: Deadline) -> Result<(), ClusterError> {
    let tool = record_tool(cluster).args(["--update", &record.to_string()]);
    Ok(tool.run(bounded(deadline)).map(drop)?)
}

/// Puts on record that a promotion is about to make this timeline.
///
/// # Errors
/// When it is not written.
pub fn announce(cluster: &Cluster, timeline: Timeline, deadline: Deadline) -> Result<(), ClusterError> {
    let words = property_words(cluster, &announced_name(cluster));
    let tool = Program::new(&words[0]).args(&words[1..]).args(["--update", &format!("1 {timeline}")]);
    Ok(tool.run(bounded(deadline)).map(drop)?)
}

/// Starts removing that, if it is still no higher than this: a later promotion may have announced another one.
///
/// # Errors
/// When the tool cannot be started.
pub fn begin_forgetting_announced(cluster: &Cluster, timeline: Timeline) -> Result<Running, ClusterError> {
    let name = announced_name(cluster);
    let path = format!("//nvpair[@name='{name}'][substring-after(@value,' ') <= {timeline}]");
    Ok(Program::new("cibadmin").args(["--delete", "--xpath", &path]).spawn()?)
}

/// The command for a person who knows that the record is wrong.
#[must_use]
pub fn way_to_remove_record(cluster: &Cluster) -> String {
    format!("{} --delete", record_tool_words(cluster).join(" "))
}

/// The command that removes the announced timeline.
pub(super) fn way_to_remove_announced(cluster: &Cluster) -> String {
    format!("{} --delete", property_words(cluster, &announced_name(cluster)).join(" "))
}

/// The command for a person who knows that the last primary is to be another one.
#[must_use]
pub fn way_to_write_record(cluster: &Cluster, record: &Record) -> String {
    format!("{} --update \"{record}\"", record_tool_words(cluster).join(" "))
}

fn record_tool(cluster: &Cluster) -> Program {
    let words = record_tool_words(cluster);
    Program::new(&words[0]).args(&words[1..])
}

fn record_tool_words(cluster: &Cluster) -> [String; 7] {
    property_words(cluster, &record_name(cluster))
}

fn property_words(cluster: &Cluster, name: &str) -> [String; 7] {
    let set = format!("pgbaton-{}", cluster.resource);
    ["crm_attribute", "--type", "crm_config", "--set-name", &set, "--name", name].map(str::to_owned)
}

/// What a promotion was about to make, in the same set.
pub(super) fn announced_name(cluster: &Cluster) -> String {
    format!("pgbaton-{}-announced", cluster.resource)
}

/// The record's name in the property set.
pub(super) fn record_name(cluster: &Cluster) -> String {
    format!("pgbaton-{}-record", cluster.resource)
}

/// The highest number of a timeline that a promotion was about to use.
///
/// # Errors
/// When the attribute daemon does not answer, or one of the attributes cannot be read.
pub fn reserved(cluster: &Cluster, deadline: Deadline) -> Result<Option<Timeline>, ClusterError> {
    let (name, mut highest) = (reserved_name(cluster), None);
    for entry in attributes::read_attribute(&name, deadline)? {
        let timeline = formats::read(&entry.value, |text| text.parse().ok());
        highest = highest.max(Some(timeline.map_err(|why| unreadable_attribute(&name, &entry, why))?));
    }
    Ok(highest)
}

/// The same, node by node.
///
/// # Errors
/// When the attribute daemon does not answer.
pub fn witnessed(cluster: &Cluster, deadline: Deadline) -> Result<BTreeMap<NodeName, Timeline>, ClusterError> {
    let entries = attributes::read_attribute(&reserved_name(cluster), deadline)?;
    Ok(entries.into_iter().filter_map(|entry| Some((entry.node, entry.value.parse().ok()?))).into_map())
}

/// Puts the number on these nodes, all at the same time. It is enough that one of them keeps it.
///
/// # Errors
/// When there are some and it is on none of them.
pub fn reserve(
    cluster: &Cluster,
    timeline: Timeline,
    nodes: &[NodeName],
    deadline: Deadline,
) -> Result<(), ClusterError> {
    let results =
        attributes::write_private(cluster, &reserved_name(cluster), Some(&timeline.to_string()), nodes, deadline);
    if results.iter().any(Result::is_ok) { Ok(()) } else { results.into_iter().collect() }
}

/// The oldest WAL that this primary has told of. What an earlier one told may not have been withdrawn.
///
/// # Errors
/// When the attribute daemon does not answer, or the attribute cannot be read.
pub fn oldest_wal(cluster: &Cluster, primary: &NodeName, deadline: Deadline) -> Result<Option<Lsn>, ClusterError> {
    let entries = attributes::read_attribute(&oldest_name(cluster), deadline)?;
    let Some(entry) = entries.iter().find(|entry| entry.node == *primary) else { return Ok(None) };
    let oldest = formats::read(&entry.value, |text| text.parse().ok());
    oldest.map(Some).map_err(|why| unreadable_attribute(&oldest_name(cluster), entry, why))
}

/// Starts publishing the oldest WAL of this primary, or withdrawing it.
///
/// # Errors
/// When the tool cannot be started.
pub fn begin_publishing_oldest(cluster: &Cluster, oldest: Option<&str>) -> Result<Running, ClusterError> {
    attributes::write_attribute(cluster, &oldest_name(cluster), oldest, None, true)
}

/// What primaries say whose server refuses the agent: that they are alive, with another word each time.
///
/// # Errors
/// When the attribute daemon does not answer.
pub fn blind_primaries(cluster: &Cluster, deadline: Deadline) -> Result<BTreeMap<String, String>, ClusterError> {
    let entries = attributes::read_attribute(&blind_name(cluster), deadline)?;
    Ok(entries.into_iter().map(|entry| (entry.node.to_string(), entry.value)).into_map())
}

/// Starts saying so of this node.
///
/// # Errors
/// When the tool cannot be started.
pub fn begin_telling_blind(cluster: &Cluster, word: &str) -> Result<Running, ClusterError> {
    attributes::write_attribute(cluster, &blind_name(cluster), Some(word), None, true)
}

fn blind_name(cluster: &Cluster) -> String {
    format!("pgbaton-{}-blind", cluster.resource)
}

fn oldest_name(cluster: &Cluster) -> String {
    format!("pgbaton-{}-oldest", cluster.resource)
}

fn timeline_name(cluster: &Cluster) -> String {
    format!("pgbaton-{}-timeline", cluster.resource)
}

fn reserved_name(cluster: &Cluster) -> String {
    format!("pgbaton-{}-reserved", cluster.resource)
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    #[test]
    fn a_record_is_read_as_it_was_written() {
        let text = "7412345678901234567 srv2 1@0/0 2@0/5000148#00000000000000af";
        let record: Record = text.parse().unwrap();
        assert_eq!((record.primary.as_str(), record.history.last().timeline), ("srv2", Timeline(2)));
        assert_eq!(record.to_string(), text);
        for nonsense in ["", "7", "7 srv2", "x srv2 1@0/0", "7 srv2 1"] {
            assert!(nonsense.parse::<Record>().is_err(), "{nonsense:?} was accepted");
        }
    }

    proptest! {
        #[test]
        fn nonsense_never_panics(text in ".*|[0-9@/# a-z]*") {
            let _ = text.parse::<Record>();
        }
    }
}
