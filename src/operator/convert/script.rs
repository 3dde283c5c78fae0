//! The script of a conversion: what is particular to the resource, and then `steps.sh`. Root runs it, so everything from
//! the CIB is quoted or in a comment.

use super::resource::Resource;
use crate::cluster::xml::Element;
use crate::ocf::ADVISED;
use crate::operator::layout;
use crate::policy::convert::{Fate, afterwards, fate};
use crate::types::{NodeName, Score, excerpt, for_shell};

const HEAD: &str = "#!/bin/sh
# Hands a running resource over to ocf:pgbaton:postgresql. No server is restarted.
# Install pgbaton on all nodes, have all of them online, save this script, and read it. As root:
#   sh SCRIPT check     on every node; it changes nothing
#   sh SCRIPT switch    on one node; it may be repeated
";

/// A saved CIB may be old or anybody's, and its parameters name programs that `validate-all` would run.
const PREVIEW: &str = "echo 'Made from a saved CIB, only to be read; run pgbaton convert without --cib.' >&2; exit 107";

/// The whole script. Without the nodes on which the resource is running, it refuses to do anything.
pub(super) fn of(resource: &Resource<'_>, running: Option<&[NodeName]>) -> String {
    let nodes: String = running.into_iter().flatten().map(|node| format!(" {}", for_shell(node.as_str()))).collect();
    let variables = format!(
        "set -eu\nresource={}\nclone={}\nprimary_score={}\n",
        for_shell(&resource.definition.resource),
        for_shell(&resource.definition.clone),
        Score::PRIMARY
    );
    let parts = [
        HEAD,
        &explanation(resource),
        &variables,
        &function("check", &[running.map_or_else(|| PREVIEW.to_owned(), |_| validation(resource))]),
        &function("redefine", &[new_agent(resource), new_parameters(resource), optional_orders(resource)].concat()),
        &forgetting(resource),
        &function("verify", &[format!("expect_instances{nodes}"), "simulate".to_owned()]),
        include_str!("steps.sh"),
    ];
    parts.join("\n")
}

fn explanation(Resource { agent, definition, .. }: &Resource<'_>) -> String {
    let row = |(name, value): (&String, &String)| match fate(*agent, name, value) {
        Fate::Becomes(new, _) => vec![excerpt(name), new.to_owned()],
        Fate::Dropped(why) => vec![excerpt(name), format!("no equivalent: {why}")],
    };
    let rows: Vec<_> = definition.values.iter().map(row).collect();
    let mut parts = layout::table("  ", &["PARAMETER", "BECOMES"], &rows);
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
