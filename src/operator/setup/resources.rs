//! What is added to the CIB: the resources and constraints of `pcs-examples/three-nodes-vip.sh`.
//!
//! It goes to `cibadmin` as one change, by standard input. That suits pcs and crmsh alike, and keeps the password of a
//! fence device out of the process list.

use std::net::IpAddr;

use super::runner::Call;
use crate::cluster::cib::Cib;
use crate::cluster::xml::Element;
use crate::ocf::ADVISED;
use crate::operator::error::{Error, refused};
use crate::policy::overview::moves::joining_ban_id;
use crate::types::{NodeName, for_xml};

/// On each resource instead of in the defaults, which may be those of other resources too.
pub(super) const RECOVERY: [(&str, &str); 3] =
    [("resource-stickiness", "10"), ("migration-threshold", "5"), ("failure-timeout", "60s")];

#[derive(Default)]
pub(super) struct Addition {
    pub(super) resources: Vec<Element>,
    pub(super) constraints: Vec<Element>,
}

impl Addition {
    /// `cibadmin` would merge it into an element with the same id.
    pub(super) fn check_ids(&self, cib: &Cib) -> Result<(), Error> {
        let new = || self.resources.iter().flat_map(|top| top.all("primitive").into_iter().chain([top]));
        match new().map(|it| it.get("id")).find(|id| cib.outermost(id).is_some()) {
            Some(id) => Err(refused(format!("the cluster has another resource named {id}; see crm_mon -1r"))),
            None => Ok(()),
        }
    }

    pub(super) fn xml(&self) -> String {
        let section = |tag, children: &[Element]| children.iter().cloned().fold(Element::new(tag, &[]), Element::with);
        let sections = [section("resources", &self.resources), section("constraints", &self.constraints)];
        indented(&section("cib", &[section("configuration", &sections)]), "")
    }
}

fn indented(element: &Element, indent: &str) -> String {
    let attributes: Vec<_> =
        element.attributes().iter().map(|(name, it)| format!(" {name}=\"{}\"", for_xml(it))).collect();
    let (tag, attributes, deeper) = (&element.tag, attributes.concat(), format!("{indent} "));
    match element.children.iter().map(|child| indented(child, &deeper)).collect::<String>().as_str() {
        "" => format!("{indent}<{tag}{attributes}/>\n"),
        children => format!("{indent}<{tag}{attributes}>\n{children}{indent}</{tag}>\n"),
    }
}

pub(super) fn add() -> Call {
    Call::of("cibadmin --modify --xml-pipe")
}

pub(super) fn delete(path: &str) -> Call {
    Call::of("cibadmin --delete-all --force --xpath").arg(path)
}

/// With the ids that pcs would give.
pub(super) fn set(owner: &str, tag: &str, pairs: &[(&str, impl AsRef<str>)]) -> Element {
    let id = format!("{owner}-{tag}");
    let pair = |name: &str, value: &str| {
        Element::new("nvpair", &[("id", &format!("{id}-{name}")), ("name", name), ("value", value)])
    };
    pairs.iter().map(|(name, value)| pair(name, value.as_ref())).fold(Element::new(tag, &[("id", &id)]), Element::with)
}

fn operation(owner: &str, name: &str, interval: u32, timeout: u32) -> Element {
    let [id, interval, timeout] =
        [format!("{owner}-{name}-interval-{interval}s"), format!("{interval}s"), format!("{timeout}s")];
    Element::new("op", &[("id", &id), ("name", name), ("interval", &interval), ("timeout", &timeout)])
}

pub(super) fn monitored(owner: &str, interval: u32) -> Element {
    Element::new("operations", &[]).with(operation(owner, "monitor", interval, 20))
}

pub(super) fn ban(resource: &str, node: &NodeName) -> Element {
    let id = format!("location-{resource}-{node}--INFINITY");
    Element::new("rsc_location", &[("id", &id), ("rsc", resource), ("node", node.as_str()), ("score", "-INFINITY")])
}

/// Keeps a copy from being promoted before it has caught up. With this prefix `status` and `doctor` report one that
/// an interrupted command has left.
pub(super) fn joining_ban(clone: &str, node: &NodeName) -> Element {
    let mut ban = ban(clone, node);
    ban.set("id", &joining_ban_id(clone, node));
    ban.set("role", "Promoted");
    ban
}

/// The clone and its address. `outsiders` are the nodes that get no instance.
pub(super) fn database(name: &str, parameters: &[(&str, String)], address: IpAddr, outsiders: &[NodeName]) -> Addition {
    let (clone, vip) = (&format!("{name}-clone"), &format!("{name}-vip"));
    let primitive = |id: &str, provider, agent| {
        Element::new("primitive", &[("id", id), ("class", "ocf"), ("provider", provider), ("type", agent)])
    };
    let operations = ADVISED.iter().filter(|it| !["meta-data", "validate-all"].contains(&it.action)).map(|it| {
        let mut op = operation(name, it.action, it.recurring.map_or(0, |(_, interval)| interval), it.timeout);
        it.recurring.iter().for_each(|(role, _)| op.set("role", role));
        op
    });
    let server = primitive(name, "pgbaton", "postgresql")
        .with(set(name, "instance_attributes", parameters))
        .with(set(name, "meta_attributes", &RECOVERY))
        .with(operations.fold(Element::new("operations", &[]), Element::with));
    let promotable = [("promotable", "true"), ("promoted-max", "1"), ("notify", "true"), ("interleave", "true")];
    let resources = vec![
        Element::new("clone", &[("id", clone)]).with(server).with(set(clone, "meta_attributes", &promotable)),
        primitive(vip, "heartbeat", "IPaddr2")
            .with(set(vip, "instance_attributes", &[("ip", address.to_string())]))
            .with(set(vip, "meta_attributes", &RECOVERY))
            .with(monitored(vip, 10)),
    ];
    // docs/setup.md has the reasons for these options.
    let order = |first: &str, then: &str, kind: &str| {
        let id = format!("order-{clone}-{vip}-{kind}");
        let actions = [("first", clone.as_str()), ("first-action", first), ("then", vip), ("then-action", then)];
        Element::new(
            "rsc_order",
            &[&[("id", id.as_str())], &actions[..], &[("symmetrical", "false"), ("kind", kind)]].concat(),
        )
    };
    let id = format!("colocation-{vip}-{clone}-INFINITY");
    let together =
        [("id", id.as_str()), ("rsc", vip), ("with-rsc", clone), ("with-rsc-role", "Promoted"), ("score", "INFINITY")];
    let mut constraints = vec![
        Element::new("rsc_colocation", &together),
        order("promote", "start", "Mandatory"),
        order("demote", "stop", "Optional"),
    ];
    for node in outsiders {
        let mut ban = ban(clone, node);
        ban.set("resource-discovery", "never");
        constraints.push(ban);
    }
    Addition { resources, constraints }
}
