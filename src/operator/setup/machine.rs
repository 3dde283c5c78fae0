//! This machine: its name and network, and what its packages have set up.

use std::io::ErrorKind;
use std::net::{IpAddr, TcpStream, ToSocketAddrs};
use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::time::Duration;

use super::files;
use super::runner::{Call, Runner, soon};
use super::secrets;
use crate::cluster::cib::Cib;
use crate::cluster::own_name;
use crate::instance::files::entry;
use crate::operator::error::{Error, refused};
use crate::operator::invocation::Invocation;
use crate::policy::setup::corosync;
use crate::sys::{Deadline, Pace, Program, read_text, selinux};
use crate::types::NodeName;

pub(super) const COROSYNC_CONF: &str = crate::cluster::corosync::CONFIGURATION;
const IPADDR2: &str = "/usr/lib/ocf/resource.d/heartbeat/IPaddr2";
/// For each unit: the text of its drop-in, and what that is for.
const DROP_INS: [(&str, &str, &str); 3] = [
    (
        "pacemaker",
        "[Unit]\nAfter=remote-fs.target\nWants=corosync-qdevice.service\n[Service]\nOOMPolicy=continue\n",
        "let Pacemaker outlive a backend that is killed for memory",
    ),
    ("corosync", include_str!("corosync.service.conf"), "let Corosync wait for SBD, if that is ever used"),
    (
        "corosync-qdevice",
        "[Service]\nExecCondition=/bin/sh -c 'corosync-cmapctl quorum.device.model | grep -q .'\n",
        "let a quorum device start with Pacemaker, if one is ever used",
    ),
];

/// Parses a name that becomes part of ids, connection strings and commands on other nodes.
pub(super) fn plain_name(text: &str) -> Result<NodeName, &'static str> {
    let is_plain = text.len() <= 63 && text.chars().all(|c| c.is_ascii_alphanumeric() || "-._".contains(c));
    text.parse().ok().filter(|_| is_plain).ok_or("give at most 63 letters, digits, dots, hyphens and underscores")
}

pub(super) fn has_program(name: &str) -> bool {
    let path = std::env::var("PATH").unwrap_or_default();
    path.split(':').any(|directory| Path::new(directory).join(name).is_file())
}

/// The machine's own `LANG`. That of a login may have come with ssh from a machine with other locales.
pub(super) fn locale() -> Option<String> {
    let text = ["/etc/locale.conf", "/etc/default/locale"].into_iter().find_map(|file| read_text(file).ok())?;
    let value = text.lines().rev().find_map(|line| line.trim().strip_prefix("LANG="))?;
    Some(value.trim_matches(['"', '\'']).to_owned())
}

/// Corosync would form a cluster of each node alone on a loopback address.
pub(super) fn check_name(node: &NodeName) -> Result<(), Error> {
    let found = (node.as_str(), 0).to_socket_addrs();
    let mut found =
        found.map_err(|_| refused(format!("the name {node} does not resolve; add it to /etc/hosts on all nodes")))?;
    match found.find(|it| it.ip().is_loopback()) {
        Some(it) => Err(refused(format!("{node} resolves to {}; give it its network address in /etc/hosts", it.ip()))),
        None => Ok(()),
    }
}

/// The virtual address has to be free, and in a network of this node.
pub(super) fn check_address(address: IpAddr, port: u16) -> Result<(), Error> {
    if !Path::new(IPADDR2).exists() {
        return Err(refused(format!(
            "there is no {IPADDR2} for the address; install resource-agents on all nodes, or on Ubuntu resource-agents-base"
        )));
    }
    let route = Program::new("ip").args(["route", "get", &address.to_string()]).run(soon());
    if route.as_ref().map_or(true, |route| route.contains(" via ")) {
        return Err(refused(format!(
            "{address} is in none of this node's networks; choose a free address in one, or give --no-address"
        )));
    }
    let answer = || TcpStream::connect_timeout(&(address, port).into(), Duration::from_secs(1));
    let is_own = route.is_ok_and(|route| !route.starts_with(&address.to_string()));
    if is_own
        || answer().map_or_else(|error| error.kind() == ErrorKind::ConnectionRefused, |_| true)
        || is_neighbour(address)
    {
        return Err(refused(format!(
            "{address} is in use; the primary needs an address that no machine has, or in a cloud --no-address"
        )));
    }
    Ok(())
}

/// A machine answers ARP whatever its firewall does with the connection that was just tried. The kernel takes some
/// seconds to check an entry that it had before.
fn is_neighbour(address: IpAddr) -> bool {
    let (end, mut pace) = (Deadline::after(Duration::from_secs(10)), Pace::up_to(Duration::from_millis(500)));
    loop {
        let entry =
            Program::new("ip").args(["neigh", "show", "to", &address.to_string()]).run(soon()).unwrap_or_default();
        let has_state = |states: &[&str]| entry.split_whitespace().any(|word| states.contains(&word));
        if !has_state(&["DELAY", "PROBE"]) || !pace.step(end) {
            return has_state(&["REACHABLE"]);
        }
    }
}

/// Under SELinux, a new directory has its parent's label, which may not let the server in.
pub(super) fn restore_labels(runner: &Runner, directory: &Path) -> Result<(), Error> {
    let Some(program) = selinux::restorecon() else { return Ok(()) };
    runner.run(&format!("label {} for SELinux", directory.display()), Call::of(program).arg("-R").arg(directory))
}

/// The configuration as Pacemaker has last saved it here.
pub(super) fn saved_cib() -> Option<Cib> {
    Cib::parse(&std::fs::read_to_string(crate::cluster::ON_DISK).ok()?)
}

/// Empty without a cluster.
pub(super) fn corosync_conf() -> String {
    read_text(COROSYNC_CONF).unwrap_or_default()
}

/// The nodes in that file, whether they run or not.
pub(super) fn members() -> Vec<NodeName> {
    corosync::nodes(&corosync_conf())
}

pub(super) fn has_quorum_device() -> bool {
    corosync::has_device(&corosync_conf())
}

/// The cluster that this machine belongs to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Belonging {
    None,
    /// The one that Debian's packages form on the loopback address, still without a resource.
    Sample,
    Real,
}

/// The text of a file, which is empty only if there is no such file.
pub(super) fn text_or_nothing(path: impl AsRef<Path>) -> Result<String, Error> {
    match read_text(&path) {
        Ok(text) => Ok(text),
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => Ok(String::new()),
        Err(error) => Err(refused(format!("cannot read {}: {error}", path.as_ref().display()))),
    }
}

/// A cluster whose files cannot be read must not pass for none, or for an unused one: that would be replaced.
pub(super) fn belonging() -> Result<Belonging, Error> {
    let text = text_or_nothing(COROSYNC_CONF)?;
    if !Path::new(COROSYNC_CONF).exists() {
        return Ok(Belonging::None);
    }
    let addresses: Vec<_> =
        text.lines().filter_map(|line| line.trim().strip_prefix("ring0_addr:")).map(str::trim).collect();
    let is_unused =
        Cib::parse(&text_or_nothing(crate::cluster::ON_DISK)?).is_none_or(|cib| cib.root.all("primitive").is_empty());
    Ok(if addresses == ["127.0.0.1"] && is_unused { Belonging::Sample } else { Belonging::Real })
}

/// A machine that was found fit to become a node.
pub(super) struct Machine {
    /// This executable, if no package has given Pacemaker an entry for it.
    executable_for_entry: Option<String>,
    pub(super) name: NodeName,
    /// That of hacluster, for pcsd, unless the machine is in a cluster already.
    password: Option<String>,
}

/// The agent runs its own executable as the system user too, and a first line `#!` allows no blank in its path.
fn executable_for_all() -> Result<String, Error> {
    let path = std::env::current_exe().map_err(|error| refused(format!("cannot find this executable: {error}")))?;
    let is_open = |it: &Path| it.metadata().is_ok_and(|found| found.mode() & 0o001 != 0);
    match path.to_str().filter(|text| !text.contains(char::is_whitespace) && path.ancestors().all(is_open)) {
        Some(text) => Ok(text.to_owned()),
        None => Err(refused(format!(
            "Pacemaker and the system user could not run {}; copy it to /usr/local/bin, and run it from there",
            path.display()
        ))),
    }
}

impl Machine {
    pub(super) fn check(invocation: &Invocation, name: Option<&NodeName>) -> Result<Self, Error> {
        const NEEDED: [&str; 5] = ["systemctl", "corosync", "pacemakerd", "cibadmin", "openssl"];
        if let Some(missing) = NEEDED.iter().find(|it| !has_program(it)) {
            return Err(refused(format!(
                "{missing} is not installed; a node needs systemd, Corosync, Pacemaker and its tools, and openssl"
            )));
        }
        let is_member = belonging()? == Belonging::Real;
        let name = match name.cloned().or_else(|| is_member.then(|| own_name(None, soon()).ok())?) {
            Some(name) => name,
            None => plain_name(&nix::unistd::gethostname().unwrap_or_default().to_string_lossy())
                .map_err(|why| refused(format!("the host name cannot be a node's; {why} with --name")))?,
        };
        check_name(&name)?;
        Ok(Machine {
            name,
            executable_for_entry: (!entry::is_usable()).then(executable_for_all).transpose()?,
            password: (!is_member && has_program("pcs")).then(|| secrets::CLUSTER.choose(invocation)).transpose()?,
        })
    }

    /// Its name, and the addresses that stands for.
    pub(super) fn names(&self) -> Vec<String> {
        let found = (self.name.as_str(), 0).to_socket_addrs().into_iter().flatten();
        found.map(|it| it.ip().to_string()).chain([self.name.to_string()]).collect()
    }

    pub(super) fn prepare(&self, runner: &Runner) -> Result<(), Error> {
        if belonging()? == Belonging::Sample {
            runner.run(
                "stop the one-node cluster of the packages",
                Call::of("systemctl disable --now pacemaker corosync"),
            )?;
            runner.run("remove its empty CIB", files::remove_all_in("/var/lib/pacemaker/cib"))?;
            let aside = format!("{COROSYNC_CONF}.before-pgbaton");
            runner.run("set its configuration aside", files::rename(COROSYNC_CONF, &aside))?;
        }
        if let Some(password) = &self.password {
            let set = Call::of("chpasswd").secret_input(Some(password), |it| format!("hacluster:{it}\n"));
            runner.run("set the password of hacluster", set)?;
            runner.run("let hacluster log in", Call::of("chage --expiredate -1 hacluster"))?;
            runner.run("start pcsd", Call::of("systemctl enable --now pcsd"))?;
        }
        if let Some(executable) = &self.executable_for_entry {
            let install = files::write(entry::ENTRY, 0o755, &entry::text_for(executable));
            runner.run("let Pacemaker find the agent", install)?;
        }
        for (unit, text, title) in DROP_INS {
            let path = format!("/etc/systemd/system/{unit}.service.d/pgbaton.conf");
            if text_or_nothing(&path)?.is_empty() {
                runner.run(title, files::write(&path, 0o644, text))?;
            }
        }
        runner.run("reload systemd", Call::of("systemctl daemon-reload"))
    }
}
