//! The nodes: this node's name, the cluster's members, and the role of each node's instance.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use roxmltree::{Document, Node};

use super::table::ADDRESS;
use super::{Cluster, ClusterError, bounded};
use crate::policy::sync::guards::Membership;
use crate::sys::{Deadline, MemoryFile, Program, ProgramError, concurrently};
use crate::types::NodeName;
use crate::types::xml_document;

/// This node's name: as given by Pacemaker, else as reported by `crm_node`, else the host name.
pub fn own_name(given: Option<&NodeName>, deadline: Deadline) -> Result<NodeName, ClusterError> {
    if let Some(name) = given {
        return Ok(name.clone());
    }
    let asked = Program::new("crm_node").arg("-n").run(bounded(deadline)).ok();
    if let Some(name) = asked.and_then(|text| text.trim().parse().ok()) {
        return Ok(name);
    }
    let host = nix::unistd::gethostname().unwrap_or_default().to_string_lossy().into_owned();
    host.parse().map_err(|_| ClusterError::Name(host))
}

/// The nodes' addresses, and which nodes are promoted.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Addresses {
    /// The nodes whose instance Pacemaker considers promoted.
    pub promoted: Vec<NodeName>,
    /// The values of the node attribute `pgbaton-<resource>-address`.
    pub of_nodes: BTreeMap<NodeName, String>,
}

/// The names of all nodes that the cluster knows, present or not, except remote ones.
pub fn nodes(deadline: Deadline) -> Result<Vec<NodeName>, ClusterError> {
    let text = Program::new("crm_node").arg("-l").run(bounded(deadline))?;
    Ok(text.lines().filter_map(|line| line.split_whitespace().nth(1)?.parse().ok()).collect())
}

/// The nodes that are in the cluster now, including this one. Corosync (`crm_node -p`) may have more members: a node
/// whose Pacemaker is not running is pending. It is neither fenced nor waited for (`determine_online_status_fencing` in
/// unpack.c), and has not contributed its configuration.
pub fn present(deadline: Deadline) -> Result<Vec<NodeName>, ClusterError> {
    Ok(present_in(&parsed(&status(deadline)?)?))
}

/// The nodes as far as synchronous commits depend on them. The status lags behind the controller's own list until a new
/// DC has been elected, so a node that only the list knows to be lost counts as not fenced.
pub fn membership(cluster: &Cluster, deadline: Deadline) -> Result<Membership, ClusterError> {
    let (xml, (has_quorum, lost)) = concurrently(|| status(deadline), || (has_quorum(deadline), lost(deadline)));
    Ok(Membership { has_quorum: has_quorum?, ..membership_in(&parsed(&xml?)?, &cluster.resource, &lost?) })
}

fn membership_in(document: &Document<'_>, resource: &str, lost: &[NodeName]) -> Membership {
    let name = |node: Node<'_, '_>| node.attribute("name")?.parse::<NodeName>().ok();
    let is_lost = |node: &Node<'_, '_>| says(node, "online") && name(*node).is_some_and(|name| lost.contains(&name));
    let unfenced = full_nodes(document).filter(|node| says(node, "unclean") || is_lost(node));
    let unfenced = unfenced.filter_map(name).collect::<BTreeSet<_>>();
    let running = hosts(document, resource, |_| true).into_iter().chain(unfenced.iter().cloned()).collect();
    let online = present_in(document).into_iter().collect();
    Membership { has_quorum: false, size: full_nodes(document).count(), online, unfenced, running }
}

/// Whether this partition has quorum.
pub fn has_quorum(deadline: Deadline) -> Result<bool, ClusterError> {
    // Up to version 2.1.6 the exit status reports it, too: `CRM_EX_QUORUM`.
    match Program::new("crm_node").arg("-q").output(bounded(deadline))?.stdout.trim() {
        "0" => Ok(false),
        "1" => Ok(true),
        _ => Err(ClusterError::Output("crm_node -q")),
    }
}

/// How many votes this partition can lose and keep its quorum. `None` if Corosync does not tell, as to anybody but root,
/// or if a tie breaker has a say.
pub fn spare_votes(deadline: Deadline) -> Option<usize> {
    let text =
        Program::new("corosync-quorumtool").arg("-s").output(deadline.at_most(Duration::from_secs(1))).ok()?.stdout;
    let number = |label| text.lines().find_map(|it| it.strip_prefix(label)?.split_whitespace().next()?.parse().ok());
    usize::checked_sub(number("Total votes:")?, number("Quorum:")?).filter(|_| !text.contains("AutoTieBreaker"))
}

/// The nodes that `crm_node -l` lists as lost. Nodes that it does not list, such as remote nodes, are never among them.
pub fn lost(deadline: Deadline) -> Result<Vec<NodeName>, ClusterError> {
    let text = Program::new("crm_node").arg("-l").run(bounded(deadline))?;
    Ok(lost_in(&text))
}

/// The nodes where Pacemaker considers this resource's instance promoted.
pub fn promoted(cluster: &Cluster, deadline: Deadline) -> Result<Vec<NodeName>, ClusterError> {
    Ok(promoted_in(&parsed(&status(deadline)?)?, &cluster.resource))
}

/// The nodes where Pacemaker considers this resource's instance unpromoted.
pub fn standbys(cluster: &Cluster, deadline: Deadline) -> Result<Vec<NodeName>, ClusterError> {
    Ok(hosts(&parsed(&status(deadline)?)?, &cluster.resource, |instance| {
        matches!(instance.attribute("role"), Some("Unpromoted" | "Slave"))
    }))
}

/// The nodes where this resource's instance is unmanaged, and so gets no notifications. Instances on a node in
/// maintenance mode count as unmanaged (`native_add_running` in Pacemaker).
pub fn unmanaged(cluster: &Cluster, deadline: Deadline) -> Result<Vec<NodeName>, ClusterError> {
    Ok(hosts(&parsed(&status(deadline)?)?, &cluster.resource, is_unmanaged))
}

/// Whether the cluster, this node, this resource or its primary is unmanaged or in maintenance mode. Nobody then
/// disqualifies a node that misses WAL.
pub fn is_in_maintenance(cluster: &Cluster, own: &NodeName, deadline: Deadline) -> Result<bool, ClusterError> {
    Ok(shows_maintenance(&parsed(&status(deadline)?)?, &cluster.resource, own))
}

/// The promoted nodes, and the addresses that differ from their node's name, from one call of `crm_mon`.
pub fn addresses(cluster: &Cluster, deadline: Deadline) -> Result<Addresses, ClusterError> {
    let text = status(deadline)?;
    let document = parsed(&text)?;
    let attribute = address_name(cluster);
    Ok(Addresses { promoted: promoted_in(&document, &cluster.resource), of_nodes: values(&document, &attribute) })
}

/// The node attribute that holds a node's address, where that differs from its name.
pub fn address_name(cluster: &Cluster) -> String {
    ADDRESS.name(&cluster.resource)
}

/// `1 srv1 member`, or `2 srv2 lost`.
fn lost_in(text: &str) -> Vec<NodeName> {
    let words = text.lines().map(|line| line.split_whitespace().collect::<Vec<_>>());
    words.filter_map(|words| matches!(words.as_slice(), [_, _, "lost"]).then(|| words[1].parse().ok())?).collect()
}

/// The output of `crm_mon`. As XML it is complete, including the permanent and transient attributes of online nodes
/// (`default_includes` in Pacemaker's `crm_mon.c`).
///
/// In versions 2.1.3 and 2.1.4 it exits with `CRM_EX_DISCONNECT` while this node's Pacemaker shuts down, although actions
/// still run (`pacemakerd_status` in `pcmk_status.c`). It does read a copy of the CIB then.
fn status(deadline: Deadline) -> Result<String, ClusterError> {
    let tool = Program::new("crm_mon").args(["-1", "-r", "--output-as=xml"]);
    match tool.run(bounded(deadline)) {
        Err(ProgramError::Failed { status, .. }) if status.code() == Some(102) => {
            let cib = Program::new("cibadmin").arg("--query").run(bounded(deadline))?;
            let copy = MemoryFile::with(&cib).map_err(|cause| tool.not_started(cause))?;
            Ok(tool.variable("CIB_file", copy.path()).run(bounded(deadline))?)
        }
        answer => Ok(answer?),
    }
}

fn parsed(xml: &str) -> Result<Document<'_>, ClusterError> {
    xml_document(xml).map_err(|_| ClusterError::Output("crm_mon"))
}

fn present_in(document: &Document<'_>) -> Vec<NodeName> {
    let has_joined = |node: &Node<'_, '_>| says(node, "online") && !says(node, "pending") && !says(node, "unclean");
    full_nodes(document).filter(has_joined).filter_map(|node| node.attribute("name")?.parse().ok()).collect()
}

/// Remote and guest nodes have no copy of the configuration and no quorum vote.
fn full_nodes<'a>(document: &'a Document<'_>) -> impl Iterator<Item = Node<'a, 'a>> {
    let lists = document.root_element().children().filter(|element| element.has_tag_name("nodes"));
    let nodes = lists.flat_map(|list| list.children()).filter(|node| node.has_tag_name("node"));
    nodes.filter(|node| node.attribute("type") != Some("remote"))
}

fn says(element: &Node<'_, '_>, what: &str) -> bool {
    element.attribute(what) == Some("true")
}

/// The value of a node attribute on each node that has it.
fn values(document: &Document<'_>, attribute: &str) -> BTreeMap<NodeName, String> {
    let lists = document.descendants().filter(|element| element.has_tag_name("node_attributes"));
    let nodes = lists.flat_map(|list| list.children().filter(|child| child.has_tag_name("node")));
    let value = |node: Node<'_, '_>| {
        let entry = node.children().find(|child| child.attribute("name") == Some(attribute))?;
        Some((node.attribute("name")?.parse().ok()?, entry.attribute("value")?.to_owned()))
    };
    nodes.filter_map(value).collect()
}

fn shows_maintenance(document: &Document<'_>, resource: &str, own: &NodeName) -> bool {
    let is_node = |element: Node<'_, '_>| {
        let is_own = element.has_tag_name("node") && element.attribute("name") == Some(own.as_str());
        says(&element, "maintenance-mode") || (is_own && says(&element, "maintenance"))
    };
    let (left_alone, managed): (Vec<_>, Vec<_>) = instances(document, resource).partition(is_unmanaged);
    document.descendants().any(is_node)
        || left_alone.iter().any(is_promoted)
        || (managed.is_empty() && !left_alone.is_empty())
}

fn is_unmanaged(instance: &Node<'_, '_>) -> bool {
    instance.attribute("managed") == Some("false")
}

fn promoted_in(document: &Document<'_>, resource: &str) -> Vec<NodeName> {
    hosts(document, resource, is_promoted)
}

fn is_promoted(instance: &Node<'_, '_>) -> bool {
    matches!(instance.attribute("role"), Some("Promoted" | "Master"))
}

/// The instances of the resource, including stopped ones.
fn instances<'a>(document: &'a Document<'_>, resource: &'a str) -> impl Iterator<Item = Node<'a, 'a>> {
    let is_ours = move |id: &str| id.split_once(':').map_or(id, |(name, _)| name) == resource;
    let instances = document.descendants().filter(|node| node.has_tag_name("resource"));
    instances.filter(move |node| node.attribute("id").is_some_and(is_ours))
}

/// The nodes of those instances of the resource that match `is_meant`.
fn hosts(document: &Document<'_>, resource: &str, is_meant: impl Fn(&Node<'_, '_>) -> bool) -> Vec<NodeName> {
    let ours = instances(document, resource).filter(|node| is_meant(node));
    let hosts = ours.flat_map(|instance| instance.children().filter(|child| child.has_tag_name("node")));
    hosts.filter_map(|host| host.attribute("name")?.parse().ok()).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_instance_is_found_by_its_exact_name_and_role() {
        let xml = r#"<pacemaker-result><resources><clone id="pgsql-clone">
            <resource id="pgsql" role="Unpromoted" managed="false"><node name="srv1"/></resource>
            <resource id="pgsql" role="Promoted" managed="true"><node name="srv10"/></resource>
            <resource id="pgsql2" role="Promoted"><node name="srv2"/></resource>
            <resource id="pgsql:2" role="Master"><node name="srv3"/></resource>
            </clone></resources></pacemaker-result>"#;
        let names: Vec<_> = promoted_in(&parsed(xml).unwrap(), "pgsql").iter().map(ToString::to_string).collect();
        assert_eq!(names, ["srv10", "srv3"]);
        let unmanaged = hosts(&parsed(xml).unwrap(), "pgsql", is_unmanaged);
        assert_eq!(unmanaged, ["srv1".parse().unwrap()]);
    }

    /// From version 2.1.5, shortened.
    #[test]
    fn maintenance_is_the_clusters_a_nodes_or_the_resources() {
        for (cluster, node, managed, expected) in [
            ("false", "false", "true", ""),
            ("true", "false", "true", "srv1 srv2"),
            ("false", "true", "true", "srv1"),
            ("false", "false", "false", "srv1 srv2"),
            ("false", "false", "true\" role=\"Promoted", ""),
            ("false", "false", "false\" role=\"Promoted", "srv1 srv2"),
        ] {
            let xml = format!(
                r#"<pacemaker-result><summary><cluster_options stonith-enabled="true" maintenance-mode="{cluster}"/></summary>
                <nodes><node name="srv1" maintenance="{node}"/><node name="srv2" maintenance="false"/></nodes>
                <resources><resource id="pgsql2" managed="false"/><resource id="pgsql" managed="{managed}"/>
                <resource id="pgsql" managed="false"/></resources>
                </pacemaker-result>"#
            );
            let is_in = |name: &&str| shows_maintenance(&parsed(&xml).unwrap(), "pgsql", &name.parse().unwrap());
            let found: Vec<_> = ["srv1", "srv2"].into_iter().filter(is_in).collect();
            assert_eq!(found.join(" "), expected, "{xml}");
        }
    }

    /// From version 2.1.5, shortened.
    #[test]
    fn present_is_whose_pacemaker_has_joined() {
        let xml = r#"<pacemaker-result><nodes>
            <node name="srv1" online="true" standby="true" pending="false" unclean="false" type="member"/>
            <node name="srv2" online="false" pending="true" unclean="false" type="member"/>
            <node name="srv3" online="true" pending="true" unclean="false" type="member"/>
            <node name="srv4" online="true" pending="false" unclean="true" type="member"/>
            <node name="srv5" online="false" pending="false" unclean="false" type="member"/>
            <node name="guest" online="true" pending="false" unclean="false" type="remote"/>
            </nodes></pacemaker-result>"#;
        assert_eq!(present_in(&parsed(xml).unwrap()), ["srv1".parse().unwrap()]);
        let lost = ["srv1", "srv5"].map(|name| name.parse().unwrap());
        let Membership { size, unfenced, .. } = membership_in(&parsed(xml).unwrap(), "pgsql", &lost);
        assert_eq!((size, crate::types::listed(&unfenced, " ")), (5, "srv1 srv4".to_owned()));
    }

    #[test]
    fn a_lost_node_is_told_to_be_lost() {
        let names = lost_in("1 srv1 member\n2 srv2 lost\n\n3 srv3 member\n4 srv4\n");
        assert_eq!(names, ["srv2".parse().unwrap()]);
    }

    /// From version 2.1.5, shortened.
    #[test]
    fn an_address_is_found_by_its_exact_name() {
        let xml = r#"<pacemaker-result><nodes><node name="srv1" online="true"/></nodes><node_attributes>
            <node name="srv1"><attribute name="master-pgsql" value="1001"/>
            <attribute name="pgbaton-pgsql-address" value="10.0.0.1"/></node>
            <node name="srv2"><attribute name="pgbaton-pgsql2-address" value="10.0.0.2"/></node>
            </node_attributes></pacemaker-result>"#;
        let found = values(&parsed(xml).unwrap(), "pgbaton-pgsql-address");
        assert_eq!(found, [("srv1".parse().unwrap(), "10.0.0.1".to_owned())].into());
    }

    #[test]
    fn what_is_no_xml_is_an_error() {
        assert!(parsed("Error: cluster is not available").is_err());
    }
}
