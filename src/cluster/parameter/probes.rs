//! Having Pacemaker forget that a probe has found an instance running.
//!
//! A probe expects no instance, so its result is filed twice: as the last operation, and as the last failure. Only the
//! first entry gets `op-restart-digest` (`pcmk__create_history_xml` returns one element). The scheduler answers a change
//! of any parameter with a restart if an entry lacks that digest (`pcmk__check_action_config`, 2.1.0 to 3.0).
//!
//! Deleting the second entry would not last: the node's controller remembers it, and from 2.1.7 on an edit of the status
//! has the history written anew. `crm_resource --cleanup` probes again. Only the action `clear_failcount` removes the
//! entry in both places. The scheduler plans it when the definition of a recurring monitor has changed and the node's
//! fail count is not 0 (`process_rsc_history`). So the node gets a fail count of -1, which brings no threshold nearer,
//! and the monitors get an attribute that the agent does not read. Pacemaker then restarts only the monitors.

use crate::cluster::cib::{Cib, delete};
use crate::cluster::table::FAIL_COUNT;
use crate::cluster::{Cluster, ClusterError, attributes, bounded, complete};
use crate::policy::overview::definition::Definition;
use crate::sys::{Deadline, Program};
use crate::types::Element;
use crate::types::{NodeName, pacemaker_score};

/// The attribute that changes the definition of a monitor. Its value is a time, so that each write is a change.
const MARK: &str = "pgbaton_changed_at";

/// The nodes whose last failure is a probe that has found the instance running.
pub fn nodes(cib: &Cib, resource: &str) -> Vec<NodeName> {
    let has_entry = |state: &&Element| state.all("lrm_rsc_op").iter().any(|op| is_entry(op, resource));
    let states = cib.root.at("status/node_state").into_iter().filter(has_entry);
    states.filter_map(|state| state.get("uname").parse().ok()).collect()
}

/// The CIB without those entries, for a simulation.
pub fn forgotten(cib: &Cib, resource: &str) -> Cib {
    cib.edited(&mut |element| element.children.retain(|child| !is_entry(child, resource)))
}

fn is_entry(op: &Element, resource: &str) -> bool {
    op.get("id").strip_prefix(resource) == Some("_last_failure_0")
        && op.get("operation_key").strip_prefix(resource) == Some("_monitor_0")
        && matches!(op.get("rc-code"), "0" | "8" | "190" | "191")
}

/// The sum of a node's fail counts, as the scheduler sees it.
pub fn fail_count(cib: &Cib, resource: &str, node: &NodeName) -> i64 {
    let prefix = format!("fail-count-{resource}#");
    let states = cib.root.at("status/node_state").into_iter().filter(|state| state.get("uname") == node.as_str());
    let counts = states.flat_map(|state| state.all("nvpair")).filter(|pair| pair.get("name").starts_with(&prefix));
    counts.map(|pair| i64::from(pacemaker_score(pair.get("value")))).sum()
}

/// The nodes that have what [`add_fail_count`] adds. A real failure may have brought their sum back to 0.
pub fn with_added_count(cib: &Cib, resource: &str) -> Vec<NodeName> {
    let name = FAIL_COUNT.name(resource);
    let has_count = |state: &&Element| state.all("nvpair").iter().any(|pair| pair.get("name") == name);
    let states = cib.root.at("status/node_state").into_iter().filter(has_count);
    states.filter_map(|state| state.get("uname").parse().ok()).collect()
}

/// Gives a node a fail count of -1, under a name that no real failure has. Pacemaker removes it with the entry.
pub fn add_fail_count(cluster: &Cluster, node: &NodeName, deadline: Deadline) -> Result<(), ClusterError> {
    complete(attributes::begin_setting_text(cluster, &FAIL_COUNT, Some("-1"), Some(node)), deadline)
}

/// Takes back what [`add_fail_count`] has added.
pub fn remove_fail_count(cluster: &Cluster, node: &NodeName, deadline: Deadline) -> Result<(), ClusterError> {
    complete(attributes::begin_setting_text(cluster, &FAIL_COUNT, None, Some(node)), deadline)
}

/// A change of the definition of each recurring monitor.
pub struct Marks {
    /// Each `op` with the set of attributes that is added to it.
    ops: Vec<Element>,
}

impl Marks {
    pub fn of(definition: &Definition, time: u64) -> Self {
        let marked = |op: &String| {
            let id = format!("pgbaton-{}-{op}", definition.resource);
            let pair = [("id", &*format!("{id}-{MARK}")), ("name", MARK), ("value", &time.to_string())];
            let set = Element::new("instance_attributes", &[("id", &id)]).with(Element::new("nvpair", &pair));
            Element::new("op", &[("id", op)]).with(set)
        };
        Marks { ops: definition.monitors().filter_map(|op| op.options.get("id")).map(marked).collect() }
    }

    /// Whether a command that was killed has left some.
    pub fn are_left(definition: &Definition) -> bool {
        definition.monitors().any(|op| op.options.contains_key(MARK))
    }

    /// The CIB as it would be afterwards.
    pub fn tried_on(&self, cib: &Cib) -> Cib {
        cib.edited(&mut |element| {
            let Some(marked) = self.ops.iter().find(|op| element.tag == "op" && op.get("id") == element.get("id"))
            else {
                return;
            };
            element.children.retain(|old| marked.children.iter().all(|new| new.get("id") != old.get("id")));
            element.children.extend(marked.children.iter().cloned());
        })
    }

    /// One write for each operation, since those of a template are elsewhere than the primitive's own.
    pub fn write(&self, deadline: Deadline) -> Result<(), ClusterError> {
        for op in &self.ops {
            let arguments = ["--modify", "--scope", "resources", "--xml-text", &op.to_string()];
            Program::new("cibadmin").args(arguments).run(bounded(deadline))?;
        }
        Ok(())
    }

    /// Removes them, whatever their time.
    pub fn remove(&self, deadline: Deadline) -> Result<(), ClusterError> {
        for set in self.ops.iter().flat_map(|op| &op.children) {
            delete(&format!("//op/instance_attributes[@id='{}']", set.get("id")), deadline)?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn cib() -> Cib {
        let node = |name: &str, key: &str, code: u8, counts: &str| {
            format!(
                r#"<node_state uname="{name}"><transient_attributes>{counts}</transient_attributes>
                   <lrm_rsc_op id="pg_last_0" operation_key="{key}" rc-code="{code}"/>
                   <lrm_rsc_op id="pg_last_failure_0" operation_key="{key}" rc-code="{code}"/></node_state>"#
            )
        };
        let counts = r#"<nvpair name="fail-count-pg#monitor_5000" value="2"/>
            <nvpair name="fail-count-pg#pgbaton_0" value="-1"/><nvpair name="fail-count-pg2#start_0" value="7"/>"#;
        let states = [
            node("a", "pg_monitor_0", 8, ""),
            node("b", "pg_monitor_0", 0, ""),
            node("c", "pg_monitor_0", 1, ""),
            node("d", "pg_monitor_5000", 0, counts),
        ];
        Cib::parse(&format!("<cib><status>{}</status></cib>", states.concat())).unwrap()
    }

    #[test]
    fn only_a_probe_that_found_the_instance_running_is_forgotten() {
        assert_eq!(nodes(&cib(), "pg"), ["a", "b"].map(|name| name.parse::<NodeName>().unwrap()));
        assert_eq!(nodes(&cib(), "p"), []);
        let forgotten = forgotten(&cib(), "pg");
        assert_eq!((nodes(&forgotten, "pg").len(), forgotten.root.all("lrm_rsc_op").len()), (0, 6));
    }

    #[test]
    fn the_fail_counts_of_one_resource_and_node_are_added_up() {
        assert_eq!(["a", "d"].map(|node| fail_count(&cib(), "pg", &node.parse().unwrap())), [0, 1]);
        assert_eq!(with_added_count(&cib(), "pg"), ["d".parse::<NodeName>().unwrap()]);
    }
}
