//! SBD and a quorum device: what `create` sets up after a cluster is formed, and before it is started.

use std::net::{TcpStream, ToSocketAddrs};
use std::time::Duration;

use super::fencing;
use super::machine::{self, has_program, plain_name};
use super::runner::{Runner, soon};
use super::sbd::{self, Devices, Sbd};
use crate::cluster::cib::Cib;
use crate::operator::error::{Error, Exit, refused};
use crate::operator::output::Tone;
use crate::policy::setup::corosync;
use crate::policy::setup::sbd::{Means, detection};
use crate::types::{NodeName, span};

const QNETD_PORT: u16 = 5403;
pub(super) const ODD: &str =
    "an odd number of nodes is safer without a quorum device, whose loss then counts like that of a node";

// clap would show a doc comment as the command's description.
#[derive(Debug, clap::Args)]
pub(super) struct Foundations {
    #[command(flatten)]
    sbd: sbd::Wish,
    /// Quorum device: a further machine with corosync-qnetd, to break a tie
    #[arg(long, value_name = "HOST", value_parser = plain_name)]
    qdevice: Option<NodeName>,
    /// Corosync's token timeout [default: 1000; in VMs 3000, clouds 30000]
    #[arg(long, value_name = "MS", value_parser = clap::value_parser!(u32).range(1000..=120_000))]
    token: Option<u32>,
}

/// What was asked for, and has passed the checks.
pub(super) struct Foundation {
    pub(super) means: Means,
    pub(super) sbd: Option<Sbd>,
    pub(super) quorum_device: Option<NodeName>,
}

/// What every node of a cluster runs besides Corosync and Pacemaker.
#[derive(Clone, Copy)]
pub(super) struct Equipment<'a> {
    pub(super) sbd: Option<&'a Devices>,
    pub(super) has_quorum_device: bool,
}

/// Why the quorum device gives no vote, if that is so.
pub(super) fn missing_vote() -> Option<String> {
    let votes = crate::cluster::corosync::read(soon()).and_then(|corosync| corosync.device_votes);
    let cure = "see journalctl -u corosync-qdevice; clusters that share one need different names";
    (votes != Ok(true)).then(|| format!("the quorum device gives no vote; {cure}"))
}

impl Foundations {
    /// `nodes` are all that the cluster will have.
    pub(super) fn check(
        &self,
        runner: &Runner,
        nodes: &[NodeName],
        has_fence_agent: bool,
    ) -> Result<Foundation, Error> {
        let (devices, file) = (self.sbd.devices()?, machine::corosync_conf());
        let mut means = Means {
            nodes: nodes.len(),
            token: self.token(runner, &file, nodes.len())?,
            sbd: devices.as_ref().map(Devices::mode),
            watchdog: self.sbd.watchdog_timeout,
            has_fence_agent,
            has_quorum_device: self.qdevice.is_some() || corosync::has_device(&file),
        };
        means.permit().map_err(refused)?;
        // A repeated command accepts the disks as they are, and leaves it to `doctor` to object.
        if means.watchdog.is_none() && (self.qdevice.is_none() || corosync::has_device(&file)) {
            means.watchdog = devices.as_ref().and_then(Devices::timeout_in_use);
        }
        if let Some(host) = &self.qdevice {
            check_quorum_device(runner, host, nodes)?;
        }
        let sbd = devices.map(|devices| Sbd::check(runner, devices, means, nodes)).transpose()?;
        let foundation = Foundation { means, sbd, quorum_device: self.qdevice.clone() };
        if !foundation.is_empty() {
            runner.out.labelled(Tone::Plain, "note  ", &means.cost());
        }
        Ok(foundation)
    }

    /// That of the cluster whose configuration is `file`, or of the one that is to be formed.
    fn token(&self, runner: &Runner, file: &str, nodes: usize) -> Result<u32, Error> {
        let present = (!file.is_empty()).then(|| corosync::token(file));
        match (present, self.token) {
            (Some(present), Some(asked)) if present != asked => Err(refused(format!(
                "the cluster exists with token={present}; leave out --token, or first run pcs cluster config update \
                 totem token={asked}"
            ))),
            (Some(token), _) | (None, Some(token)) => Ok(token),
            (None, None) => {
                let machine = crate::survey::machine::kind(soon());
                let (token, silence) = (machine.token(), span(detection(machine.token(), nodes)));
                let note = format!(
                    "token={token} suits {machine}: a node that is silent for {silence} is fenced; see --token"
                );
                runner.out.labelled(Tone::Plain, "note  ", &note);
                Ok(token)
            }
        }
    }
}

impl Foundation {
    pub(super) fn is_empty(&self) -> bool {
        self.sbd.is_none() && self.quorum_device.is_none()
    }

    /// The host of a quorum device that the cluster does not have yet.
    pub(super) fn new_quorum_device(&self) -> Option<&NodeName> {
        self.quorum_device.as_ref().filter(|_| !machine::has_quorum_device())
    }

    /// Whether the running cluster has it all.
    pub(super) fn is_under(&self, cib: &Cib) -> Result<bool, Error> {
        if self.new_quorum_device().is_some() && Devices::in_use(cib).is_some() && self.sbd.is_none() {
            return Err(refused("beside a quorum device, SBD needs longer timeouts; give --sbd too"));
        }
        self.sbd.iter().try_for_each(|sbd| fencing::check_no_other_disks(cib, &sbd.devices.disks))?;
        let breaks_ties = !self.means.needs_tie_breaker() || corosync::has_tie_breaker(&machine::corosync_conf());
        Ok(self.new_quorum_device().is_none() && breaks_ties && self.sbd.as_ref().is_none_or(|sbd| sbd.runs_in(cib)))
    }

    pub(super) fn equipment(&self) -> Equipment<'_> {
        Equipment { sbd: self.sbd.as_ref().map(|sbd| &sbd.devices), has_quorum_device: self.means.has_quorum_device }
    }
}

fn check_quorum_device(runner: &Runner, host: &NodeName, nodes: &[NodeName]) -> Result<(), Error> {
    if nodes.iter().any(|node| node.as_str().eq_ignore_ascii_case(host.as_str())) {
        return Err(Exit::Usage.because(format!("{host} is a node; the quorum device needs a machine of its own")));
    }
    if !has_program("corosync-qdevice") {
        return Err(refused("corosync-qdevice is not installed; install it on all nodes"));
    }
    machine::check_name(host)?;
    let mut addresses = (host.as_str(), QNETD_PORT).to_socket_addrs().into_iter().flatten();
    if !addresses.any(|address| TcpStream::connect_timeout(&address, Duration::from_secs(3)).is_ok()) {
        return Err(refused(format!(
            "corosync-qnetd does not answer on {host}; start it there, and open port {QNETD_PORT}; see \
             pgbaton-fencing(7)"
        )));
    }
    if nodes.len() % 2 == 1 {
        runner.warn(ODD);
    }
    Ok(())
}
