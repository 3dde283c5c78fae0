//! The agent's work for the WAL archive, without its pauses.

use std::fs;

use super::node::{Node, change_notes};

/// The monitor that comes a minute later.
pub(crate) fn round(node: &Node, code: i32) {
    node.call("monitor").run().expect_code(code);
    change_notes(node, |notes| {
        for name in ["due_ms", "worker_due_ms", "offers_due_ms"] {
            notes["archiving"][name] = 0.into();
        }
    });
    node.call("monitor").run().expect_code(code);
}

/// The names of the files that the node has yet to get into the archive, or to forget.
pub(crate) fn waiting(node: &Node) -> Vec<String> {
    let names = |directory: &str| {
        let entries = fs::read_dir(node.data.join(directory)).into_iter().flatten().flatten();
        entries.map(|entry| entry.file_name().into_string().unwrap())
    };
    let ready = names("pg_wal/archive_status").filter_map(|name| Some(name.strip_suffix(".ready")?.to_owned()));
    ready.chain(names("pg_wal/unarchived").filter(|name| name.starts_with('0'))).collect()
}

/// The text of the node's warnings.
pub(crate) fn warnings(node: &Node) -> String {
    let all = node.cluster.attributes.all(&format!("pgbaton_warnings-{}", node.cluster.resource));
    all.get(&node.name).cloned().unwrap_or_default()
}

/// Lets the primary reach this node's server.
pub(crate) fn publish_address(node: &Node) {
    node.cluster.attributes.set_address(&node.name, node.sockets.to_str().unwrap());
}
