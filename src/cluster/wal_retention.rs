//! What the primary publishes about the WAL that it retains.
//!
//! # The hold
//!
//! The primary's published hold, which says how much WAL to keep for each member: the private attribute `pgbaton-<resource>-hold`.
//!
//! Only the primary has one. It is withdrawn when the node ceases to be the primary, and disappears when the node leaves. If two
//! nodes have one, one of them is stale, and neither counts.
//!
//! # The oldest WAL
//!
//! The oldest WAL that the primary still has: the private attribute `pgbaton-<resource>-oldest`.

use std::fmt;
use std::str::FromStr;

use super::table::{HOLD, OLDEST};
use super::{Cluster, ClusterError, attributes, formats};
use crate::sys::{Deadline, Running};
use crate::types::{Hold, Lsn, NodeName};

/// The primary's hold, with the primary itself added as a member. `None` when no node has one, more than one has, or it cannot be read.
pub fn read_hold(cluster: &Cluster, deadline: Deadline) -> Result<Option<Hold>, ClusterError> {
    let entries = attributes::texts(cluster, &HOLD, deadline)?;
    let [entry] = entries.as_slice() else { return Ok(None) };
    let hold = formats::decode_current(cluster, &HOLD, Some(&entry.node), &entry.value);
    Ok(hold.map(|hold| hold.by(entry.node.clone())))
}

/// Starts publishing this node's hold, which is given as text. `None` withdraws it.
pub fn begin_publishing_hold(cluster: &Cluster, hold: Option<&str>) -> Result<Running, ClusterError> {
    attributes::begin_setting_text(cluster, &HOLD, hold, None)
}

/// `none`, or `<node>=<lsn or ->` separated by spaces. A node name may contain `=`; an LSN does not.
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
        let words: Result<Vec<_>, ()> = text.split(' ').map(parse_member).collect();
        words.map(|words| Hold(words.into_iter().collect()))
    }
}

fn parse_member(text: &str) -> Result<(NodeName, Option<Lsn>), ()> {
    let (node, at) = text.rsplit_once('=').ok_or(())?;
    let at = if at == "-" { None } else { Some(at.parse().map_err(drop)?) };
    Ok((node.parse().map_err(drop)?, at))
}

/// The oldest WAL that this primary has published. Other nodes' values are ignored: a former primary may not have
/// withdrawn its own.
pub fn read_oldest(cluster: &Cluster, primary: &NodeName, deadline: Deadline) -> Result<Option<Lsn>, ClusterError> {
    let entries = attributes::texts(cluster, &OLDEST, deadline)?;
    let entry = entries.iter().find(|entry| entry.node == *primary);
    Ok(entry.and_then(|entry| formats::decode_current(cluster, &OLDEST, Some(primary), &entry.value)))
}

/// Starts publishing this primary's oldest WAL. `None` withdraws it.
pub fn begin_publishing_oldest(cluster: &Cluster, oldest: Option<&str>) -> Result<Running, ClusterError> {
    attributes::begin_setting_text(cluster, &OLDEST, oldest, None)
}
