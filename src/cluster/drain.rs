//! The drained node: the property `pgbaton_drained`, as `<node>;<seconds since 1970>;<who and why>`. Further fields are
//! ignored. It has a set of its own, which only one of two commands can create.

use super::cib::{Cib, delete};
use super::formats::{from_stored_words, stored_words};
use super::safety_records::write_permanent;
use super::table::{Codec, DRAINED, Decoded};
use super::{ClusterError, bounded, complete, scheduler};
use crate::policy::overview::drain::Drain;
use crate::sys::{Deadline, Program, ProgramError};
use crate::types::Element;
use crate::types::{Moment, NodeName};

/// Pacemaker's switch for standby mode.
const STANDBY: &str = "standby";

pub fn read(cib: &Cib) -> Option<Drain> {
    match DRAINED.decode(&cib.property(&DRAINED.name(""))?) {
        Decoded::Value(drain) => Some(drain),
        Decoded::Newer(_) | Decoded::Unreadable | Decoded::Missing => None,
    }
}

/// Returns false if there is a drain on record already.
pub fn create(drain: &Drain, deadline: Deadline) -> Result<bool, ClusterError> {
    // Tools that remove a property leave its set.
    delete(&format!("{}[not(nvpair)]", path()), deadline)?;
    let name = DRAINED.name("");
    let pair = [("id", &format!("{name}-node")[..]), ("name", &name), ("value", &DRAINED.encode(drain))];
    let set = Element::new("cluster_property_set", &[("id", &name)]).with(Element::new("nvpair", &pair));
    let tool = Program::new("cibadmin").args(["--create", "--scope", "crm_config", "--xml-text", &set.to_string()]);
    match tool.run(bounded(deadline)) {
        // `CRM_EX_EXISTS`
        Err(ProgramError::Failed { status, .. }) if status.code() == Some(108) => Ok(false),
        done => Ok(done.map(|_| true)?),
    }
}

/// Removes the record, unless it is about another node.
pub fn remove(node: &NodeName, deadline: Deadline) -> Result<(), ClusterError> {
    delete(&path_if_about(node), deadline)
}

pub fn path_if_about(node: &NodeName) -> String {
    format!("{}[starts-with(nvpair/@value, \"{node};\")]", path())
}

/// The command that removes the record, whatever its text.
pub fn remove_command() -> String {
    format!("cibadmin --delete --xpath '{}'", path())
}

fn path() -> String {
    format!("//cluster_property_set[@id=\"{}\"]", DRAINED.name(""))
}

/// Begins or ends a standby mode that outlasts a reboot.
pub fn set_standby_mode(node: &NodeName, is_on: bool, deadline: Deadline) -> Result<(), ClusterError> {
    complete(write_permanent(STANDBY, node, is_on.then_some("on")), deadline)
}

/// A copy of the CIB with this node in standby mode.
pub fn supposing_standby_mode(cib: &Cib, node: &NodeName) -> Cib {
    let pair = Element::new("nvpair", &[("id", "pgbaton-supposed-standby"), ("name", STANDBY), ("value", "on")]);
    let set = Element::new("instance_attributes", &[("id", "pgbaton-supposed"), ("score", "INFINITY")]).with(pair);
    cib.edited(&mut |element| {
        if element.tag == "node" && element.get("uname") == node.as_str() {
            element.children.push(set.clone());
        }
    })
}

/// The primitives that run on this node, or are being started or stopped there.
pub fn active_on(cib: &Cib, node: &NodeName, deadline: Deadline) -> Result<Vec<String>, ClusterError> {
    let status = scheduler::monitor(cib, deadline)?;
    if status.at("summary").is_empty() {
        return Err(ClusterError::Rejected("crm_mon"));
    }
    let is_there = |resource: &&Element| resource.at("node").iter().any(|it| it.get("name") == node.as_str());
    // Pacemaker does not stop what it does not manage, but a database in a pause must not pass for stopped.
    let ours = cib.resources();
    let is_managed = |resource: &&Element| resource.says("managed") || ours.contains(&resource.get("id"));
    Ok(status
        .all("resource")
        .into_iter()
        .filter(is_there)
        .filter(is_managed)
        .map(|it| it.get("id").to_owned())
        .collect())
}

impl Codec for Drain {
    fn print(&self) -> String {
        format!("{};{};{}", self.node, self.since.0, stored_words(&self.by))
    }

    fn parse(text: &str) -> Option<Drain> {
        let [node, since, by, ..] = text.split(';').collect::<Vec<_>>()[..] else { return None };
        Some(Drain { node: node.parse().ok()?, since: Moment(since.parse().ok()?), by: from_stored_words(by) })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_reason_stays_text() {
        let drain =
            Drain { node: "srv2".parse().unwrap(), since: Moment(7), by: "root@srv1: a;b \"$x\" <é>".to_owned() };
        assert_eq!(Drain::parse(&drain.print()), Some(drain));
    }
}
