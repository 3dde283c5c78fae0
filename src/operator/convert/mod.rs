//! `pgbaton convert`: prints the script that hands a running resource of another agent over. It changes nothing.

mod commits;
mod rules;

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
use crate::policy::overview::pacemaker::{Member, Presence, Status};
use crate::survey::placement;
use crate::survey::snapshot::{Snapshot, Unavailable};
use crate::types::Element;
use crate::types::{Score, SyncMode, excerpt, for_shell, is_true, joined};

/// Print a script that moves a resource from PAF or ocf:heartbeat:pgsql to pgbaton
#[derive(Debug, clap::Args)]
#[command(after_help = "Example:\n  pgbaton convert pgsqld > convert.sh")]
pub struct Arguments {
    /// The resource to convert, if there are several
    #[arg(value_name = "RESOURCE")]
    name: Option<String>,
    /// Synchronous replication: off, on or strict [default: on, unless set by hand]
    #[arg(long, value_name = "MODE", hide_possible_values = true, value_parser = ["off", "on", "strict"])]
    sync: Option<String>,
}

pub(super) fn run(invocation: &Invocation, arguments: &Arguments) -> Outcome {
    let snapshot = Snapshot::take(invocation.options.cib.as_deref(), invocation.deadline(5))?;
    let named = arguments.name.clone().or_else(|| invocation.options.named_resource());
    let seen_from = snapshot.here.as_ref().map(ToString::to_string);
    if let Some(id) = converted_already(&snapshot.cib, named.as_deref()) {
        let script = format!("#!/bin/sh\necho {}", for_shell(&format!("{id} uses pgbaton already.")));
        return Ok(print(invocation, &script, json!({"seen_from": seen_from, "resource": id, "parameters": {}})));
    }
    let mut resource = Resource::find(&snapshot.cib, named.as_deref())?;
    let status = status(&snapshot, &resource, invocation)?;
    let asked = arguments.sync.as_deref().map(|mode| match mode {
        "off" => SyncMode::Off,
        "strict" => SyncMode::Strict,
        _ => SyncMode::On,
    });
    let were_managed = convert::manages_commits(resource.agent, &resource.definition.values);
    let (known, deadline) = (Commits { asked, were_managed, ..Commits::default() }, invocation.deadline(10));
    let sync = commits::choose(&snapshot.cib, &resource.converted(), known, status.is_some().then_some(deadline))?;
    resource.parameters.extend(sync.parameters());
    if matches!(sync, SyncChoice::Unmanageable(_)) {
        complain(&commits::in_words(&sync));
    }
    if let Some(status) = &status {
        let obstacles = placement::obstacles(&snapshot.cib, &resource.definition, status, invocation.deadline(15));
        for (node, obstacle) in obstacles.unwrap_or_default() {
            let (words, removal) = (obstacle.in_words(node.as_str()), obstacle.removal("pgbaton"));
            complain(&format!("a switchover will be refused: {words}; to end that: {removal}"));
        }
    }
    let parameters: Value = resource.parameters.iter().map(|(name, value)| (name.as_str(), value.as_str())).collect();
    let fields = json!({"seen_from": seen_from, "resource": resource.definition.resource, "parameters": parameters});
    Ok(print(invocation, &script(&resource, &sync, status.as_ref().map(|it| &it.members[..])), fields))
}

fn print(invocation: &Invocation, script: &str, mut fields: Value) -> Exit {
    if !invocation.out.is_json {
        invocation.out.print(Tone::Plain, script.trim_end());
    }
    (fields["script"], fields["changed"]) = (script.into(), false.into());
    invocation.out.json("convert", fields);
    Exit::Done
}

/// The resource that is meant, if it is pgbaton's. A script that has stopped halfway has left maintenance mode on.
fn converted_already<'a>(cib: &'a Cib, named: Option<&str>) -> Option<&'a str> {
    let has_others = cib.root.all("primitive").into_iter().any(|it| Resource::of(cib, it).is_some());
    let is_meant = |id: &&str| match named {
        Some(name) => name == *id || cib.outermost(id).is_some_and(|clone| clone.get("id") == name),
        None => !has_others,
    };
    cib.resources().into_iter().find(is_meant).filter(|_| !is_in_maintenance(cib))
}

fn is_in_maintenance(cib: &Cib) -> bool {
    cib.property("maintenance-mode").is_some_and(|mode| is_true(&mode))
}

/// `None` for a saved CIB.
fn status(snapshot: &Snapshot, resource: &Resource<'_>, invocation: &Invocation) -> Result<Option<Status>, Error> {
    let status = match snapshot.source {
        Source::Live => scheduler::status(&snapshot.cib, &resource.definition, invocation.deadline(5))?,
        Source::Disk => return Err(Unavailable::Down.into()),
        Source::File => return Ok(None),
    };
    match status.members.iter().find(|member| member.presence != Presence::Online) {
        Some(away) => Err(Exit::Refused.because(format!("{} is not online; bring it back first", away.name))),
        None => Ok(Some(status)),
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
            (Some(one), _) if all.is_empty() => match one.obstacles().join("; it also ") {
                why if why.is_empty() => Ok(one),
                why => Err(Exit::Refused.because(format!("{} {why}", one.definition.resource))),
            },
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

    /// Why no script would be right, each with its cure. They continue a sentence about the resource.
    fn obstacles(&self) -> Vec<String> {
        let Definition { values, meta, .. } = &self.definition;
        let replicates = matches!(values.get("rep_mode").map(String::as_str), Some("sync" | "async"));
        let says = |name| meta.get(name).map(|value| is_true(value));
        let is_unmanaged =
            is_in_maintenance(self.cib) || says("maintenance") == Some(true) || says("is-managed") == Some(false);
        let all = [
            (
                self.agent == Agent::Shell && !replicates,
                "has neither rep_mode=sync nor async, and pgbaton needs replication; see pgbaton-moving-in(7)",
            ),
            (
                values.get("replication_slot_name").is_some_and(|name| !name.is_empty()),
                "has replication_slot_name, and a new primary would lack those slots; remove it first, see \
                 pgbaton-moving-in(7)",
            ),
            (
                !self.is_plain(),
                "has a template, or parameters by rule, by reference or of several lines; define it plainly first",
            ),
            (is_unmanaged, "is in maintenance or unmanaged, so the result could not be checked; end that first"),
        ];
        let mut obstacles: Vec<_> =
            all.iter().filter(|(applies, _)| *applies).map(|(_, why)| (*why).to_owned()).collect();
        let readers = self.rules().untranslatable.into_iter().map(|(name, id)| format!("{name} for a rule in {id}"));
        let readers = joined(readers, " and ");
        if !readers.is_empty() {
            obstacles.push(format!(
                "sets the node attribute {readers}, which would mean something else under pgbaton; remove that first, \
                 and afterwards take the rules of pgbaton-applications(7)"
            ));
        }
        obstacles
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

    fn rules(&self) -> rules::Rules {
        rules::of(self.cib, self.agent, &format!("master-{}", self.definition.resource), &self.old_attributes())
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

/// The whole script. Without the nodes, it refuses to do anything.
///
/// It has what is particular to the resource, and then `steps.sh`. Root runs it, so everything
/// from the CIB is quoted or in a comment.
fn script(resource: &Resource<'_>, sync: &SyncChoice, members: Option<&[Member]>) -> String {
    let names = |is_meant: fn(&&Member) -> bool| -> String {
        members.into_iter().flatten().filter(is_meant).map(|it| format!(" {}", for_shell(it.name.as_str()))).collect()
    };
    let (nodes, voters) = (names(|it| it.role.is_some()), names(|it| it.role.is_none() && it.banned_by.is_some()));
    let unless_voter = (!voters.is_empty()).then(|| format!("if only_votes{voters}; then return; fi"));
    // Pacemaker's tools ignore the locale, and without `CHARSET` GLib refuses arguments beyond ASCII.
    let variables = format!(
        "set -eu\nexport CHARSET=UTF-8\nresource={}\nclone={}\nprimary_score={}\n",
        for_shell(&resource.definition.resource),
        for_shell(&resource.definition.clone),
        Score::PRIMARY
    );
    let checks = match members {
        Some(_) => {
            let checks = unless_voter.into_iter().chain([validation(resource)]);
            checks.chain(commits::check(sync, &resource.converted())).collect()
        }
        None => vec![PREVIEW.to_owned()],
    };
    let monitor = commits::quicker_monitor(sync, &resource.definition);
    let mut changes = [new_agent(resource), new_parameters(resource), optional_orders(resource)].concat();
    changes.extend(monitor.iter().chain(&resource.rules().translated).map(|it| cibadmin("--modify", it)));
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

fn explanation(resource: &Resource<'_>, sync: &SyncChoice, monitor: Option<&Element>) -> String {
    let Resource { agent, definition, .. } = resource;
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
    for expression in resource.rules().translated {
        let [id, score] = ["id", "value"].map(|name| excerpt(expression.get(name)));
        let words = format!("The expression {id} compares with {score}, the score of a standby without a stream.");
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
