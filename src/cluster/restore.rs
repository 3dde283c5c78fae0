//! A restore in the CIB: a set of meta attributes that stops the resource meanwhile, and the new records.
//!
//! The set is on the primitive, whose `target-role` overrides the clone's. The administrator's own stays as it is.

use super::cib::{Cib, delete};
use super::record::{announced_name, configuration_xml, modify, property_xml, record_name};
use super::safety_records::{lacks_name, left_name};
use super::table::{Place, RESTORE_ACCEPTED_ON, RESTORE_ON, RESTORE_TARGET_ROLE, Row};
use super::xml::Element;
use super::{Cluster, ClusterError, bounded, claim};
use crate::sys::{Deadline, Program};
use crate::types::{Claim, NodeName, Record};

fn set_id(cluster: &Cluster) -> String {
    Place::restore_set(&cluster.resource)
}

/// A meta attribute of that set.
fn pair(cluster: &Cluster, row: &Row, value: &str) -> Element {
    let name = row.name(&cluster.resource);
    Element::new("nvpair", &[("id", &format!("{}-{name}", set_id(cluster))), ("name", &name), ("value", value)])
}

/// Has Pacemaker stop all instances for a restore on this node.
pub(crate) fn hold(cluster: &Cluster, node: &NodeName, deadline: Deadline) -> Result<(), ClusterError> {
    let id = set_id(cluster);
    let set = Element::new("meta_attributes", &[("id", &id), ("score", "INFINITY")]);
    let set = set.with(pair(cluster, &RESTORE_TARGET_ROLE, "Stopped")).with(pair(cluster, &RESTORE_ON, node.as_str()));
    let change = Element::new("primitive", &[("id", &cluster.resource)]).with(set).to_string();
    let tool = Program::new("cibadmin").args(["--modify", "--scope", "resources", "--xml-text", &change]);
    Ok(tool.run(bounded(deadline)).map(drop)?)
}

pub(crate) fn release(cluster: &Cluster, deadline: Deadline) -> Result<(), ClusterError> {
    delete(&format!("//meta_attributes[@id='{}']", set_id(cluster)), deadline)
}

/// The records that a restore leaves without meaning.
fn void_names(cluster: &Cluster) -> [String; 3] {
    [announced_name(cluster), left_name(cluster), lacks_name(cluster)]
}

/// Replaces all records in one change, which raises `admin_epoch` so that no absent node brings the old ones back. With
/// `is_synchronous` the restored node alone has the commits. A modification removes nothing, so the others are emptied.
pub(crate) fn replace_records(
    cluster: &Cluster,
    cib: &Cib,
    record: &Record,
    is_synchronous: bool,
    deadline: Deadline,
) -> Result<(), ClusterError> {
    let (epoch, void) = (claim::admin_epoch(deadline)?.saturating_add(1), void_names(cluster));
    let claim = Claim { copies: 1, nodes: [record.primary.clone()].into() };
    let (mut pairs, status) =
        if is_synchronous { claim::as_xml(cluster, epoch, record.system, &claim) } else { Default::default() };
    let present = cib.root.at("configuration/crm_config/cluster_property_set/nvpair");
    for (name, value) in [(record_name(cluster), record.to_string()), (announced_name(cluster), String::new())] {
        let id = present.iter().find(|pair| pair.get("name") == name).map(|pair| pair.get("id"));
        pairs += &property_xml(cluster, id, &name, &value);
    }
    let id = set_id(cluster);
    let mark = pair(cluster, &RESTORE_ACCEPTED_ON, record.primary.as_str());
    let change = |it: &Element| match void.iter().find(|name| *name == it.get("name")) {
        Some(name) => Some(Element::new("nvpair", &[("id", it.get("id")), ("name", name), ("value", "")])),
        None => (it.get("id") == id).then(|| Element::new(&it.tag, &[("id", &id)]).with(mark.clone())),
    };
    let sections = ["configuration/nodes", "configuration/resources"].into_iter().flat_map(|path| cib.root.at(path));
    let changed: String = sections.filter_map(|section| outline(section, &change)).map(|it| it.to_string()).collect();
    let end = format!("</crm_config>{changed}");
    let configuration = configuration_xml(cluster, &pairs).replace("</crm_config>", &end);
    modify(&format!(r#"<cib admin_epoch="{epoch}">{configuration}{status}</cib>"#), deadline)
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
pub(crate) fn sweep(cluster: &Cluster, deadline: Deadline) -> Result<(), ClusterError> {
    let names = void_names(cluster).map(|name| format!("@name='{name}'")).join(" or ");
    let path = format!("/cib/configuration//nvpair[{names}][@value='']");
    Ok(Program::new("cibadmin").args(["--delete-all", "--xpath", &path, "--force"]).run(bounded(deadline)).map(drop)?)
}

/// Commands that do the same one after the other, for an administrator to read.
pub(crate) fn as_commands(cluster: &Cluster, node: &NodeName, is_synchronous: bool) -> Vec<String> {
    let update =
        |name: &str, value| format!("{} --update '{value}'", super::record::property_words(cluster, name).join(" "));
    let mut commands = vec![update(&record_name(cluster), format!("SYSTEM {node} HISTORY"))];
    commands.extend(is_synchronous.then(|| update(&claim::name(cluster), format!("SYSTEM 1 {node}"))));
    commands.extend(
        void_names(cluster).map(|it| format!("cibadmin --delete-all --force --xpath \"//nvpair[@name='{it}']\"")),
    );
    commands.push("cibadmin --modify --xml-text '<cib admin_epoch=\"admin_epoch++\"/>'".to_owned());
    commands
}
