//! The changes by which an administrator overrules the election.

use std::time::Duration;

use super::cib::{delete, rule_until};
use super::record::{announced_name, property_tool, record_name};
use super::safety_records::{disqualification_name, given_up_text, left_name, write_permanent};
use super::table::BALLOT;
use super::{Cluster, ClusterError, attributes, bounded, complete, sync_record};
use crate::policy::election::overruling::Overruling;
use crate::policy::overview::definition::Definition;
use crate::sys::{Deadline, Program, now};
use crate::types::Element;
use crate::types::{NodeName, Stored};

const MARK: &str = "-for-loss-on-";

/// How long the ban of a killed command lasts.
const LIFETIME: Duration = Duration::from_secs(3600);

/// Makes one change. `clone` is the id of the resource's clone.
pub fn apply(cluster: &Cluster, clone: &str, change: &Overruling, deadline: Deadline) -> Result<(), ClusterError> {
    let remove_property =
        |name: String| Ok(property_tool(cluster, &name).arg("--delete").run(bounded(deadline)).map(drop)?);
    match change {
        Overruling::GiveUp(node, until) => {
            complete(write_permanent(&left_name(cluster), node, Some(&given_up_text(*until))), deadline)
        }
        Overruling::Stop(node, _) => ban(clone, node, deadline),
        Overruling::Reinstate(node) => complete(write_permanent(&disqualification_name(cluster), node, None), deadline),
        Overruling::Remove(Stored::Record) => remove_property(record_name(cluster)),
        Overruling::Remove(Stored::Announced) => remove_property(announced_name(cluster)),
        Overruling::Remove(Stored::SyncRecord) => sync_record::remove(cluster, deadline),
        Overruling::Remove(Stored::FinalPosition(node)) => {
            complete(write_permanent(&left_name(cluster), node, None), deadline)
        }
        Overruling::Remove(Stored::Ballot(node)) => {
            complete(attributes::begin_setting(cluster, &BALLOT, None, Some(node)), deadline)
        }
    }
}

/// The id begins like that of `crm_resource --ban`, so that `status` reports it if the command is killed. It is not the
/// same, since an administrator's own ban has to stay.
fn ban(clone: &str, node: &NodeName, deadline: Deadline) -> Result<(), ClusterError> {
    let id = format!("cli-ban-{clone}{MARK}{node}");
    delete(&format!("//rsc_location[@id='{id}']"), deadline)?;
    let there =
        [("id", &format!("{id}-node")[..]), ("attribute", "#uname"), ("operation", "eq"), ("value", node.as_str())];
    let mut rule =
        rule_until(&format!("{id}-rule"), (now() + LIFETIME).into()).with(Element::new("expression", &there));
    rule.set("score", "-INFINITY");
    let constraint = Element::new("rsc_location", &[("id", &id), ("rsc", clone)]).with(rule).to_string();
    let tool = Program::new("cibadmin").args(["--create", "--scope", "constraints", "--xml-text", &constraint]);
    Ok(tool.run(bounded(deadline)).map(drop)?)
}

/// Whether [`apply`] keeps an instance stopped.
pub fn has_bans(definition: &Definition) -> bool {
    definition.moves.iter().any(|it| it.id.contains(MARK))
}

/// Lets the instances start again that [`apply`] has stopped.
pub fn lift_bans(clone: &str, deadline: Deadline) -> Result<(), ClusterError> {
    let path = format!("//rsc_location[starts-with(@id, 'cli-ban-{clone}{MARK}')]");
    Ok(Program::new("cibadmin").args(["--delete-all", "--xpath", &path, "--force"]).run(bounded(deadline)).map(drop)?)
}
