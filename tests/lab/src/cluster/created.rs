//! The cluster that `pgbaton node prepare` and `pgbaton create` make. The product's own code writes the files in
//! `tests/lab/created`, and one of its tests fails while they are stale.

use std::collections::BTreeSet;

use roxmltree::{Document, Node};

use super::node_shell::check_on;
use crate::error::{Result, unexpected};
use crate::plan::{PGBATON, Plan};

/// In the place of an example's name.
pub(crate) const CREATED: &str = "created";
/// The replication role's rules.
pub(crate) const RULES: &str = include_str!("../../created/pg_hba.conf");
/// The replication role, for `psql` with the variable `role`.
pub(super) const ROLE: &str = include_str!("../../../../src/operator/setup/role.sql");
/// That role's password. With `trust`, a program that runs as the wrong user would go unnoticed.
pub(crate) const PASSWORD: &str = "database-secret";

const SETTINGS: &str = include_str!("../../created/postgresql.conf");
const PROPERTIES: &str = include_str!("../../created/properties");
const DEVICE: &str = include_str!("../../created/device.xml");
const DATABASE: &str = include_str!("../../created/database.xml");
/// What Pacemaker and pcs write by themselves.
const OTHERS_PROPERTIES: [&str; 5] =
    ["have-watchdog", "dc-version", "cluster-infrastructure", "cluster-name", "last-lrm-refresh"];

/// The lines for that node's `postgresql.conf`.
pub(crate) fn settings(node: &str, upstream: &str) -> String {
    SETTINGS.replace("NODE", node).replace("UPSTREAM", upstream)
}

/// Fills the CIB in the order of `create`: nothing starts before fencing is there.
pub(super) fn define(plan: &Plan, first: &str, parameters: &[(String, String)]) -> Result<()> {
    let add = |xml: &str| check_on(first, &["cibadmin", "--modify", "--xml-text", xml]).map(drop);
    for node in plan.cluster_nodes() {
        add(&DEVICE.replace("NODE", &node.name))?;
    }
    for (name, value) in properties() {
        check_on(first, &["crm_attribute", "--type", "crm_config", "--name", name, "--update", value])?;
    }
    add(&database(&plan.agent, parameters)?)
}

pub(crate) fn properties() -> impl Iterator<Item = (&'static str, &'static str)> {
    PROPERTIES.lines().filter_map(|line| line.split_once('='))
}

fn database(agent: &str, parameters: &[(String, String)]) -> Result<String> {
    let mut xml = String::new();
    for line in DATABASE.replace(&attributes_of(PGBATON)?, &attributes_of(agent)?).split_inclusive('\n') {
        if line.contains("PARAMETER") {
            xml.extend(parameters.iter().map(|(name, value)| line.replace("PARAMETER", name).replace("VALUE", value)));
        } else {
            xml.push_str(line);
        }
    }
    Ok(xml)
}

fn attributes_of(agent: &str) -> Result<String> {
    match agent.split(':').collect::<Vec<_>>()[..] {
        [class, provider, name] => Ok(format!(r#"class="{class}" provider="{provider}" type="{name}""#)),
        _ => unexpected(format!("'{agent}' is no agent; name one like {PGBATON}")),
    }
}

/// Compares the files with a cluster that the commands themselves have made in Debian's layout, with `--sync on`.
/// This notices a step of theirs that the files know nothing of.
pub(crate) fn assert_is_like(plan: &Plan, upstream: &str) -> Result<()> {
    let (data, configuration) = (plan.pgdata().display().to_string(), plan.configuration().display().to_string());
    let parameters = [
        ("bindir", plan.bindir().display().to_string()),
        ("pgdata", data),
        ("start_opts", format!("-c config_file={configuration}/postgresql.conf")),
        ("sync", "on".to_owned()),
    ];
    let mut wanted = elements(&database(PGBATON, &parameters.map(|(name, value)| (name.to_owned(), value)))?)?;
    wanted.extend(properties().map(|(name, value)| format!("property {name}={value}")));
    for node in plan.cluster_nodes() {
        wanted.extend(elements(&DEVICE.replace("NODE", &node.name).replace("fence_lab", "fence_ipmilan"))?);
    }
    let lines = |text: &str| text.lines().map(str::to_owned).collect::<BTreeSet<_>>();
    for node in plan.cluster_nodes().map(|node| node.name.as_str()) {
        let read = |command: &str| check_on(node, &["env", "-C", &configuration, "sh", "-c", command]);
        assert_same("the settings", &lines(&read("cat conf.d/*.conf")?), &lines(&settings(node, upstream)))?;
        assert_same("the rules", &lines(&read("grep -w replicator pg_hba.conf")?), &lines(RULES))?;
        assert_same("the CIB", &elements(&read("cibadmin --query --scope configuration")?)?, &wanted)?;
    }
    Ok(())
}

fn assert_same(what: &str, made: &BTreeSet<String>, written: &BTreeSet<String>) -> Result<()> {
    if made == written {
        return Ok(());
    }
    let (only_made, only_written) =
        (Vec::from_iter(made.difference(written)), Vec::from_iter(written.difference(made)));
    unexpected(format!("{what}: only the commands make {only_made:?}, and only tests/lab/created has {only_written:?}"))
}

/// A line for each property, and for each element of the resources, their defaults and the constraints.
fn elements(xml: &str) -> Result<BTreeSet<String>> {
    let Ok(document) = Document::parse(xml) else { return unexpected(format!("no XML: '{xml}'")) };
    Ok(document.descendants().filter_map(line_of).collect())
}

fn line_of(element: Node<'_, '_>) -> Option<String> {
    let (id, parent) = (element.attribute("id")?, element.parent()?.attribute("id").unwrap_or_default());
    if parent == "cib-bootstrap-options" {
        let (name, value) = (element.attribute("name")?, element.attribute("value")?);
        return (!OTHERS_PROPERTIES.contains(&name)).then(|| format!("property {name}={value}"));
    }
    let is_state = element.ancestors().any(|it| ["crm_config", "nodes"].contains(&it.tag_name().name()));
    let is_option_of_a_device = parent.starts_with("fence_") && parent.ends_with("-instance_attributes");
    if is_state || is_option_of_a_device {
        return None;
    }
    let attributes: BTreeSet<_> = element.attributes().map(|it| format!("{}={}", it.name(), it.value())).collect();
    Some(format!("{} {id}: {}", element.tag_name().name(), Vec::from_iter(attributes).join(" ")))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn another_agent_gets_its_own_parameters_in_the_same_cluster() {
        let parameters = [("a", "1"), ("b", "2")].map(|(name, value)| (name.to_owned(), value.to_owned()));
        let xml = database("ocf:pacemaker:Stateful", &parameters).unwrap();
        for part in [r#"provider="pacemaker" type="Stateful""#, r#"name="a" value="1""#, r#"name="b" value="2""#] {
            assert!(xml.contains(part), "{xml}");
        }
        assert!(!xml.contains("PARAMETER") && !xml.contains("pgbaton"), "{xml}");
    }
}
