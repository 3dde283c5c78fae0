//! What the primary tells about the members' slots: the private attribute `pgbaton-<resource>-hold`.
//!
//! Only the primary has one. It withdraws it when it ceases to be the primary, and it goes with the node. While two
//! nodes have one, one of them is out of date, and neither counts.

use std::fmt;
use std::str::FromStr;

use super::{Cluster, ClusterError, attributes, formats};
use crate::sys::{Deadline, Running};
use crate::types::{Gather, Hold, Lsn, NodeName, Versioned};

/// The word of the primary, with which it tells of itself, too: it is near. `None` when no node has one, or more than one.
///
/// # Errors
/// When the attribute daemon does not answer.
pub fn of_primary(cluster: &Cluster, deadline: Deadline) -> Result<Option<Versioned<Hold>>, ClusterError> {
    let entries = attributes::read_attribute(&hold_name(cluster), deadline)?;
    let [entry] = entries.as_slice() else { return Ok(None) };
    let hold = formats::read(&entry.value, |text| text.parse::<Hold>().ok());
    Ok(Some(hold.map(|hold| hold.by(entry.node.clone()))))
}

/// Starts publishing this node's word as it is written, or withdrawing it.
///
/// # Errors
/// When the tool cannot be started.
pub fn begin_publishing_hold(cluster: &Cluster, word: Option<&str>) -> Result<Running, ClusterError> {
    attributes::write_attribute(cluster, &hold_name(cluster), word, None, true)
}

fn hold_name(cluster: &Cluster) -> String {
    format!("pgbaton-{}-hold", cluster.resource)
}

/// `none`, or `<node>=<lsn or ->` with blanks between. A node's name may have `=` in it, an LSN has not.
impl fmt::Display for Hold {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let word = |(node, at): (&NodeName, &Option<Lsn>)| {
            format!("{node}={}", at.map_or("-".to_owned(), |at| at.to_string()))
        };
        let words: Vec<_> = self.0.iter().map(word).collect();
        f.write_str(if words.is_empty() { "none" } else { "" })?;
        f.write_str(&words.join(" "))
    }
}

impl FromStr for Hold {
    type Err = ();

    fn from_str(text: &str) -> Result<Self, ()> {
        if text == "none" {
            return Ok(Hold::default());
        }
        let words: Result<Vec<_>, ()> = text.split(' ').map(word).collect();
        words.map(|words| Hold(words.into_iter().into_map()))
    }
}

fn word(text: &str) -> Result<(NodeName, Option<Lsn>), ()> {
    let (node, at) = text.rsplit_once('=').ok_or(())?;
    let at = if at == "-" { None } else { Some(at.parse().map_err(drop)?) };
    Ok((node.parse().map_err(drop)?, at))
}
