//! What `status` needs for the warnings before an outage.

use std::collections::BTreeMap;

use super::overview;
use crate::cluster::cib::Cib;
use crate::cluster::{Cluster, reports};
use crate::instance::server::warnings::{SLOT_USE, slot};
use crate::policy::overview::facts::{Overview, Source};
use crate::policy::warnings::{NodeWarnings, SlotUse};
use crate::sys::{Deadline, concurrently};
use crate::types::NodeName;

pub fn gather(cib: &Cib, overview: &Overview, deadline: Deadline) -> NodeWarnings {
    if overview.source != Source::Live {
        return NodeWarnings::default();
    }
    let cluster = &Cluster::new(&overview.definition.resource);
    let (reports, slots_of_primary) =
        concurrently(|| reports::warnings::read(cluster, deadline), || slots_of_primary(overview, deadline));
    let mut kept = BTreeMap::new();
    for (node, directories) in reports::read_kept(cluster, cib) {
        kept.insert(node, directories.iter().flatten().filter_map(|it| it.bytes).fold(0, u64::saturating_add));
    }
    let unread = reports.as_ref().err().map(ToString::to_string);
    NodeWarnings { reports: reports.unwrap_or_default(), unread, slots_of_primary, kept }
}

/// `node prepare`, `node add` and `create` make and drop slots there, and `status` must show that at once.
fn slots_of_primary(overview: &Overview, deadline: Deadline) -> Option<(NodeName, Vec<SlotUse>)> {
    let primary = overview.leader().filter(|primary| overview.server(&primary.name).is_some())?;
    // The first column tells a server without slots from one that lets this node run no SQL.
    let sql = format!(
        "select * from (select true as answered) as one left join ({SLOT_USE}) as slots on true order by slot_name"
    );
    let (node, answer) = overview::ask(overview, &[primary], &[sql], deadline).pop()?;
    let answer = answer.ok()?;
    let rows = answer.rows("answered");
    let slots = rows.iter().filter_map(|row| slot(|column| row.text(column)));
    (!rows.is_empty()).then(|| (node, slots.collect()))
}
