//! What Pacemaker's scheduler makes of a CIB: the status by `crm_mon`, and the plan by `crm_simulate`.
//!
//! Both tools get a copy, so they describe the same moment, wait for no daemon, and can be asked "what if".

use std::collections::BTreeMap;

use super::cib::{Cib, role};
use super::{Cluster, ClusterError, bounded, members, scores, state};
use crate::policy::election::scores::Scores;
use crate::policy::overview::definition::{Definition, Pairs};
use crate::policy::overview::pacemaker::{FailedAction, Member, Planned, Presence, Status};
use crate::sys::{Deadline, MemoryFile, Program};
use crate::types::Element;
use crate::types::{ExitCode, NodeName, Role, Score};

/// The output of `crm_mon`.
pub fn monitor(cib: &Cib, deadline: Deadline) -> Result<Element, ClusterError> {
    let tool = Program::new("crm_mon").args(["-1", "-r", "--output-as=xml"]);
    let file = cib.edited(&mut forget_former_role).as_file(&tool)?;
    result("crm_mon", &tool.variable("CIB_file", file.path()), deadline)
}

/// A pending reload replaces the last start in a resource's history, as a pending probe. The result of a monitor from
/// before that start then counts again, and a former primary is shown as promoted (seen, 3.0.0).
fn forget_former_role(history: &mut Element) {
    let is_reload = |it: &Element| it.get("operation_key").ends_with("_monitor_0") && it.get("op-status") == "-1";
    if history.tag != "lrm_resource" || !history.children.iter().any(is_reload) {
        return;
    }
    let call_with = |code: &str, it: &Element| {
        let is_meant = it.get("id") == it.get("operation_key") && it.get("rc-code") == code;
        it.get("call-id").parse::<u64>().ok().filter(|_| is_meant)
    };
    let unpromoted = history.children.iter().filter_map(|it| call_with("0", it)).max();
    history.children.retain(|it| call_with("8", it).is_none_or(|promoted| Some(promoted) > unpromoted));
}

/// The status of the cluster and of this resource.
pub fn status(cib: &Cib, definition: &Definition, deadline: Deadline) -> Result<Status, ClusterError> {
    read_status(&monitor(cib, deadline)?, cib, definition)
}

/// Like `status`, but the tool asks Pacemaker itself. Its answer may be newer than this CIB.
pub fn live_status(cib: &Cib, definition: &Definition, deadline: Deadline) -> Result<Status, ClusterError> {
    let tool = Program::new("crm_mon").args(["-1", "-r", "--output-as=xml"]);
    read_status(&result("crm_mon", &tool, deadline)?, cib, definition)
}

fn read_status(root: &Element, cib: &Cib, definition: &Definition) -> Result<Status, ClusterError> {
    let status = Reader { root, cib, definition }.status();
    // For a schema that it does not know, the tool succeeds and prints nothing (seen with 2.1.5).
    let is_read = !root.at("summary").is_empty();
    if is_read { Ok(status) } else { Err(ClusterError::Rejected("crm_mon")) }
}

/// What Pacemaker would do, if these nodes were lost.
pub fn plan(cib: &Cib, lost: &[NodeName], deadline: Deadline) -> Result<Vec<Planned>, ClusterError> {
    let (root, _) = simulate(&having_lost(cib, lost), "--run", deadline)?;
    Ok(steps(cib, &root))
}

/// Where Pacemaker runs its fence devices is left out.
fn steps(cib: &Cib, simulation: &Element) -> Vec<Planned> {
    let primitives = cib.root.all("primitive");
    let is_device = |id: &str| primitives.iter().any(|it| it.get("id") == id && it.get("class") == "stonith");
    let steps = simulation.at("actions").into_iter().flat_map(|list| &list.children).map(planned);
    steps.filter(|step| !is_device(&step.resource)).collect()
}

/// What `--node-fail` is meant to do; with Pacemaker 3.0.0 that has no effect here. `in_ccm` is a boolean up to 2.1.6,
/// and the time of joining since then.
fn having_lost(cib: &Cib, lost: &[NodeName]) -> Cib {
    cib.edited(&mut |element| {
        if element.tag == "node_state" && lost.iter().any(|node| node.as_str() == element.get("uname")) {
            element.set("in_ccm", "0");
        }
    })
}

/// Pacemaker's plan, and the CIB after that if every action succeeds.
pub fn outcome(cib: &Cib, deadline: Deadline) -> Result<(Vec<Planned>, Cib), ClusterError> {
    let (root, output) = simulate(cib, "--simulate", deadline)?;
    let text = std::fs::read_to_string(output.path()).unwrap_or_default();
    Ok((steps(cib, &root), Cib::parse(&text).ok_or(ClusterError::Output("crm_simulate --save-output"))?))
}

/// Without a file for its output, the tool would make a shadow CIB.
fn simulate(cib: &Cib, mode: &str, limit: Deadline) -> Result<(Element, MemoryFile), ClusterError> {
    let tool = Program::new("crm_simulate").args([mode, "--output-as=xml"]);
    let (input, output) = (cib.as_file(&tool)?, cib.as_file(&tool)?);
    let tool = tool.args(["--xml-file", &input.path(), "--save-output", &output.path()]);
    Ok((result("crm_simulate", &tool, limit)?, output))
}

/// A copy of the CIB with these promotion scores, and with or without quorum.
pub fn supposing(cib: &Cib, cluster: &Cluster, scores: &Scores, has_quorum: bool) -> Cib {
    let scores = scores.iter().map(|(node, score)| (node, score.to_string())).collect();
    having(cib, &scores::score_name(cluster), &scores).edited(&mut |element| {
        if element.tag == "cib" {
            element.set("have-quorum", if has_quorum { "1" } else { "0" });
        }
    })
}

/// A copy of the CIB in which these nodes have these values of a transient attribute.
pub fn having(cib: &Cib, name: &str, values: &BTreeMap<&NodeName, String>) -> Cib {
    let mut value = None;
    // The status comes last, and a node's sets of attributes come after its `node_state`.
    cib.edited(&mut |element| match (element.tag.as_str(), value) {
        ("node_state", _) => {
            value = values.iter().find(|(node, _)| node.as_str() == element.get("uname")).map(|it| it.1)
        }
        ("instance_attributes", Some(value)) => {
            let id = format!("{}-{name}", element.get("id"));
            element.children.retain(|pair| pair.get("name") != name);
            element.children.push(Element::new("nvpair", &[("id", &id), ("name", name), ("value", value)]));
        }
        _ => {}
    })
}

/// A copy of the CIB in which this node is online, not in standby mode, and has no failures.
pub fn having_returned(cib: &Cib, node: &NodeName) -> Cib {
    cib.edited(&mut |element| {
        if element.get("uname") != node.as_str() {
            return;
        }
        element.edit(&mut |it| it.children.retain(|pair| pair.get("name") != "standby"));
        if element.tag == "node_state" {
            for (name, value) in [("in_ccm", "true"), ("crmd", "online"), ("join", "member"), ("expected", "member")] {
                element.set(name, value);
            }
            let id = element.get("id").to_owned();
            let attributes = Element::new("instance_attributes", &[("id", &format!("status-{id}"))]);
            element.children.retain(|child| child.tag != "transient_attributes");
            element.children.push(Element::new("transient_attributes", &[("id", &id)]).with(attributes));
        }
    })
}

fn result(name: &'static str, tool: &Program, deadline: Deadline) -> Result<Element, ClusterError> {
    let output = tool.output(bounded(deadline))?;
    Element::parse(&output.stdout).filter(|_| output.status.success()).ok_or(ClusterError::Rejected(name))
}

/// See `rsc_action_item_xml` and `node_action_xml` in Pacemaker's pcmk_output.c.
fn planned(action: &Element) -> Planned {
    let first = |names: &[&str]| names.iter().map(|name| action.get(name)).find(|it| !it.is_empty()).unwrap_or("");
    let verb = first(&["action", "task"]).split(' ').next().unwrap_or("").to_ascii_lowercase();
    Planned {
        resource: primitive(action.get("resource")).to_owned(),
        node: first(&["dest", "node", "source"]).to_owned(),
        ends_promoted: verb != "stop" && role(first(&["next-role", "role"])) == Some(Role::Primary),
        is_blocked: action.says("blocked"),
        verb,
    }
}

/// An id without the number of a clone's instance.
fn primitive(id: &str) -> &str {
    id.split(':').next().unwrap_or(id)
}

/// Reads the output of `crm_mon`.
struct Reader<'a> {
    root: &'a Element,
    cib: &'a Cib,
    definition: &'a Definition,
}

impl Reader<'_> {
    fn status(&self) -> Status {
        let says = |path: &str, name: &str| self.root.at(path).iter().any(|element| element.says(name));
        let (ours, others): (Vec<_>, Vec<_>) = self.root.all("resource").into_iter().partition(|it| self.is_ours(it));
        let place = |it: &&Element| (primitive(it.get("id")).to_owned(), host(it).filter(|_| doing(it).is_none()));
        Status {
            has_quorum: says("summary/current_dc", "with_quorum"),
            has_fencing: says("summary/cluster_options", "stonith-enabled"),
            in_maintenance: says("summary/cluster_options", "maintenance-mode"),
            is_unmanaged: !ours.is_empty() && !ours.iter().any(|instance| instance.says("managed")),
            members: self.root.at("nodes/node").iter().filter_map(|node| self.member(node, &ours)).collect(),
            failures: self.root.at("failures/failure").into_iter().map(failure).collect(),
            broken_devices: others.iter().filter(|it| self.is_broken_device(it)).map(|it| place(it).0).collect(),
            others: others.iter().map(place).collect(),
        }
    }

    /// A device that is merely stopped, because the only node that may run it is away, still fences.
    fn is_broken_device(&self, resource: &Element) -> bool {
        let has_failed =
            self.root.at("failures/failure").into_iter().any(|it| failure(it).resource == resource.get("id"));
        let is_down = has_failed && (resource.says("failed") || !resource.says("active"));
        resource.get("resource_agent").starts_with("stonith:")
            && (is_down || resource.get("target_role").eq_ignore_ascii_case("stopped"))
    }

    fn is_ours(&self, element: &Element) -> bool {
        primitive(element.get("id")) == self.definition.resource
    }

    fn member(&self, node: &Element, instances: &[&Element]) -> Option<Member> {
        let name: NodeName = node.get("name").parse().ok()?;
        let instance = instances.iter().copied().find(|instance| host(instance).as_ref() == Some(&name));
        let (attributes, cluster) = (self.attributes(&name), Cluster::new(&self.definition.resource));
        let address = attributes.get(&members::address_name(&cluster)).map(|it| it.trim()).filter(|it| !it.is_empty());
        Some(Member {
            presence: self.presence(node),
            is_remote: node.get("type") == "remote",
            in_standby_mode: node.says("standby"),
            in_maintenance: node.says("maintenance"),
            role: instance.and_then(role_of),
            doing: instance.and_then(doing),
            has_failed: instance.is_some_and(|instance| instance.says("failed")),
            is_given_up: self.is_given_up(&name),
            banned_by: self.ban(&name, false),
            unpromotable_by: self.ban(&name, true),
            score: attributes.get(&scores::score_name(&cluster)).and_then(|score| score.parse().ok()),
            state: attributes.get(&state::state_name(&cluster)).cloned(),
            address: address.unwrap_or(name.as_str()).to_owned(),
            attributes,
            name,
        })
    }

    fn presence(&self, node: &Element) -> Presence {
        let words = [("unclean", Presence::Unclean), ("pending", Presence::Pending), ("online", Presence::Online)];
        match words.into_iter().find(|(word, _)| node.says(word)) {
            _ if !has_status(self.cib) => Presence::Unknown,
            Some((_, presence)) => presence,
            None => Presence::Offline,
        }
    }

    /// The children of a node's entry in a list.
    fn below(&self, list: &str, node: &NodeName) -> Vec<&Element> {
        let entries = self.root.at(list).into_iter().filter(|entry| entry.get("name") == node.as_str());
        entries.flat_map(|entry| &entry.children).collect()
    }

    /// `crm_mon` shows none of a node that is away, so the permanent ones are taken from the CIB.
    fn attributes(&self, node: &NodeName) -> Pairs {
        let permanent = self.cib.node_attributes().into_iter().filter(|(name, _)| *name == node.as_str());
        let shown = self.below("node_attributes/node", node).into_iter();
        let shown = shown.map(|it| (it.get("name").to_owned(), it.get("value").to_owned()));
        permanent.flat_map(|(_, pairs)| pairs).chain(shown).collect()
    }

    /// After a hard error Pacemaker tries no further start there, whatever the fail count is.
    fn is_given_up(&self, node: &NodeName) -> bool {
        const HARD: [ExitCode; 2] = [ExitCode::Arguments, ExitCode::NotInstalled];
        let is_hard = |element: &Element| {
            let failed = failure(element);
            let is_our_start = failed.resource == self.definition.resource && failed.action == "start";
            let has_hard_code = HARD.iter().any(|code| element.get("exitcode").parse() == Ok(*code as u8));
            is_our_start && failed.node == node.as_str() && has_hard_code
        };
        self.below("node_history/node", node).into_iter().any(|history| self.is_exhausted(history))
            || self.root.at("failures/failure").into_iter().any(is_hard)
    }

    fn is_exhausted(&self, history: &Element) -> bool {
        let number = |name| history.get(name).parse::<Score>().ok().filter(|_| history.get(name) != "0");
        self.is_ours(history) && number("migration-threshold").is_some_and(|limit| number("fail-count") >= Some(limit))
    }

    fn ban(&self, node: &NodeName, of_promotion: bool) -> Option<String> {
        let Definition { resource, clone, .. } = self.definition;
        let applies = |ban: &&Element| {
            [resource, clone].iter().any(|id| *id == primitive(ban.get("resource")))
                && ban.get("node") == node.as_str()
                && ban.get("weight").parse() == Ok(Score::NEVER)
                && (ban.says("promoted-only") || ban.says("master_only")) == of_promotion
        };
        self.root.at("bans/ban").into_iter().find(applies).map(|ban| ban.get("id").to_owned())
    }
}

fn host(resource: &Element) -> Option<NodeName> {
    resource.at("node").first()?.get("name").parse().ok()
}

/// While an action is pending, `crm_mon` shows it in place of the role (`native_pending_state` in native.c).
fn doing(resource: &Element) -> Option<String> {
    Some(resource.get("role")).filter(|role| role.ends_with("ing")).map(str::to_ascii_lowercase)
}

fn role_of(instance: &Element) -> Option<Role> {
    match instance.get("role") {
        "Demoting" => Some(Role::Primary),
        "Starting" | "Stopping" | "Promoting" => Some(Role::Standby),
        word => role(word),
    }
}

/// `crm_mon` escapes an exit reason twice (seen with 2.1.5).
fn unescaped(reason: &str) -> String {
    let entities = [("&quot;", "\""), ("&apos;", "'"), ("&lt;", "<"), ("&gt;", ">"), ("&amp;", "&")];
    entities.iter().fold(reason.to_owned(), |text, (entity, character)| text.replace(entity, character))
}

fn failure(failure: &Element) -> FailedAction {
    let words = format!("{} ({})", failure.get("exitstatus"), failure.get("status"));
    let reason = Some(failure.get("exitreason").trim_end()).filter(|reason| !matches!(*reason, "" | "none"));
    FailedAction {
        // The key is `<resource>_<action>_<interval>`.
        resource: primitive(failure.get("op_key").rsplitn(3, '_').last().unwrap_or("")).to_owned(),
        action: failure.get("task").to_owned(),
        node: failure.get("node").to_owned(),
        reason: reason.map_or(words, unescaped),
        is_degraded: matches!(failure.get("exitcode"), "190" | "191"),
        call: failure.get("call").to_owned(),
    }
}

/// A node that has just booted has entries of its own making, by which all nodes would be lost. Only a DC writes `join`.
fn has_status(cib: &Cib) -> bool {
    cib.root.at("status/node_state").iter().any(|state| !state.get("join").is_empty())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_node_has_no_status_before_it_has_joined() {
        let has = |join: &str| {
            let state =
                format!("<node_state id='2' uname='srv2' in_ccm='true' crmd='online' expected='member' {join}/>");
            has_status(&Cib { root: Element::parse(&format!("<cib><status>{state}</status></cib>")).unwrap() })
        };
        assert_eq!([has(""), has("join='member'")], [false, true]);
    }

    #[test]
    fn only_an_overtaken_result_is_forgotten_and_only_during_a_reload() {
        for (status, call, is_kept) in [(-1, 9, false), (-1, 11, true), (0, 9, true)] {
            let mut history = Element::parse(&format!(
                "<lrm_resource><lrm_rsc_op id='pg_last_0' operation_key='pg_monitor_0' op-status='{status}'/>
                <lrm_rsc_op id='pg_monitor_2000' operation_key='pg_monitor_2000' call-id='{call}' rc-code='8'/>
                <lrm_rsc_op id='pg_monitor_9000' operation_key='pg_monitor_9000' call-id='10' rc-code='0'/></lrm_resource>"
            ))
            .unwrap();
            forget_former_role(&mut history);
            assert_eq!(history.children.iter().any(|it| it.get("rc-code") == "8"), is_kept, "{status} {call}");
        }
    }
}
