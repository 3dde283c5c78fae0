//! Transient node attributes, by `attrd_updater`.
//!
//! Only the spellings `-n -U -D -Q -A -N -p -R` are used: others were removed in Pacemaker 3.0.2.

use super::table::{Attribute, Codec, Place, Row};
use super::{Cluster, ClusterError, bounded, complete, formats};
use crate::sys::{Deadline, Program, Running};
use crate::types::NodeName;

/// An attribute's value on one node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Entry {
    /// The node.
    pub node: NodeName,
    /// The value.
    pub value: String,
}

/// The nodes' values of an attribute. A text that cannot be read is left out, as the attribute's row says.
pub(super) fn values<T: Codec>(
    cluster: &Cluster,
    attribute: &Attribute<T>,
    deadline: Deadline,
) -> Result<Vec<(NodeName, T)>, ClusterError> {
    let decode = |Entry { node, value }| {
        let value = formats::decode_current(cluster, attribute, Some(&node), &value)?;
        Some((node, value))
    };
    Ok(texts(cluster, attribute, deadline)?.into_iter().filter_map(decode).collect())
}

/// The nodes' texts of an attribute, for a reader that decodes only some of them, or has to know of newer ones.
pub(super) fn texts(cluster: &Cluster, row: &Row, deadline: Deadline) -> Result<Vec<Entry>, ClusterError> {
    read(&row.name(&cluster.resource), &["-A"], deadline)
}

/// One node's value, for an attribute whose values together may be too long for the daemon's answer.
pub(super) fn value_of<T: Codec>(
    cluster: &Cluster,
    attribute: &Attribute<T>,
    node: &NodeName,
    deadline: Deadline,
) -> Result<Option<T>, ClusterError> {
    let entries = read(&attribute.name(&cluster.resource), &["-N", node.as_str()], deadline)?;
    let Some(entry) = entries.iter().find(|entry| entry.node == *node) else { return Ok(None) };
    Ok(formats::decode_current(cluster, attribute, Some(node), &entry.value))
}

/// Starts setting an attribute of `node`, by default of this node. `None` removes it.
pub(super) fn begin_setting<T: Codec>(
    cluster: &Cluster,
    attribute: &Attribute<T>,
    value: Option<&T>,
    node: Option<&NodeName>,
) -> Result<Running, ClusterError> {
    let text = value.map(|value| attribute.encode(value));
    begin_setting_text(cluster, attribute, text.as_deref(), node)
}

/// Like `begin_setting`, for a value that is encoded already.
pub(super) fn begin_setting_text(
    cluster: &Cluster,
    row: &Row,
    text: Option<&str>,
    node: Option<&NodeName>,
) -> Result<Running, ClusterError> {
    debug_assert!(matches!(row.place, Place::Private | Place::Transient), "the attribute daemon does not keep {row:?}");
    begin_writing(cluster, &row.name(&cluster.resource), text, node, row.place == Place::Private)
}

/// Sets an attribute of these nodes in parallel, and waits for each write. `None` removes it.
pub(super) fn set_on_each<T: Codec>(
    cluster: &Cluster,
    attribute: &Attribute<T>,
    value: Option<&T>,
    nodes: &[NodeName],
    deadline: Deadline,
) -> Vec<Result<(), ClusterError>> {
    let started: Vec<_> = nodes.iter().map(|node| begin_setting(cluster, attribute, value, Some(node))).collect();
    started.into_iter().map(|running| complete(running, deadline)).collect()
}

/// Reads an attribute on the nodes that these options select. The list is empty if none has it.
fn read(name: &str, nodes: &[&str], deadline: Deadline) -> Result<Vec<Entry>, ClusterError> {
    let output = Program::new("attrd_updater").args(["-n", name, "-Q"]).args(nodes).output(bounded(deadline))?;
    if output.status.success() {
        return Ok(entries(&output.stdout));
    }
    // No node has the attribute: the exit status for it was 6, then 78 (2.1.5), now 105. Up to 2.1.4 there is another
    // message once its last holder has left.
    if ["attribute does not exist", "no host values"].iter().any(|words| output.stderr.contains(words)) {
        return Ok(Vec::new());
    }
    Err(output.failure_of("attrd_updater".to_owned()).into())
}

/// Makes the attribute daemon write all its attributes to the cluster configuration again. When a controller dies, its
/// node's attributes are removed there without the daemon noticing (seen with 2.1.5).
pub fn resend(deadline: Deadline) -> Result<(), ClusterError> {
    Ok(Program::new("attrd_updater").arg("-R").run(bounded(deadline)).map(drop)?)
}

/// Starts writing an attribute of `node`, by default of this node. `None` removes it.
fn begin_writing(
    cluster: &Cluster,
    name: &str,
    value: Option<&str>,
    node: Option<&NodeName>,
    private: bool,
) -> Result<Running, ClusterError> {
    let mut program = Program::new("attrd_updater").args(["-n", name]);
    program = match value {
        Some(value) => program.args(["-U", value]),
        None => program.arg("-D"),
    };
    if let Some(node) = node.or(cluster.own.as_ref()) {
        program = program.args(["-N", node.as_str()]);
    }
    if private {
        program = program.arg("-p");
    }
    Ok(program.spawn()?)
}

/// Reads lines of the form `name="x" host="srv1" value="1"`. Other lines are ignored: a later Pacemaker may print them,
/// and they must not be mistaken for values.
fn entries(text: &str) -> Vec<Entry> {
    text.lines().filter_map(entry).collect()
}

fn entry(line: &str) -> Option<Entry> {
    let (_, rest) = line.split_once("host=\"")?;
    let (host, rest) = rest.split_once('"')?;
    let (_, rest) = rest.split_once("value=\"")?;
    let value = rest.trim_end().strip_suffix('"')?;
    // "(null)" is how C's printf shows a missing value: it must not count as a malformed one.
    let is_set = !matches!(value, "" | "(null)");
    is_set.then_some(Entry { node: host.parse().ok()?, value: value.to_owned() })
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    #[test]
    fn what_version_2_1_prints() {
        let text = "name=\"master-pgsql\" host=\"srv1\" value=\"1001\"\n\
                    name=\"master-pgsql\" host=\"srv10\" value=\"\"\n\
                    name=\"master-pgsql\" host=\"srv3\" value=\"(null)\"\n\
                    warning: something else\n\
                    name=\"master-pgsql\" host=\"srv2\" value=\"-1000000\"\n";
        let found: Vec<_> = entries(text).into_iter().map(|e| format!("{}={}", e.node, e.value)).collect();
        assert_eq!(found, ["srv1=1001", "srv2=-1000000"]);
    }

    proptest! {
        #![proptest_config(crate::types::seeded())]

        #[test]
        fn nonsense_never_panics(text in "(host=\"|value=\"|\"|[a-z ]|\n)*") {
            let _ = entries(&text);
        }
    }
}
