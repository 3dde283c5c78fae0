//! `pgbaton node remove`: nodes leave, alive or dead, and nothing of them stays but their data.
//!
//! The primary itself takes them out of the record of synchronous commits, while they are still nodes. Their fence
//! devices go only when they have left.

use std::time::Duration;

use super::runner::{Call, Consent, Runner, soon};
use super::stack::{self, Choice};
use super::{fencing, foundation, resources, standbys};
use crate::cluster::cib::Cib;
use crate::cluster::{Cluster, corosync, drain, members, scores};
use crate::operator::context::Context;
use crate::operator::error::{Error, Outcome, refused};
use crate::operator::ignoring;
use crate::operator::invocation::Invocation;
use crate::operator::options::duration;
use crate::operator::turn::Reach;
use crate::policy::overview::facts::Overview;
use crate::policy::overview::pacemaker::Presence;
use crate::policy::setup::configuration::{copying_slot, joining_slot};
use crate::policy::setup::membership::{permit_last_node, permit_removal};
use crate::policy::site::facts::follows_other_site;
use crate::types::{NodeName, SlotName, listed};

/// Remove running or dead nodes from the cluster; their data directories stay
#[derive(Debug, clap::Args)]
#[command(after_help = "Example:\n  pgbaton node remove srv4 srv5")]
#[command(arg = ignoring::option())]
pub(super) struct Arguments {
    /// The nodes to remove, other than the local node and the primary's node
    #[arg(value_name = "NODE", required = true)]
    nodes: Vec<NodeName>,
    #[command(flatten)]
    tool: Choice,
    /// How long to wait for PostgreSQL to stop on those nodes
    #[arg(long, value_name = "TIME", default_value = "5min", value_parser = duration)]
    wait: Duration,
    #[command(flatten)]
    consent: Consent,
}

pub(super) fn run(invocation: &Invocation, arguments: &Arguments) -> Outcome {
    Runner::command(invocation, Reach::Cluster, arguments.consent, "node-remove", |runner| {
        let resources = each_resource(invocation)?;
        let context = Context::to_change(&resources[0])?;
        let (overview, configured, mut nodes) = (context.glance()?, stack::configured()?, Vec::new());
        for node in &arguments.nodes {
            if configured.contains(node) || has_left_something(&context.snapshot.cib, &resources, node)? {
                nodes.push(node.clone());
            } else {
                runner.warn(&format!("there is no node {node}, and nothing is left of one"));
            }
        }
        if nodes.is_empty() {
            return Ok("Nothing was changed.".to_owned());
        }
        let (nodes, names) = (&nodes, listed(&nodes, ", "));
        let permit = || -> Result<Vec<String>, Error> {
            let judge = |resource: &Invocation| {
                let context = Context::to_look(resource, resource.deadline(5))?.running()?;
                let overview = context.overview(resource.deadline(5))?;
                let has_silent_device = corosync::quorum_device().is_some() && foundation::missing_vote().is_some();
                permit_last_node(&overview, nodes, has_silent_device).map_err(refused)?;
                permit_removal(&overview, &context.findings(&overview), nodes, members::spare_votes(soon()))
                    .map_err(refused)
            };
            Ok(resources.iter().map(judge).collect::<Result<Vec<_>, _>>()?.concat())
        };
        permit()?.iter().for_each(|warning| runner.warn(warning));
        let here = overview.here.as_ref().ok_or_else(|| refused("this node's name is not known; try another node"))?;
        let stack = arguments.tool.check(runner, here, &[])?;
        stack.check_ssh()?;
        runner.confirm(&format!("Remove {names} from the cluster?"))?;
        permit()?;

        let going: Vec<_> = configured.into_iter().filter(|node| nodes.contains(node)).collect();
        // Also one that is down, which may be booting.
        for node in going.iter().filter(|node| overview.status.member(node.as_str()).is_some()) {
            let standby = Call::of("crm_attribute --type nodes --name standby --update on --node").arg(node.as_str());
            runner.run(&format!("put {node} in standby mode"), standby)?;
        }
        for resource in &resources {
            runner.wait(&format!("the primary does without {names}"), arguments.wait, || {
                let overview = Context::to_look(resource, soon())?.running()?.glance()?;
                Ok(nodes.iter().find_map(|node| still_counts(&overview, node)))
            })?;
        }
        if !going.is_empty() {
            permit()?;
            stack.remove(runner, &going)?;
        }
        for node in nodes {
            delete_scores(runner, &context.snapshot.cib, node)?;
            forget(runner, &context.snapshot.cib, node)?;
        }
        let mut slots: Vec<_> = nodes.iter().flat_map(slots_of).collect();
        for node in going.iter().filter(|node| may_be_replaced(&overview, node)) {
            slots.retain(|slot| *slot != joining_slot(node) && *slot != copying_slot(node));
        }
        resources.iter().try_for_each(|resource| standbys::drop_slots(runner, resource, &slots))?;
        Ok(format!("Removed {names}. No data directory was touched."))
    })
}

/// A node leaves all of pgbaton's resources, whichever is named. There is at least one entry.
fn each_resource(invocation: &Invocation) -> Result<Vec<Invocation>, Error> {
    let of = |id: &&str| invocation.for_resource(id);
    let all: Vec<_> = Cib::query(soon()).map(|cib| cib.resources().iter().map(of).collect()).unwrap_or_default();
    if all.is_empty() { Context::to_change(invocation).map(|context| vec![context.invocation]) } else { Ok(all) }
}

/// A dead node that had finished joining: a copy under its name is that of its replacement.
fn may_be_replaced(overview: &Overview, node: &NodeName) -> bool {
    let ban = resources::joining_ban(&overview.definition.clone, node);
    overview.status.member(node.as_str()).is_some_and(|it| it.presence == Presence::Offline)
        && !overview.definition.moves.iter().any(|it| it.id == ban.get("id"))
}

fn slots_of(node: &NodeName) -> [String; 3] {
    [SlotName::of(node).to_string(), joining_slot(node), copying_slot(node)]
}

/// For a name that Corosync does not know: an interrupted command may have removed only that.
fn has_left_something(cib: &Cib, resources: &[Invocation], node: &NodeName) -> Result<bool, Error> {
    let mut is_known =
        members::nodes(soon())?.contains(node) || fencing::devices(cib).iter().any(|device| device.lists(node));
    for resource in resources {
        let overview = standbys::look(resource)?;
        let counts = standbys::count_slots(&overview, None, &standbys::named(&slots_of(node)));
        is_known |= overview.status.member(node.as_str()).is_some() || counts.iter().any(|(_, count)| *count > Some(0));
    }
    Ok(is_known)
}

/// The disqualification is the last that the primary writes about an absent node, and would come too late otherwise.
fn still_counts(overview: &Overview, node: &NodeName) -> Option<String> {
    let member = overview.status.member(node.as_str());
    let is_standby_site = follows_other_site(overview);
    Some(if overview.leader().is_none() && !is_standby_site {
        "there is no primary".to_owned()
    } else if member.is_some_and(|it| it.role.is_some() || it.doing.is_some() || it.presence == Presence::Unclean) {
        format!("the instance on {node} has not stopped")
    } else if is_standby_site {
        return None;
    } else if overview.holds_commits(node) {
        format!("{node} is in the record of synchronous commits")
    } else if overview.records.record.as_ref().is_some_and(|record| record.primary == *node) {
        format!("{node} is on record as the last primary")
    } else if member.is_some() && !overview.records.disqualifications.contains_key(node) {
        format!("{node} is not disqualified yet")
    } else {
        return None;
    })
}

/// The primary also scores a node that is down, and with Pacemaker 3.0.0 that score survives `crm_node --remove`.
fn delete_scores(runner: &Runner, cib: &Cib, node: &NodeName) -> Result<(), Error> {
    for cluster in cib.resources().into_iter().map(Cluster::new) {
        if scores::read(&cluster, soon())?.contains_key(node) {
            let attribute = ["--node", node.as_str(), "--name", &scores::score_name(&cluster)];
            let delete = Call::of("attrd_updater --delete").args(attribute);
            runner.run(&format!("delete the promotion score of {node}"), delete)?;
        }
    }
    Ok(())
}

fn forget(runner: &Runner, cib: &Cib, node: &NodeName) -> Result<(), Error> {
    let purge = || Call::of("crm_node --force --remove").arg(node.as_str());
    runner.run(&format!("have Pacemaker forget {node}"), purge())?;
    // The controller of Pacemaker 2.1.5 often misses that request, although the tool reports success.
    let end = soon();
    while !runner.is_dry() && members::nodes(soon())?.contains(node) {
        if end.has_passed() || purge().execute(runner.out).is_err() {
            runner.warn(&format!("crm_node --list still shows {node}; repeat: crm_node --force --remove {node}"));
            break;
        }
    }
    let mut paths = ["nodes/node[@uname", "node_state[@uname", "rsc_location[@node", "fencing-level[@target"]
        .map(|start| format!("//{start}=\"{node}\"]"))
        .to_vec();
    if drain::read(cib).is_some_and(|drain| drain.node == *node) {
        paths.push(drain::path_if_about(node));
    }
    for device in fencing::devices(cib).iter().filter(|device| device.lists(node)) {
        let id = &device.id;
        if device.hosts.iter().all(|host| host.eq_ignore_ascii_case(node.as_str())) {
            paths.push(format!("//resources/primitive[@id=\"{id}\"]|//rsc_location[@rsc=\"{id}\"]"));
        } else {
            runner.warn(&format!("{id} also fences other nodes, and stays; take {node} off its list"));
        }
    }
    runner.run("delete its attributes, constraints and fence devices", resources::delete(&paths.join("|")))
}
