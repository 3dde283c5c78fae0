//! What the CIB holds beside the resource's definition: properties, orders, addresses, fence devices and past actions.

use std::collections::HashSet;
use std::time::Duration;

use crate::cluster::cib::{Cib, Index};
use crate::cluster::{Cluster, address, promotion_history};
use crate::policy::clients::address::Part;
use crate::policy::doctor::facts::{Address, Configuration, Device, Run};
use crate::policy::overview::definition::{Definition, Operation};
use crate::policy::setup::speed::FOR_IPV6;
use crate::types::Element;
use crate::types::pacemaker_score;

pub(super) fn read(cib: &Cib, definition: &Definition) -> Configuration {
    let (root, clone) = (&cib.root, definition.clone.as_str());
    let (index, orders) = (&Index::of(root), root.at("configuration/constraints/rsc_order"));
    let after = |action| orders.iter().filter(move |order| !later(index, order, clone, action).is_empty());
    let symmetrical = after("promote").filter(|order| order.get("symmetrical").is_empty() || order.says("symmetrical"));
    let mandatory = after("demote").filter(|order| is_mandatory(order));
    let id = |order: &&Element| order.get("id").to_owned();
    let earlier = |order: &&Element| {
        let steps = steps(index, order);
        let before = &steps[..steps.iter().position(|(it, _)| it.get("id") == clone)?];
        before.iter().find(|(it, _)| it.tag == "clone").map(|(it, _)| it.get("id").to_owned())
    };
    Configuration {
        earlier_clone: orders.iter().find_map(earlier),
        addresses: addresses(index, cib, definition),
        properties: index.properties(),
        is_master: root.all("master").iter().any(|it| it.get("id") == clone),
        default_timeout: index.get(&definition.resource).and_then(|primitive| index.default_timeout(primitive, None)),
        symmetrical_orders: symmetrical.map(id).collect(),
        mandatory_orders: mandatory.map(|order| (id(order), !order.get("score").is_empty())).collect(),
        devices: root.all("primitive").into_iter().filter_map(|primitive| device(index, root, primitive)).collect(),
        runs: runs(root, &definition.resource),
        damaged: damaged(cib, &Cluster::new(&definition.resource)),
    }
}

fn is_mandatory(order: &Element) -> bool {
    match (order.get("kind"), order.get("score")) {
        ("", score) => score.is_empty() || pacemaker_score(score) != 0,
        (kind, _) => kind.eq_ignore_ascii_case("mandatory"),
    }
}

/// The top-level resources of an order from first to last, each with its action.
fn steps<'a, 'b>(index: &Index<'a>, order: &'b Element) -> Vec<(&'a Element, &'b str)> {
    let plain = [(order.get("first"), order.get("first-action")), (order.get("then"), order.get("then-action"))];
    let sets = order.children.iter().flat_map(|set| set.children.iter().map(|it| (it.get("id"), set.get("action"))));
    sets.chain(plain).flat_map(|(id, action)| index.named(id).into_iter().map(move |it| (it, action))).collect()
}

/// The top-level resources that an order puts after this action of `first`.
fn later<'a>(index: &Index<'a>, order: &Element, first: &str, action: &str) -> Vec<&'a str> {
    let steps = steps(index, order).into_iter().map(|(resource, action)| (resource.get("id"), action));
    steps.skip_while(|step| *step != (first, action)).skip(1).map(|(id, _)| id).collect()
}

fn addresses(index: &Index<'_>, cib: &Cib, of: &Definition) -> Vec<Address> {
    let orders = cib.root.at("configuration/constraints/rsc_order");
    let after = |action| orders.iter().flat_map(|order| later(index, order, &of.clone, action)).collect::<HashSet<_>>();
    let (promotion, demotion, followers) = (after("promote"), after("demote"), HashSet::<_>::from_iter(&of.followers));
    let address = |Part { id, host, .. }| {
        let primitive = index.get(&id)?;
        let (outer, values) =
            (index.outermost(primitive).get("id"), index.attributes(primitive, "instance_attributes"));
        let is_ipv6 =
            index.agent(primitive).get("type") == "IPaddr2" && host.as_ref().is_some_and(|ip| ip.contains(':'));
        Some(Address {
            lacks_for_ipv6: FOR_IPV6.into_iter().filter(|name| is_ipv6 && !values.contains_key(*name)).collect(),
            ip: host.unwrap_or_default(),
            is_colocated: followers.contains(&id),
            after_promotion: promotion.contains(outer),
            after_demotion: demotion.contains(outer),
            id,
        })
    };
    address::all(cib).into_iter().filter(|part| part.kind.is_known()).filter_map(address).collect()
}

fn device<'a>(index: &Index<'a>, root: &Element, primitive: &'a Element) -> Option<Device> {
    let agent = Some(index.agent(primitive)).filter(|it| it.get("class") == "stonith")?;
    let [mut values, meta] = ["instance_attributes", "meta_attributes"].map(|tag| index.attributes(primitive, tag));
    let (id, operations) = (primitive.get("id").to_owned(), index.operations(primitive));
    // The others hold passwords.
    values
        .retain(|name, _| name.starts_with("pcmk_") || ["delay", "devices", "power_timeout"].contains(&name.as_str()));
    let is_enabled = !meta.get("target-role").is_some_and(|role| role.eq_ignore_ascii_case("stopped"));
    is_enabled.then(|| Device {
        agent: agent.get("type").to_owned(),
        has_further_level: has_further_level(root, &id),
        id,
        values,
        is_watchdog: agent.get("type") == "fence_watchdog",
        is_monitored: operations.iter().any(Operation::is_monitor),
    })
}

/// Whether every node that it fences by a level has a later one.
fn has_further_level(root: &Element, device: &str) -> bool {
    let levels = root.all("fencing-level");
    let target = |level: &Element| ["target", "target-pattern", "target-value"].map(|it| level.get(it).to_owned());
    let number = |level: &Element| level.get("index").parse::<u32>().ok();
    let is_followed = |own: &&Element| levels.iter().any(|it| target(it) == target(own) && number(it) > number(own));
    let mut own = levels.iter().filter(|level| level.get("devices").split(',').any(|id| id == device)).peekable();
    own.peek().is_some() && own.all(is_followed)
}

fn runs(root: &Element, resource: &str) -> Vec<Run> {
    let histories = root.all("lrm_resource").into_iter().filter(|history| history.get("id") == resource);
    let run = |op: &Element| {
        let time = |name| op.get(name).parse::<u32>().ok().map(|ms| Duration::from_millis(ms.into()));
        let (action, node) = (op.get("operation").to_owned(), op.get("on_node").to_owned());
        Some(Run { action, node, interval: time("interval")?, took: time("exec-time")? })
    };
    histories.flat_map(|history| &history.children).filter_map(run).collect()
}

fn damaged(cib: &Cib, cluster: &Cluster) -> Vec<String> {
    let failure = cib.records(cluster).err().map(|error| error.to_string());
    let name = promotion_history::name(cluster);
    let of_history = match promotion_history::parse(&cib.property(&name).unwrap_or_default()) {
        Ok(history) => (history.damaged > 0).then(|| format!("ignoring {} of the entries in {name}", history.damaged)),
        Err(newer) => Some(format!("ignoring {name}, which {newer}")),
    };
    cluster.remarks().all().into_iter().chain(failure).chain(of_history).collect()
}
