//! The node list of `corosync.conf`, where pcs is not there to maintain it. Corosync takes one statement per line.

use std::fmt;

use crate::types::NodeName;

/// What a node runs on. A node that stalls for the token and consensus timeouts is fenced like a dead one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Machine {
    Physical,
    /// It stalls for snapshots, migrations and busy neighbours.
    Virtual,
    /// Its host is also maintained while it runs.
    Cloud,
}

impl Machine {
    /// In milliseconds: the shortest that is tested, Corosync's default, and the longest that the clouds prescribe.
    pub fn token(self) -> u32 {
        match self {
            Machine::Physical => 1000,
            Machine::Virtual => 3000,
            Machine::Cloud => 30_000,
        }
    }
}

impl fmt::Display for Machine {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Machine::Physical => "a physical machine",
            Machine::Virtual => "a virtual machine",
            Machine::Cloud => "a cloud's machine",
        })
    }
}

/// Kronosnet numbers its links from 0 to 7.
pub const MOST_FURTHER_LINKS: usize = 7;

/// The transport for one link by unicast, given the output of `corosync -v`. Corosync 2, as in SLES 15, would take
/// `knet` for multicast.
pub fn transport(version: &str) -> &'static str {
    if version.contains("version '2.") { "udpu" } else { "knet" }
}

/// What `pcs cluster setup` would write.
pub fn new(cluster: &str, transport: &str, token: u32, nodes: &[(NodeName, Vec<String>)]) -> String {
    let empty = format!(
        "totem {{\n    version: 2\n    cluster_name: {cluster}\n    transport: {transport}\n    token: {token}\n    \
         crypto_cipher: aes256\n    crypto_hash: sha256\n}}\nnodelist {{\n}}\n\
         quorum {{\n    provider: corosync_votequorum\n}}\nlogging {{\n    to_syslog: yes\n}}\n"
    );
    nodes.iter().fold(empty, |text, (node, links)| with(&text, node, links))
}

/// Where Corosync looks for its key by default, and where pcs and crmsh put it on every node.
pub const KEY: &str = "/etc/corosync/authkey";

/// Whether a node needs the same [`KEY`] as the others to be a member.
pub fn uses_key(file: &str) -> bool {
    let set = |name: &str| file.lines().find_map(|line| value(line, name));
    let authenticates = set("crypto_hash").map_or(set("secauth") == Some("on"), |hash| hash != "none");
    authenticates && set("key").is_none() && set("keyfile").is_none_or(|path| path == KEY)
}

/// Whether its addresses are all that a new node needs, as with unicast.
pub fn is_plain(file: &str) -> bool {
    !file.lines().any(|line| value(line, "transport").is_some_and(|it| it != "knet" && it != "udpu"))
}

/// The numbers of the links beside the first, which need not be consecutive.
fn link_numbers(file: &str) -> Vec<usize> {
    (1..=MOST_FURTHER_LINKS).filter(|number| find(file, &format!("ring{number}_addr")).is_some()).collect()
}

/// The other nodes' addresses on all links.
pub fn addresses_without(file: &str, nodes: &[NodeName]) -> Vec<String> {
    let others = nodes.iter().fold(file.to_owned(), |text, node| without(&text, node));
    let of_line = |line| (0..=MOST_FURTHER_LINKS).find_map(|number| value(line, &format!("ring{number}_addr")));
    others.lines().filter_map(of_line).map(str::to_owned).collect()
}

pub fn further_links(file: &str) -> usize {
    link_numbers(file).len()
}

pub fn name(file: &str) -> &str {
    file.lines().find_map(|line| value(line, "cluster_name")).unwrap_or_default()
}

pub fn nodes(file: &str) -> Vec<NodeName> {
    parts(file).iter().filter_map(|part| node_of(part)?.parse().ok()).collect()
}

/// Corosync's default from version 3.1 on, where it is not set.
pub fn token(file: &str) -> u32 {
    find(file, "token").and_then(|token| token.parse().ok()).unwrap_or(3000)
}

pub fn has_tie_breaker(file: &str) -> bool {
    file.lines().any(breaks_ties)
}

pub fn has_device(file: &str) -> bool {
    file.lines().any(|line| opens(line, "device"))
}

/// With a quorum device on this host, which gives its vote to exactly one half of a split.
pub fn with_device(file: &str, host: &NodeName) -> String {
    let device = format!(
        "    device {{\n        model: net\n        votes: 1\n        net {{\n            host: {host}\n            \
         algorithm: ffsplit\n        }}\n    }}"
    );
    with_in_quorum(file, &device)
}

pub fn with_tie_breaker(file: &str) -> String {
    if has_tie_breaker(file) { file.to_owned() } else { with_in_quorum(file, "    auto_tie_breaker: 1") }
}

fn breaks_ties(line: &str) -> bool {
    value(line, "auto_tie_breaker") == Some("1")
}

/// Either of the two takes the place of the other, and of `two_node`.
fn with_in_quorum(file: &str, addition: &str) -> String {
    let stays = |line: &&str| value(line, "two_node").or(value(line, "auto_tie_breaker")).is_none();
    let ending = |line| if opens(line, "quorum") { format!("\n{addition}\n") } else { "\n".to_owned() };
    file.lines().filter(stays).map(|line| line.to_owned() + &ending(line)).collect()
}

/// The node comes last, with the next id, and these addresses on the further links.
pub fn with(file: &str, node: &NodeName, links: &[String]) -> String {
    let numbers =
        Some(link_numbers(file)).filter(|it| !it.is_empty()).unwrap_or_else(|| (1..=MOST_FURTHER_LINKS).collect());
    let links = numbers.iter().zip(links).map(|(number, host)| format!("        ring{number}_addr: {host}\n"));
    let links = links.collect::<Vec<_>>().concat();
    let mut parts = parts_without(file, node);
    let ids = parts.iter().flat_map(|part| part.lines()).filter_map(|line| value(line, "nodeid")?.parse::<u64>().ok());
    let id = ids.max().unwrap_or(0) + 1;
    let place = parts.iter().rposition(|part| opens(part, "node") || opens(part, "nodelist")).map_or(0, |at| at + 1);
    parts.insert(
        place,
        format!("    node {{\n        ring0_addr: {node}\n{links}        name: {node}\n        nodeid: {id}\n    }}"),
    );
    joined(&parts)
}

pub fn without(file: &str, node: &NodeName) -> String {
    joined(&parts_without(file, node))
}

fn opens(part: &str, section: &str) -> bool {
    part.split_once('{').is_some_and(|(name, _)| name.trim() == section)
}

fn value<'a>(line: &'a str, key: &str) -> Option<&'a str> {
    line.split_once(':').filter(|(name, _)| name.trim() == key).map(|(_, value)| value.trim())
}

/// The section of each node, and each other line.
fn parts(file: &str) -> Vec<String> {
    let (mut parts, mut lines) = (Vec::new(), file.lines());
    while let Some(line) = lines.next() {
        let mut part = vec![line];
        while opens(line, "node") && part.last().is_some_and(|last| last.trim() != "}") {
            part.push(lines.next().unwrap_or("}"));
        }
        parts.push(part.join("\n"));
    }
    parts
}

fn find<'a>(part: &'a str, key: &str) -> Option<&'a str> {
    part.lines().find_map(|line| value(line, key))
}

fn node_of(part: &str) -> Option<&str> {
    find(part, "name").or(find(part, "ring0_addr")).filter(|_| opens(part, "node"))
}

/// Also without the lines that depend on the number of nodes.
fn parts_without(file: &str, node: &NodeName) -> Vec<String> {
    let depends = |part: &str| find(part, "two_node").or(find(part, "expected_votes")).is_some();
    parts(file).into_iter().filter(|part| node_of(part) != Some(node.as_str()) && !depends(part)).collect()
}

/// Without `expected_votes`, Corosync counts the nodes.
fn joined(parts: &[String]) -> String {
    let count = |section| parts.iter().filter(|part| opens(part, section)).count();
    let has_two = count("node") == 2 && count("device") == 0 && !parts.iter().any(|part| breaks_ties(part));
    let ending = |part| if has_two && opens(part, "quorum") { "\n    two_node: 1\n" } else { "\n" };
    parts.iter().flat_map(|part| [part.as_str(), ending(part)]).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_key_is_shared_only_if_corosync_authenticates_by_it() {
        for (file, expected) in [
            (new("c", "knet", 1000, &[]).as_str(), true),
            ("totem {\n secauth: on\n}", true),
            ("totem {\n secauth: on\n crypto_hash: none\n}", false),
            ("totem {\n crypto_hash: sha1\n keyfile: /etc/other\n}", false),
            ("totem {\n transport: udpu\n}", false),
        ] {
            assert_eq!(uses_key(file), expected, "{file}");
        }
    }

    fn of(nodes: &[NodeName]) -> String {
        new("a", "knet", 1000, &nodes.iter().map(|node| (node.clone(), Vec::new())).collect::<Vec<_>>())
    }

    #[test]
    fn a_new_node_gets_the_links_that_the_others_have() {
        let [one, two]: [NodeName; 2] = ["srv1", "srv2"].map(|name| name.parse().unwrap());
        let file = new("a", "knet", 1000, &[(one, vec!["srv1-b".to_owned()])]);
        assert!(file.contains("ring1_addr: srv1-b\n") && further_links(&file) == 1, "{file}");
        let file = with(&file.replace("ring1", "ring3"), &two, &["srv2-b".to_owned()]);
        assert!(file.contains("ring0_addr: srv2\n        ring3_addr: srv2-b\n"), "{file}");
    }

    #[test]
    fn only_that_very_node_comes_and_goes() {
        let nodes: [NodeName; 3] = ["a1", "b", "a"].map(|name| name.parse().unwrap());
        let (two, three) = (of(&nodes[..2]), of(&nodes));
        assert!(two.contains("two_node: 1") && !three.contains("two_node"));
        assert_eq!(super::nodes(&three), nodes);
        assert_eq!(without(&three, &nodes[2]), two);
        assert_eq!(with(&three, &nodes[2], &[]), three);
        assert!(with(&without(&three, &nodes[0]), &nodes[0], &[]).contains("nodeid: 4"));
        let with_device = three.replace("quorum {", "quorum {\nexpected_votes: 4\ndevice {\n}");
        let rest = without(&with_device, &nodes[0]);
        assert!(!rest.contains("two_node") && !rest.contains("expected_votes"));
        assert!(is_plain(&three) && !is_plain(&three.replace("knet", "udp")));
    }

    #[test]
    fn corosync_2_gets_unicast_too() {
        assert_eq!(transport("Corosync Cluster Engine, version '3.1.7'\nCopyright (c) 2006-2021"), "knet");
        let file = new("a", transport("Corosync Cluster Engine, version '2.4.6'"), 1000, &[]);
        assert!(file.contains("transport: udpu") && is_plain(&file));
    }

    #[test]
    fn a_quorum_device_or_a_tie_breaker_replaces_two_node() {
        let nodes: [NodeName; 3] = ["a", "b", "c"].map(|name| name.parse().unwrap());
        let (two, three) = (of(&nodes[..2]), with_tie_breaker(&of(&nodes)));
        let beside_device = with_device(&two, &nodes[2]);
        assert!(has_device(&beside_device) && !has_device(&two) && !beside_device.contains("two_node"));
        assert_eq!(with_tie_breaker(&three), three);
        assert_eq!(without(&three, &nodes[2]), with_tie_breaker(&two));
    }
}
