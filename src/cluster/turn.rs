//! The commands' turn: the private attribute `pgbaton_turn` of the node that a command runs on, as
//! `<stage>;<count>;<seconds since 1970>;<process>;<who>;<command>`. Further fields are ignored.
//!
//! Being private, it starts no transition, so no failover waits for it, and it goes with its node.

use super::formats::{from_stored_words, stored_words};
use super::table::{Codec, TURN};
use super::{Cluster, ClusterError, attributes, complete};
use crate::policy::commands::turn::{Entries, Entry, Stage};
use crate::sys::Deadline;
use crate::types::{Moment, NodeName};

/// The attribute is the same for all resources.
fn any_resource() -> Cluster {
    Cluster::new("")
}

pub fn read(deadline: Deadline) -> Result<Entries, ClusterError> {
    Ok(attributes::values(&any_resource(), &TURN, deadline)?.into_iter().collect())
}

/// `None` removes it. It shows in [`read`] only after Corosync has delivered it.
pub fn write(node: &NodeName, entry: Option<&Entry>, deadline: Deadline) -> Result<(), ClusterError> {
    complete(attributes::begin_setting(&any_resource(), &TURN, entry, Some(node)), deadline)
}

/// The same text, for the lock file of a node.
pub fn text(entry: &Entry) -> String {
    entry.print()
}

pub fn parse(text: &str) -> Option<Entry> {
    Entry::parse(text)
}

fn word(stage: Stage) -> &'static str {
    match stage {
        Stage::Asks => "asks",
        Stage::Holds => "holds",
        Stage::Idle => "idle",
        Stage::Overtaken => "overtaken",
    }
}

impl Codec for Entry {
    fn print(&self) -> String {
        let Entry { stage, count, since, pid, who, command } = self;
        format!("{};{count};{};{pid};{};{}", word(*stage), since.0, stored_words(who), stored_words(command))
    }

    fn parse(text: &str) -> Option<Entry> {
        let [stage, count, since, pid, who, command, ..] = text.split(';').collect::<Vec<_>>()[..] else { return None };
        Some(Entry {
            stage: [Stage::Asks, Stage::Holds, Stage::Idle, Stage::Overtaken]
                .into_iter()
                .find(|it| word(*it) == stage)?,
            count: count.parse().ok()?,
            since: Moment(since.parse().ok()?),
            pid: pid.parse().ok()?,
            who: from_stored_words(who),
            command: from_stored_words(command),
        })
    }
}
