//! The commands that add a missing constraint. They are Pacemaker's own, which users of both pcs and crmsh have.

use crate::types::{Element, for_shell};

pub fn create(constraint: &Element) -> String {
    format!("cibadmin --create --scope constraints --xml-text {}", for_shell(&constraint.to_string()))
}

/// Keeps a resource with the primary.
pub fn with_primary(resource: &str, clone: &str, score: &str) -> String {
    let id = format!("{resource}-with-promoted-{clone}");
    let attributes =
        [("id", &*id), ("rsc", resource), ("with-rsc", clone), ("with-rsc-role", "Promoted"), ("score", score)];
    create(&Element::new("rsc_colocation", &attributes))
}

/// Keeps a resource with any running instance.
pub fn with_instance(resource: &str, clone: &str) -> String {
    let id = format!("{resource}-with-{clone}");
    create(&Element::new(
        "rsc_colocation",
        &[("id", &id), ("rsc", resource), ("with-rsc", clone), ("score", "INFINITY")],
    ))
}

/// An asymmetrical order of an action of the clone's and one of another resource.
pub fn order((first_action, clone): (&str, &str), (then_action, resource): (&str, &str), kind: &str) -> String {
    let id = format!("{then_action}-{resource}-after-{first_action}-{clone}");
    let first = [("id", &*id), ("first", clone), ("first-action", first_action)];
    let then = [("then", resource), ("then-action", then_action), ("symmetrical", "false"), ("kind", kind)];
    create(&Element::new("rsc_order", &[&first[..], &then].concat()))
}

/// Places a resource by a node attribute.
pub fn by_attribute(resource: &str, attribute: &str) -> String {
    let id = format!("{resource}-by-{attribute}");
    let defined = [("id", &*format!("{id}-defined")), ("attribute", attribute), ("operation", "defined")];
    let rule = [("id", &*format!("{id}-rule")), ("score-attribute", attribute)];
    let rule = Element::new("rule", &rule).with(Element::new("expression", &defined));
    create(&Element::new("rsc_location", &[("id", &id), ("rsc", resource)]).with(rule))
}

/// Lets the clone have a primary only while the ticket is granted.
pub fn ticket(ticket: &str, clone: &str) -> String {
    let id = format!("promoted-{clone}-needs-{ticket}");
    let attributes =
        [("id", &*id), ("ticket", ticket), ("rsc", clone), ("rsc-role", "Promoted"), ("loss-policy", "demote")];
    create(&Element::new("rsc_ticket", &attributes))
}

/// Removes the constraint of this id.
pub fn delete(tag: &str, id: &str) -> String {
    format!("cibadmin --delete --xml-text {}", for_shell(&Element::new(tag, &[("id", id)]).to_string()))
}
