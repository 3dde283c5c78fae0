//! The facts about synchronous commits that come from the cluster, or from the server's other settings.

use std::collections::BTreeMap;

use super::node::{Fact, Node, Unknown};
use crate::cluster::{heartbeats, members, safety_records, state};
use crate::instance::Session;
use crate::instance::files::{control, data_directory, settings};
use crate::instance::server::sync;
use crate::policy::sync::checks::{
    complaint_of_instance, complaint_of_name, complaint_of_role, warning_of_commit, warning_of_slot,
};
use crate::policy::sync::default::Verdict;
use crate::policy::sync::guards::Membership;
use crate::policy::sync::memory::Warning;
use crate::policy::sync::target::Known;
use crate::sys::{Deadline, ms_since_boot};
use crate::types::{NodeName, SystemId};

/// The record, the nodes and their attributes.
pub fn known(node: &Node, deadline: Deadline) -> Fact<Known> {
    let records = safety_records::read(&node.cluster, deadline);
    records.map(|records| Known::of(&records)).map_err(|e| Unknown(format!("cannot read the record: {e}")))
}

/// Who is online, lost and running.
pub fn membership(node: &Node, deadline: Deadline) -> Fact<Membership> {
    members::membership(&node.cluster, deadline).map_err(|e| Unknown(format!("cannot see which nodes are online: {e}")))
}

/// The state that each node shows, and the heartbeats of standbys that do not stream.
pub fn states(node: &Node, deadline: Deadline) -> Fact<[BTreeMap<NodeName, String>; 2]> {
    let unknown = |error| Unknown(format!("cannot read the nodes' states: {error}"));
    let states = state::read_all(&node.cluster, deadline).map_err(unknown)?;
    Ok([states, heartbeats::of_standbys(&node.cluster, deadline).map_err(unknown)?])
}

/// This instance's system identifier.
pub fn system(node: &Node, deadline: Deadline) -> Fact<SystemId> {
    control::read(&node.instance, deadline).map(|control| control.system).map_err(|e| Unknown(e.to_string()))
}

/// What an unset `sync` means for this server. One node that cannot be named is an obstacle on all: it would never count
/// as a standby, and so could never be promoted.
pub fn default_for(node: &Node, session: &Session, deadline: Deadline) -> Fact<Verdict> {
    let unknown =
        |why: String| Unknown(format!("cannot see whether the agent is to manage synchronous commits: {why}"));
    let set_by = sync::set_by(session, deadline).map_err(|e| unknown(e.to_string()))?;
    Verdict::of(set_by, || {
        let version = data_directory::major_version(&node.instance);
        if let Some(complaint) = complaint_of_instance(version, &node.parameters.start_opts) {
            return Ok(Some(complaint));
        }
        if !sync::may_set(session, deadline).map_err(|e| unknown(e.to_string()))? {
            return Ok(Some(complaint_of_role()));
        }
        let nodes = members::nodes(deadline).map_err(|e| unknown(e.to_string()))?;
        Ok(nodes.iter().find_map(|name| complaint_of_name(name, &nodes)))
    })
}

/// What else weakens synchronous commits. The agent's own session overrides `synchronous_commit`, so the server's value
/// is read from its files, if they were reloaded since `before`.
pub fn warning(node: &Node, session: &Session, before: &Warning, deadline: Deadline) -> Fact<Warning> {
    const NAME: &str = "synchronous_commit";
    let unknown = |why: String| Unknown(format!("cannot check {NAME}: {why}"));
    let found = sync::surroundings(session, deadline).map_err(|e| unknown(e.to_string()))?;
    let value = match before.commit.0 == found.loaded {
        true => before.commit.1.clone(),
        false => {
            settings::read_one(&node.instance, NAME, deadline).ok_or_else(|| unknown("it is not shown".to_owned()))?
        }
    };
    let mut weak = found.commits.iter().filter_map(|(value, whose)| warning_of_commit(value, whose));
    let commits = warning_of_commit(&value, "in the server's configuration").or_else(|| weak.next());
    let more = Some(weak.count())
        .filter(|more| *more > 0)
        .map(|more| format!("{more} more such values are in pg_db_role_setting or pg_subscription"));
    let texts: Vec<_> =
        [commits, more, found.idle_slot.as_deref().map(warning_of_slot)].into_iter().flatten().collect();
    let text = (!texts.is_empty()).then(|| texts.join("; "));
    Ok(Warning { text, checked: Some(ms_since_boot()), commit: (found.loaded, value) })
}
