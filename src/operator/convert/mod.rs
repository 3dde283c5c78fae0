//! `pgbaton convert`: prints the script that hands a running resource of another agent over. It changes nothing.

mod commits;

use serde_json::{Value, json};

use super::error::{Error, Exit, Outcome};
use super::layout;
use super::output::{Tone, complain};
use crate::cluster::cib::{Cib, Index};
use crate::cluster::{address, scheduler};
use crate::ocf::ADVISED;
use crate::operator::invocation::Invocation;
use crate::policy::commands::convert::{self, Agent, Commits, Fate, SyncChoice, afterwards, fate};
use crate::policy::overview::definition::{Definition, Pairs};
use crate::policy::overview::facts::Source;
use crate::policy::overview::pacemaker::Presence;
use crate::survey::snapshot::{Snapshot, Unavailable};
use crate::types::Element;
use crate::types::{NodeName, Score, SyncMode, excerpt, for_shell, is_true};

/// Print a script that moves a resource from PAF or ocf:heartbeat:pgsql to pgbaton
#[derive(Debug, clap::Args)]
#[command(after_help = "Example:\n  pgbaton convert pgsqld > convert.sh")]
pub struct Arguments {
    /// The resource, if there are several
    #[arg(value_name = "RESOURCE")]
    name: Option<String>,
    /// Synchronous commits: off, on or strict [default: on, unless set by hand]
    #[arg(long, value_name = "MODE", hide_possible_values = true, value_parser = ["off", "on", "strict"])]
    sync: Option<String>,
}

pub(super) fn run(invocation: &Invocation, arguments: &Arguments) -> Outcome {
    let snapshot = Snapshot::take(invocation.options.cib.as_deref(), invocation.deadline(5))?;
    let named = arguments.name.clone().or_else(|| invocation.options.named_resource());
    let mut resource = Resource::find(&snapshot.cib, named.as_deref())?;
    let running = running(&snapshot, &resource, invocation)?;
    let asked = arguments.sync.as_deref().map(|mode| match mode {
        "off" => SyncMode::Off,
        "strict" => SyncMode::Strict,
        _ => SyncMode::On,
    });
    let were_managed = convert::manages_commits(resource.agent, &resource.definition.values);
    let (known, deadline) = (Commits { asked, were_managed, ..Commits::default() }, invocation.deadline(10));
    let sync = commits::choose(&snapshot.cib, &resource.converted(), known, running.is_some().then_some(deadline))?;
    resource.parameters.extend(sync.parameters());
    if matches!(sync, SyncChoice::Unmanageable(_)) {
        complain(&commits::in_words(&sync));
    }
    let (out, script) = (invocation.out, script(&resource, &sync, running.as_deref()));
    if !out.is_json {
        out.print(Tone::Plain, script.trim_end());
    }
    let parameters: Value = resource.parameters.iter().map(|(name, value)| (name.as_str(), value.as_str())).collect();
    let fields = json!({
        "seen_from": snapshot.here.as_ref().map(ToString::to_string),
        "resource": resource.definition.resource.as_str(),
        "parameters": parameters,
        "script": script,
    });
    out.json("convert", fields);
    Ok(Exit::Done)
}

/// The nodes whose instances have to be found again; `None` for a saved CIB.
fn running(
    snapshot: &Snapshot,
    resource: &Resource<'_>,
    invocation: &Invocation,
) -> Result<Option<Vec<NodeName>>, Error> {
    let members = match snapshot.source {
        Source::Live => scheduler::status(&snapshot.cib, &resource.definition, invocation.deadline(5))?.members,
        Source::Disk => return Err(Unavailable::Down.into()),
        Source::File => return Ok(None),
    };
    match members.iter().find(|member| member.presence != Presence::Online) {
        Some(away) => Err(Exit::Refused.because(format!("{} is not online; bring it back first", away.name))),
        None => Ok(Some(members.iter().filter(|it| it.role.is_some()).map(|it| it.name.clone()).collect())),
    }
}

/// How the names of the shell agent's node attributes go on after `<resource>-`.
const SHELL_ATTRIBUTES: [&str; 5] = ["status", "data-status", "master-baseline", "xlog-loc", "receiver-status"];

/// A resource of another agent.
struct Resource<'a> {
    cib: &'a Cib,
    agent: Agent,
    definition: Definition,
    /// The parameters that it gets.
    parameters: Pairs,
    primitive: &'a Element,
}

impl<'a> Resource<'a> {
    /// The named resource or the only one, if it can be converted.
    fn find(cib: &'a Cib, named: Option<&str>) -> Result<Self, Error> {
        let mut all: Vec<_> = cib.root.all("primitive").into_iter().filter_map(|it| Self::of(cib, it)).collect();
        let names = all.iter().map(|it| it.definition.resource.as_str()).collect::<Vec<_>>().join(", ");
        all.retain(|it| named.is_none_or(|name| name == it.definition.resource || name == it.definition.clone));
        match (all.pop(), named) {
            (Some(one), _) if all.is_empty() => one.obstacle().map_or(Ok(one), |why| Err(Exit::Refused.because(why))),
            (Some(_), _) => Err(Exit::SeveralResources.because(format!("several can be converted: {names}; name one"))),
            (None, Some(name)) if !names.is_empty() => {
                Err(Exit::NoSuchResource.because(format!("cannot convert '{}'; name one of {names}", excerpt(name))))
            }
            (None, _) => Err(Exit::NoSuchResource.because("no resource uses pgsqlms or pgsql; nothing to convert")),
        }
    }

    fn of(cib: &'a Cib, primitive: &'a Element) -> Option<Self> {
        let agent = Agent::of(cib.template(primitive).unwrap_or(primitive).get("type"))?;
        let definition = cib.definition(primitive.get("id"))?;
        Some(Resource { cib, agent, parameters: convert::parameters(agent, &definition.values), definition, primitive })
    }

    fn converted(&self) -> Definition {
        Definition { values: self.parameters.clone(), ..self.definition.clone() }
    }

    /// Why no script would be right, with the cure.
    fn obstacle(&self) -> Option<String> {
        let Definition { resource, values, meta, .. } = &self.definition;
        let replicates = matches!(values.get("rep_mode").map(String::as_str), Some("sync" | "async"));
        let says = |name| meta.get(name).map(|value| is_true(value));
        let why = if self.agent == Agent::Shell && !replicates {
            "has neither rep_mode=sync nor async, and pgbaton needs replication; see pgbaton-setup(7)"
        } else if values.get("replication_slot_name").is_some_and(|name| !name.is_empty()) {
            "has replication_slot_name, and a new primary would lack those slots; remove it first, see pgbaton-setup(7)"
        } else if !self.is_plain() {
            "has a template, or parameters by rule, by reference or of several lines; define it plainly first"
        } else if self.cib.property("maintenance-mode").is_some_and(|mode| is_true(&mode))
            || says("maintenance") == Some(true)
            || says("is-managed") == Some(false)
        {
            "is in maintenance or unmanaged, so the result could not be checked; end that first"
        } else {
            let name = self.attribute_in_a_rule()?;
            &format!("sets the node attribute {name} for a rule, and pgbaton will not; replace that rule first")
        };
        Some(format!("{resource} {why}"))
    }

    /// Whether all parameters are the primitive's own, the same on all nodes, and printable.
    fn is_plain(&self) -> bool {
        let sets = self.primitive.at("instance_attributes");
        let own: Vec<_> = sets.iter().flat_map(|set| &set.children).collect();
        self.primitive.get("template").is_empty()
            && sets.iter().chain(&own).all(|it| it.tag != "rule" && it.get("id-ref").is_empty())
            && own.len() == self.definition.values.len()
            && !self.parameters.values().any(|value| value.contains(char::is_control))
    }

    fn attribute_in_a_rule(&self) -> Option<String> {
        let expressions = self.cib.root.all("expression");
        self.old_attributes().into_iter().find(|name| expressions.iter().any(|it| it.get("attribute") == name))
    }

    /// The node attributes that only the old agent maintains.
    fn old_attributes(&self) -> Vec<String> {
        let endings = SHELL_ATTRIBUTES.iter().filter(|_| self.agent == Agent::Shell);
        endings.map(|ending| format!("{}-{ending}", self.definition.resource)).collect()
    }

    /// The mandatory orders that stop an address after the demotion. Those of anything else may have to stay so.
    fn address_orders(&self) -> Vec<&Element> {
        let index = Index::of(&self.cib.root);
        let mut orders = self.cib.root.all("rsc_order");
        orders.retain(|order| {
            ["first", "first-action", "then-action"].map(|name| order.get(name))
                == [self.definition.clone.as_str(), "demote", "stop"]
                && matches!(order.get("kind"), "" | "Mandatory")
                && order.get("score") != "0"
                && self.cib.outermost(order.get("then")).is_some_and(|it| address::is_only_addresses(&index, it))
        });
        orders
    }

    /// The operations that pgbaton has no action for. crmsh would refuse the definition with them.
    fn unknown_operations(&self) -> Vec<&Element> {
        let mut operations = self.primitive.at("operations/op");
        operations.retain(|op| matches!(op.get("name"), "reload" | "status" | "methods"));
        operations
    }
}

const HEAD: &str = "#!/bin/sh
# Hands a running resource over to ocf:pgbaton:postgresql. No server is restarted.
# Install pgbaton on all nodes, have all of them online, save this script, and read it. As root:
#   sh SCRIPT check     on every node; it changes nothing
#   sh SCRIPT switch    on one node; it may be repeated
";

/// A saved CIB may be old or anybody's, and its parameters name programs that `validate-all` would run.
const PREVIEW: &str = "echo 'Made from a saved CIB, only to be read; run pgbaton convert without --cib.' >&2; exit 107";

/// The whole script. Without the nodes on which the resource is running, it refuses to do anything.
///
/// It has what is particular to the resource, and then `steps.sh`. Root runs it, so everything
/// from the CIB is quoted or in a comment.
fn script(resource: &Resource<'_>, sync: &SyncChoice, running: Option<&[NodeName]>) -> String {
    let nodes: String = running.into_iter().flatten().map(|node| format!(" {}", for_shell(node.as_str()))).collect();
    // Pacemaker's tools ignore the locale, and without `CHARSET` GLib refuses arguments beyond ASCII.
    let variables = format!(
        "set -eu\nexport CHARSET=UTF-8\nresource={}\nclone={}\nprimary_score={}\n",
        for_shell(&resource.definition.resource),
        for_shell(&resource.definition.clone),
        Score::PRIMARY
    );
    let checks = match running {
        Some(_) => [validation(resource)].into_iter().chain(commits::check(sync, &resource.converted())).collect(),
        None => vec![PREVIEW.to_owned()],
    };
    let monitor = commits::quicker_monitor(sync, &resource.definition);
    let mut changes = [new_agent(resource), new_parameters(resource), optional_orders(resource)].concat();
    changes.extend(monitor.as_ref().map(|op| cibadmin("--modify", op)));
    let parts = [
        HEAD,
        &explanation(resource, sync, monitor.as_ref()),
        &variables,
        &function("check", &checks),
        &function("redefine", &changes),
        &forgetting(resource),
        &function("verify", &[format!("expect_instances{nodes}"), "simulate".to_owned()]),
        include_str!("steps.sh"),
    ];
    parts.join("\n")
}

fn explanation(
    Resource { agent, definition, .. }: &Resource<'_>,
    sync: &SyncChoice,
    monitor: Option<&Element>,
) -> String {
    let row = |(name, value): (&String, &String)| match fate(*agent, name, value) {
        Fate::Becomes(new, _) => vec![excerpt(name), new.to_owned()],
        Fate::Dropped(why) => vec![excerpt(name), format!("no equivalent: {why}")],
    };
    let rows: Vec<_> = definition.values.iter().map(row).collect();
    let mut parts = layout::table("  ", &["PARAMETER", "BECOMES"], &rows);
    parts.extend([String::new(), layout::paragraph("  ", &commits::in_words(sync))]);
    if let Some(interval) = monitor.map(|op| op.get("interval")) {
        let words =
            format!("The primary's monitor runs every {interval}, since commits wait for it when a standby fails.");
        parts.push(layout::paragraph("  ", &words));
    }
    let tasks = afterwards(*agent, &definition.values);
    parts.extend(tasks.first().map(|_| "\n  Afterwards, on every node:".to_owned()));
    parts.extend(tasks.iter().map(|task| layout::paragraph("  - ", task)));
    parts.join("\n").lines().map(|line| format!("#{}\n", line.strip_prefix(' ').unwrap_or(line))).collect()
}

fn validation(resource: &Resource<'_>) -> String {
    let variable = |(name, value): (&String, &String)| format!("OCF_RESKEY_{name}={} ", for_shell(value));
    let variables: String = resource.parameters.iter().map(variable).collect();
    format!(
        "OCF_RESKEY_CRM_meta_on_node=\"$(crm_node --name)\" {variables}\
         /usr/lib/ocf/resource.d/pgbaton/postgresql validate-all"
    )
}

fn new_agent(resource: &Resource<'_>) -> Vec<String> {
    let id = &resource.definition.resource;
    let agent = Element::new("primitive", &[("id", id), ("provider", "pgbaton"), ("type", "postgresql")]);
    let mut commands = vec![cibadmin("--modify", &agent)];
    for op in resource.unknown_operations() {
        commands.push(cibadmin("--delete", &Element::new("op", &[("id", op.get("id"))])));
    }
    // Without an operation, an action would get Pacemaker's default timeout.
    let is_missing = |action: &str| !resource.definition.operations.iter().any(|op| op.name == action);
    if let Some(advised) = ADVISED.iter().find(|it| it.action == "reload-agent" && is_missing(it.action)) {
        let (op_id, timeout) = (format!("{id}-{}", advised.action), format!("{}s", advised.timeout));
        let op = [("id", op_id.as_str()), ("name", advised.action), ("interval", "0s"), ("timeout", &timeout)];
        let operations = Element::new("operations", &[]).with(Element::new("op", &op));
        commands.push(cibadmin("--modify", &Element::new("primitive", &[("id", id)]).with(operations)));
    }
    commands
}

fn new_parameters(resource: &Resource<'_>) -> Vec<String> {
    let (old, new) = (&resource.definition.values, &resource.parameters);
    let dropped = old.keys().filter(|name| !new.contains_key(*name));
    let changed = new.iter().filter(|(name, value)| old.get(*name) != Some(value));
    // When the script is repeated, Pacemaker 3.0.3 answers that there is no such object.
    let deletions = dropped.map(|name| format!("--delete-parameter={} || [ $? = 105 ]", for_shell(name)));
    let settings =
        changed.map(|(name, value)| format!("--set-parameter={name} --parameter-value={}", for_shell(value)));
    deletions.chain(settings).map(|change| format!("crm_resource --resource \"$resource\" {change}")).collect()
}

/// The schema allows `kind` or `score`, and not both.
fn optional_orders(resource: &Resource<'_>) -> Vec<String> {
    let optional = |order: &Element| {
        let how = if order.get("score").is_empty() { ("kind", "Optional") } else { ("score", "0") };
        cibadmin("--modify", &Element::new("rsc_order", &[("id", order.get("id")), how]))
    };
    resource.address_orders().into_iter().map(optional).collect()
}

fn forgetting(resource: &Resource<'_>) -> String {
    let names: String = resource.old_attributes().iter().map(|name| format!(" {}", for_shell(name))).collect();
    let nodes = resource.cib.node_attributes().into_iter();
    let commands = nodes.map(|(node, _)| format!("forget {} \"master-$resource\"{names}", for_shell(node)));
    function("forget_old_attributes", &commands.collect::<Vec<_>>())
}

/// No line is broken within quotes, so each tag gets one of its own.
fn cibadmin(action: &str, element: &Element) -> String {
    format!("cibadmin {action} --xml-text {}", for_shell(&element.to_string().replace("><", ">\n     <")))
}

fn function(name: &str, commands: &[String]) -> String {
    let body: String = commands.iter().map(|command| layout::command("    ", command) + "\n").collect();
    format!("{name}() {{\n{body}}}\n")
}
