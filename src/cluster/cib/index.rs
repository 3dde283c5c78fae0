//! The configuration with its references resolved: `id-ref`, templates, tags, defaults and the precedence of sets.
//!
//! Pacemaker's tools tell this for one value a call, so it follows `unpack_nvpair_blocks` and `unpack_template` instead.

use std::cmp::Reverse;
use std::collections::{BTreeSet, HashMap};

use crate::policy::overview::definition::{Operation, Pairs};
use crate::types::Element;
use crate::types::{INFINITY, Role, pacemaker_interval, pacemaker_score, pacemaker_timeout};

/// Made in one pass, so that a question about one resource does not cost a search through all.
pub struct Index<'a> {
    root: &'a Element,
    /// Each element that has an id, and the element around it.
    by_id: HashMap<&'a str, (&'a Element, &'a Element)>,
}

/// What the rules in the defaults may ask about.
#[derive(Clone, Copy, Default)]
struct Subject<'a> {
    agent: Option<&'a Element>,
    op: Option<&'a Element>,
}

impl<'a> Index<'a> {
    pub fn of(root: &'a Element) -> Self {
        let (mut by_id, mut unseen) = (HashMap::new(), root.at("configuration"));
        while let Some(parent) = unseen.pop() {
            // These ids repeat those of other elements, or may.
            let has_id = |it: &&Element| {
                !["resource_ref", "obj_ref", "node", "role", "acl_target", "acl_group"].contains(&it.tag.as_str())
            };
            by_id.extend(parent.children.iter().filter(has_id).map(|it| (it.get("id"), (it, parent))));
            unseen.extend(&parent.children);
        }
        by_id.remove("");
        Index { root, by_id }
    }

    /// The sets from the strongest to the weakest. Among equal scores the last one is strongest.
    pub fn by_precedence(sets: impl DoubleEndedIterator<Item = &'a Element>) -> Vec<&'a Element> {
        let mut sets: Vec<_> = sets.rev().collect();
        sets.sort_by_key(|set| (set.get("id") != "cib-bootstrap-options", Reverse(pacemaker_score(set.get("score")))));
        sets
    }

    pub fn get(&self, id: &str) -> Option<&'a Element> {
        self.by_id.get(id).map(|(element, _)| *element)
    }

    /// The element that names a primitive's agent: its template, or itself.
    pub fn agent(&self, primitive: &'a Element) -> &'a Element {
        self.get(primitive.get("template")).unwrap_or(primitive)
    }

    /// The top-level resource around this one, or itself.
    pub fn outermost(&self, resource: &'a Element) -> &'a Element {
        self.lineage(resource).last().unwrap_or(resource)
    }

    /// The pairs in these sets of one element.
    pub fn pairs(&self, sets: Vec<&'a Element>) -> Pairs {
        self.merged([sets], Subject::default())
    }

    /// The cluster properties.
    pub fn properties(&self) -> Pairs {
        self.pairs(self.root.at("configuration/crm_config/cluster_property_set"))
    }

    /// A primitive's `instance_attributes` or `meta_attributes`, with all that it inherits.
    pub fn attributes(&self, primitive: &'a Element, tag: &str) -> Pairs {
        let sets = |holder: &'a Element| {
            self.get(holder.get("template")).into_iter().chain([holder]).flat_map(|it| it.at(tag)).collect()
        };
        let defaults = self.root.at(&format!("configuration/rsc_defaults/{tag}"));
        let subject = Subject { agent: Some(self.agent(primitive)), op: None };
        self.merged(self.lineage(primitive).map(sets).chain([defaults]), subject)
    }

    /// A primitive's operations. Its own replace those of its template that have the same name and role.
    pub fn operations(&self, primitive: &'a Element) -> Vec<Operation> {
        let of = |holder: &'a Element| holder.at("operations").into_iter().flat_map(|it| self.resolved(it).at("op"));
        let key = |op: &'a Element| (op.get("name"), role(op.get("role")) == Some(Role::Primary));
        let inherited = self.get(primitive.get("template")).into_iter().flat_map(of);
        let inherited = inherited.filter(|op| of(primitive).all(|own| key(own) != key(op)));
        inherited.chain(of(primitive)).map(|op| self.operation(primitive, op)).collect()
    }

    /// What `op_defaults` give to this operation, or to any of this primitive.
    pub fn default_timeout(&self, primitive: &'a Element, op: Option<&'a Element>) -> Option<String> {
        let subject = Subject { agent: Some(self.agent(primitive)), op };
        self.merged([self.root.at("configuration/op_defaults/meta_attributes")], subject).remove("timeout")
    }

    /// The top-level resources that an id in a constraint stands for.
    pub fn named(&self, id: &str) -> Vec<&'a Element> {
        let members = match self.get(id) {
            Some(tag) if tag.tag == "tag" => tag.children.iter().filter_map(|it| self.get(it.get("id"))).collect(),
            resource => Vec::from_iter(resource),
        };
        members.into_iter().map(|resource| self.outermost(resource)).collect()
    }

    /// The primitives that a chain of colocations ties to this top-level resource, with its own.
    pub(super) fn dependents(&self, outer: &'a Element) -> BTreeSet<&'a str> {
        let mut neighbours: HashMap<&str, Vec<&Element>> = HashMap::new();
        for constraint in self.root.at("configuration/constraints/rsc_colocation") {
            let sides = self.sides(constraint).into_iter().flat_map(|(resources, _)| resources);
            for pair in sides.collect::<Vec<_>>().windows(2) {
                neighbours.entry(pair[0].get("id")).or_default().push(pair[1]);
                neighbours.entry(pair[1].get("id")).or_default().push(pair[0]);
            }
        }
        let (mut ids, mut unseen) = (BTreeSet::new(), vec![outer]);
        while let Some(resource) = unseen.pop() {
            let Some(more) = neighbours.remove(resource.get("id")) else { continue };
            ids.extend(primitives(resource));
            unseen.extend(more);
        }
        ids.into_iter().chain(primitives(outer)).collect()
    }

    /// The primitives that must run where this top-level resource is promoted.
    pub(super) fn followers(&self, outer: &Element) -> Vec<String> {
        let is_primary = |(resources, role): &(Vec<&Element>, Option<Role>)| {
            *role == Some(Role::Primary) && resources.iter().any(|it| it.get("id") == outer.get("id"))
        };
        let colocations = self.root.at("configuration/constraints/rsc_colocation").into_iter();
        let bound = colocations.filter(|it| pacemaker_score(it.get("score")) == INFINITY).flat_map(|constraint| {
            let sides = self.sides(constraint);
            let before = sides.iter().position(is_primary).unwrap_or(0);
            sides.into_iter().take(before).flat_map(|(resources, _)| resources)
        });
        bound.flat_map(primitives).map(str::to_owned).collect()
    }

    /// The sides or sets of a colocation with their roles. Each is placed with the next.
    fn sides(&self, constraint: &'a Element) -> Vec<(Vec<&'a Element>, Option<Role>)> {
        let sets = constraint.at("resource_set").into_iter().map(|set| self.resolved(set));
        let members = |set: &Element| set.children.iter().flat_map(|it| self.named(it.get("id"))).collect();
        let side = |id, in_role| (self.named(constraint.get(id)), role(constraint.get(in_role)));
        let plain = [side("rsc", "rsc-role"), side("with-rsc", "with-rsc-role")];
        sets.map(|set| (members(set), role(set.get("role")))).chain(plain).collect()
    }

    fn operation(&self, primitive: &'a Element, op: &'a Element) -> Operation {
        let mut options = self.merged([op.at("meta_attributes"), op.at("instance_attributes")], Subject::default());
        options.extend(op.attributes().to_vec());
        let timeout = options.get("timeout").cloned().or_else(|| self.default_timeout(primitive, Some(op)));
        Operation {
            name: op.get("name").to_owned(),
            role: role(op.get("role")),
            interval: pacemaker_interval(op.get("interval")).unwrap_or_default(),
            timeout: timeout.as_deref().and_then(pacemaker_timeout),
            options,
        }
    }

    /// A resource, its group and its clone. The bound ends the circle that a repeated id would make.
    fn lineage(&self, resource: &'a Element) -> impl Iterator<Item = &'a Element> {
        let parent = |it: &&Element| Some(self.by_id.get(it.get("id"))?.1).filter(|parent| parent.tag != "resources");
        std::iter::successors(Some(resource), parent).take(3)
    }

    fn resolved(&self, element: &'a Element) -> &'a Element {
        self.get(element.get("id-ref")).unwrap_or(element)
    }

    /// The first value of a name wins, unless `#default` takes it back.
    fn merged(&self, levels: impl IntoIterator<Item = Vec<&'a Element>>, subject: Subject<'_>) -> Pairs {
        let sorted = |sets: Vec<&'a Element>| Self::by_precedence(sets.into_iter().map(|set| self.resolved(set)));
        let applies = |set: &&'a Element| set.at("rule").into_iter().all(|rule| holds(self.resolved(rule), subject));
        let mut pairs = Pairs::new();
        for pair in levels.into_iter().flat_map(sorted).filter(applies).flat_map(|set| set.at("nvpair")) {
            let attributes = || pair.attributes().iter().chain(self.resolved(pair).attributes());
            let get = |wanted: &str| attributes().find(|(name, _)| name == wanted).map(|(_, value)| value);
            match get("name").zip(get("value")) {
                Some((name, value)) if value.eq_ignore_ascii_case("#default") => _ = pairs.remove(name),
                Some((name, value)) => _ = pairs.entry(name.clone()).or_insert_with(|| value.clone()),
                None => {}
            }
        }
        pairs
    }
}

/// Whether a rule or an expression holds on all nodes and at all times.
fn holds(rule: &Element, subject: Subject<'_>) -> bool {
    let agrees = |other: &Element, name: &str| ["", other.get(name)].contains(&rule.get(name));
    let mut parts = rule.children.iter().map(|part| holds(part, subject));
    match rule.tag.as_str() {
        "rule" if rule.get("boolean-op") == "or" => parts.any(|holds| holds),
        "rule" => !rule.children.is_empty() && parts.all(|holds| holds),
        "rsc_expression" => subject.agent.is_some_and(|it| ["class", "provider", "type"].iter().all(|n| agrees(it, n))),
        "op_expression" => subject.op.is_some_and(|op| {
            let [wanted, found] = [rule, op].map(|it| pacemaker_interval(it.get("interval")));
            agrees(op, "name") && (wanted.is_none() || wanted == found)
        }),
        _ => false,
    }
}

fn primitives(resource: &Element) -> impl Iterator<Item = &str> {
    resource.all("primitive").into_iter().map(|primitive| primitive.get("id"))
}

/// A role in Pacemaker's present or former words, in any case.
pub(in crate::cluster) fn role(word: &str) -> Option<Role> {
    match word.to_ascii_lowercase().as_str() {
        "promoted" | "master" => Some(Role::Primary),
        "unpromoted" | "slave" | "started" => Some(Role::Standby),
        _ => None,
    }
}
