//! What in a CIB may keep the primary from a node or draw it there, and copies of the CIB without it.

use std::collections::BTreeSet;

use super::address;
use super::cib::{Cib, Index, role};
use crate::policy::constraints::{create, delete};
use crate::policy::findings::cures::modify;
use crate::policy::overview::definition::Definition;
use crate::policy::overview::pacemaker::Status;
use crate::policy::overview::placement::{Influence, Kind};
use crate::types::{Element, INFINITY, NodeName, Role, excerpt, for_shell, is_false, is_true, joined, pacemaker_score};

/// An influence, and where it is.
pub struct Suspect {
    pub influence: Influence,
    place: Place,
}

enum Place {
    /// The element with this id.
    Configuration(String),
    /// The pair with this id, which is to get a finite value.
    Stickiness(String),
    /// This constraint is missing.
    Missing(Element),
    /// A resource's failures on a node.
    Status { resource: String, node: String, is_active: bool },
}

/// The properties that place resources, each with its default.
const PROPERTIES: [(&str, &str); 2] = [("placement-strategy", "default"), ("node-health-strategy", "none")];

/// Without any, Pacemaker would move resources for balance at once.
const FINITE_STICKINESS: &str = "1000";

/// All that concerns the database or a resource that is tied to it, in the order of [`Kind`]. The cluster that `create`
/// makes has none, and so costs no simulation.
pub fn suspects(cib: &Cib, definition: &Definition, status: &Status) -> Vec<Suspect> {
    let index = Index::of(&cib.root);
    let tied = tied_to(cib, &index, &definition.clone);
    let others = || tied.iter().filter(|id| **id != definition.clone).filter_map(|id| index.get(id));
    let mut all = properties(cib);
    all.extend(constraints(cib, &index, &tied, definition, status));
    for holder in cib.root.at("configuration/rsc_defaults").into_iter().chain(others()) {
        all.extend(meta_attributes(holder));
    }
    if is_opt_in(cib) {
        let lacks_it = |it: &&Element| index.get(&format!("{}-anywhere", it.get("id"))).is_none();
        all.extend(others().filter(lacks_it).map(lack_of_location));
    }
    all.extend(failures(cib, status, &others().flat_map(|it| it.all("primitive")).map(|it| it.get("id")).collect()));
    all.sort_by_key(|suspect| suspect.influence.kind);
    all
}

/// A copy without these.
pub fn without(cib: &Cib, suspects: &[&Suspect]) -> Cib {
    cib.edited(&mut |element| {
        for suspect in suspects {
            match &suspect.place {
                Place::Configuration(id) => element.children.retain(|child| child.get("id") != id),
                Place::Stickiness(id) if element.get("id") == id => element.set("value", FINITE_STICKINESS),
                Place::Missing(constraint) if element.tag == "constraints" => element.children.push(constraint.clone()),
                Place::Status { resource, node, is_active } if element.get("uname") == node => {
                    // Without its history a running resource would look stopped, and lose its stickiness.
                    let history = if *is_active { format!("{resource}_last_failure_0") } else { resource.clone() };
                    let is_left = |it: &Element| it.get("id") != history && failed(it) != Some(resource);
                    element.edit(&mut |it| it.children.retain(is_left));
                }
                Place::Stickiness(_) | Place::Missing(_) | Place::Status { .. } => {}
            }
        }
    })
}

/// A copy without the preferences of the database's own moves, which have findings of their own.
pub fn without_preferences(cib: &Cib, definition: &Definition) -> Cib {
    let is_preference = |child: &Element| definition.moves.iter().any(|it| !it.is_ban && it.id == child.get("id"));
    cib.edited(&mut |element| element.children.retain(|child| !is_preference(child)))
}

/// Whether a resource runs only where a location constraint allows it.
fn is_opt_in(cib: &Cib) -> bool {
    cib.property("symmetric-cluster").is_some_and(|value| is_false(&value))
}

/// Its ties to the database still keep it from the nodes without one.
fn lack_of_location(resource: &Element) -> Suspect {
    let (resource, id) = (resource.get("id"), format!("{}-anywhere", resource.get("id")));
    let any_node = [("id", &*format!("{id}-node")), ("attribute", "#uname"), ("operation", "defined")];
    let rule = Element::new("rule", &[("id", &format!("{id}-rule")), ("score", "0")]);
    let rule = rule.with(Element::new("expression", &any_node));
    let constraint = Element::new("rsc_location", &[("id", &id), ("rsc", resource)]).with(rule);
    let name = format!("symmetric-cluster=false, without a location for {resource} there");
    let influence = Influence { kind: Kind::Location, name, removal: create(&constraint) };
    Suspect { influence, place: Place::Missing(constraint) }
}

/// The top-level resources that a chain of colocations and orders leads to, with this one.
fn tied_to<'a>(cib: &'a Cib, index: &Index<'a>, clone: &'a str) -> BTreeSet<&'a str> {
    let ties = ["rsc_colocation", "rsc_order"].map(|tag| cib.root.at(&format!("configuration/constraints/{tag}")));
    let mut ties: Vec<_> = ties.into_iter().flatten().map(|tie| named_in(cib, index, tie)).collect();
    let mut tied = BTreeSet::from([clone]);
    while let Some(next) = ties.iter().position(|tie| !tie.is_disjoint(&tied)) {
        tied.extend(ties.swap_remove(next));
    }
    tied
}

/// The top-level resources of a constraint, which may name them in sets, by tags or by their template.
fn named_in<'a>(cib: &'a Cib, index: &Index<'a>, constraint: &'a Element) -> BTreeSet<&'a str> {
    let sets = constraint.at("resource_set").into_iter().map(|set| index.get(set.get("id-ref")).unwrap_or(set));
    let in_sets = sets.flat_map(|set| &set.children).map(|it| it.get("id"));
    let ids = ["rsc", "with-rsc", "first", "then"].map(|side| constraint.get(side)).into_iter().chain(in_sets);
    let mut named = BTreeSet::new();
    for resource in ids.flat_map(|id| index.named(id)) {
        if resource.tag == "template" {
            let users = cib.root.all("primitive").into_iter().filter(|it| it.get("template") == resource.get("id"));
            named.extend(users.map(|it| index.outermost(it).get("id")));
        } else {
            named.insert(resource.get("id"));
        }
    }
    named
}

fn constraints<'a>(
    cib: &'a Cib,
    index: &Index<'a>,
    tied: &BTreeSet<&str>,
    definition: &Definition,
    status: &Status,
) -> Vec<Suspect> {
    let is_database = |id: &&str| *id == definition.clone;
    let (addresses, is_opt_in) = (address::all(cib), is_opt_in(cib));
    let holders: BTreeSet<_> = addresses.iter().flat_map(|part| index.named(&part.id)).map(|it| it.get("id")).collect();
    let is_address = |id: &&str| holders.contains(id);
    let mut found = Vec::new();
    for constraint in cib.root.at("configuration/constraints").into_iter().flat_map(|list| &list.children) {
        let (id, named) = (constraint.get("id"), named_in(cib, index, constraint));
        let pattern = constraint.get("rsc-pattern");
        // These say which nodes have an instance at all.
        let is_ban = status.members.iter().any(|it| it.banned_by.as_deref() == Some(id));
        let is_for_primary = constraint
            .all("rule")
            .into_iter()
            .chain([constraint])
            .any(|it| role(it.get("role")) == Some(Role::Primary));
        let allows = is_opt_in && constraint.tag == "rsc_location" && named.iter().any(is_database) && !is_for_primary;
        let is_move = definition.moves.iter().any(|it| it.id == id);
        if is_ban || allows || is_move || (pattern.is_empty() && named.is_disjoint(tied)) {
            continue;
        }
        // Removing what makes the address follow the primary is no cure.
        let binds_address = named.iter().all(|id| is_database(id) || is_address(id))
            && named.iter().any(is_database)
            && pacemaker_score(constraint.get("score")) >= 0;
        let kind = match constraint.tag.as_str() {
            "rsc_location" if id.starts_with("cli-") => Kind::Leftover,
            "rsc_location" if pattern.is_empty() && named.iter().all(is_database) => Kind::OwnLocation,
            "rsc_location" => Kind::Location,
            "rsc_colocation" | "rsc_order" if !binds_address => Kind::ColocationOrOrder,
            "rsc_ticket" if !named.iter().any(is_database) => Kind::Location,
            _ => continue,
        };
        let subject = if pattern.is_empty() { Vec::from_iter(named).join(", ") } else { excerpt(pattern) };
        // Such a rule may be a guard that works, such as one on `pingd`.
        let tested = constraint.all("expression").into_iter().map(|it| it.get("attribute"));
        let tested: BTreeSet<_> = tested.filter(|name| !name.is_empty() && !name.starts_with('#')).collect();
        let rule = if tested.is_empty() {
            String::new()
        } else {
            format!("; it tests the node attribute {}, so check that first", joined(&tested, " and "))
        };
        found.push(element(kind, format!("the constraint {id} ({subject}{rule})"), constraint));
    }
    found
}

fn properties(cib: &Cib) -> Vec<Suspect> {
    let is_set = |pair: &&Element| {
        PROPERTIES.iter().any(|(name, default)| pair.get("name") == *name && pair.get("value") != *default)
    };
    let pairs = cib.root.at("configuration/crm_config/cluster_property_set/nvpair").into_iter().filter(is_set);
    pairs.map(|pair| element(Kind::Property, format!("the property {}", assignment(pair)), pair)).collect()
}

/// A finite stickiness yields to a switchover, and afterwards holds the primary where it is.
fn meta_attributes(holder: &Element) -> Vec<Suspect> {
    let matters = |pair: &&Element| match (pair.get("name"), pair.get("value")) {
        ("resource-stickiness", value) => !(0..INFINITY).contains(&pacemaker_score(value)),
        ("is-managed", value) => is_false(value),
        ("maintenance", value) => is_true(value),
        ("target-role", value) => value.eq_ignore_ascii_case("stopped"),
        _ => false,
    };
    let owner = if holder.tag == "rsc_defaults" { "rsc_defaults" } else { holder.get("id") };
    let pairs = holder.all("meta_attributes").into_iter().flat_map(|set| set.at("nvpair")).filter(matters);
    let suspect = |pair: &Element| {
        let (mut suspect, id) =
            (element(Kind::MetaAttribute, format!("{} in {owner}", assignment(pair)), pair), pair.get("id"));
        if pair.get("name") == "resource-stickiness" {
            suspect.influence.removal = modify("nvpair", id, "value", FINITE_STICKINESS);
            suspect.place = Place::Stickiness(id.to_owned());
        }
        suspect
    };
    pairs.map(suspect).collect()
}

fn failures(cib: &Cib, status: &Status, resources: &BTreeSet<&str>) -> Vec<Suspect> {
    let mut found = Vec::new();
    for state in cib.root.at("status/node_state") {
        let node = state.get("uname");
        let counted: BTreeSet<_> = state.all("nvpair").into_iter().filter_map(failed).collect();
        let unfit: BTreeSet<_> =
            state.all("lrm_resource").into_iter().filter(|it| is_unfit(it)).map(|it| it.get("id")).collect();
        for resource in counted.union(&unfit).filter(|id| resources.contains(*id)) {
            let repair = if unfit.contains(resource) { " (install or configure it there first)" } else { "" };
            let name = format!("the failures of {resource} on {node}{repair}");
            let removal = format!("crm_resource --cleanup -r {} --node {}", for_shell(resource), for_shell(node));
            let runs_there = |host: &Option<NodeName>| host.as_ref().is_some_and(|host| host.as_str() == node);
            let is_active = status.others.iter().any(|(id, host)| id == resource && runs_there(host));
            let place = Place::Status { resource: (*resource).to_owned(), node: node.to_owned(), is_active };
            found.push(Suspect { influence: Influence { kind: Kind::Failures, name, removal }, place });
        }
    }
    found
}

/// Whether a resource's history on a node has "invalid parameter", "insufficient privileges", "not installed" or "not
/// configured". That bans it there, and as the answer to a probe leaves no fail count.
fn is_unfit(history: &Element) -> bool {
    history.children.iter().any(|result| ["2", "4", "5", "6"].contains(&result.get("rc-code")))
}

/// The resource of an attribute `fail-count-<resource>#<action>_<interval>`.
fn failed(pair: &Element) -> Option<&str> {
    pair.get("name").strip_prefix("fail-count-")?.split(['#', ':']).next()
}

fn assignment(pair: &Element) -> String {
    format!("{}={}", pair.get("name"), excerpt(pair.get("value")))
}

fn element(kind: Kind, name: String, element: &Element) -> Suspect {
    let id = element.get("id");
    let influence = Influence { kind, name, removal: delete(&element.tag, id) };
    Suspect { influence, place: Place::Configuration(id.to_owned()) }
}
