//! Corosync and Pacemaker on the nodes, by pcs or crmsh. The former reaches them through pcsd, the latter by ssh.

use std::time::Duration;

use super::machine::has_program;
use super::runner::{Call, Runner, soon};
use super::{crmsh, secrets};
use crate::cluster::cib::Cib;
use crate::cluster::{corosync, scheduler};
use crate::operator::error::{Error, refused};
use crate::policy::setup::corosync::TOKEN;
use crate::types::{NodeName, listed};

const JOINING: Duration = Duration::from_secs(180);

#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
pub(super) enum Tool {
    Pcs,
    Crmsh,
}

// clap would show a doc comment as the command's description.
#[derive(Debug, clap::Args)]
pub(super) struct Choice {
    /// By default pcs, if it is installed
    #[arg(long)]
    tool: Option<Tool>,
}

/// The tool, with what it needs to reach new nodes.
pub(super) struct Stack {
    tool: Tool,
    here: NodeName,
    password: Option<String>,
}

impl Choice {
    /// `new` are the nodes that are not in the cluster yet.
    pub(super) fn check(&self, here: &NodeName, new: &[NodeName]) -> Result<Stack, Error> {
        let tool = self.tool.unwrap_or(if has_program("pcs") || !has_program("crm") { Tool::Pcs } else { Tool::Crmsh });
        let program = if tool == Tool::Pcs { "pcs" } else { "crm" };
        if !has_program(program) {
            return Err(refused(format!("{program} is not installed; install pcs or crmsh on all nodes")));
        }
        if tool == Tool::Crmsh {
            crmsh::check(here, new)?;
        }
        let password = (tool == Tool::Pcs && !new.is_empty()).then(|| secrets::CLUSTER.read()).transpose()?;
        Ok(Stack { tool, here: here.clone(), password })
    }
}

/// The nodes in the running Corosync's configuration.
pub(super) fn configured() -> Result<Vec<NodeName>, Error> {
    let keys = corosync::read(soon()).map_err(refused)?.keys;
    let name = |(key, address): (&String, &String)| {
        let node = key.strip_suffix(".ring0_addr")?;
        keys.get(&format!("{node}.name")).unwrap_or(address).parse().ok()
    };
    Ok(keys.iter().filter_map(name).collect())
}

/// Those of the nodes that are not online.
pub(super) fn absent(cib: &Cib, nodes: &[NodeName]) -> Result<Vec<NodeName>, Error> {
    let status = scheduler::monitor(cib, soon())?;
    let known = status.at("nodes/node");
    let is_online = |node: &NodeName| {
        known.iter().any(|it| it.get("name") == node.as_str() && it.says("online") && !it.says("pending"))
    };
    Ok(nodes.iter().filter(|node| !is_online(node)).cloned().collect())
}

fn wait_until_online(runner: &Runner, nodes: &[NodeName]) -> Result<(), Error> {
    runner.wait(&format!("Pacemaker runs on {}", listed(nodes, ", ")), JOINING, || {
        let absent = absent(&Cib::query(soon())?, nodes)?;
        Ok((!absent.is_empty()).then(|| format!("not online yet: {}", listed(&absent, ", "))))
    })
}

fn names(nodes: &[NodeName]) -> impl Iterator<Item = &str> {
    nodes.iter().map(NodeName::as_str)
}

impl Stack {
    /// crmsh needs ssh to every node that is online.
    pub(super) fn check_ssh(&self) -> Result<(), Error> {
        if self.tool == Tool::Pcs {
            return Ok(());
        }
        let members = configured()?;
        let down = absent(&Cib::query(soon())?, &members)?;
        self.others(&members, &down).into_iter().try_for_each(|node| crmsh::has_cluster(node).map(drop))
    }

    fn authenticate(&self, runner: &Runner, nodes: &[NodeName]) -> Result<(), Error> {
        let auth = Call::of("pcs host auth -u hacluster").args(names(nodes)).cured_by(
            "if a node rejects the password, give it this one by passwd hacluster; if it cannot be reached, open its \
             port 2224",
        );
        runner.run("log in to pcsd", auth.secret_input(self.password.as_deref(), |it| format!("{it}\n")))
    }

    /// Forms and starts a cluster.
    pub(super) fn form(&self, runner: &Runner, name: &str, nodes: &[NodeName]) -> Result<(), Error> {
        match self.tool {
            Tool::Pcs => {
                self.authenticate(runner, nodes)?;
                let setup = Call::of("pcs cluster setup --enable --start").arg(name).args(names(nodes));
                runner.run("form the cluster", setup.args(["totem", &format!("token={TOKEN}")]))?;
            }
            Tool::Crmsh => crmsh::form(runner, name, &self.here, nodes)?,
        }
        wait_until_online(runner, nodes)
    }

    pub(super) fn join(&self, runner: &Runner, node: &NodeName) -> Result<(), Error> {
        let nodes = std::slice::from_ref(node);
        if self.tool == Tool::Crmsh {
            crmsh::add(runner, node, &self.others(&configured()?, nodes))?;
            return self.start(runner, nodes);
        }
        self.authenticate(runner, nodes)?;
        let add = Call::of("pcs cluster node add --enable --start").arg(node.as_str());
        runner.run(&format!("add {node} to the cluster"), add)?;
        wait_until_online(runner, nodes)
    }

    /// Starts nodes that are in the configuration.
    pub(super) fn start(&self, runner: &Runner, nodes: &[NodeName]) -> Result<(), Error> {
        match self.tool {
            Tool::Pcs => {
                for verb in ["enable", "start"] {
                    let title = format!("{verb} the cluster on {}", listed(nodes, ", "));
                    runner.run(&title, Call::of("pcs cluster").arg(verb).args(names(nodes)))?;
                }
            }
            Tool::Crmsh => crmsh::start(runner, &self.here, nodes)?,
        }
        wait_until_online(runner, nodes)
    }

    pub(super) fn remove(&self, runner: &Runner, nodes: &[NodeName]) -> Result<(), Error> {
        let down = absent(&Cib::query(soon())?, nodes)?;
        if self.tool == Tool::Crmsh {
            let up: Vec<_> = nodes.iter().filter(|node| !down.contains(node)).cloned().collect();
            return crmsh::remove(runner, &up, nodes, &self.others(&configured()?, nodes));
        }
        // pcs cannot ask a node that is down about quorum, which the caller has checked.
        let force = ["--skip-offline", "--force"].into_iter().filter(|_| !down.is_empty());
        let remove = Call::of("pcs cluster node remove").args(names(nodes)).args(force);
        runner.run(&format!("remove {} from the cluster", listed(nodes, ", ")), remove)
    }

    fn others<'a>(&self, members: &'a [NodeName], besides: &[NodeName]) -> Vec<&'a NodeName> {
        members.iter().filter(|node| **node != self.here && !besides.contains(node)).collect()
    }
}
