//! A program on a machine of its own in the clients' network. It starts in `packaging/examples`.

use std::fs::{self, File};
use std::process::{Child, ChildStdout, Command, Stdio};
use std::thread;
use std::time::Duration;

use nix::sched::{CloneFlags, setns};

use super::client::Ticket;
use crate::error::{Doing, Result, unexpected};
use crate::image::Root;
use crate::plan::machine_address;
use crate::{net, paths, run, sandbox, switch, wait};

const LIMIT: Duration = Duration::from_secs(60);

/// It runs until it is dropped.
#[derive(Debug)]
pub(crate) struct Machine {
    sandbox: Child,
    pub(crate) address: String,
}

impl Machine {
    pub(super) fn start(program: &[&str]) -> Result<Self> {
        Self::start_in(Root::Nodes, program, Stdio::inherit())
    }

    pub(super) fn start_in(root: Root, program: &[&str], output: Stdio) -> Result<Self> {
        sandbox::layers(root)?;
        let mut command = Command::new(paths::SELF);
        // Like a node, it needs a session of its own, or it shares its part of the cores with all of its clients.
        command.args(["sandbox", root.option(), "--", "setsid", "--wait"]).args(program).stdout(output);
        command.current_dir(paths::repository().join("packaging/examples")).stdin(Stdio::null());
        let sandbox = command.spawn().doing(|| format!("start {program:?}"))?;
        let sequence = Ticket::draw().sequence;
        let machine = Self { sandbox, address: machine_address(sequence) };
        let ours = fs::read_link("/proc/thread-self/ns/net").ok();
        wait::until_true("the machine's network", LIMIT, || Ok(fs::read_link(machine.network()).ok() != ours))?;
        switch::order(&format!("plug client{} {}", sequence % 1000, machine.sandbox.id()))?;
        machine.in_its_network(|| {
            net::fix_hardware_address(&machine.address)?;
            net::address_eth0(&machine.address)
        })?;
        Ok(machine)
    }

    pub(super) fn take_output(&mut self) -> Option<ChildStdout> {
        self.sandbox.stdout.take()
    }

    /// Signals the processes of that name on this machine.
    pub(super) fn signal(&self, program: &str, signal: &str) -> Result<()> {
        let mut pkill = Command::new("pkill");
        pkill.args(["--signal", signal, "--ns", &self.sandbox.id().to_string(), "--nslist", "net", "--exact", program]);
        run::check(&mut pkill, LIMIT).map(drop)
    }

    fn network(&self) -> String {
        format!("/proc/{}/ns/net", self.sandbox.id())
    }

    pub(super) fn in_its_network<T: Send>(&self, work: impl FnOnce() -> Result<T> + Send) -> Result<T> {
        let network = File::open(self.network()).doing(|| "find the machine's network".to_owned())?;
        let there = || setns(network, CloneFlags::CLONE_NEWNET).doing(|| "enter it".to_owned()).and_then(|()| work());
        thread::scope(|scope| scope.spawn(there).join()).unwrap_or_else(|_| unexpected("a thread has panicked"))
    }
}

impl Drop for Machine {
    fn drop(&mut self) {
        let _ = self.sandbox.kill();
        let _ = self.sandbox.wait();
    }
}
