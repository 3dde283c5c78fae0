//! What is added to the CIB: the resources and constraints of the scripts in `pcs-examples`.
//!
//! It goes to `cibadmin` as one change, by standard input. That suits pcs and crmsh alike.

use std::net::IpAddr;

use super::runner::{Call, Runner};
use crate::cluster::Cluster;
use crate::cluster::cib::Cib;
use crate::cluster::scores::score_name;
use crate::ocf::ADVISED;
use crate::operator::error::{Error, refused};
use crate::policy::doctor::facts::Placement;
use crate::policy::overview::moves::joining_ban_id;
use crate::policy::setup::speed::{FOR_IPV6, FOR_SPEED};
use crate::types::Element;
use crate::types::NodeName;

/// On each resource instead of in the defaults, which may be those of other resources too.
pub(super) const RECOVERY: [(&str, &str); 3] =
    [("resource-stickiness", "10"), ("migration-threshold", "5"), ("failure-timeout", "60s")];

/// Pacemaker 2.1.5 adds the promotion score when it places an instance. With less stickiness than that, it "moves" a
/// standby to the node of a stopped primary, and so restarts the standby. Stickiness does not decide who is promoted.
const INSTANCE_RECOVERY: [(&str, &str); 3] = [("resource-stickiness", "2000"), RECOVERY[1], RECOVERY[2]];

pub(super) const PROPERTIES: [(&str, &str); 2] = [("stonith-enabled", "true"), ("start-failure-is-fatal", "false")];
pub(super) const FENCE_REACTION: (&str, &str) = ("fence-reaction", "panic");

/// How clients find the primary.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Layout {
    Address(IpAddr),
    NoAddress,
    /// One of two sites, with its address and the other's.
    Site(IpAddr, IpAddr),
}

impl Layout {
    pub(super) fn address(self) -> Option<IpAddr> {
        match self {
            Layout::Address(address) | Layout::Site(address, _) => Some(address),
            Layout::NoAddress => None,
        }
    }

    pub(super) fn parameters(self) -> Vec<(&'static str, String)> {
        let follow = ("follow", "promoted".to_owned());
        match self {
            Layout::Address(_) => Vec::new(),
            Layout::NoAddress => vec![follow],
            Layout::Site(ours, theirs) => {
                vec![follow, ("site_address", ours.to_string()), ("other_site", theirs.to_string())]
            }
        }
    }
}

#[derive(Clone, Default)]
pub(super) struct Addition {
    pub(super) resources: Vec<Element>,
    pub(super) constraints: Vec<Element>,
    pub(super) levels: Vec<Element>,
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
        let mut sections = vec![section("resources", &self.resources), section("constraints", &self.constraints)];
        if !self.levels.is_empty() {
            sections.push(section("fencing-topology", &self.levels));
        }
        format!("{:#}", section("cib", &[section("configuration", &sections)]))
    }
}

pub(super) fn add() -> Call {
    Call::of("cibadmin --modify --xml-pipe")
}

pub(super) fn delete(path: &str) -> Call {
    Call::of("cibadmin --delete-all --force --xpath").arg(path)
}

/// Pacemaker 3.0.2 has renamed `stonith-*` to `fencing-*`. The new name wins where it is set.
pub(super) fn name_in_use(cib: &Cib, name: &str) -> String {
    let renamed = name.replace("stonith-", "fencing-");
    if cib.property(&renamed).is_some() { renamed } else { name.to_owned() }
}

pub(super) fn set_property(runner: &Runner, cib: &Cib, name: &str, value: &str) -> Result<(), Error> {
    let name = &name_in_use(cib, name);
    if cib.property(name).as_deref() == Some(value) {
        return Ok(());
    }
    let set = Call::of("crm_attribute --type crm_config").args(["--name", name, "--update", value]);
    runner.run(&format!("set {name}={value}"), set)
}

/// A node that boots before the others have missed it hears of its own fencing. By default Pacemaker then ends there for
/// good; SBD would reset it. An administrator's own choice stays.
pub(super) fn reset_when_fenced(runner: &Runner, cib: &Cib) -> Result<(), Error> {
    if ["fence-reaction", "fencing-reaction"].iter().any(|name| cib.property(name).is_some()) {
        return Ok(());
    }
    let (name, value) = FENCE_REACTION;
    set_property(runner, cib, name, value)
}

/// They apply to all resources, so a cluster that has others keeps its ways. An administrator's own choice stays too.
pub(super) fn speed_up(runner: &Runner, cib: &Cib) -> Result<(), Error> {
    if cib.root.all("primitive").iter().any(|it| it.get("class") != "stonith") {
        return Ok(());
    }
    let mut unset = FOR_SPEED.iter().filter(|it| cib.property(it.name).is_none());
    unset.try_for_each(|it| set_property(runner, cib, it.name, it.value))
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

/// For a fence device whose monitor needs longer than others. Its start runs one too.
pub(super) fn slowly_monitored(owner: &str, interval: u32, timeout: u32) -> Element {
    let operations = [operation(owner, "monitor", interval, timeout), operation(owner, "start", 0, timeout)];
    operations.into_iter().fold(Element::new("operations", &[]), Element::with)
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
pub(super) fn database(name: &str, parameters: &[(&str, String)], layout: Layout, outsiders: &[NodeName]) -> Addition {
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
        .with(set(name, "meta_attributes", &INSTANCE_RECOVERY))
        .with(operations.fold(Element::new("operations", &[]), Element::with));
    let promotable = [("promotable", "true"), ("promoted-max", "1"), ("notify", "true"), ("interleave", "true")];
    let mut resources =
        vec![Element::new("clone", &[("id", clone)]).with(server).with(set(clone, "meta_attributes", &promotable))];
    resources.extend(layout.address().map(|address| {
        let mut parameters = vec![("ip", address.to_string())];
        parameters.extend(FOR_IPV6.iter().filter(|_| address.is_ipv6()).map(|name| (*name, "true".to_owned())));
        primitive(vip, "heartbeat", "IPaddr2")
            .with(set(vip, "instance_attributes", &parameters))
            .with(set(vip, "meta_attributes", &RECOVERY))
            .with(monitored(vip, 10))
    }));
    // docs/setup.md has the reasons for these options.
    let mut constraints = match layout {
        Layout::Address(_) => vec![
            with_primary(clone, vip, "INFINITY"),
            order(clone, vip, ["promote", "start"], "Mandatory"),
            order(clone, vip, ["demote", "stop"], "Optional"),
        ],
        Layout::NoAddress => Vec::new(),
        Layout::Site(..) => site_constraints(name, clone, vip, &Placement::default()),
    };
    for node in outsiders {
        let mut ban = ban(clone, node);
        ban.set("resource-discovery", "never");
        constraints.push(ban);
    }
    Addition { resources, constraints, ..Addition::default() }
}

fn with_primary(clone: &str, vip: &str, score: &str) -> Element {
    let id = format!("colocation-{vip}-{clone}-{score}");
    let together =
        [("id", id.as_str()), ("rsc", vip), ("with-rsc", clone), ("with-rsc-role", "Promoted"), ("score", score)];
    Element::new("rsc_colocation", &together)
}

fn order(clone: &str, vip: &str, [first, then]: [&str; 2], kind: &str) -> Element {
    let id = format!("order-{clone}-{vip}-{kind}");
    let actions = [("first", clone), ("first-action", first), ("then", vip), ("then-action", then)];
    Element::new(
        "rsc_order",
        &[&[("id", id.as_str())], &actions[..], &[("symmetrical", "false"), ("kind", kind)]].concat(),
    )
}

pub(super) fn ticket_name(resource: &str) -> String {
    format!("{resource}-write")
}

/// The ticket, and an address that also runs without a primary. Constraints that are `present` keep their ids, so that
/// these replace them.
pub(super) fn site_constraints(name: &str, clone: &str, vip: &str, present: &Placement) -> Vec<Element> {
    let (ticket, score) = (ticket_name(name), score_name(&Cluster::new(name)));
    let named = |mut constraint: Element, id: &str| {
        constraint.set("id", id);
        constraint
    };
    let id_or = |found: &Option<(String, bool)>, new: String| found.as_ref().map_or(new, |(id, _)| id.clone());
    let bound = [("ticket", ticket.as_str()), ("rsc", clone), ("rsc-role", "Promoted"), ("loss-policy", "demote")];
    let mut constraints = vec![
        named(Element::new("rsc_ticket", &bound), &format!("ticket-{ticket}-{clone}-Promoted")),
        named(
            with_primary(clone, vip, "100000"),
            &id_or(&present.with_primary, format!("colocation-{vip}-{clone}-100000")),
        ),
        named(
            order(clone, vip, ["promote", "start"], "Optional"),
            &id_or(&present.after_promotion, format!("order-{clone}-{vip}-promote")),
        ),
    ];
    if !present.after_demotion {
        constraints.push(order(clone, vip, ["demote", "stop"], "Optional"));
    }
    if !present.with_instance {
        let together = Element::new("rsc_colocation", &[("rsc", vip), ("with-rsc", clone), ("score", "INFINITY")]);
        constraints.push(named(together, &format!("colocation-{vip}-{clone}-instance")));
    }
    if !present.by_score {
        let id = format!("location-{vip}-by-score");
        let defined = Element::new("expression", &[("attribute", &score), ("operation", "defined")]);
        let rule =
            Element::new("rule", &[("score-attribute", &score)]).with(named(defined, &format!("{id}-rule-expr")));
        constraints
            .push(named(Element::new("rsc_location", &[("rsc", vip)]), &id).with(named(rule, &format!("{id}-rule"))));
    }
    constraints
}
