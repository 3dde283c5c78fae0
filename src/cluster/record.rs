//! The record: the last primary and the history of its timeline, as `<system identifier> <node> <history>`.
//!
//! It is kept in two places. A promoted node publishes it as the private attribute `pgbaton-<resource>-timeline` for as long as
//! it is promoted, so that copy always belongs to a node that is present. It is also written to a property set of its own in the
//! cluster configuration, where it outlives all nodes. Every change of the configuration starts a new transition, so that copy
//! is written only once after each promotion.
//!
//! The same property set holds the announced timeline, which [`super::safety_records`] describes.

use std::fmt;
use std::str::FromStr;

use super::formats::{self, unreadable_attribute};
use super::table::{ANNOUNCED, Announced, BY_HAND, Place, RECORD, TIMELINE};
use super::{Cluster, ClusterError, Entry, attributes, bounded, complete};
use crate::sys::{Deadline, Program, Running};
use crate::types::{Element, History, NodeName, Record, Stretch, Timeline, Versioned};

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

/// The records that promoted nodes have published about themselves.
pub fn published(cluster: &Cluster, deadline: Deadline) -> Result<Vec<Record>, ClusterError> {
    published_unless_newer_of(cluster, None, deadline)
}

/// Like [`published`], but a newer attribute of the node `own` is left out.
pub fn published_unless_newer_of(
    cluster: &Cluster,
    own: Option<&NodeName>,
    deadline: Deadline,
) -> Result<Vec<Record>, ClusterError> {
    let name = TIMELINE.name(&cluster.resource);
    let mut records = Vec::new();
    for Entry { node, value } in attributes::texts(cluster, &TIMELINE, deadline)? {
        match formats::decode(cluster, &TIMELINE, Some(&node), &value) {
            Some(Ok(record)) if record.primary == node => records.push(record),
            // No agent publishes the record of another node.
            Some(Ok(_)) => formats::warn_of(cluster, &name, Some(&node), &value),
            Some(Err(why)) if own != Some(&node) => return Err(unreadable_attribute(&name, &node, why)),
            Some(Err(_)) | None => {}
        }
    }
    Ok(records)
}

/// Tells the other nodes that this standby is on a timeline that was created by hand.
pub fn publish_by_hand(cluster: &Cluster, timeline: Stretch, deadline: Deadline) -> Result<(), ClusterError> {
    complete(attributes::begin_setting(cluster, &BY_HAND, Some(&History::of_stretch(timeline)), None), deadline)
}

/// What each node has last told so.
pub fn by_hand(cluster: &Cluster, deadline: Deadline) -> Result<Vec<(NodeName, Stretch)>, ClusterError> {
    let all = attributes::values(cluster, &BY_HAND, deadline)?;
    Ok(all.into_iter().map(|(node, history)| (node, history.last())).collect())
}

/// Starts publishing this primary's record. `None` withdraws it.
pub fn begin_publishing(cluster: &Cluster, record: Option<&Record>) -> Result<Running, ClusterError> {
    attributes::begin_setting(cluster, &TIMELINE, record, None)
}

/// The record in the cluster configuration, if there is one.
pub fn read(cluster: &Cluster, deadline: Deadline) -> Result<Option<Versioned<Record>>, ClusterError> {
    let output = record_tool(cluster).args(["--query", "--quiet"]).output(bounded(deadline))?;
    // Exit status 105 (6 in 2.1.5 for some sections): there is none.
    if !output.status.success() {
        return Ok(None);
    }
    Ok(formats::decode(cluster, &RECORD, None, output.stdout.trim()))
}

/// Writes the record to the cluster configuration.
pub fn write(cluster: &Cluster, record: &Record, deadline: Deadline) -> Result<(), ClusterError> {
    let tool = record_tool(cluster).args(["--update", &RECORD.encode(record)]);
    Ok(tool.run(bounded(deadline)).map(drop)?)
}

/// Records in the cluster configuration that a promotion is about to create this timeline.
pub fn announce(cluster: &Cluster, timeline: Timeline, deadline: Deadline) -> Result<(), ClusterError> {
    let tool =
        property_tool(cluster, &announced_name(cluster)).args(["--update", &ANNOUNCED.encode(&Announced(timeline))]);
    Ok(tool.run(bounded(deadline)).map(drop)?)
}

/// Starts removing the announced timeline, unless a later promotion has announced a higher one than this.
pub fn begin_removing_announced(cluster: &Cluster, timeline: Timeline) -> Result<Running, ClusterError> {
    let name = announced_name(cluster);
    let path = format!("//nvpair[@name='{name}'][substring-after(@value,' ') <= {timeline}]");
    Ok(Program::new("cibadmin").args(["--delete", "--xpath", &path]).spawn()?)
}

/// The command by which an administrator removes the record.
pub fn remove_command(cluster: &Cluster) -> String {
    format!("{} --delete", record_tool_words(cluster).join(" "))
}

/// The command that removes the announced timeline.
pub(super) fn remove_announced_command(cluster: &Cluster) -> String {
    format!("{} --delete", property_words(cluster, &announced_name(cluster)).join(" "))
}

/// The command by which an administrator replaces the record with this one.
pub fn write_command(cluster: &Cluster, record: &Record) -> String {
    format!("{} --update \"{record}\"", record_tool_words(cluster).join(" "))
}

/// A property for [`write_properties`]. By default its id is the one that `crm_attribute` gives.
pub(super) fn property_xml(cluster: &Cluster, id: Option<&str>, name: &str, value: &str) -> Element {
    let usual = format!("{}-{name}", set_name(cluster));
    Element::new("nvpair", &[("id", id.unwrap_or(&usual)), ("name", name), ("value", value)])
}

/// Writes properties of the resource's own set in one change.
pub(super) fn write_properties(cluster: &Cluster, pairs: Vec<Element>, deadline: Deadline) -> Result<(), ClusterError> {
    modify(&Element::new("cib", &[]).with(configuration_xml(cluster, pairs)), deadline)
}

/// The configuration section of a change to these properties.
pub(super) fn configuration_xml(cluster: &Cluster, pairs: Vec<Element>) -> Element {
    let set = Element::new("cluster_property_set", &[("id", &set_name(cluster))]).with_all(pairs);
    Element::new("configuration", &[]).with(Element::new("crm_config", &[]).with(set))
}

pub(super) fn modify(change: &Element, deadline: Deadline) -> Result<(), ClusterError> {
    Ok(Program::new("cibadmin")
        .args(["--modify", "--xml-text", &change.to_string()])
        .run(bounded(deadline))
        .map(drop)?)
}

fn record_tool(cluster: &Cluster) -> Program {
    property_tool(cluster, &record_name(cluster))
}

/// The tool for a property in the resource's own set.
pub(super) fn property_tool(cluster: &Cluster, name: &str) -> Program {
    let words = property_words(cluster, name);
    Program::new(&words[0]).args(&words[1..])
}

fn record_tool_words(cluster: &Cluster) -> [String; 7] {
    property_words(cluster, &record_name(cluster))
}

pub(super) fn property_words(cluster: &Cluster, name: &str) -> [String; 7] {
    let set = set_name(cluster);
    ["crm_attribute", "--type", "crm_config", "--set-name", &set, "--name", name].map(str::to_owned)
}

/// The id of the resource's own property set.
pub(super) fn set_name(cluster: &Cluster) -> String {
    Place::property_set(&cluster.resource)
}

/// The announced timeline's name in the property set.
pub(super) fn announced_name(cluster: &Cluster) -> String {
    ANNOUNCED.name(&cluster.resource)
}

/// The record's name in the property set.
pub(super) fn record_name(cluster: &Cluster) -> String {
    RECORD.name(&cluster.resource)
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
        #![proptest_config(crate::types::seeded())]

        #[test]
        fn nonsense_never_panics(text in ".*|[0-9@/# a-z]*") {
            let _ = text.parse::<Record>();
        }
    }
}
