//! Corosync and Pacemaker on the nodes, by pcs or crmsh. The former reaches them through pcsd, the latter by ssh.

use std::time::Duration;

use super::foundation::{Equipment, Foundation};
use super::links::Links;
use super::machine::has_program;
use super::runner::{Call, Runner, soon};
use super::sbd::Devices;
use super::{crmsh, secrets};
use crate::cluster::cib::Cib;
use crate::cluster::{corosync, scheduler};
use crate::operator::error::{Error, refused};
use crate::sys::{Program, read_text};
use crate::types::{NodeName, listed};

const JOINING: Duration = Duration::from_secs(180);
const KNOWN_HOSTS: &str = "/var/lib/pcsd/known-hosts";
const NO_START: &str = "journalctl on that node tells why; with SBD, it needs the watchdog and the disks";

#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
pub(super) enum Tool {
    Pcs,
    Crmsh,
}

// clap would show a doc comment as the command's description.
#[derive(Debug, clap::Args)]
pub(super) struct Choice {
    /// The default is pcs, if it is installed
    #[arg(long)]
    tool: Option<Tool>,
}

/// The tool, with what it needs to reach new nodes.
pub(super) struct Stack {
    tool: Tool,
    here: NodeName,
    password: Option<String>,
    links: Links,
}

impl Choice {
    /// `new` are the nodes that are not in the cluster yet.
    pub(super) fn check(&self, runner: &Runner, here: &NodeName, new: &[NodeName]) -> Result<Stack, Error> {
        let tool = self.tool.unwrap_or(if has_program("pcs") || !has_program("crm") { Tool::Pcs } else { Tool::Crmsh });
        let program = if tool == Tool::Pcs { "pcs" } else { "crm" };
        if !has_program(program) {
            return Err(refused(format!("{program} is not installed; install pcs or crmsh on all nodes")));
        }
        if tool == Tool::Crmsh {
            crmsh::check(here, new)?;
        }
        let password =
            (tool == Tool::Pcs && !new.is_empty()).then(|| secrets::CLUSTER.read(&runner.invocation)).transpose()?;
        Ok(Stack { tool, here: here.clone(), password, links: Links::default() })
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

/// pcs has no other way to tell that than these words.
fn rejects_token(node: &NodeName) -> bool {
    let ask = Program::in_path("pcs").args(["--request-timeout=5", "status", "pcsd", node.as_str()]);
    has_token(node) && ask.output(soon()).is_ok_and(|said| said.stdout.contains("Unable to authenticate"))
}

fn has_token(node: &NodeName) -> bool {
    read_text(KNOWN_HOSTS).is_ok_and(|hosts| hosts.contains(&format!("\"{node}\"")))
}

fn names(nodes: &[NodeName]) -> impl Iterator<Item = &str> {
    nodes.iter().map(NodeName::as_str)
}

/// pcs would check the watchdog by `sbd query-watchdog`, which resets a machine whose driver cannot be disarmed.
fn for_pcs(devices: &Devices) -> Vec<String> {
    let mut words = vec!["--no-watchdog-validation".to_owned(), format!("watchdog={}", devices.watchdog)];
    words.extend(devices.disks.iter().map(|disk| format!("device={disk}")));
    words
}

impl Stack {
    /// For the `new` nodes, which get these links.
    pub(super) fn with_links(self, links: &Links, new: &[NodeName]) -> Result<Self, Error> {
        links.check(new)?;
        Ok(Stack { links: links.clone(), ..self })
    }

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
        // A second run may have only the quorum device left to log in to. Typed by hand, pcs asks by itself.
        let password = match &self.password {
            Some(password) => password.clone(),
            None if runner.is_dry() => return runner.run("log in to pcsd", auth),
            None => secrets::CLUSTER.read(&runner.invocation)?,
        };
        runner.run("log in to pcsd", auth.secret_input(Some(&password), |it| format!("{it}\n")))
    }

    /// Whether these nodes have what SBD and a quorum device need. pcsd can tell that of a watchdog only by arming it.
    pub(super) fn check_equipment(&self, nodes: &[NodeName], equipment: Equipment<'_>) -> Result<(), Error> {
        let others = self.others(nodes, &[]).into_iter().filter(|_| self.tool == Tool::Crmsh);
        others.into_iter().try_for_each(|node| crmsh::check_equipment(node, equipment))
    }

    /// Those of the nodes that do not run SBD.
    pub(super) fn without_sbd<'a>(&self, nodes: &'a [NodeName]) -> Result<Vec<&'a NodeName>, Error> {
        if self.tool == Tool::Crmsh {
            return Ok(nodes.iter().filter(|node| !crmsh::runs_sbd(node, &self.here)).collect());
        }
        // The columns are: installed, enabled, running.
        let status = Program::in_path("pcs").args(["stonith", "sbd", "status"]).run(soon()).map_err(refused)?;
        Ok(nodes.iter().filter(|node| !status.lines().any(|line| line == format!("{node}: YES | YES | YES"))).collect())
    }

    /// Forms a cluster, and does not start it.
    pub(super) fn form(&self, runner: &Runner, name: &str, token: u32, nodes: &[NodeName]) -> Result<(), Error> {
        if self.tool == Tool::Crmsh {
            return crmsh::form(runner, name, token, &self.here, nodes, &self.links);
        }
        self.authenticate(runner, nodes)?;
        let setup = Call::of("pcs cluster setup").arg(name).args(nodes.iter().flat_map(|it| self.links.for_pcs(it)));
        runner.run("form the cluster", setup.args(["totem", &format!("token={token}")]))
    }

    /// Gives a stopped cluster its quorum device and SBD, which starts only with Corosync.
    pub(super) fn equip(&self, runner: &Runner, nodes: &[NodeName], foundation: &Foundation) -> Result<(), Error> {
        if foundation.is_empty() {
            return Ok(());
        }
        foundation.sbd.iter().try_for_each(|sbd| sbd.initialize_disks(runner, nodes))?;
        if self.tool == Tool::Crmsh {
            return crmsh::equip(runner, &self.here, nodes, foundation);
        }
        if let Some(host) = foundation.new_quorum_device() {
            self.authenticate(runner, std::slice::from_ref(host))?;
            let add = Call::of("pcs quorum device add model net algorithm=ffsplit").arg(format!("host={host}"));
            runner.run(&format!("add the quorum device on {host}"), add)?;
        }
        if foundation.means.needs_tie_breaker() {
            runner.run("break ties by node ID", Call::of("pcs quorum update auto_tie_breaker=1"))?;
        }
        let Some(sbd) = &foundation.sbd else { return Ok(()) };
        let enable = Call::of("pcs stonith sbd enable").args(for_pcs(&sbd.devices)).args(sbd.variables());
        runner.run("enable SBD", enable)
    }

    pub(super) fn join(&self, runner: &Runner, node: &NodeName, equipment: Equipment<'_>) -> Result<(), Error> {
        let (nodes, sbd) = (std::slice::from_ref(node), equipment.sbd);
        if self.tool == Tool::Crmsh {
            crmsh::add(runner, node, &self.links, &self.others(&configured()?, nodes))?;
        } else {
            self.authenticate(runner, nodes)?;
            let add =
                Call::of("pcs cluster node add").args(self.links.for_pcs(node)).args(sbd.into_iter().flat_map(for_pcs));
            runner.run(&format!("add {node} to the cluster"), add)?;
        }
        self.start(runner, nodes, equipment)
    }

    /// Starts nodes that are in the configuration.
    pub(super) fn start(&self, runner: &Runner, nodes: &[NodeName], equipment: Equipment<'_>) -> Result<(), Error> {
        match self.tool {
            Tool::Pcs => {
                let all = listed(nodes, ", ");
                runner
                    .run(&format!("enable the cluster on {all}"), Call::of("pcs cluster enable").args(names(nodes)))?;
                // SBD may delay the start for longer than pcs would wait.
                let start = Call::of("pcs cluster start --request-timeout=180").args(names(nodes)).cured_by(NO_START);
                runner.run(&format!("start the cluster on {all}"), start)?;
            }
            Tool::Crmsh => crmsh::start(runner, &self.here, nodes, equipment)?,
        }
        wait_until_online(runner, nodes)
    }

    pub(super) fn stop(&self, runner: &Runner, nodes: &[NodeName]) -> Result<(), Error> {
        match self.tool {
            Tool::Pcs => runner.run("stop the cluster", Call::of("pcs cluster stop --all")),
            Tool::Crmsh => crmsh::stop(runner, &self.here, nodes),
        }
    }

    pub(super) fn remove(&self, runner: &Runner, nodes: &[NodeName]) -> Result<(), Error> {
        let down = absent(&Cib::query(soon())?, nodes)?;
        if self.tool == Tool::Crmsh {
            let up: Vec<_> = nodes.iter().filter(|node| !down.contains(node)).cloned().collect();
            return crmsh::remove(runner, &up, nodes, &self.others(&configured()?, nodes));
        }
        // pcs passes over a node that it does not know, but not over a new machine of that name, which rejects its token.
        for node in down.iter().filter(|node| rejects_token(node)) {
            let deauth = Call::of("pcs host deauth").arg(node.as_str());
            let forgotten = runner.run(&format!("have pcs forget its login to {node}"), deauth);
            // pcs also tells that node, and fails for that after it has told the others.
            if has_token(node) {
                forgotten?;
            }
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
