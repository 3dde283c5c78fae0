//! The switch board: power and cable of every node.

use std::collections::HashMap;
use std::fs;
use std::process::{Child, Command, Stdio};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use super::serve::log_file;
use super::wire::Wire;
use crate::cgroup::Group;
use crate::error::{Doing, Result, unexpected};
use crate::net::{self, Leak};
use crate::node::power_cut::{self, Disks};
use crate::paths;
use crate::plan::{Node, Plan};
use crate::wait::{self, Seen};

const BOOT_LIMIT: Duration = Duration::from_secs(10);
/// Corosync's default: the milliseconds that each node after the second adds to the token timeout.
const TOKEN_COEFFICIENT: u64 = 650;
/// The others may wait for a quorum device's vote before they look at who is lost (seen: 13 s).
const SELF_TEST_BESIDE_DEVICE: Duration = Duration::from_secs(20);
/// A device asks for the state of the power until that is off.
const CONFIRMING: Duration = Duration::from_secs(1);
/// After a reset by SBD the node is back as soon as a virtual machine, which `SBD_DELAY_START` has to make up for.
const QUICK_SELF_TEST: Duration = Duration::from_secs(2);

/// What becomes of a node that was fenced.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum AfterFencing {
    Boots,
    BootsWithoutServices,
    StaysOff,
}

#[derive(Debug)]
struct Outlet {
    /// The process that waits for the node's PID 1, while the node has power.
    boot: Option<Child>,
    after_fencing: AfterFencing,
    /// Counts how often it was switched: whoever wants to boot it later can tell whether somebody else was at it.
    switched: u64,
    wire: Option<Wire>,
}

#[derive(Debug)]
pub(super) struct Board {
    plan: Plan,
    outlets: HashMap<String, Mutex<Outlet>>,
}

impl Board {
    pub(super) fn new(plan: Plan) -> Self {
        let after_fencing = match plan.agent_takes_crashed_primary_back() {
            true => AfterFencing::Boots,
            false => AfterFencing::BootsWithoutServices,
        };
        let outlet = || Mutex::new(Outlet { boot: None, after_fencing, switched: 0, wire: None });
        let outlets = plan.nodes.iter().map(|node| (node.name.clone(), outlet())).collect();
        Self { plan, outlets }
    }

    pub(super) fn list(&self) -> String {
        let names: Vec<_> = self.plan.cluster_nodes().map(|node| node.name.as_str()).collect();
        names.join(" ")
    }

    pub(super) fn status(&self, name: &str) -> Result<String> {
        let mut outlet = self.outlet(name)?;
        Ok(match outlet.has_power() {
            true => "on",
            false => "off",
        }
        .to_owned())
    }

    /// The process id of the node's PID 1, as the machine counts.
    pub(super) fn pid(&self, name: &str) -> Result<u32> {
        match self.outlet(name)?.has_power() {
            true => booted_pid(name),
            false => unexpected(format!("node '{name}' is off")),
        }
    }

    pub(super) fn on(&self, name: &str, services: bool) -> Result<String> {
        let node = self.plan.node(name)?;
        let mut outlet = self.outlet(name)?;
        if outlet.has_power() {
            return Ok("on already".to_owned());
        }
        power_cut::ensure_mounted(name, self.plan.disks)?;
        outlet.boot = Some(boot(node, services)?);
        outlet.switched += 1;
        Ok("on".to_owned())
    }

    /// Takes the power and answers; the node boots after [`Self::self_test`], as real machines do. One that the others have
    /// lost already boots at once.
    pub(super) fn reboot(self: &Arc<Self>, name: &str) -> Result<String> {
        let was_on = self.outlet(name)?.has_power();
        let answer = self.off_for(name, self.self_test());
        if was_on {
            std::thread::sleep(CONFIRMING);
        }
        answer
    }

    /// Between a fenced node's power and its first program. Longer than Corosync's token and consensus timeouts together:
    /// a node that is back before the others have missed it hears of its own fencing, and Pacemaker ends for good.
    fn self_test(&self) -> Duration {
        if self.plan.witness().is_some() {
            return SELF_TEST_BESIDE_DEVICE;
        }
        // On bare machines `create` chooses the token, and a virtual machine's is the longest that it finds here.
        let base = if self.plan.is_bare() { self.plan.token.max(3000) } else { self.plan.token };
        let token = base + TOKEN_COEFFICIENT * self.plan.cluster_nodes().skip(2).count() as u64;
        let consensus = token * 6 / 5;
        Duration::from_millis(token + consensus) + wait::MARGIN
    }

    /// What a watchdog does.
    pub(super) fn reset(self: &Arc<Self>, name: &str) -> Result<String> {
        self.off_for(name, QUICK_SELF_TEST)
    }

    fn off_for(self: &Arc<Self>, name: &str, self_test: Duration) -> Result<String> {
        let was_on = self.outlet(name)?.has_power();
        self.off(name)?;
        if !was_on {
            return self.on_after_fencing(name);
        }
        let (board, name, switched) = (Arc::clone(self), name.to_owned(), self.outlet(name)?.switched);
        std::thread::spawn(move || {
            std::thread::sleep(self_test);
            let untouched = board.outlet(&name).is_ok_and(|outlet| outlet.switched == switched);
            let booted = if untouched { board.on_after_fencing(&name).map(drop) } else { Ok(()) };
            if let Err(error) = booted {
                eprintln!("boot of node '{name}' after its fencing: {error}");
            }
        });
        Ok("off, and boots soon".to_owned())
    }

    pub(super) fn on_after_fencing(&self, name: &str) -> Result<String> {
        let after_fencing = self.outlet(name)?.after_fencing;
        match after_fencing {
            AfterFencing::Boots => self.on(name, true),
            AfterFencing::BootsWithoutServices => self.on(name, false),
            AfterFencing::StaysOff => Ok("stays off".to_owned()),
        }
    }

    /// The cable before the processes: otherwise the peers would see connections being closed, which a loss of power never shows.
    pub(super) fn off(&self, name: &str) -> Result<String> {
        let node = self.plan.node(name)?;
        let mut outlet = self.outlet(name)?;
        let (group, had_power) = (group(name)?, outlet.has_power());
        // One that ends by itself at this moment has no group to freeze.
        let disks = if had_power && group.freeze().is_ok() { self.plan.disks } else { Disks::Directories };
        net::unplug(&node.port())?;
        power_cut::cut(name, disks, || group.kill_and_remove())?;
        outlet.switched += 1;
        if let Some(mut boot) = outlet.boot.take() {
            boot.wait().doing(|| format!("wait for the end of node '{name}'"))?;
        }
        Ok("off".to_owned())
    }

    /// Not during a power cut, which has frozen the node too: it would run on for a moment without its disks.
    pub(super) fn thaw(&self, name: &str) -> Result<String> {
        let _outlet = self.outlet(name)?;
        group(name)?.thaw().map(|()| "thawed".to_owned())
    }

    pub(super) fn cut(&self, name: &str) -> Result<String> {
        net::cut(&self.port(name)?).map(|()| "cut".to_owned())
    }

    /// A node that was fenced meanwhile has no cable, and boots with a new one.
    pub(super) fn heal(&self, name: &str) -> Result<String> {
        let port = self.port(name)?;
        if net::is_cut(&port)? {
            net::heal(&port)?;
        }
        Ok("healed".to_owned())
    }

    pub(super) fn leak(&self, name: &str, word: &str) -> Result<String> {
        net::spring(&self.plan.node(name)?.port(), leak_named(word)?).map(|()| "leaks".to_owned())
    }

    pub(super) fn stop_leak(&self, name: &str, word: &str) -> Result<String> {
        net::stop_leak(&self.plan.node(name)?.port(), leak_named(word)?).map(|()| "stopped".to_owned())
    }

    pub(super) fn stop_leaks(&self, name: &str) -> Result<String> {
        net::stop_leaks(&self.plan.node(name)?.port());
        Ok("stopped".to_owned())
    }

    /// `word` is `slow`, `lossy` or `sound`.
    pub(super) fn set_wire(&self, name: &str, word: &str) -> Result<String> {
        let mut outlet = self.outlet(name)?;
        outlet.wire = None;
        if word != "sound" {
            outlet.wire = Some(Wire::lay(&self.plan.node(name)?.port(), word)?);
        }
        Ok(word.to_owned())
    }

    pub(super) fn is_cut(&self, name: &str) -> Result<bool> {
        net::is_cut(&self.plan.node(name)?.port())
    }

    pub(super) fn set_after_fencing(&self, name: &str, word: &str) -> Result<String> {
        self.outlet(name)?.after_fencing = match word {
            "boots" => AfterFencing::Boots,
            "boots-without-services" => AfterFencing::BootsWithoutServices,
            "stays-off" => AfterFencing::StaysOff,
            _ => return unexpected(format!("'{word}' is not one of boots, boots-without-services, stays-off")),
        };
        Ok(word.to_owned())
    }

    pub(super) fn plug_client(&self, port: &str, pid: &str) -> Result<String> {
        let Ok(pid) = pid.parse() else {
            return unexpected(format!("'{pid}' is no process id"));
        };
        net::plug(port, pid).map(|()| "plugged".to_owned())
    }

    /// The port of a node, or the uplink of a site.
    fn port(&self, name: &str) -> Result<String> {
        if name.starts_with(net::UPLINK) { Ok(name.to_owned()) } else { self.plan.node(name).map(Node::port) }
    }

    fn outlet(&self, name: &str) -> Result<MutexGuard<'_, Outlet>> {
        match self.outlets.get(name) {
            // A caller that panicked left the outlet as it is: the next look finds out how that is.
            Some(outlet) => Ok(outlet.lock().unwrap_or_else(PoisonError::into_inner)),
            None => unexpected(format!("no node '{name}'; there are {}", self.plan.names())),
        }
    }
}

impl Outlet {
    fn has_power(&mut self) -> bool {
        match &mut self.boot {
            Some(boot) => matches!(boot.try_wait(), Ok(None)),
            None => false,
        }
    }
}

fn leak_named(word: &str) -> Result<Leak> {
    match word {
        "from-node" => Ok(Leak::FromNode),
        "to-node" => Ok(Leak::ToNode),
        "to-servers" => Ok(Leak::ToServers),
        _ => unexpected(format!("'{word}' is not one of from-node, to-node, to-servers")),
    }
}

pub(crate) fn group(node: &str) -> Result<Group> {
    Group::named(&format!("node-{node}"))
}

/// Starts the node and lays its cable; the node itself waits for that.
fn boot(node: &Node, services: bool) -> Result<Child> {
    // A node that ended by itself (Pacemaker's panic) may have left processes and a cable behind.
    net::unplug(&node.port())?;
    group(&node.name)?.kill_and_remove()?;
    let pid_file = paths::node(&node.name).join("pid");
    let _ = fs::remove_file(&pid_file);
    let services = if services { "--services" } else { "--no-services" };
    let child = Command::new(paths::SELF)
        .args(["node-boot", &node.name, services])
        .stdin(Stdio::null())
        .stdout(log_file()?)
        .stderr(log_file()?)
        .spawn()
        .doing(|| format!("start node '{}'", node.name))?;
    let pid = wait::until("boot of the node", BOOT_LIMIT, || booted_pid(&node.name).map(Seen::Yes))?;
    net::plug(&node.port(), pid)?;
    Ok(child)
}

fn booted_pid(name: &str) -> Result<u32> {
    let path = paths::node(name).join("pid");
    let text = fs::read_to_string(&path).doing(|| format!("read {}", path.display()))?;
    match text.strip_suffix('\n').map(str::parse) {
        Some(Ok(pid)) => Ok(pid),
        _ => unexpected(format!("{} holds '{text}'", path.display())),
    }
}
