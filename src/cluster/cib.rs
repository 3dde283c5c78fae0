//! The whole cluster information base at one moment, and the definition of a resource in it, with the temporary
//! location constraints of `crm_resource --move`, `--ban` and a switchover.

mod index;

pub use index::Index;
pub(super) use index::role;

use super::table::{PAUSED_BY, Place};
use super::{Cluster, ClusterError, bounded, safety_records};
use crate::policy::election::records::Records;
use crate::policy::overview::definition::{Definition, Move, Pairs, Pause};
use crate::sys::{Deadline, MemoryFile, Program, ProgramError};
use crate::types::Element;
use crate::types::{Moment, Role, size};

/// The most bytes of a CIB that the commands read. The agent never reads it whole.
pub const LONGEST: u64 = 32 << 20;

/// A copy of the CIB. Changing it changes nothing in the cluster.
#[derive(Clone, Debug)]
pub struct Cib {
    /// The element `cib`.
    pub root: Element,
}

impl Cib {
    /// Asks the running cluster.
    pub fn query(deadline: Deadline) -> Result<Self, ClusterError> {
        let text = Program::new("cibadmin").arg("--query").run(bounded(deadline))?;
        Self::read(&text).map_err(|why| ClusterError::Unreadable(format!("the output of cibadmin --query {why}")))
    }

    /// The error continues a sentence about the text.
    pub fn read(text: &str) -> Result<Self, String> {
        if text.len() as u64 > LONGEST {
            return Err(format!("has more than {}, the limit for a CIB", size(LONGEST)));
        }
        match Element::read(text).map_err(|why| format!("is not a CIB: {why}"))? {
            root if root.tag == "cib" => Ok(Cib { root }),
            _ => Err("is not a CIB: it does not begin with the element cib".to_owned()),
        }
    }

    /// `None` if the text is no CIB.
    pub fn parse(text: &str) -> Option<Self> {
        Self::read(text).ok()
    }

    /// The ids of pgbaton's primitives.
    pub fn resources(&self) -> Vec<&str> {
        let (index, all) = (Index::of(&self.root), self.root.all("primitive").into_iter());
        all.filter(|it| index.agent(it).get("provider") == "pgbaton").map(|it| it.get("id")).collect()
    }

    /// The name of a node, resource or constraint that is not safe in a command. Those become part of what is suggested
    /// to root, and a file may come from anybody.
    pub fn odd_name(&self) -> Option<String> {
        let is_odd = |name: &&str| name.chars().any(|c| !c.is_alphanumeric() && !"_-.:#".contains(c));
        let mut found = None;
        self.root.clone().edit(&mut |element| {
            let names_node = element.get("attribute") == "#uname" || element.get("name") == "remote-node";
            let keys = ["id", "uname", "node", "on_node", "rsc", "operation_key"].into_iter();
            let mut names = keys.chain(names_node.then_some("value")).map(|key| element.get(key));
            found = found.take().or(names.find(is_odd).map(str::to_owned));
        });
        found
    }

    /// A cluster property of any set.
    pub fn property(&self, name: &str) -> Option<String> {
        Index::of(&self.root).properties().remove(name)
    }

    /// The permanent attributes of each node.
    pub fn node_attributes(&self) -> Vec<(&str, Pairs)> {
        let (index, nodes) = (Index::of(&self.root), self.root.at("configuration/nodes/node").into_iter());
        nodes.map(|node| (node.get("uname"), index.pairs(node.at("instance_attributes")))).collect()
    }

    /// The numbers of Pacemaker's feature set, for each node that has published it.
    pub fn feature_sets(&self) -> Vec<(String, Vec<u32>)> {
        let of_node = |state: &Element| {
            let set = pairs(&state.at("transient_attributes/instance_attributes")).remove("#feature-set")?;
            Some((state.get("uname").to_owned(), set.split('.').map_while(|number| number.parse().ok()).collect()))
        };
        self.root.at("status/node_state").into_iter().filter_map(of_node).collect()
    }

    pub(super) fn transient_attribute(&self, node: &str, name: &str) -> Option<String> {
        let state = self.root.at("status/node_state").into_iter().find(|state| state.get("uname") == node)?;
        pairs(&state.at("transient_attributes/instance_attributes")).remove(name)
    }

    /// What is on record about a resource. Damaged entries end up in the cluster's remarks.
    pub fn records(&self, cluster: &Cluster) -> Result<Records, ClusterError> {
        let parts =
            ["configuration/crm_config", "configuration/nodes", "status/pgbaton"].map(|path| self.root.at(path));
        let all = parts.into_iter().flatten().cloned().fold(Element::new("parts", &[]), Element::with);
        let admin_epoch = || Ok(self.root.get("admin_epoch").parse().unwrap_or(0));
        safety_records::read_records(cluster, &all.to_string(), admin_epoch).map(|(records, _)| records)
    }

    /// The definition of the primitive with this id, of whichever agent.
    pub fn definition(&self, id: &str) -> Option<Definition> {
        let index = Index::of(&self.root);
        let primitive = index.get(id).filter(|it| it.tag == "primitive")?;
        let outer = index.outermost(primitive);
        Some(Definition {
            resource: id.to_owned(),
            clone: outer.get("id").to_owned(),
            values: index.attributes(primitive, "instance_attributes"),
            meta: index.attributes(primitive, "meta_attributes"),
            operations: index.operations(primitive),
            pause: outer.children.iter().find(|set| set.get("id") == Place::pause_set(id)).map(|set| pause(id, set)),
            followers: index.followers(outer),
            moves: temporary_constraints(&self.root, &[id, outer.get("id")]),
            dependents: index.dependents(outer).into_iter().filter(|other| *other != id).map(str::to_owned).collect(),
        })
    }

    /// Another copy, in which `change` has seen every element.
    pub fn edited(&self, change: &mut dyn FnMut(&mut Element)) -> Self {
        let mut copy = self.clone();
        copy.root.edit(change);
        copy
    }

    /// This copy as a file for one of Pacemaker's tools. It may hold passwords, so it never reaches a disk.
    pub(super) fn as_file(&self, tool: &Program) -> Result<MemoryFile, ProgramError> {
        MemoryFile::with(&self.root.to_string()).map_err(|cause| tool.not_started(cause))
    }

    /// The template that a primitive is made from.
    pub fn template(&self, primitive: &Element) -> Option<&Element> {
        let id = Some(primitive.get("template")).filter(|id| !id.is_empty())?;
        self.root.at("configuration/resources/template").into_iter().find(|template| template.get("id") == id)
    }

    /// The top-level resource that has this id, or a primitive with it.
    pub fn outermost(&self, id: &str) -> Option<&Element> {
        let mut tops = self.root.at("configuration/resources").into_iter().flat_map(|list| &list.children);
        tops.find(|top| top.get("id") == id || top.all("primitive").iter().any(|it| it.get("id") == id))
    }
}

/// The pairs of these sets; the first one that has a name wins. Sets with a rule are left out.
pub fn pairs(sets: &[&Element]) -> Pairs {
    let plain = sets.iter().rev().filter(|set| set.at("rule").is_empty()).flat_map(|set| set.at("nvpair"));
    plain.map(|pair| (pair.get("name").to_owned(), pair.get("value").to_owned())).collect()
}

fn pause(resource: &str, set: &Element) -> Pause {
    let name = PAUSED_BY.name(resource);
    let by = set.children.iter().find(|pair| pair.get("name") == name).map_or("", |pair| pair.get("value"));
    let until = set.at("rule/date_expression").first().and_then(|date| date.get("end").parse().ok());
    Pause { until, by: super::formats::from_stored_words(by) }
}

/// A rule that holds until then, by the DC's clock. From 2.0.3 on, the scheduler runs again at that time.
pub(super) fn rule_until(id: &str, until: Moment) -> Element {
    let (date, end) = (format!("{id}-end"), format!("{}Z", until.plain()));
    let before = Element::new("date_expression", &[("id", &date), ("operation", "lt"), ("end", &end)]);
    Element::new("rule", &[("id", id), ("score", "INFINITY")]).with(before)
}

/// Merges a change into the cluster's CIB, or into one `scope` of it. Parameters may hold passwords, and every user can
/// read a program's arguments.
pub(super) fn merge_privately(scope: Option<&str>, change: &str, deadline: Deadline) -> Result<(), ClusterError> {
    let tool = Program::new("cibadmin").arg("--modify").args(scope.into_iter().flat_map(|scope| ["--scope", scope]));
    let file = MemoryFile::with(change).map_err(|cause| tool.not_started(cause))?;
    Ok(tool.args(["--xml-file", &file.path()]).run(bounded(deadline)).map(drop)?)
}

/// Deletes the element at this path from the cluster's CIB. It is no error if there is none.
pub(super) fn delete(path: &str, deadline: Deadline) -> Result<(), ClusterError> {
    match Program::new("cibadmin").args(["--delete", "--xpath", path]).run(bounded(deadline)) {
        Err(error) if found_nothing(&error) => Ok(()),
        done => Ok(done.map(drop)?),
    }
}

/// Whether `cibadmin` failed only because nothing is at its path: exit status 6, 105 since 2.0.0.
pub(super) fn found_nothing(error: &ProgramError) -> bool {
    matches!(error, ProgramError::Failed { status, .. } if matches!(status.code(), Some(6 | 105)))
}

/// How the id of the rule in a switchover's constraint begins.
pub(super) const SWITCHOVER_RULE: &str = "pgbaton-switchover-";

/// The temporary constraints on these resources.
pub(super) fn temporary_constraints(cib: &Element, resources: &[&str]) -> Vec<Move> {
    let all = cib.at("configuration/constraints/rsc_location").into_iter();
    all.filter(|it| it.get("id").starts_with("cli-") && resources.contains(&it.get("rsc")))
        .filter_map(read_move)
        .collect()
}

/// With a lifetime, the node is named in a rule.
fn read_move(constraint: &Element) -> Option<Move> {
    let first = |path: &str, name: &str| constraint.at(path).first().map(|element| element.get(name));
    if first("rule/expression", "attribute").is_some_and(|name| name != "#uname") {
        return None;
    }
    Some(Move {
        id: constraint.get("id").to_owned(),
        resource: constraint.get("rsc").to_owned(),
        node: first("rule/expression", "value").unwrap_or(constraint.get("node")).parse().ok()?,
        is_ban: first("rule", "score").unwrap_or(constraint.get("score")).starts_with('-'),
        is_for_primary: [Some(constraint.get("role")), first("rule", "role")]
            .into_iter()
            .any(|it| it.and_then(role) == Some(Role::Primary)),
        is_switchover: first("rule", "id").is_some_and(|id| id.starts_with(SWITCHOVER_RULE)),
        until: first("rule/date_expression", "end").and_then(|end| end.parse().ok()),
    })
}
