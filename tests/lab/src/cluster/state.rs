//! What Pacemaker says about the cluster, from `crm_mon --output-as=xml`.

use std::collections::BTreeMap;

use roxmltree::{Document, Node as Element};

use super::database::Database;
use super::node_shell::check_on;
use crate::error::{Result, unexpected};

/// The name of the promotable clone's primitive in every example.
pub(crate) const RESOURCE: &str = "pgsql";
/// The name of the virtual address in every example.
pub(crate) const ADDRESS: &str = "pgsql-vip";

/// One look at the cluster.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct State {
    pub quorum: bool,
    /// The node whose controller plans for all.
    pub dc: Option<String>,
    pub online: Vec<String>,
    /// Nodes that are lost and not yet fenced.
    pub unclean: Vec<String>,
    pub maintenance: bool,
    pub standby_mode: Vec<String>,
    pub promoted: Vec<String>,
    pub unpromoted: Vec<String>,
    /// The node that has the virtual address.
    pub address: Option<String>,
    /// Promotion scores by node.
    pub scores: BTreeMap<String, i64>,
    /// What the agent says of each node in few words.
    pub words: BTreeMap<String, String>,
    /// Failed actions, as `crm_mon` lists them.
    pub failures: Vec<String>,
    /// Location constraints that commands like `pcs resource move` leave behind.
    pub bans: Vec<String>,
    /// Resources that are failed, blocked, unmanaged or orphaned.
    pub troubled: Vec<String>,
    /// The second database cluster, where the profile has one.
    pub neighbour: Roles,
}

/// What the instances of one database cluster are.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Roles {
    pub promoted: Vec<String>,
    pub unpromoted: Vec<String>,
    /// Promotion scores by node.
    pub scores: BTreeMap<String, i64>,
    /// What the agent says of each node in few words.
    pub words: BTreeMap<String, String>,
}

impl State {
    /// The cluster as the given node sees it.
    pub(crate) fn seen_by(node: &str) -> Result<Self> {
        Self::parse(&check_on(node, &["crm_mon", "--one-shot", "--inactive", "--output-as=xml"])?)
    }

    /// Where a database cluster's instances are promoted, and where not.
    pub(crate) fn places(&self, database: Database) -> (&[String], &[String]) {
        match database {
            Database::First => (&self.promoted, &self.unpromoted),
            Database::Neighbour => (&self.neighbour.promoted, &self.neighbour.unpromoted),
        }
    }

    pub(crate) fn scores_of(&self, database: Database) -> &BTreeMap<String, i64> {
        match database {
            Database::First => &self.scores,
            Database::Neighbour => &self.neighbour.scores,
        }
    }

    fn parse(xml: &str) -> Result<Self> {
        let Ok(document) = Document::parse(xml) else {
            return unexpected(format!("crm_mon printed no XML: '{}'", xml.lines().next().unwrap_or_default()));
        };
        let root = document.root_element();
        let dc = first(root, "current_dc");
        let quorum = dc.is_some_and(|dc| is_true(dc, "with_quorum"));
        let Roles { promoted, unpromoted, scores, words } = Roles::of(root, Database::First);
        let mut state = Self {
            quorum,
            dc: dc.and_then(|dc| text(dc, "name")),
            maintenance: first(root, "cluster_options").is_some_and(|options| is_true(options, "maintenance-mode")),
            promoted,
            unpromoted,
            scores,
            words,
            neighbour: Roles::of(root, Database::Neighbour),
            ..Self::default()
        };
        state.read_nodes(root);
        state.read_resources(root);
        let failures = descendants(root, "failure");
        state.failures = failures.map(failure_text).collect();
        let bans = descendants(root, "ban").filter_map(|ban| text(ban, "id"));
        state.bans = bans.filter(|id| id.starts_with("cli-")).collect();
        Ok(state)
    }

    fn read_nodes(&mut self, root: Element<'_, '_>) {
        let Some(nodes) = root.children().find(|child| child.has_tag_name("nodes")) else {
            return;
        };
        for node in descendants(nodes, "node") {
            let Some(name) = text(node, "name") else { continue };
            if is_true(node, "online") && !is_true(node, "pending") && !is_true(node, "unclean") {
                self.online.push(name.clone());
            }
            if is_true(node, "unclean") {
                self.unclean.push(name.clone());
            }
            if is_true(node, "standby") {
                self.standby_mode.push(name);
            }
        }
    }

    fn read_resources(&mut self, root: Element<'_, '_>) {
        for resource in descendants(root, "resource") {
            let Some(id) = text(resource, "id") else { continue };
            let troubles = ["failed", "blocked", "orphaned", "failure_ignored"];
            if troubles.iter().any(|trouble| is_true(resource, trouble)) || text(resource, "pending").is_some() {
                self.troubled.push(id.clone());
            }
            if id == ADDRESS && role(resource) == "Started" {
                self.address = place(resource);
            }
        }
    }
}

impl Roles {
    fn of(root: Element<'_, '_>, database: Database) -> Self {
        let mut roles = Self::default();
        let is_its = |id: &str| id.split(':').next() == Some(database.resource());
        for resource in
            descendants(root, "resource").filter(|resource| text(*resource, "id").is_some_and(|id| is_its(&id)))
        {
            match (role(resource).as_str(), place(resource)) {
                ("Promoted" | "Master", Some(node)) => roles.promoted.push(node),
                ("Unpromoted" | "Slave", Some(node)) => roles.unpromoted.push(node),
                _ => {}
            }
        }
        roles.read_attributes(root, database.resource());
        roles
    }

    fn read_attributes(&mut self, root: Element<'_, '_>, resource: &str) {
        let Some(attributes) = first(root, "node_attributes") else {
            return;
        };
        for node in descendants(attributes, "node") {
            let Some(name) = text(node, "name") else { continue };
            if let Some(score) = value(node, &format!("master-{resource}")).and_then(score) {
                self.scores.insert(name.clone(), score);
            }
            if let Some(words) = value(node, &format!("{resource}-state")) {
                self.words.insert(name, words.to_owned());
            }
        }
    }
}

fn role(resource: Element<'_, '_>) -> String {
    text(resource, "role").unwrap_or_default()
}

/// The node that a resource runs on.
fn place(resource: Element<'_, '_>) -> Option<String> {
    first(resource, "node").and_then(|node| text(node, "name"))
}

/// The value of a node attribute.
fn value<'a>(node: Element<'a, '_>, attribute: &str) -> Option<&'a str> {
    descendants(node, "attribute").find(|there| there.attribute("name") == Some(attribute))?.attribute("value")
}

fn score(value: &str) -> Option<i64> {
    match value {
        "INFINITY" | "+INFINITY" => Some(1_000_000),
        "-INFINITY" => Some(-1_000_000),
        number => number.parse().ok(),
    }
}

fn failure_text(failure: Element<'_, '_>) -> String {
    let read = |name| failure.attribute(name).unwrap_or_default();
    let what = text(failure, "op_key").or(text(failure, "id")).unwrap_or_default();
    // Each version of Pacemaker has other words for these two.
    let status = if matches!(read("exitcode"), "190" | "191") { "degraded" } else { read("exitstatus") };
    format!("{what} on {}: {status} '{}'", read("node"), read("exitreason"))
}

/// Whether a failed action, as it is listed, is an instance that runs and lacks something.
pub(crate) fn is_degraded(failure: &str) -> bool {
    failure.split(" '").next().is_some_and(|status| status.ends_with(": degraded"))
}

fn descendants<'a, 'i>(root: Element<'a, 'i>, tag: &'static str) -> impl Iterator<Item = Element<'a, 'i>> {
    root.descendants().filter(move |element| element.has_tag_name(tag))
}

fn first<'a, 'i>(root: Element<'a, 'i>, tag: &'static str) -> Option<Element<'a, 'i>> {
    descendants(root, tag).next()
}

fn text(element: Element<'_, '_>, attribute: &str) -> Option<String> {
    element.attribute(attribute).map(str::to_owned)
}

fn is_true(element: Element<'_, '_>, attribute: &str) -> bool {
    element.attribute(attribute) == Some("true")
}

#[cfg(test)]
mod tests {
    use super::*;

    /// As version 2.1.5 prints it, with what is not read left out.
    const TWO_DATABASES: &str = r#"<pacemaker-result>
        <summary><current_dc name="srv1" with_quorum="true"/></summary>
        <nodes><node name="srv1" online="true"/><node name="srv2" online="true"/></nodes>
        <resources>
          <clone id="pgsql-clone">
            <resource id="pgsql" role="Promoted"><node name="srv1"/></resource>
            <resource id="pgsql" role="Unpromoted"><node name="srv2"/></resource>
          </clone>
          <resource id="pgsql-vip" role="Started"><node name="srv1"/></resource>
          <clone id="neighbour-clone">
            <resource id="neighbour:0" role="Unpromoted"><node name="srv1"/></resource>
            <resource id="neighbour:1" role="Promoted" failed="true"><node name="srv2"/></resource>
          </clone>
        </resources>
        <node_attributes>
          <node name="srv1"><attribute name="master-pgsql" value="1001"/><attribute name="neighbour-state" value="streaming"/></node>
          <node name="srv2"><attribute name="master-neighbour" value="-INFINITY"/></node>
        </node_attributes>
      </pacemaker-result>"#;

    #[test]
    fn two_database_clusters_are_told_apart() {
        let state = State::parse(TWO_DATABASES).unwrap();
        assert_eq!((&state.promoted[..], &state.unpromoted[..]), (&["srv1".to_owned()][..], &["srv2".to_owned()][..]));
        assert_eq!((state.address.as_deref(), state.scores.len(), state.words.len()), (Some("srv1"), 1, 0));
        let neighbour = &state.neighbour;
        assert_eq!((&neighbour.promoted[0], &neighbour.unpromoted[0]), (&"srv2".to_owned(), &"srv1".to_owned()));
        assert_eq!((neighbour.scores["srv2"], neighbour.words["srv1"].as_str()), (-1_000_000, "streaming"));
        assert_eq!(state.troubled, ["neighbour:1"]);
    }
}
