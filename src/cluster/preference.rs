//! The location constraint by which a switchover asks Pacemaker to move the primary.

use super::cib::{Cib, SWITCHOVER_RULE, delete, rule_until};
use super::{ClusterError, bounded};
use crate::policy::overview::definition::Move;
use crate::sys::{Deadline, Program, ProgramError, now};
use crate::types::Element;
use crate::types::{Moment, NodeName};

/// The constraint of one switchover. It has the id of `crm_resource --move`, so there is only ever one of the two.
#[derive(Clone, Debug)]
pub struct Preference {
    constraint: Element,
    /// Tells it from any other switchover's.
    rule: String,
}

impl Preference {
    /// Binds the promoted role of a clone to a node for a time.
    pub fn new(cib: &Cib, clone: &str, node: &NodeName, until: Moment) -> Self {
        let rule = format!("{SWITCHOVER_RULE}{}-{}-{}", until.0, std::process::id(), now().subsec_nanos());
        let id = format!("{rule}-node");
        let there = [("id", id.as_str()), ("attribute", "#uname"), ("operation", "eq"), ("value", node.as_str())];
        let mut condition = rule_until(&rule, until).with(Element::new("expression", &there));
        // The scheduler reads the role here (`generate_location_rule`). Without it, the primary's whole instance would be
        // drawn to a target whose own is stopped.
        condition.set("role", promoted(cib));
        let id = format!("cli-prefer-{clone}");
        let constraint = Element::new("rsc_location", &[("id", &id), ("rsc", clone), ("role", promoted(cib))]);
        Preference { constraint: constraint.with(condition), rule }
    }

    /// A copy of the CIB with or without it.
    pub fn in_copy(&self, cib: &Cib, is_there: bool) -> Cib {
        cib.edited(&mut |element| {
            if element.tag == "constraints" {
                element.children.retain(|other| other.get("id") != self.constraint.get("id"));
                element.children.extend(is_there.then(|| self.constraint.clone()));
            }
        })
    }

    /// Creates it. Unlike `crm_resource --move`, this returns false if there is one of that id, and leaves that alone.
    ///
    /// Fails when the cluster does not answer. It may still take effect.
    pub fn create(&self, deadline: Deadline) -> Result<bool, ClusterError> {
        let tool = Program::new("cibadmin").args(["--create", "--scope", "constraints", "--xml-text"]);
        match tool.arg(self.constraint.to_string()).run(bounded(deadline)) {
            // `CRM_EX_EXISTS`
            Err(ProgramError::Failed { status, .. }) if status.code() == Some(108) => Ok(false),
            done => Ok(done.map(|_| true)?),
        }
    }

    /// Removes it, unless another has taken its place.
    pub fn remove(&self, deadline: Deadline) -> Result<(), ClusterError> {
        delete(&format!("//rsc_location[rule/@id='{}']", self.rule), deadline)
    }
}

/// Removes what killed switchovers have left, once it has expired. Returns whether there was any.
pub fn sweep(moves: &[Move], deadline: Deadline) -> Result<bool, ClusterError> {
    remove_left(moves.iter().find(|it| it.is_switchover && it.has_expired(now().into())), deadline)
}

/// Removes the constraint that a switchover has left, unless one with another end has taken its place.
pub fn remove_left(constraint: Option<&Move>, deadline: Deadline) -> Result<bool, ClusterError> {
    let Some(Moment(until)) = constraint.and_then(|it| it.until) else { return Ok(false) };
    delete(&format!("//rsc_location[starts-with(rule/@id, '{SWITCHOVER_RULE}{until}-')]"), deadline).map(|()| true)
}

/// Schemas before 3.7 know the role only by its former name.
pub fn promoted(cib: &Cib) -> &'static str {
    let version = cib.root.get("validate-with").trim_start_matches("pacemaker-").split_once('.');
    let version = version.and_then(|(major, minor)| major.parse::<u32>().ok().zip(minor.parse::<u32>().ok()));
    if version.is_some_and(|version| version < (3, 7)) { "Master" } else { "Promoted" }
}
