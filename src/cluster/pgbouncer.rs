//! What the cluster keeps while a command holds the clients of PgBouncer. Each property has a set of its own name.
//!
//! `pgbaton-<resource>-paused` is `<id>;<server>;<address> ...;<host>[:<port>][/<database>]... ...`. Further fields are
//! ignored. It is written before the first `PAUSE` and removed after the last `RESUME`, and keeps other commands out.
//!
//! `pgbaton-<resource>-checkpoint` is `asked` or `begun`, and is removed when the primary has made the checkpoint.

use super::cib::{delete, found_nothing};
pub use super::table::Checkpoint;
use super::table::{CHECKPOINT, Codec, PAUSED, Row};
use super::{Cluster, ClusterError, bounded, formats};
use crate::parameters::Endpoint;
use crate::policy::clients::pgbouncer::{Pause, Target};
use crate::sys::{Deadline, Program, ProgramError};
use crate::types::Element;
use crate::types::joined;

/// Both properties.
#[derive(Debug, Default)]
pub struct Pending {
    pub pause: Option<Pause>,
    pub checkpoint: Option<Checkpoint>,
}

/// Asks the running cluster.
pub fn query(cluster: &Cluster, deadline: Deadline) -> Result<Pending, ClusterError> {
    let path = format!("{}|{}", path(cluster, &PAUSED), path(cluster, &CHECKPOINT));
    match super::query_cib(&path, deadline) {
        Err(error) if found_nothing(&error) => Ok(Pending::default()),
        text => Ok(read(cluster, &Element::read(&text?).map_err(|_| ClusterError::Output("cibadmin --query"))?)),
    }
}

/// Reads a CIB, or a part of one.
pub fn read(cluster: &Cluster, root: &Element) -> Pending {
    let text = |row: &Row| {
        let name = row.name(&cluster.resource);
        root.all("nvpair").into_iter().find(|it| it.get("name") == name).map(|it| it.get("value"))
    };
    Pending {
        pause: text(&PAUSED).and_then(|text| formats::decode_current(cluster, &PAUSED, None, text)),
        checkpoint: text(&CHECKPOINT).and_then(|text| formats::decode_current(cluster, &CHECKPOINT, None, text)),
    }
}

/// Returns false if there is a pause already.
pub fn create(cluster: &Cluster, pause: &Pause, deadline: Deadline) -> Result<bool, ClusterError> {
    match write(
        &["--create"],
        &set(cluster, &PAUSED, pair(cluster, &PAUSED, pause.id, &PAUSED.encode(pause))),
        deadline,
    ) {
        // `CRM_EX_EXISTS`
        Err(ProgramError::Failed { status, .. }) if status.code() == Some(108) => Ok(false),
        done => Ok(done.map(|()| true)?),
    }
}

/// Stores what is left of a pause, or removes it if nothing is. Another pause is left alone.
pub fn update(cluster: &Cluster, pause: &Pause, deadline: Deadline) -> Result<(), ClusterError> {
    let pair = pair(cluster, &PAUSED, pause.id, &PAUSED.encode(pause));
    if pause.targets.is_empty() {
        return delete(&format!("{}[nvpair/@id='{}']", path(cluster, &PAUSED), pair.get("id")), deadline);
    }
    match write(&["--modify"], &pair, deadline) {
        Err(error) if found_nothing(&error) => Ok(()),
        done => Ok(done?),
    }
}

/// The command that removes any pause from the record.
pub fn remove_command(cluster: &Cluster) -> String {
    format!("cibadmin --delete --xpath \"{}\"", path(cluster, &PAUSED))
}

/// The command that withdraws the request for a checkpoint.
pub fn remove_checkpoint_command(cluster: &Cluster) -> String {
    format!("cibadmin --delete --xpath \"{}\"", path(cluster, &CHECKPOINT))
}

/// `None` removes it.
pub fn set_checkpoint(cluster: &Cluster, stage: Option<Checkpoint>, deadline: Deadline) -> Result<(), ClusterError> {
    let Some(stage) = stage else { return delete(&path(cluster, &CHECKPOINT), deadline) };
    let set = set(cluster, &CHECKPOINT, pair(cluster, &CHECKPOINT, 0, &CHECKPOINT.encode(&stage)));
    Ok(write(&["--modify", "--allow-create"], &set, deadline)?)
}

fn write(how: &[&str], element: &Element, deadline: Deadline) -> Result<(), ProgramError> {
    let tool = Program::new("cibadmin").args(how).args(["--scope", "crm_config", "--xml-text", &element.to_string()]);
    tool.run(bounded(deadline)).map(drop)
}

fn path(cluster: &Cluster, row: &Row) -> String {
    format!("/cib/configuration/crm_config/*[@id='{}']", row.name(&cluster.resource))
}

fn set(cluster: &Cluster, row: &Row, pair: Element) -> Element {
    Element::new("cluster_property_set", &[("id", &row.name(&cluster.resource))]).with(pair)
}

fn pair(cluster: &Cluster, row: &Row, id: u64, value: &str) -> Element {
    let name = row.name(&cluster.resource);
    Element::new("nvpair", &[("id", &format!("{name}-{id}")), ("name", &name), ("value", value)])
}

impl Codec for Pause {
    fn print(&self) -> String {
        let Pause { id, server, addresses, targets } = self;
        let target = |it: &Target| [&[it.endpoint.to_string()], &it.databases[..]].concat().join("/");
        format!("{id};{};{};{}", joined(server, ""), joined(addresses, " "), joined(targets.iter().map(target), " "))
    }

    fn parse(text: &str) -> Option<Pause> {
        let [id, server, addresses, targets, ..] = text.split(';').collect::<Vec<_>>()[..] else { return None };
        let target = |word: &str| {
            let mut parts = word.split('/');
            Some(Target { endpoint: Endpoint::parse(parts.next()?)?, databases: parts.map(str::to_owned).collect() })
        };
        Some(Pause {
            id: id.parse().ok()?,
            server: server.parse().ok(),
            addresses: addresses.split(' ').map(|word| word.parse().ok()).collect::<Option<_>>()?,
            targets: targets.split_whitespace().map(target).collect::<Option<_>>()?,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_pause_is_read_as_it_was_written() {
        let parse = Pause::parse;
        for written in ["7;12;192.0.2.100 2001:db8::1;pool1 [2001:db8::2]:6433/app/shop", "7;;192.0.2.100;pool1"] {
            assert_eq!(parse(written).unwrap().print(), written);
            assert_eq!(parse(&format!("{written};more")), parse(written));
            assert_eq!(parse(&format!("v2 {written}")), None);
        }
    }
}
