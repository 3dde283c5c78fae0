//! The record of synchronous commits: the property `pgbaton-<resource>-sync`, as `<system identifier> <copies> <node,...>`.
//! A permanent node attribute of the same name is `no`, or a priority. [`super::safety_records`] reads both.
//!
//! The property `-sync-epoch` is `<admin_epoch> <time>` of the record's last write, and `-sync-copy` in the status section
//! is `<admin_epoch> <record>`. Earlier agents ignore them; [`crate::policy::sync::rollback`] has their reason. Nobody
//! reads the time, which may be missing.

use std::path::Path;
use std::time::Duration;

use super::ON_DISK;
use super::record::{configuration_xml, modify, property_tool, property_words, property_xml};
use super::table::{RING, SYNC_RECORD, SYNC_RECORD_COPY, SYNC_RECORD_EPOCH};
use super::{Cluster, ClusterError, attributes, bounded, complete};
use crate::policy::sync::rollback::Found;
use crate::sys::{Deadline, Pace, Program, ms_since_boot, now, read_text};
use crate::types::{Element, xml_document};
use crate::types::{NodeName, Rank, Recorded, SyncRecord, SystemId, excerpt, is_false, listed};

/// Selects the epochs and copies of all resources.
pub(super) const EPOCHS_AND_COPIES: &str =
    "/cib/configuration/crm_config//nvpair[contains(@name,'-sync-epoch')]|/cib/status/pgbaton";

/// The name of the property.
pub(super) fn name(cluster: &Cluster) -> String {
    SYNC_RECORD.name(&cluster.resource)
}

/// A damaged text is not ignored, as others are: it may be all that keeps a node without some commits from promotion.
pub(super) fn parse(text: &str) -> Recorded {
    let sync_record = || {
        let [system, copies, nodes] = text.split_whitespace().collect::<Vec<_>>()[..] else { return None };
        let nodes = nodes.split(',').map(str::parse).collect::<Result<Vec<NodeName>, _>>().ok()?;
        let sync_record = SyncRecord { copies: copies.parse().ok()?, nodes: nodes.into_iter().collect() };
        sync_record.is_possible().then_some(Recorded::Present(system.parse().ok()?, sync_record))
    };
    sync_record().unwrap_or_else(|| Recorded::Unreadable(excerpt(text)))
}

/// Enters a pair if it is the epoch or the copy of any resource's record. One that cannot be read counts as missing.
pub(super) fn enter_epoch_or_copy(cluster: &Cluster, name: &str, value: &str, found: &mut Found) {
    let (epoch, record) = value.split_once(' ').unwrap_or((value, ""));
    let Ok(epoch) = epoch.parse() else { return };
    if let Some(resource) = SYNC_RECORD_EPOCH.resource_in(name) {
        found.epochs.push(epoch);
        if resource == cluster.resource {
            found.epoch = Some(epoch);
        }
    } else if let (Some(resource), Recorded::Present(system, sync_record)) =
        (SYNC_RECORD_COPY.resource_in(name), parse(record))
    {
        found.copied_epochs.push(epoch);
        if resource == cluster.resource {
            found.copy = Some((epoch, system, sync_record));
        }
    }
}

fn epoch_and_copy_names(cluster: &Cluster) -> [String; 2] {
    [SYNC_RECORD_EPOCH, SYNC_RECORD_COPY].map(|row| row.name(&cluster.resource))
}

pub(super) fn parse_rank(text: &str) -> Option<Rank> {
    text.parse().ok().map(Rank::Priority).or(is_false(text).then_some(Rank::Excluded))
}

fn text(system: SystemId, sync_record: &SyncRecord) -> String {
    format!("{system} {} {}", sync_record.copies, listed(&sync_record.nodes, ","))
}

/// Writes the record, and raises `admin_epoch` in the same change. When nodes join, the configuration with the highest
/// version wins, and that number comes first in it. A node that was cut off or has booted alone raises only `epoch`,
/// however much it writes, and so cannot bring an older record back.
///
/// Fails when the write fails. It may still take effect.
pub fn write(
    cluster: &Cluster,
    system: SystemId,
    sync_record: &SyncRecord,
    deadline: Deadline,
) -> Result<(), ClusterError> {
    write_at(cluster, admin_epoch(deadline)?.saturating_add(1), system, sync_record, deadline)
}

/// Writes the record, its epoch and their copy in one change. Pacemaker refuses to lower `admin_epoch`
/// (`cib_perform_op`), so this cannot undo a later write.
pub fn write_at(
    cluster: &Cluster,
    admin_epoch: u32,
    system: SystemId,
    sync_record: &SyncRecord,
    deadline: Deadline,
) -> Result<(), ClusterError> {
    let (pairs, status) = as_xml(cluster, admin_epoch, system, sync_record);
    let cib = Element::new("cib", &[("admin_epoch", &admin_epoch.to_string())]);
    modify(&cib.with(configuration_xml(cluster, pairs)).with(status), deadline)
}

/// The properties of that change, and its status section.
pub(super) fn as_xml(
    cluster: &Cluster,
    admin_epoch: u32,
    system: SystemId,
    sync_record: &SyncRecord,
) -> (Vec<Element>, Element) {
    let (record, [epoch_name, copy_name]) = (text(system, sync_record), epoch_and_copy_names(cluster));
    let pair = |name: &str, value: &str| property_xml(cluster, None, name, value);
    let copy = pair(&copy_name, &format!("{admin_epoch} {record}"));
    let status = Element::new("status", &[]).with(Element::new("pgbaton", &[("id", "pgbaton.copies")]).with(copy));
    // The DC warns of an element in the status that it does not know, unless the same write has changed the
    // configuration (`te_update_diff`). The time makes sure of that when only the copy is missing.
    let epoch = format!("{admin_epoch} {}", now().as_secs());
    (vec![pair(&name(cluster), &record), pair(&epoch_name, &epoch)], status)
}

pub fn admin_epoch(deadline: Deadline) -> Result<u32, ClusterError> {
    let xml = Program::new("cibadmin").args(["--query", "--xpath", "/cib", "--no-children"]).run(bounded(deadline))?;
    let read = || xml_document(&xml).ok()?.root_element().attribute("admin_epoch")?.parse().ok();
    read().ok_or(ClusterError::Output("cibadmin --query"))
}

/// Removes the record. Should an old one come back, it only adds refusals until the primary removes it again.
pub fn remove(cluster: &Cluster, deadline: Deadline) -> Result<(), ClusterError> {
    let [epoch, copy] = epoch_and_copy_names(cluster);
    let path = format!("//nvpair[@name='{epoch}' or @name='{copy}']");
    Program::new("cibadmin").args(["--delete-all", "--xpath", &path, "--force"]).run(bounded(deadline))?;
    Ok(property_tool(cluster, &name(cluster)).arg("--delete").run(bounded(deadline)).map(drop)?)
}

/// The command by which an administrator removes the record.
pub(super) fn remove_command(cluster: &Cluster) -> String {
    format!("{} --delete", property_words(cluster, &name(cluster)).join(" "))
}

/// Waits until this node's disk has the record, and returns false if it does not by the deadline. A node without a copy
/// of the configuration has nothing to wait for.
pub fn await_on_disk(cluster: &Cluster, recorded: &Recorded, deadline: Deadline) -> bool {
    let mut pace = Pace::up_to(Duration::from_millis(50));
    while Path::new(ON_DISK).exists() && on_disk(cluster).as_ref() != Some(recorded) {
        if !pace.step(deadline) {
            return false;
        }
    }
    true
}

fn on_disk(cluster: &Cluster) -> Option<Recorded> {
    let xml = read_text(ON_DISK).ok()?;
    let (document, name) = (xml_document(&xml).ok()?, name(cluster));
    let mut properties = document.descendants().find(|element| element.has_tag_name("crm_config"))?.descendants();
    let pair = properties.find(|pair| pair.attribute("name") == Some(name.as_str()));
    Some(pair.map_or(Recorded::Absent, |pair| parse(pair.attribute("value").unwrap_or_default())))
}

/// Whether Corosync delivers messages. While it has yet to notice a lost node, it holds them back, and Pacemaker still
/// shows the old membership. The attribute daemon applies an update only when that has come round the ring
/// (`attrd_client_update` in attrd_ipc.c).
pub fn ring_answers(cluster: &Cluster, own: &NodeName, deadline: Deadline) -> Result<bool, ClusterError> {
    let token = ms_since_boot().to_string();
    complete(attributes::begin_setting(cluster, &RING, Some(&token), None), deadline)?;
    let (mut pace, time_limit) = (Pace::up_to(Duration::from_millis(50)), deadline.at_most(Duration::from_secs(1)));
    while !attributes::texts(cluster, &RING, deadline)?.iter().any(|entry| entry.node == *own && entry.value == token) {
        if !pace.step(time_limit) {
            return Ok(false);
        }
    }
    Ok(true)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_epoch_is_read_with_and_without_its_time() {
        for value in ["9", "9 1767225600"] {
            let mut found = Found::default();
            enter_epoch_or_copy(&Cluster::new("pgsql"), "pgbaton-pgsql-sync-epoch", value, &mut found);
            assert_eq!((found.epoch, found.epochs), (Some(9), vec![9]), "{value}");
        }
    }

    #[test]
    fn a_record_is_read_back_and_anything_else_is_unreadable() {
        let Recorded::Present(system, sync_record) = parse("741 2 srv2,srv1") else { panic!() };
        assert_eq!(text(system, &sync_record), "741 2 srv1,srv2");
        for text in ["", "741 3 a,b", "741 2 a,a", "741 0 a", "741 1 a,", "741 1 a b", "v2 741 1 a", "x 1 a"] {
            assert_eq!(parse(text), Recorded::Unreadable(text.to_owned()));
        }
    }
}
