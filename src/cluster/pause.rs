//! A pause: a set of meta attributes of its own on the clone, with `maintenance=true` and a rule that ends it.

use super::cib::{Cib, delete, rule_until};
use super::formats::stored_words;
use super::table::{PAUSE_MAINTENANCE, PAUSED_BY, Place, Row};
use super::{ClusterError, bounded};
use crate::policy::overview::definition::{Definition, Pause};
use crate::sys::{Deadline, Program};
use crate::types::Element;
use crate::types::Moment;

/// A copy of the CIB with this pause, or without any.
pub fn in_copy(cib: &Cib, definition: &Definition, pause: Option<&Pause>) -> Cib {
    cib.edited(&mut |element| {
        if is_clone(element, definition) {
            element.children.retain(|child| child.get("id") != Place::pause_set(&definition.resource));
            element.children.extend(pause.map(|pause| set(definition, pause)));
        }
    })
}

/// A copy of the CIB without a pause or any other kind of maintenance.
pub fn all_managed(cib: &Cib) -> Cib {
    let is_switch = |it: &Element| matches!(it.get("name"), "maintenance-mode" | "maintenance" | "is-managed");
    cib.edited(&mut |element| element.children.retain(|child| !is_switch(child)))
}

/// Begins a pause, or replaces the present one without a gap.
///
/// Fails when the cluster does not answer. It may still take effect.
pub fn begin(cib: &Cib, definition: &Definition, pause: &Pause, deadline: Deadline) -> Result<(), ClusterError> {
    let tag = cib.outermost(&definition.clone).map_or("clone", |clone| &clone.tag);
    let (verb, change) = match definition.pause {
        Some(_) => ("--replace", set(definition, pause)),
        None => ("--modify", Element::new(tag, &[("id", &definition.clone)]).with(set(definition, pause))),
    };
    let tool = Program::new("cibadmin").args([verb, "--scope", "resources", "--xml-text", &change.to_string()]);
    Ok(tool.run(bounded(deadline)).map(drop)?)
}

/// Ends the pause.
pub fn end(definition: &Definition, deadline: Deadline) -> Result<(), ClusterError> {
    delete(&format!("//meta_attributes[@id='{}']", Place::pause_set(&definition.resource)), deadline)
}

/// Removes a pause that ended some minutes ago, so on the DC's clock too. Other tools would find its attribute, and set
/// that to no effect.
pub fn sweep(definition: &Definition, now: Moment, deadline: Deadline) -> Result<(), ClusterError> {
    let ended = definition.pause.as_ref().and_then(|pause| pause.until).filter(|end| now.since(*end).as_secs() > 120);
    let (Some(end), id) = (ended, Place::pause_set(&definition.resource)) else { return Ok(()) };
    delete(&format!("//meta_attributes[@id='{id}'][rule/date_expression/@end='{}Z']", end.plain()), deadline)
}

/// Whether a recurring monitor of the resource has a result on that node. Pacemaker removes its result when it cancels it,
/// but one from before a reload stays.
pub fn is_monitored(cib: &Cib, resource: &str, node: &str) -> bool {
    let states = cib.root.at("status/node_state").into_iter().filter(|state| state.get("uname") == node);
    let results: Vec<_> = states.flat_map(|state| state.all("lrm_rsc_op")).collect();
    let last_call = |kind: &str| {
        let of_kind = results.iter().filter(|it| it.get("id").starts_with(&format!("{resource}_{kind}")));
        of_kind.filter_map(|it| it.get("call-id").parse::<u64>().ok()).max()
    };
    last_call("monitor_") > last_call("last_0")
}

fn is_clone(element: &Element, definition: &Definition) -> bool {
    element.get("id") == definition.clone && !element.all("primitive").is_empty()
}

fn set(definition: &Definition, pause: &Pause) -> Element {
    let id = Place::pause_set(&definition.resource);
    let pair = |row: &Row, value: &str| {
        let name = row.name(&definition.resource);
        Element::new("nvpair", &[("id", &format!("{id}-{name}")), ("name", &name), ("value", value)])
    };
    let mut set = Element::new("meta_attributes", &[("id", &id), ("score", "INFINITY")]);
    set.children.extend(pause.until.map(|until| rule_until(&format!("{id}-rule"), until)));
    set.with(pair(&PAUSE_MAINTENANCE, "true")).with(pair(&PAUSED_BY, &stored_words(&pause.by)))
}
