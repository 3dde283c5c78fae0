//! What a restore and a major upgrade do in the CIB: stop all instances meanwhile, and then replace the records.

use std::path::Path;
use std::time::Duration;

use super::ON_DISK;
use super::cib::{Cib, delete, merge_privately};
use super::record::{announced_name, configuration_xml, property_xml, record_name};
use super::safety_records::{disqualification_name, left_name};
use super::table::Row;
use super::{Cluster, ClusterError, bounded, sync_record};
use crate::sys::{Deadline, Pace, Program, read_text};
use crate::types::Element;
use crate::types::{Record, SyncRecord};

/// How long Pacemaker may take to write the CIB to disk.
const SAVING: Duration = Duration::from_secs(30);

/// A set of meta attributes on the primitive, whose `target-role` overrides the clone's. The administrator's own stays
/// as it is.
pub(super) struct Hold<'a> {
    cluster: &'a Cluster,
    set: Element,
}

impl<'a> Hold<'a> {
    pub(super) fn new(cluster: &'a Cluster, id: String) -> Self {
        Hold { cluster, set: Element::new("meta_attributes", &[("id", &id), ("score", "INFINITY")]) }
    }

    fn id_of(&self, row: &Row) -> String {
        format!("{}-{}", self.set.get("id"), row.name(&self.cluster.resource))
    }

    pub(super) fn with(mut self, row: &Row, value: &str) -> Self {
        let (id, name) = (self.id_of(row), row.name(&self.cluster.resource));
        self.set.children.push(Element::new("nvpair", &[("id", &id), ("name", &name), ("value", value)]));
        self
    }

    pub(super) fn into_set(self) -> Element {
        self.set
    }

    pub(super) fn write(self, deadline: Deadline) -> Result<(), ClusterError> {
        merge_into_primitive(self.cluster, &[self.set], deadline)
    }

    pub(super) fn remove(self, deadline: Deadline) -> Result<(), ClusterError> {
        delete(&format!("//meta_attributes[@id='{}']", self.set.get("id")), deadline)
    }

    pub(super) fn remove_only(self, row: &Row, deadline: Deadline) -> Result<(), ClusterError> {
        delete(&format!("//nvpair[@id='{}']", self.id_of(row)), deadline)
    }
}

fn primitive(cluster: &Cluster, sets: &[Element]) -> Element {
    sets.iter().cloned().fold(Element::new("primitive", &[("id", &cluster.resource)]), Element::with)
}

pub(super) fn merge_into_primitive(
    cluster: &Cluster,
    sets: &[Element],
    deadline: Deadline,
) -> Result<(), ClusterError> {
    merge_privately(Some("resources"), &primitive(cluster, sets).to_string(), deadline)
}

/// The records that lose their meaning.
pub(super) fn void_names(cluster: &Cluster) -> [String; 3] {
    [announced_name(cluster), left_name(cluster), disqualification_name(cluster)]
}

/// Replaces all records in one change, which raises `admin_epoch` so that no absent node brings the old ones back. With
/// `is_synchronous` the record's node alone has the commits. A modification removes nothing, so the others are emptied.
/// The same change merges `sets` into the primitive, and writes a further `property`. `cib` is from after the stop.
pub(super) fn replace_records(
    cluster: &Cluster,
    cib: &Cib,
    record: &Record,
    is_synchronous: bool,
    sets: &[Element],
    property: Option<(String, String)>,
    deadline: Deadline,
) -> Result<(), ClusterError> {
    let (epoch, void) = (sync_record::admin_epoch(deadline)?.saturating_add(1), void_names(cluster));
    let sync_record = SyncRecord { copies: 1, nodes: [record.primary.clone()].into() };
    let (pairs, status) =
        is_synchronous.then(|| sync_record::as_xml(cluster, epoch, record.system, &sync_record)).unzip();
    let mut pairs = pairs.unwrap_or_default();
    let present = cib.root.at("configuration/crm_config/cluster_property_set/nvpair");
    let mut records = vec![(record_name(cluster), record.to_string())];
    // Sweeping it is a further change of the properties, which may cost a second: see `controllers`.
    if present.iter().any(|pair| pair.get("name") == announced_name(cluster)) {
        records.push((announced_name(cluster), String::new()));
    }
    for (name, value) in records.into_iter().chain(property) {
        let id = present.iter().find(|pair| pair.get("name") == name).map(|pair| pair.get("id"));
        pairs.push(property_xml(cluster, id, &name, &value));
    }
    let change = |it: &Element| match void.iter().find(|name| *name == it.get("name")) {
        Some(name) => Some(Element::new("nvpair", &[("id", it.get("id")), ("name", name), ("value", "")])),
        None if it.tag == "primitive" && it.get("id") == cluster.resource => Some(primitive(cluster, sets)),
        None => None,
    };
    let sections = ["configuration/nodes", "configuration/resources"].into_iter().flat_map(|path| cib.root.at(path));
    let changed = sections.filter_map(|section| outline(section, &change));
    let root = Element::new("cib", &[("admin_epoch", &epoch.to_string())]);
    let root = root.with(configuration_xml(cluster, pairs).with_all(changed)).with_all(status);
    merge_privately(None, &root.to_string(), deadline)
}

/// The modification that makes these changes below an element, if there are any.
fn outline(element: &Element, change: &dyn Fn(&Element) -> Option<Element>) -> Option<Element> {
    change(element).or_else(|| {
        let id = [("id", element.get("id"))];
        let mut above = Element::new(&element.tag, if element.get("id").is_empty() { &[] } else { &id });
        above.children.extend(element.children.iter().filter_map(|child| outline(child, change)));
        (!above.children.is_empty()).then_some(above)
    })
}

/// Removes the entries that [`replace_records`] has emptied.
pub fn sweep(cluster: &Cluster, deadline: Deadline) -> Result<(), ClusterError> {
    let names = void_names(cluster).map(|name| format!("@name='{name}'")).join(" or ");
    let path = format!("/cib/configuration//nvpair[{names}][@value='']");
    Ok(Program::new("cibadmin").args(["--delete-all", "--xpath", &path, "--force"]).run(bounded(deadline)).map(drop)?)
}

/// Waits until this node's disk has an attribute with this value, since Pacemaker writes the CIB some time after a
/// change. A node without a copy of the configuration has nothing to wait for.
pub fn await_on_disk(value: &str) -> bool {
    let (mut pace, deadline) = (Pace::up_to(Duration::from_millis(10)), Deadline::after(SAVING));
    let wanted = format!("value=\"{value}\"");
    while Path::new(ON_DISK).exists() && !read_text(ON_DISK).is_ok_and(|xml| xml.contains(&wanted)) {
        if !pace.step(deadline) {
            return false;
        }
    }
    true
}
