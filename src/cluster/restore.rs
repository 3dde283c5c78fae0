//! A restore in the CIB: a set of meta attributes that stops the resource meanwhile, and the new records.

use super::cib::Cib;
use super::held::{Hold, replace_records, void_names};
use super::record::record_name;
use super::table::{Place, RESTORE_ACCEPTED_ON, RESTORE_ON, RESTORE_TARGET_ROLE};
use super::{Cluster, ClusterError, sync_record};
use crate::sys::Deadline;
use crate::types::{NodeName, Record};

fn set_id(cluster: &Cluster) -> String {
    Place::restore_set(&cluster.resource)
}

/// Has Pacemaker stop all instances for a restore on this node.
pub fn hold(cluster: &Cluster, node: &NodeName, deadline: Deadline) -> Result<(), ClusterError> {
    let set = Hold::new(cluster, set_id(cluster));
    set.with(&RESTORE_TARGET_ROLE, "Stopped").with(&RESTORE_ON, node.as_str()).write(deadline)
}

pub fn release(cluster: &Cluster, deadline: Deadline) -> Result<(), ClusterError> {
    Hold::new(cluster, set_id(cluster)).remove(deadline)
}

/// Replaces all records, and marks the restore as accepted.
pub fn accept(
    cluster: &Cluster,
    cib: &Cib,
    record: &Record,
    is_synchronous: bool,
    deadline: Deadline,
) -> Result<(), ClusterError> {
    let mark = Hold::new(cluster, set_id(cluster)).with(&RESTORE_ACCEPTED_ON, record.primary.as_str());
    replace_records(cluster, cib, record, is_synchronous, &[mark.into_set()], None, deadline)
}

/// Commands that do the same one after the other, for an administrator to read.
pub fn as_commands(cluster: &Cluster, node: &NodeName, is_synchronous: bool) -> Vec<String> {
    let update =
        |name: &str, value| format!("{} --update '{value}'", super::record::property_words(cluster, name).join(" "));
    let mut commands = vec![update(&record_name(cluster), format!("SYSTEM {node} HISTORY"))];
    commands.extend(is_synchronous.then(|| update(&sync_record::name(cluster), format!("SYSTEM 1 {node}"))));
    commands.extend(
        void_names(cluster).map(|it| format!("cibadmin --delete-all --force --xpath \"//nvpair[@name='{it}']\"")),
    );
    commands.push("cibadmin --modify --xml-text '<cib admin_epoch=\"admin_epoch++\"/>'".to_owned());
    commands
}
