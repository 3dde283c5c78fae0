//! Changing a parameter of the resource, in a copy of the CIB or in the cluster.

pub mod probes;

use super::ClusterError;
use super::cib::{Cib, Index, delete, merge_privately};
use crate::sys::Deadline;
use crate::types::Element;
use crate::types::Order;

/// A set of instance attributes, to be merged into the resource's primitive.
#[derive(Clone, Debug)]
pub struct Change {
    resource: String,
    set: Element,
}

impl Change {
    /// Gives a parameter this value on all nodes. It stays in the set whose value counts, or joins the set that comes first.
    pub fn of_parameter(cib: &Cib, resource: &str, name: &str, value: &str) -> Self {
        let primitives = cib.root.all("primitive").into_iter().filter(|it| it.get("id") == resource);
        let own = primitives.flat_map(|it| it.at("instance_attributes"));
        let sets = Index::by_precedence(own.filter(|set| set.at("rule").is_empty() && !set.get("id").is_empty()));
        let pair_in = |set: &Element| {
            let pair = set.children.iter().find(|it| it.get("name") == name && !it.get("id").is_empty());
            pair.map(|it| it.get("id").to_owned())
        };
        let set = sets.iter().find(|set| pair_in(set).is_some()).or(sets.first());
        let set_id = set.map_or(format!("{resource}-instance_attributes"), |set| set.get("id").to_owned());
        let id = set.and_then(|set| pair_in(set)).unwrap_or(format!("{set_id}-{name}"));
        let pair = Element::new("nvpair", &[("id", &id), ("name", name), ("value", value)]);
        Change {
            resource: resource.to_owned(),
            set: Element::new("instance_attributes", &[("id", &set_id)]).with(pair),
        }
    }

    /// Sets `request` under a rule, so that Pacemaker reloads only the node that is meant. It replaces an earlier order.
    pub fn of_order(resource: &str, order: &Order) -> Self {
        let part = |tag: &str, attributes: &[(&str, &str)]| {
            let mut element = Element::new(tag, attributes);
            element.set("id", &order_id(resource, tag));
            element
        };
        let node = part("expression", &[("attribute", "#uname"), ("operation", "eq"), ("value", order.node.as_str())]);
        let set =
            part("instance_attributes", &[("score", "INFINITY")]).with(part("rule", &[("score", "0")]).with(node));
        Change {
            resource: resource.to_owned(),
            set: set.with(part("nvpair", &[("name", "request"), ("value", &order.to_string())])),
        }
    }

    /// What is merged into the primitive.
    pub fn into_set(self) -> Element {
        self.set
    }

    /// The CIB as it would be afterwards.
    pub fn tried_on(&self, cib: &Cib) -> Cib {
        cib.edited(&mut |element| {
            if element.tag == "primitive" && element.get("id") == self.resource {
                merge(element, &self.set);
            }
        })
    }

    /// Makes the change in the cluster, in one write.
    pub fn write(&self, deadline: Deadline) -> Result<(), ClusterError> {
        let xml = Element::new("primitive", &[("id", &self.resource)]).with(self.set.clone()).to_string();
        merge_privately(Some("resources"), &xml, deadline)
    }
}

/// Removes what [`Change::of_order`] has added, unless another order has replaced it.
pub fn remove_order(resource: &str, order: &Order, deadline: Deadline) -> Result<(), ClusterError> {
    let id = order_id(resource, "instance_attributes");
    let path = format!("//instance_attributes[@id='{id}'][nvpair/@value='{order}']");
    delete(&path, deadline)
}

/// The CIB as it would be after [`remove_order`].
pub fn withdrawn(cib: &Cib, resource: &str) -> Cib {
    let id = order_id(resource, "instance_attributes");
    cib.edited(&mut |element| element.children.retain(|child| child.get("id") != id))
}

/// The order that a command has given and not withdrawn.
pub fn standing_order(cib: &Cib, resource: &str) -> Option<Order> {
    let id = order_id(resource, "nvpair");
    Order::parse(cib.root.all("nvpair").into_iter().find(|pair| pair.get("id") == id)?.get("value"))
}

fn order_id(resource: &str, tag: &str) -> String {
    format!("pgbaton-{resource}-request-{tag}")
}

/// Whether an action of this resource has begun and not ended.
pub fn has_pending_action(cib: &Cib, resource: &str) -> bool {
    let histories = cib.root.all("lrm_resource").into_iter().filter(|it| it.get("id") == resource);
    histories.flat_map(|it| &it.children).any(|op| op.get("op-status") == "-1" && op.get("interval") == "0")
}

/// As `cibadmin --modify` does it.
fn merge(parent: &mut Element, new: &Element) {
    match parent.children.iter_mut().find(|old| old.get("id") == new.get("id")) {
        None => parent.children.push(new.clone()),
        Some(old) if new.children.is_empty() => *old = new.clone(),
        Some(old) => new.children.iter().for_each(|child| merge(old, child)),
    }
}
