//! The commands that add a missing constraint. They are Pacemaker's own, which users of both pcs and crmsh have.

use crate::types::{for_shell, for_xml};

/// An element of the CIB as text. `content` is XML already.
pub(crate) fn element(tag: &str, attributes: &[(&str, &str)], content: &str) -> String {
    let attributes: String =
        attributes.iter().map(|(name, value)| format!(r#" {name}="{}""#, for_xml(value))).collect();
    if content.is_empty() { format!("<{tag}{attributes}/>") } else { format!("<{tag}{attributes}>{content}</{tag}>") }
}

fn create(constraint: &str) -> String {
    format!("cibadmin --create --scope constraints --xml-text {}", for_shell(constraint))
}

/// Keeps a resource with the primary.
pub(crate) fn with_primary(resource: &str, clone: &str, score: &str) -> String {
    let id = format!("{resource}-with-promoted-{clone}");
    let attributes =
        [("id", &*id), ("rsc", resource), ("with-rsc", clone), ("with-rsc-role", "Promoted"), ("score", score)];
    create(&element("rsc_colocation", &attributes, ""))
}

/// Keeps a resource with any running instance.
pub(crate) fn with_instance(resource: &str, clone: &str) -> String {
    let id = format!("{resource}-with-{clone}");
    create(&element(
        "rsc_colocation",
        &[("id", &id), ("rsc", resource), ("with-rsc", clone), ("score", "INFINITY")],
        "",
    ))
}

/// An asymmetrical order of an action of the clone's and one of another resource.
pub(crate) fn order((first_action, clone): (&str, &str), (then_action, resource): (&str, &str), kind: &str) -> String {
    let id = format!("{then_action}-{resource}-after-{first_action}-{clone}");
    let first = [("id", &*id), ("first", clone), ("first-action", first_action)];
    let then = [("then", resource), ("then-action", then_action), ("symmetrical", "false"), ("kind", kind)];
    create(&element("rsc_order", &[&first[..], &then].concat(), ""))
}

/// Places a resource by a node attribute.
pub(crate) fn by_attribute(resource: &str, attribute: &str) -> String {
    let id = format!("{resource}-by-{attribute}");
    let defined = [("id", &*format!("{id}-defined")), ("attribute", attribute), ("operation", "defined")];
    let rule = [("id", &*format!("{id}-rule")), ("score-attribute", attribute)];
    let rule = element("rule", &rule, &element("expression", &defined, ""));
    create(&element("rsc_location", &[("id", &id), ("rsc", resource)], &rule))
}

/// Lets the clone have a primary only while the ticket is granted.
pub(crate) fn ticket(ticket: &str, clone: &str) -> String {
    let id = format!("promoted-{clone}-needs-{ticket}");
    let attributes =
        [("id", &*id), ("ticket", ticket), ("rsc", clone), ("rsc-role", "Promoted"), ("loss-policy", "demote")];
    create(&element("rsc_ticket", &attributes, ""))
}

/// Removes the constraint of this id.
pub(crate) fn delete(tag: &str, id: &str) -> String {
    format!("cibadmin --delete --xml-text {}", for_shell(&element(tag, &[("id", id)], "")))
}
