//! Scheduled commands: one property `pgbaton-<resource>-scheduled-<seconds since 1970>` each, as
//! `<node>;<user>;<primary>;<command>;<reason>;<outcome>`. Further fields are ignored.

use super::cib::{Cib, Index, delete};
use super::formats::{self, free_text, from_stored_words, stored_words};
use super::record::{property_words, property_xml, write_properties};
use super::table::{Codec, Decoded, SCHEDULED};
use super::{Cluster, ClusterError};
use crate::policy::commands::schedule::Scheduled;
use crate::sys::Deadline;
use crate::types::{Moment, for_shell};

/// All of them, the earliest first.
pub fn read(cib: &Cib, cluster: &Cluster) -> Vec<Scheduled> {
    let prefix = SCHEDULED.name(&cluster.resource);
    let mut entries = Vec::new();
    for (name, text) in Index::of(&cib.root).properties() {
        let Some(at) = name.strip_prefix(&prefix).and_then(|time| time.parse().ok()) else { continue };
        match SCHEDULED.decode(&text) {
            Decoded::Value(entry) => entries.push(Scheduled { at: Moment(at), ..entry }),
            Decoded::Newer(_) | Decoded::Unreadable => formats::warn_of(cluster, &name, None, &text),
            Decoded::Missing => {}
        }
    }
    entries
}

pub fn write(cluster: &Cluster, entry: &Scheduled, deadline: Deadline) -> Result<(), ClusterError> {
    write_properties(
        cluster,
        vec![property_xml(cluster, None, &name(cluster, entry), &SCHEDULED.encode(entry))],
        deadline,
    )
}

/// What [`write()`] does, as a command.
pub fn write_command(cluster: &Cluster, entry: &Scheduled) -> String {
    format!(
        "{} --update {}",
        property_words(cluster, &name(cluster, entry)).join(" "),
        for_shell(&SCHEDULED.encode(entry))
    )
}

pub fn remove(cluster: &Cluster, entry: &Scheduled, deadline: Deadline) -> Result<(), ClusterError> {
    delete(&format!("//crm_config//nvpair[@name='{}']", name(cluster, entry)), deadline)
}

/// What [`remove`] does, as a command.
pub fn remove_command(cluster: &Cluster, entry: &Scheduled) -> String {
    format!("{} --delete", property_words(cluster, &name(cluster, entry)).join(" "))
}

fn name(cluster: &Cluster, entry: &Scheduled) -> String {
    format!("{}{}", SCHEDULED.name(&cluster.resource), entry.at.0)
}

/// The time is in the name, so the text neither has nor gives it.
impl Codec for Scheduled {
    fn print(&self) -> String {
        let Scheduled { node, user, primary, command, reason, outcome, .. } = self;
        let [reason, outcome] = [reason, outcome].map(|text| stored_words(text.as_deref().unwrap_or_default()));
        let primary = primary.as_ref().map(ToString::to_string).unwrap_or_default();
        format!("{node};{};{primary};{command};{reason};{outcome}", free_text(user))
    }

    fn parse(text: &str) -> Option<Scheduled> {
        let [node, user, primary, command, reason, outcome, ..] = text.split(';').collect::<Vec<_>>()[..] else {
            return None;
        };
        let [reason, outcome] = [reason, outcome].map(|text| (!text.is_empty()).then(|| from_stored_words(text)));
        let (node, user, primary, command) =
            (node.parse().ok()?, user.to_owned(), primary.parse().ok(), command.to_owned());
        Some(Scheduled { at: Moment(0), node, user, primary, command, reason, outcome })
            .filter(|it| matches!(it.verb(), "switchover" | "restart"))
    }
}
