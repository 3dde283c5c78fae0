//! `pgbaton node add`: a prepared machine joins, with its fence device in place first.

use std::time::Duration;

use super::copy_command::CopyCommand;
use super::fencing::{Circumstances, Fence};
use super::foundation::{self, Equipment};
use super::links::Links;
use super::machine::{self, plain_name};
use super::resources::{self, Addition, joining_ban};
use super::runner::soon;
use super::runner::{Call, Consent, Runner};
use super::stack::{self, Choice};
use super::{sbd, standbys};
use crate::instance::Instance;
use crate::instance::server::upstream;
use crate::operator::context::Context;
use crate::operator::error::{Error, Outcome, refused};
use crate::operator::invocation::Invocation;
use crate::operator::options::duration;
use crate::operator::turn::Reach;
use crate::policy::overview::facts::Overview;
use crate::policy::overview::pacemaker::Presence;
use crate::policy::setup::configuration::joining_slot;
use crate::policy::setup::membership::permit_change;
use crate::policy::site::facts::follows_other_site;
use crate::types::NodeName;

/// Add a prepared machine as a standby; run it on a node of the cluster
#[derive(Debug, clap::Args)]
#[command(after_help = "Example:\n  pgbaton node add srv4 --fence fence_ipmilan ip=%n-ipmi username=admin lanplus=1")]
pub(super) struct Arguments {
    /// The new node
    #[arg(value_parser = plain_name)]
    node: NodeName,
    #[command(flatten)]
    fence: Fence,
    #[command(flatten)]
    tool: Choice,
    #[command(flatten)]
    links: Links,
    /// The new node's zone, if the resource has the parameter sync_zone
    #[arg(long)]
    zone: Option<String>,
    /// How long to wait for the new standby to catch up
    #[arg(long, value_name = "TIME", default_value = "1h", value_parser = duration)]
    wait: Duration,
    #[command(flatten)]
    consent: Consent,
}

pub(super) fn run(invocation: &Invocation, arguments: &Arguments) -> Outcome {
    Runner::command(invocation, Reach::Cluster, arguments.consent, "node-add", |runner| {
        let (node, nodes) = (&arguments.node, std::slice::from_ref(&arguments.node));
        let context = Context::to_change(invocation)?;
        let overview = context.overview(invocation.deadline(10))?;
        let here = overview.here.as_ref().ok_or_else(|| refused("this node's name is not known; try another node"))?;
        permit_change(&overview, &context.findings(&overview), nodes).map_err(refused)?;
        let (members, clone) = (stack::configured()?, &context.definition.clone);
        let ban = joining_ban(clone, node);
        let online = overview.status.member(node.as_str()).filter(|it| it.presence == Presence::Online);
        if let Some(ban) = online.and_then(|member| member.banned_by.as_ref()) {
            return Err(refused(format!(
                "{node} is in the cluster, and {ban} keeps the instance off it; see pgbaton-operations(7)"
            )));
        }
        let attribute = context.definition.parameters().sync_zone;
        if attribute.is_empty() == arguments.zone.is_some() {
            return Err(refused("give --zone if the resource has sync_zone, and only then"));
        }
        let (cib, size) = (&context.snapshot.cib, members.len() + usize::from(!members.contains(node)));
        let sbd = sbd::Devices::in_use(cib);
        let equipment = Equipment { sbd: sbd.as_ref(), has_quorum_device: machine::has_quorum_device() };
        let circumstances = Circumstances::as_in(cib, size == 2 && !equipment.has_quorum_device, equipment.sbd);
        if !members.contains(node) {
            check_new(&overview, node)?;
            if equipment.has_quorum_device {
                check_votes(runner, size)?;
            }
            let devices = arguments.fence.check(runner, cib, nodes, circumstances)?;
            let stack = arguments.tool.check(runner, here, nodes)?.with_links(&arguments.links, nodes)?;
            stack.check_ssh()?;
            stack.check_equipment(nodes, equipment)?;
            devices.create(runner)?;
            let ban = Addition { constraints: vec![ban], ..Addition::default() };
            runner.run(&format!("keep {node} from promotion for now"), resources::add().input(&ban.xml()))?;
            stack.join(runner, node, equipment)?;
        } else if online.is_none() {
            // A new machine must not vote with what is on record about the old one.
            if !context.definition.moves.iter().any(|it| it.id == ban.get("id")) {
                return Err(refused(format!(
                    "{node} is a node already; start it, or to replace it first: pgbaton node remove {node}"
                )));
            }
            arguments.tool.check(runner, here, &[])?.start(runner, nodes, equipment)?;
        } else {
            // The administrator may have had it join.
            arguments.fence.check(runner, cib, nodes, circumstances)?.create(runner)?;
        }
        let present_zone = overview.status.member(node.as_str()).and_then(|it| it.attributes.get(&attribute));
        if let Some(zone) = arguments.zone.as_ref().filter(|zone| present_zone != Some(zone)) {
            let set = ["--node", node.as_str(), "--name", &attribute, "--update", zone];
            runner.run(&format!("put {node} in its zone"), Call::of("crm_attribute --type nodes").args(set))?;
        }
        standbys::admit(runner, &context.invocation, clone, (nodes, follows_other_site(&overview)), arguments.wait)?;
        Ok(format!("{node} streams. Next, on that node: {} doctor", context.program()))
    })
}

/// The new node's vote is expected before it runs, so the others need the quorum device's.
fn check_votes(runner: &Runner, size: usize) -> Result<(), Error> {
    if size % 2 == 1 {
        runner.warn(foundation::ODD);
    }
    foundation::missing_vote().map_or(Ok(()), |why| Err(refused(why)))
}

fn check_new(overview: &Overview, node: &NodeName) -> Result<(), Error> {
    machine::check_name(node)?;
    let instances = overview.status.members.iter().filter(|member| member.role.is_some()).count();
    let limit = overview.definition.meta.get("clone-max").and_then(|it| it.parse::<usize>().ok());
    let usable = format!("{} AND NOT active AND wal_status <> 'lost'", standbys::named(&[joining_slot(node)]));
    // A standby site has only copies of its standby leader.
    let is_primary = |name: &NodeName| overview.leader().map_or(follows_other_site(overview), |it| it.name == *name);
    Err(refused(if !overview.status.has_fencing {
        "fencing is switched off; see pgbaton doctor".to_owned()
    } else if overview.status.member(node.as_str()).is_some() || overview.holds_commits(node) {
        format!("the cluster still has records of an earlier {node}; first: pgbaton node remove {node}")
    } else if limit.is_some_and(|limit| limit <= instances) {
        format!("clone-max of {} leaves no room for another instance; raise or remove it", overview.definition.clone)
    } else if !standbys::count_slots(overview, None, &usable)
        .iter()
        .any(|(name, count)| is_primary(name) && *count == Some(1))
    {
        format!("{node} has no finished copy of the present primary; there: {}", copy_command(overview, node))
    } else {
        return Ok(());
    }))
}

fn copy_command(overview: &Overview, node: &NodeName) -> CopyCommand {
    let parameters = overview.definition.parameters();
    let instance = Instance::new(&parameters, &overview.definition.resource);
    let conninfo = upstream::read_from_files(&instance, soon()).ok().and_then(|upstream| upstream.conninfo.ok());
    let otherwise = if follows_other_site(overview) { &parameters.site_address } else { "PRIMARY" };
    let primary = overview.leader().map_or(otherwise, |primary| primary.address.as_str());
    let port = parameters.pgport().unwrap_or(5432);
    let command = match &conninfo {
        Some(conninfo) => CopyCommand::like(primary, port, conninfo),
        None => CopyCommand::new(primary, port, None),
    };
    command.for_node(node, instance.owner().ok().as_ref())
}
