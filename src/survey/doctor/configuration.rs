//! What the checks need from the CIB, beside the resource's definition.

use std::time::Duration;

use crate::cluster::cib::{Cib, pairs};
use crate::cluster::xml::Element;
use crate::cluster::{Cluster, promotions};
use crate::policy::doctor::facts::{Address, Configuration, Device, Run};
use crate::policy::overview::definition::Definition;

pub(super) fn read(cib: &Cib, definition: &Definition) -> Configuration {
    let (root, clone) = (&cib.root, definition.clone.as_str());
    let orders = root.at("configuration/constraints/rsc_order");
    let after = |action| orders.iter().filter(move |order| !later(order, clone, Some(action)).is_empty());
    let symmetrical = after("promote").filter(|order| order.get("symmetrical").is_empty() || order.says("symmetrical"));
    let mandatory = after("demote").filter(|it| matches!(it.get("kind"), "" | "Mandatory") && it.get("score") != "0");
    let id = |order: &&Element| order.get("id").to_owned();
    let precedes = |other: &&str| orders.iter().any(|order| later(order, other, None).contains(&clone));
    Configuration {
        earlier_clone: root.all("clone").iter().map(|it| it.get("id")).find(precedes).map(str::to_owned),
        addresses: root.all("primitive").into_iter().filter_map(|it| address(cib, it, definition)).collect(),
        properties: pairs(&root.at("configuration/crm_config/cluster_property_set")),
        is_master: root.all("master").iter().any(|it| it.get("id") == clone),
        default_timeout: pairs(&root.at("configuration/op_defaults/meta_attributes")).remove("timeout"),
        symmetrical_orders: symmetrical.map(id).collect(),
        mandatory_orders: mandatory.map(|order| (id(order), !order.get("score").is_empty())).collect(),
        devices: root.all("primitive").into_iter().filter_map(|primitive| device(cib, primitive)).collect(),
        runs: runs(root, &definition.resource),
        damaged: damaged(cib, &Cluster::new(&definition.resource)),
    }
}

/// The resources that an order puts after this action of `first`, or after any.
fn later<'a>(order: &'a Element, first: &str, action: Option<&str>) -> Vec<&'a str> {
    let is_meant = |id: &str, found: &str| id == first && action.is_none_or(|action| action == found);
    if is_meant(order.get("first"), order.get("first-action")) {
        return vec![order.get("then")];
    }
    let all = order.children.iter().flat_map(|set| set.children.iter().map(|it| (it.get("id"), set.get("action"))));
    all.skip_while(|(id, found)| !is_meant(id, found)).skip(1).map(|(id, _)| id).collect()
}

fn address(cib: &Cib, primitive: &Element, of: &Definition) -> Option<Address> {
    cib.template(primitive).unwrap_or(primitive).get("type").starts_with("IPaddr").then_some(())?;
    let Definition { resource: id, clone: group, mut values, .. } = cib.definition(primitive.get("id"))?;
    let orders = cib.root.at("configuration/constraints/rsc_order");
    let [after_promotion, after_demotion] = ["promote", "demote"].map(|action| {
        orders.iter().flat_map(|order| later(order, &of.clone, Some(action))).any(|it| it == id || it == group)
    });
    Some(Address {
        ip: values.remove("ip")?,
        is_colocated: of.followers.contains(&id),
        id,
        after_promotion,
        after_demotion,
    })
}

fn device(cib: &Cib, primitive: &Element) -> Option<Device> {
    let agent = Some(cib.template(primitive).unwrap_or(primitive)).filter(|it| it.get("class") == "stonith")?;
    let Definition { resource: id, mut values, meta, operations, .. } = cib.definition(primitive.get("id"))?;
    // The others hold passwords.
    values.retain(|name, _| name.starts_with("pcmk_") || name == "delay");
    let is_enabled = !meta.get("target-role").is_some_and(|role| role.eq_ignore_ascii_case("stopped"));
    is_enabled.then(|| Device {
        id,
        values,
        is_watchdog: agent.get("type") == "fence_watchdog",
        is_monitored: operations.iter().any(|op| op.name == "monitor"),
    })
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
    let failure = cib.durable(cluster).err().map(|error| error.to_string());
    let name = promotions::name(cluster);
    let of_ledger = match promotions::parse(&cib.property(&name).unwrap_or_default()) {
        Ok(ledger) => (ledger.damaged > 0).then(|| format!("ignoring {} of the entries in {name}", ledger.damaged)),
        Err(newer) => Some(format!("ignoring {name}, which {newer}")),
    };
    cluster.remarks().all().into_iter().chain(failure).chain(of_ledger).collect()
}
