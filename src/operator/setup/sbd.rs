//! SBD for a new cluster: the options, the checks of this node and of the disks, and what Pacemaker has to know.

use std::fs::File;
use std::io::Read;
use std::os::unix::fs::{FileTypeExt, MetadataExt, OpenOptionsExt};
use std::path::Path;
use std::time::Duration;

use super::machine::has_program;
use super::resources;
use super::runner::{Call, Runner, soon};
use crate::cluster::cib::Cib;
use crate::operator::error::{Error, Exit, refused};
use crate::policy::doctor::facts::get;
use crate::policy::doctor::fencing::SOFTDOG;
use crate::policy::setup::sbd::{Content, Means, Mode, Timeouts, needs_header};
use crate::survey::sbd::{self as local, DEFAULT_WATCHDOG};
use crate::sys::Program;
use crate::types::{NodeName, is_true, listed, pacemaker_timeout};

pub(super) const WATCHDOG_TIMEOUT: &str = "stonith-watchdog-timeout";
const ALONE: &str = "watchdog";
const PID_FILE: &str = "/run/sbd.pid";
const MAGIC: &[u8] = b"SBD_SBD_";
/// `sbd create` overwrites 511 sectors, which have at most 4096 bytes.
const OVERWRITTEN: u64 = 2 << 20;

// clap would show a doc comment as the command's description.
#[derive(Debug, clap::Args)]
pub(super) struct Wish {
    /// Fence by SBD: the word watchdog, or one to three shared disks
    #[arg(long, value_name = "DISK", num_args = 1..=3, value_parser = disk)]
    sbd: Vec<String>,
    /// The watchdog of every node [default: /dev/watchdog]
    #[arg(long, value_name = "DEVICE", value_parser = watchdog, requires = "sbd")]
    watchdog: Option<String>,
    /// Timeout in seconds, for slow storage [default: 5; 35 with --qdevice]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u64).range(5..=120), requires = "sbd")]
    pub(super) watchdog_timeout: Option<u64>,
}

/// The name becomes part of SBD's configuration, of pcs' lists and of commands on other nodes.
fn is_plain(path: &str) -> bool {
    path.chars().all(|c| c.is_ascii_alphanumeric() || "/-_.:+".contains(c))
}

fn disk(text: &str) -> Result<String, &'static str> {
    let is_stable = ["/dev/disk/by-", "/dev/mapper/"].iter().any(|start| text.starts_with(start));
    if text == ALONE || (is_stable && is_plain(text)) {
        return Ok(text.to_owned());
    }
    Err("give watchdog, or a name under /dev/disk/by-id, which means the same disk on all nodes and after a reboot")
}

fn watchdog(text: &str) -> Result<String, &'static str> {
    let is_device = text.starts_with("/dev/") && text != "/dev/null" && is_plain(text);
    is_device.then(|| text.to_owned()).ok_or("give a device like /dev/watchdog1")
}

/// SBD's devices, which are the same on all nodes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Devices {
    pub(super) watchdog: String,
    pub(super) disks: Vec<String>,
}

impl Devices {
    /// Those that this node has, if SBD runs in its cluster.
    pub(super) fn in_use(cib: &Cib) -> Option<Self> {
        let configuration = local::configuration().ok();
        let configuration = configuration.filter(|_| cib.property("have-watchdog").is_some_and(|it| is_true(&it)))?;
        Some(Devices { watchdog: local::watchdog(&configuration).to_owned(), disks: local::disks(&configuration) })
    }

    /// The seconds of the watchdog, if SBD runs here with these disks. Only stopping all nodes could change them.
    pub(super) fn timeout_in_use(&self) -> Option<u64> {
        let disk = self.disks.first().filter(|disk| disks_in_use().contains(disk))?;
        local::header(disk, soon()).ok().map(|(watchdog, _)| watchdog)
    }

    pub(super) fn mode(&self) -> Mode {
        if self.disks.is_empty() { Mode::Watchdog } else { Mode::Disks }
    }
}

impl Wish {
    pub(super) fn devices(&self) -> Result<Option<Devices>, Error> {
        let watchdog = self.watchdog.clone().unwrap_or_else(|| DEFAULT_WATCHDOG.to_owned());
        match self.sbd.len() {
            0 => Ok(None),
            1 if self.sbd[0] == ALONE => Ok(Some(Devices { watchdog, disks: Vec::new() })),
            _ if self.sbd.iter().any(|it| it == ALONE) => {
                Err(Exit::Usage.because("SBD always uses the watchdog; give --sbd either that word or the disks"))
            }
            _ => Ok(Some(Devices { watchdog, disks: self.sbd.clone() })),
        }
    }
}

/// SBD as it is to be set up, after this node was found fit for it.
pub(super) struct Sbd {
    pub(super) devices: Devices,
    pub(super) timeouts: Timeouts,
}

impl Sbd {
    pub(super) fn check(runner: &Runner, devices: Devices, means: Means, nodes: &[NodeName]) -> Result<Self, Error> {
        let sbd = Sbd { devices, timeouts: means.timeouts() };
        sbd.check_machine()?;
        sbd.empty_disks(nodes)?;
        if local::is_software(&sbd.devices.watchdog) {
            runner.warn(SOFTDOG);
        }
        if !means.has_fence_agent && Program::in_path("systemd-detect-virt").arg("--vm").run(soon()).is_ok() {
            runner.warn(
                "the watchdog of a suspended virtual machine may stand still, and its primary wake up beside the new \
                 one; if you can, give --fence with the hypervisor's agent too",
            );
        }
        if means.watchdog.is_none() && sbd.devices.disks.iter().any(|disk| disk.starts_with("/dev/mapper/")) {
            let seconds = sbd.timeouts.watchdog;
            runner.warn(&format!("a change of paths must take less than {seconds} s; if not, give --watchdog-timeout"));
        }
        let (start_delay, needed) = (sbd.timeouts.start_delay, means.end_of_fencing());
        if start_delay < needed {
            runner.warn(&format!(
                "a node that boots quickly may be back before its fencing has ended; on each, set SBD_DELAY_START from \
                 {start_delay} to {needed}, and raise TimeoutStartSec of sbd.service above that"
            ));
        }
        if sbd.devices.disks.len() == 2 {
            runner.warn("SBD needs a majority of its disks, so two are no safer than one; give one or three");
        }
        Ok(sbd)
    }

    fn check_machine(&self) -> Result<(), Error> {
        let watchdog = &self.devices.watchdog;
        let of_systemd = || {
            let show = Program::in_path("systemctl").args(["show", "--value", "--property=RuntimeWatchdogUSec"]);
            show.run(soon()).is_ok_and(|time| !["", "0"].contains(&time.trim()))
        };
        Err(refused(if !has_program("sbd") {
            "sbd is not installed; install it on all nodes".to_owned()
        } else if self.devices.mode() == Mode::Disks && !has_program("fence_sbd") {
            "fence_sbd is not installed; install the fence agents on all nodes".to_owned()
        } else if !Path::new(watchdog).exists() {
            format!(
                "there is no {watchdog}; on all nodes load a watchdog's driver, at boot too; see pgbaton-fencing(7)"
            )
        } else if watchdog == DEFAULT_WATCHDOG && of_systemd() {
            "systemd holds the watchdog; on all nodes set RuntimeWatchdogSec=0 and run systemctl daemon-reexec"
                .to_owned()
        } else {
            return Ok(());
        }))
    }

    /// Refuses a disk that holds anything, but for this cluster's header.
    fn empty_disks(&self, nodes: &[NodeName]) -> Result<Vec<&String>, Error> {
        let (mut empty, mut seen) = (Vec::new(), Vec::new());
        let in_use = disks_in_use();
        for disk in &self.devices.disks {
            if in_use.contains(disk) {
                self.check_in_use(disk)?;
                continue;
            }
            let found = Path::new(disk).metadata().ok().filter(|it| it.file_type().is_block_device());
            let number =
                found.ok_or_else(|| refused(format!("{disk} is no disk here; see ls /dev/disk/by-id")))?.rdev();
            if seen.contains(&number) {
                return Err(refused(format!("{disk} is given twice, under this name or another")));
            }
            seen.push(number);
            let is_empty = needs_header(&content(disk)?, nodes, self.timeouts).map_err(|why| {
                refused(format!(
                    "{disk} {why}, and is not overwritten; name another, or if nothing needs it: blkdiscard -z {disk}"
                ))
            })?;
            empty.extend(is_empty.then_some(disk));
        }
        Ok(empty)
    }

    /// It may have the slots of nodes that were removed, and nobody must be advised to erase it.
    fn check_in_use(&self, disk: &str) -> Result<(), Error> {
        let (watchdog, wait) = local::header(disk, soon()).map_err(refused)?;
        if (watchdog, wait) == (self.timeouts.watchdog, self.timeouts.wait) {
            return Ok(());
        }
        Err(refused(format!(
            "SBD uses {disk} with timeouts of its own, {watchdog} s and {wait} s; see \"Timeouts\" in pgbaton-fencing(7)"
        )))
    }

    /// Looks again, since the checks may be some time ago.
    pub(super) fn initialize_disks(&self, runner: &Runner, nodes: &[NodeName]) -> Result<(), Error> {
        let [watchdog, wait] = [self.timeouts.watchdog, self.timeouts.wait].map(|seconds| seconds.to_string());
        self.empty_disks(nodes)?.into_iter().try_for_each(|disk| {
            let create = Call::of("sbd").args(["-d", disk, "-1", &watchdog, "-4", &wait, "create"]);
            runner.run(&format!("initialize {disk}"), create)
        })
    }

    /// Besides the devices.
    pub(super) fn variables(&self) -> [String; 2] {
        let Timeouts { watchdog, start_delay, .. } = self.timeouts;
        [format!("SBD_WATCHDOG_TIMEOUT={watchdog}"), format!("SBD_DELAY_START={start_delay}")]
    }

    /// Whether the running cluster has it so. Debian's package starts SBD by itself, without a delay.
    pub(super) fn runs_in(&self, cib: &Cib) -> bool {
        let configuration = local::configuration().unwrap_or_default();
        Devices::in_use(cib).as_ref() == Some(&self.devices)
            && get(&configuration, "SBD_WATCHDOG_TIMEOUT") == self.timeouts.watchdog.to_string()
            && !["", "no"].contains(&get(&configuration, "SBD_DELAY_START"))
    }

    /// Raises Pacemaker's timeouts. Longer ones are the administrator's.
    pub(super) fn set_properties(&self, runner: &Runner, cib: &Cib) -> Result<(), Error> {
        let mut needed = vec![("stonith-timeout", self.timeouts.fencing)];
        if self.devices.mode() == Mode::Watchdog {
            needed.push((WATCHDOG_TIMEOUT, self.timeouts.wait));
        }
        for (name, seconds) in needed {
            let name = resources::name_in_use(cib, name);
            if cib.property(&name).as_deref().and_then(pacemaker_timeout) < Some(Duration::from_secs(seconds)) {
                resources::set_property(runner, cib, &name, &seconds.to_string())?;
            }
        }
        Ok(())
    }

    /// SBD takes a slot when it starts, so a node without one has another disk under that name.
    pub(super) fn check_slots(&self, runner: &Runner, nodes: &[NodeName]) -> Result<(), Error> {
        for disk in &self.devices.disks {
            runner.wait(&format!("all nodes use {disk}"), soon().remaining(), || {
                let slots = slots(disk)?;
                let lacking: Vec<_> = nodes
                    .iter()
                    .filter(|node| !slots.iter().any(|it| it.eq_ignore_ascii_case(node.as_str())))
                    .collect();
                Ok((!lacking.is_empty()).then(|| format!("SBD on {} does not see {disk}", listed(lacking, ", "))))
            })?;
        }
        Ok(())
    }
}

/// Those of the SBD that runs on this node.
fn disks_in_use() -> Vec<String> {
    let configured = local::configuration().map(|it| local::disks(&it)).unwrap_or_default();
    if Path::new(PID_FILE).exists() { configured } else { Vec::new() }
}

fn content(disk: &str) -> Result<Content, Error> {
    // The kernel refuses this for a disk that is mounted, or part of another device.
    let (file, mut start) = (File::options().read(true).custom_flags(nix::libc::O_EXCL).open(disk), Vec::new());
    let read = file.and_then(|file| file.take(OVERWRITTEN).read_to_end(&mut start));
    read.map_err(|error| refused(format!("cannot use {disk}: {error}; SBD needs a disk of its own")))?;
    if start.starts_with(MAGIC) {
        let (watchdog, wait) = local::header(disk, soon()).map_err(refused)?;
        return Ok(Content::Sbd { watchdog, wait, nodes: slots(disk)? });
    }
    // Some are at the end of the disk.
    let list = Program::in_path("wipefs").args(["--no-act", "--noheadings", "--output=TYPE", disk]);
    Ok(match list.run(soon()).map_err(refused)?.split_whitespace().next() {
        Some(name) => Content::Signature(name.to_owned()),
        None if start.iter().all(|byte| *byte == 0) => Content::Nothing,
        None => Content::Unknown,
    })
}

/// The lines are like `0 srv1 clear`.
fn slots(disk: &str) -> Result<Vec<String>, Error> {
    Ok(ask(disk, "list")?.lines().filter_map(|line| line.split_whitespace().nth(1)).map(str::to_owned).collect())
}

fn ask(disk: &str, command: &str) -> Result<String, Error> {
    Program::in_path("sbd").args(["-d", disk, command]).run(soon()).map_err(refused)
}
