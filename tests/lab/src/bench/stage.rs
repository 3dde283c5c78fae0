//! The cluster that one agent is measured in: built, brought to full strength before each round, built anew when that fails.

use std::path::Path;
use std::thread;
use std::time::{Duration, Instant};

use super::client::Client;
use super::contender::Contender;
use super::{bad_days, cost, patroni};
use crate::cluster::build::{self, Wish};
use crate::cluster::claim::{self, Claim};
use crate::cluster::created;
use crate::cluster::node_shell::{check_on, run_on, sql_on};
use crate::cluster::state::{RESOURCE, State};
use crate::error::Result;
use crate::harness::lab::CLONE;
use crate::harness::{Lab, full_strength};
use crate::profile::Profile;
use crate::wait::{self, Seen};
use crate::{package, switch};

/// From a definition that was just run to full strength.
pub(super) const FIRST_LIMIT: Duration = Duration::from_secs(90);
/// How long a used cluster may take to recover before it is built anew.
const PATIENCE: Duration = Duration::from_secs(25);
const COMMAND_LIMIT: Duration = Duration::from_secs(20);
const LOCK_OF_SHELL_AGENT: &str = "/var/lib/postgresql/agent/PGSQL.lock";

/// How the cluster differs from the usual one.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Setup {
    Usual,
    /// A round trip takes 20 ms between two nodes, and 10 ms from the client.
    Distant,
    WithoutAddress,
    Sbd,
    /// With the token that `create` gives to virtual machines, instead of that of physical ones.
    VirtualMachines,
    SevenNodes,
    /// With large buffers, many connections and an archive.
    BadDays,
}

impl Setup {
    /// The bad days hold a standby back on purpose.
    pub(super) fn has_sync(self) -> bool {
        self != Self::BadDays
    }

    fn wish(self, contender: Contender, install: Option<&Path>) -> Wish {
        let mut wish = contender.wish(install);
        if contender.is_pgbaton() && self.has_sync() {
            wish.profile = Profile::default();
        }
        match self {
            Self::Usual | Self::Distant | Self::BadDays | Self::VirtualMachines => {}
            Self::WithoutAddress => "three-nodes-without-vip".clone_into(&mut wish.example),
            Self::Sbd => wish.sbd = true,
            Self::SevenNodes => wish.nodes = (1..=7).map(|number| format!("srv{number}")).collect(),
        }
        wish
    }
}

#[derive(Debug)]
pub(super) struct Stage {
    pub(super) contender: Contender,
    /// Whether `sync=on` and `sync=off` take turns.
    pub(super) switches_sync: bool,
    setup: Setup,
    wish: Wish,
    lab: Option<Lab>,
    /// Since when all standbys are known to follow the primary.
    whole_since: Instant,
    /// The scale of pgbench's tables in that lab.
    scale: Option<u32>,
}

impl Stage {
    pub(super) fn new(contender: Contender, install: Option<&Path>) -> Self {
        Self {
            contender,
            switches_sync: false,
            setup: Setup::Usual,
            wish: Setup::Usual.wish(contender, install),
            lab: None,
            whole_since: Instant::now(),
            scale: None,
        }
    }

    /// The lab at full strength: the one that is up when it recovers in time, else a new one.
    pub(super) fn lab(&mut self) -> Result<Lab> {
        let lab = self.mended_or_new()?;
        self.whole_since = Instant::now();
        if self.contender.is_pgbaton() && self.setup.has_sync() {
            switch_sync(&lab, self.contender != Contender::Asynchronous)?;
        }
        Ok(lab)
    }

    /// As in a cluster that has run for a while, pgbaton has monitored each standby since it follows the primary.
    pub(super) fn rested_lab(&mut self) -> Result<Lab> {
        let lab = self.lab()?;
        self.rest();
        Ok(lab)
    }

    /// Waits for those monitors.
    pub(super) fn rest(&self) {
        if self.contender.is_pgbaton() {
            let interval = Duration::from_secs(self.contender.unpromoted_interval().into());
            thread::sleep(interval.saturating_sub(self.whole_since.elapsed()));
        }
    }

    /// The lab with pgbench's tables, written out on all nodes.
    pub(super) fn filled_lab(&mut self, scale: u32) -> Result<Lab> {
        let lab = self.lab()?;
        if self.scale == Some(scale) {
            return Ok(lab);
        }
        lab.fill_pgbench(scale)?;
        for node in [lab.primary()?].into_iter().chain(lab.standbys()?) {
            lab.sql_within(&node, "checkpoint", FIRST_LIMIT)?;
            lab.wait_until_all_caught_up()?;
        }
        self.scale = Some(scale);
        self.lab()
    }

    /// Goes on in a new cluster, unless it is of that kind already.
    pub(super) fn set_up(&mut self, setup: Setup) {
        if setup == self.setup {
            return;
        }
        (self.setup, self.wish) = (setup, setup.wish(self.contender, self.wish.install.as_deref()));
        self.spoil();
    }

    /// A client that has written some rows.
    pub(super) fn client(&self, lab: &Lab) -> Result<Client> {
        let hosts = lab.plan.client_hosts();
        if self.setup == Setup::Distant { Client::writing_from_afar(hosts) } else { Client::writing(hosts) }
    }

    fn mended_or_new(&mut self) -> Result<Lab> {
        if let Some(lab) = &self.lab {
            match self.mend(lab) {
                Ok(()) => return Ok(lab.clone()),
                Err(reason) => println!("    the lab is built anew: {reason}"),
            }
        }
        let lab = self.build()?;
        (self.lab, self.scale) = (Some(lab.clone()), None);
        Ok(lab)
    }

    fn build(&self) -> Result<Lab> {
        if self.contender.is_patroni() {
            return patroni::build(&self.wish, self.setup);
        }
        build::up(&self.wish)?;
        let lab = Lab::attach()?;
        if !self.contender.is_pgbaton() {
            speed_up(&lab)?;
        }
        if self.setup != Setup::Sbd {
            slow_fence_devices_down(&lab)?;
        }
        if self.setup == Setup::VirtualMachines {
            lengthen_token(&lab)?;
        }
        if self.contender == Contender::Floor {
            start_unmanaged_servers(&lab)?;
        }
        self.wait_until_ready(&lab, FIRST_LIMIT)?;
        if self.setup == Setup::BadDays {
            lab.nodes().iter().try_for_each(|node| lab.configure(node, &bad_days::settings()))?;
            lab.run_somewhere_within(&["pcs", "resource", "disable", CLONE, "--wait"], FIRST_LIMIT)?;
            lab.run_somewhere_within(&["pcs", "resource", "enable", CLONE], FIRST_LIMIT)?;
            self.wait_until_ready(&lab, FIRST_LIMIT)?;
        }
        // A standby connects anew when it is given its slot.
        if lab.plan.has_slots() {
            lab.wait_for_slots()?;
        }
        if self.setup == Setup::Distant {
            for node in lab.nodes() {
                switch::order(&format!("wire {node} long"))?;
            }
        }
        Ok(lab)
    }

    /// Goes on with another version of this agent, in the cluster that is up.
    pub(super) fn change_to(&mut self, version: Contender, deb: Option<&Path>) -> Result<()> {
        if self.switches_sync {
            self.contender = version;
            return Ok(());
        }
        let Some(deb) = deb.filter(|_| version != self.contender) else { return Ok(()) };
        let lab = self.lab()?;
        lab.nodes().iter().try_for_each(|node| package::install(node, deb))?;
        (self.contender, self.wish.install) = (version, Some(deb.to_owned()));
        Ok(())
    }

    /// The next round begins with a new cluster.
    pub(super) fn spoil(&mut self) {
        self.lab = None;
    }

    /// What an administrator would do after the round before.
    fn mend(&self, lab: &Lab) -> Result<()> {
        if self.contender.is_patroni() {
            return patroni::mend(lab);
        }
        for node in lab.nodes() {
            // Given power after fencing or by hand, as the agent's users do it.
            lab.power_on(&node)?;
        }
        build::wait_until_all_online(&lab.plan)?;
        if self.contender == Contender::Shell {
            self.remove_lock_of_shell_agent(lab)?;
        }
        if self.contender == Contender::Floor {
            start_unmanaged_servers(lab)?;
        }
        lab.clear_moves()?;
        lab.run_somewhere(&["crm_resource", "--cleanup"])?;
        self.wait_until_ready(lab, PATIENCE)?;
        if self.contender == Contender::Paf {
            end_wal_senders_of_standbys(lab)?;
        }
        Ok(())
    }

    /// What a hand has to do before a cluster that was shut down in order can come up again.
    pub(super) fn clear_up_after_shutdown(&self, lab: &Lab) -> Result<()> {
        if self.contender == Contender::Shell {
            for node in lab.nodes() {
                check_on(&node, &["rm", "--force", LOCK_OF_SHELL_AGENT])?;
            }
        }
        Ok(())
    }

    /// The agent leaves it behind on the old primary, and then refuses to start there.
    fn remove_lock_of_shell_agent(&self, lab: &Lab) -> Result<()> {
        let primary = lab.wait_for_primary()?;
        for node in lab.nodes().iter().filter(|node| **node != primary) {
            check_on(node, &["rm", "--force", LOCK_OF_SHELL_AGENT])?;
        }
        Ok(())
    }

    fn wait_until_ready(&self, lab: &Lab, limit: Duration) -> Result<()> {
        wait::until("full strength", limit, || {
            let state = lab.state()?;
            if let Some(missing) = missing_instances(lab, self.contender, &state)? {
                return Ok(Seen::NotYet(missing));
            }
            let primary = &state.promoted[0];
            let wanted = self.contender.promotable_standbys(state.unpromoted.len());
            if promotable(&state) < wanted {
                if self.contender == Contender::Paf {
                    cost::run_monitor(lab, self.contender, primary)?;
                }
                return Ok(Seen::NotYet(format!("scores {:?}", state.scores)));
            }
            Ok(match is_idle(primary)? {
                true => Seen::Yes(()),
                false => Seen::NotYet("the controller is at work".to_owned()),
            })
        })
    }
}

/// PAF's `demote` starts the server as a standby while it still has the address, so the other standbys connect to it. When
/// the address has moved, those WAL senders keep a core busy each. All nodes share the cores, so the next round would pay.
fn end_wal_senders_of_standbys(lab: &Lab) -> Result<()> {
    let end = "select count(pg_terminate_backend(pid)) from pg_stat_replication";
    for standby in lab.standbys()? {
        wait::until_true("a standby without WAL senders", PATIENCE, || Ok(sql_on(&standby, end)?.trim() == "0"))?;
    }
    Ok(())
}

/// Under the floor every node takes writes all the time, so that the client waits for Pacemaker and the address alone.
fn start_unmanaged_servers(lab: &Lab) -> Result<()> {
    let script =
        "cd $1; psql -Xc '' || { rm -f standby.signal postmaster.pid; setsid $0/pg_ctl -D $1 -l start.log start; }";
    let (bindir, pgdata) = (lab.plan.bindir().display().to_string(), lab.plan.pgdata().display().to_string());
    let start = ["runuser", "-u", "postgres", "--", "bash", "-ec", script, &bindir, &pgdata];
    lab.nodes().iter().try_for_each(|node| check_on(node, &start).map(drop))
}

/// Sets the parameter, and waits until the primary's monitors have nothing left to do about it: its state is the last to change.
fn switch_sync(lab: &Lab, is_on: bool) -> Result<()> {
    let value = if is_on { "on" } else { "off" };
    if lab.parameter(RESOURCE, "sync") != value {
        lab.write_parameters(&[("sync", value)])?;
    }
    wait::until(&format!("sync={value} in effect"), FIRST_LIMIT, || {
        let (state, primary) = (lab.state()?, lab.primary()?);
        let words = state.words.get(&primary).map_or("", String::as_str);
        let missing = match is_on {
            _ if words.ends_with("in sync") != is_on => Some(format!("{primary} says '{words}'")),
            true => claim::shortfall(&Profile::default(), &lab.nodes(), &state)?,
            false => Claim::seen_by(&primary)?.map(|claim| format!("the record is {claim}")),
        };
        Ok(missing.map_or(Seen::Yes(()), Seen::NotYet))
    })?;
    wait_until_idle(&lab.primary()?)
}

/// Waits until Pacemaker has nothing more to do.
pub(super) fn wait_until_idle(node: &str) -> Result<()> {
    wait::until_true("idle controller", PATIENCE, || is_idle(node))
}

fn is_idle(node: &str) -> Result<bool> {
    let controller = full_strength::elected_controller(node)?;
    Ok(run_on(node, &["crmadmin", "--quiet", "--status", &controller], COMMAND_LIMIT)?.stdout.contains("S_IDLE"))
}

fn missing_instances(lab: &Lab, contender: Contender, state: &State) -> Result<Option<String>> {
    let count = lab.nodes().len();
    let whole = state.quorum
        && state.online.len() == count
        && state.promoted.len() == 1
        && state.unpromoted.len() == count - 1
        && (!lab.plan.has_address() || state.address.as_ref() == state.promoted.first());
    if !whole {
        return Ok(Some(format!("{state:?}")));
    }
    if contender == Contender::Floor {
        return Ok(None);
    }
    let streaming = "select application_name from pg_stat_replication where state = 'streaming'";
    let streaming = sql_on(&state.promoted[0], streaming)?;
    let stray = state.unpromoted.iter().find(|standby| !streaming.lines().any(|name| name == *standby));
    Ok(stray.map(|standby| format!("{standby} does not stream")))
}

fn promotable(state: &State) -> usize {
    state.unpromoted.iter().filter(|standby| state.scores.get(*standby).is_some_and(|score| *score > 0)).count()
}

/// The standby that Pacemaker would promote.
pub(super) fn best_standby(lab: &Lab) -> Result<String> {
    let state = lab.state()?;
    let best = state.unpromoted.iter().max_by_key(|standby| state.scores.get(*standby));
    match best {
        Some(standby) => Ok(standby.clone()),
        None => crate::error::unexpected("no standby is there"),
    }
}

/// The other agents get the properties of `pgbaton create` too.
fn speed_up(lab: &Lab) -> Result<()> {
    let set = |(name, value)| lab.run_somewhere(&["crm_attribute", "--name", name, "--update", value]).map(drop);
    created::properties().filter(|(name, _)| ["transition-delay", "load-threshold"].contains(name)).try_for_each(set)
}

/// `fence_ipmilan` waits 2 s after it has switched the power off, and again after it has switched it on.
fn slow_fence_devices_down(lab: &Lab) -> Result<()> {
    for node in lab.nodes() {
        lab.run_somewhere(&["crm_resource", "-r", &format!("fence_{node}"), "-p", "power_wait", "-v", "4"])?;
    }
    Ok(())
}

fn lengthen_token(lab: &Lab) -> Result<()> {
    for node in lab.nodes() {
        lab.run(&node, &["sed", "-i", "s/^ *token:.*/    token: 3000/", "/etc/corosync/corosync.conf"])?;
    }
    lab.flush_disks();
    lab.run_somewhere(&["corosync-cfgtool", "-R"])?;
    let is_in_effect =
        || Ok(lab.run_somewhere(&["corosync-cmapctl", "-g", "runtime.config.totem.token"])?.contains("3650"));
    wait::until_true("the longer token", PATIENCE, is_in_effect)
}
