//! The virtual addresses in the CIB, by the rules of [`crate::policy::clients::address`].

use std::net::IpAddr;
use std::time::Duration;

use super::cib::{Cib, Index, pairs};
use crate::policy::clients::address::{self, Kind, Limit, Part};
use crate::policy::lifecycle::deferred_start::Stop;
use crate::policy::overview::definition::Definition;
use crate::types::Element;
use crate::types::{NodeName, is_false, is_true, pacemaker_timeout};

/// Pacemaker's own.
const DEFAULT_TIMEOUT: Duration = Duration::from_secs(20);

/// Every primitive that is an address or a part of one, whatever it serves.
pub fn all(cib: &Cib) -> Vec<Part> {
    let index = Index::of(&cib.root);
    cib.root.all("primitive").into_iter().filter_map(|primitive| part(&index, primitive)).collect()
}

/// Those that go with the primary.
pub fn of_primary(cib: &Cib, definition: &Definition) -> Vec<Part> {
    let of_site: Option<IpAddr> = definition.parameters().site_address.parse().ok();
    let index = Index::of(&cib.root);
    let mut parts: Vec<_> = definition.dependents.iter().filter_map(|id| part(&index, index.get(id)?)).collect();
    parts.retain(|part| definition.followers.contains(&part.id) || (of_site.is_some() && part.ip() == of_site));
    parts
}

/// The IP addresses that go with the primary.
pub fn ips_of_primary(cib: &Cib, definition: &Definition) -> Vec<IpAddr> {
    address::ips(&of_primary(cib, definition))
}

/// How far the stops of these resources are on that node.
pub fn stop_on(cib: &Cib, node: &NodeName, resources: &[String]) -> Stop {
    let states = cib.root.at("status/node_state").into_iter().filter(|state| state.get("uname") == node.as_str());
    let operations: Vec<_> = states.flat_map(|state| state.all("lrm_rsc_op")).collect();
    let stops: Vec<_> = operations.into_iter().filter(|op| op.get("operation") == "stop").collect();
    let is_stopped = |resource: &String| {
        // Pacemaker's entry for the last action that does not recur.
        let id = format!("{resource}_last_0");
        stops.iter().any(|op| op.get("id") == id && op.get("op-status") == "0" && op.get("rc-code") == "0")
    };
    if resources.iter().all(is_stopped) {
        Stop::Done
    } else if stops.iter().any(|op| op.get("op-status") == "-1") {
        Stop::UnderWay
    } else {
        Stop::Outstanding
    }
}

/// Whether this primitive, group or clone holds nothing but addresses.
pub fn is_only_addresses<'a>(index: &Index<'a>, resource: &'a Element) -> bool {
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
        unmanaged_by: [primitive, outer].into_iter().find_map(unmanaged_by),
    })
}

fn unmanaged_by(resource: &Element) -> Option<(String, &'static str)> {
    let meta = pairs(&resource.at("meta_attributes"));
    let name = if meta.get("maintenance").is_some_and(|it| is_true(it)) {
        "maintenance"
    } else if meta.get("is-managed").is_some_and(|it| is_false(it)) {
        "is-managed"
    } else {
        return None;
    };
    Some((resource.get("id").to_owned(), name))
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

#[cfg(test)]
mod tests {
    use super::*;

    /// From version 2.1.5, shortened.
    #[test]
    fn only_this_nodes_history_tells_of_a_stop() {
        let last = |resource: &str, rest: &str| {
            format!(r#"<lrm_resource id="{resource}"><lrm_rsc_op id="{resource}_last_0" {rest}/></lrm_resource>"#)
        };
        let started = r#"operation="start" op-status="0" rc-code="0""#;
        let stopping = r#"operation="stop" op-status="-1" rc-code="193""#;
        let stopped = r#"operation="stop" op-status="0" rc-code="0""#;
        for (of_vip, of_application, expected) in [
            (started, started, Stop::Outstanding),
            (started, stopping, Stop::UnderWay),
            (stopping, stopped, Stop::UnderWay),
            (r#"operation="stop" op-status="0" rc-code="1""#, stopped, Stop::Outstanding),
            (stopped, stopping, Stop::Done),
        ] {
            let here = [last("vip", of_vip), last("route", stopped), last("application", of_application)].concat();
            let there = last("vip", stopped);
            let cib = Cib::parse(&format!(
                r#"<cib><configuration/><status><node_state uname="srv2">{there}</node_state>
                <node_state uname="srv1">{here}</node_state></status></cib>"#
            ));
            let resources = ["route".to_owned(), "vip".to_owned()];
            assert_eq!(stop_on(&cib.unwrap(), &"srv1".parse().unwrap(), &resources), expected, "{of_vip}");
        }
    }
}
