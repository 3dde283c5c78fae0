//! The virtual addresses in the CIB, by the rules of [`crate::policy::address`].

use std::net::IpAddr;
use std::time::Duration;

use super::cib::{Cib, Index};
use super::xml::Element;
use crate::policy::address::{self, Kind, Limit, Part};
use crate::policy::overview::definition::Definition;
use crate::types::pacemaker_timeout;

/// Pacemaker's own.
const DEFAULT_TIMEOUT: Duration = Duration::from_secs(20);

/// Every primitive that is an address or a part of one, whatever it serves.
pub(crate) fn all(cib: &Cib) -> Vec<Part> {
    let index = Index::of(&cib.root);
    cib.root.all("primitive").into_iter().filter_map(|primitive| part(&index, primitive)).collect()
}

/// Those that go with the primary.
pub(crate) fn of_primary(cib: &Cib, definition: &Definition) -> Vec<Part> {
    let of_site: Option<IpAddr> = definition.parameters().site_address.parse().ok();
    let index = Index::of(&cib.root);
    let mut parts: Vec<_> = definition.dependents.iter().filter_map(|id| part(&index, index.get(id)?)).collect();
    parts.retain(|part| definition.followers.contains(&part.id) || (of_site.is_some() && part.ip() == of_site));
    parts
}

/// The IP addresses that go with the primary.
pub(crate) fn ips_of_primary(cib: &Cib, definition: &Definition) -> Vec<IpAddr> {
    address::ips(&of_primary(cib, definition))
}

/// Whether this primitive, group or clone holds nothing but addresses.
pub(crate) fn is_only_addresses<'a>(index: &Index<'a>, resource: &'a Element) -> bool {
    resource.all("primitive").into_iter().all(|primitive| kind(index, primitive).is_some_and(Kind::is_known))
}

fn kind<'a>(index: &Index<'a>, primitive: &'a Element) -> Option<Kind> {
    let agent = index.agent(primitive);
    Kind::of(agent.get("class"), agent.get("type"), &index.attributes(primitive, "instance_attributes"))
}

fn part<'a>(index: &Index<'a>, primitive: &'a Element) -> Option<Part> {
    let (kind, outer) = (kind(index, primitive)?, index.outermost(primitive));
    let whole = if outer.tag == "group" && is_only_addresses(index, outer) { outer } else { primitive };
    Some(Part {
        id: primitive.get("id").to_owned(),
        kind,
        host: kind.host(&index.attributes(primitive, "instance_attributes")).map(str::to_owned),
        whole: whole.get("id").to_owned(),
        start: limit(index, primitive, "start"),
        stop: limit(index, primitive, "stop"),
    })
}

fn limit<'a>(index: &Index<'a>, primitive: &'a Element, action: &str) -> Limit {
    let operation = index.operations(primitive).into_iter().find(|op| op.name == action);
    let timeout = match &operation {
        Some(op) => op.timeout,
        None => index.default_timeout(primitive, None).as_deref().and_then(pacemaker_timeout),
    };
    Limit {
        timeout: timeout.unwrap_or(DEFAULT_TIMEOUT),
        operation: operation.and_then(|mut op| op.options.remove("id")),
    }
}
