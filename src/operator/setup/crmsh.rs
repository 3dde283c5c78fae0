//! A cluster's nodes with crmsh, which reaches them by ssh.
//!
//! Its own commands do not serve: on Debian 12, `crm cluster join` looks for csync2's files where they are not, and
//! `crm cluster remove` needs an answer from the node. On Debian 13 it copies files only through sudo, even as root,
//! and its package does not install sudo.

use std::path::Path;

use super::files;
use super::foundation::{Equipment, Foundation};
use super::links::Links;
use super::machine::{self, COROSYNC_CONF};
use super::runner::{Call, Runner, soon};
use super::sbd::{Devices, Sbd};
use crate::operator::error::{Error, refused};
use crate::policy::setup::corosync::{self, KEY};
use crate::policy::setup::sbd::file_for;
use crate::survey::sbd;
use crate::sys::Program;
use crate::types::{NodeName, for_shell};

const SSH: [&str; 3] = ["-oBatchMode=yes", "-oConnectTimeout=10", "-oUser=root"];
/// The certificate by which the quorum device knows the cluster.
const CERTIFICATES: &str = "/etc/corosync/qdevice/net/nssdb";
const QNETD_CERTIFICATES: &str = "/etc/corosync/qnetd/nssdb";

fn ssh(node: &NodeName, command: &str) -> Call {
    Call::of("ssh").args(SSH).args([node.as_str(), command])
}

fn on(node: &NodeName, here: &NodeName, command: &str) -> Call {
    if node == here { Call::of("sh -c").arg(command) } else { ssh(node, command) }
}

/// `-p` keeps the key unreadable for other users.
fn send(runner: &Runner, file: &str, node: &NodeName) -> Result<(), Error> {
    let directory = Path::new(file).parent().unwrap_or(Path::new("/")).display();
    let copy = Call::of("scp -pr").args(SSH).args([file, &format!("[{node}]:{directory}")]);
    runner.run(&format!("send {file} to {node}"), copy)
}

pub(super) fn has_cluster(node: &NodeName) -> Result<bool, Error> {
    let ask = format!("if test -s {COROSYNC_CONF}; then echo yes; fi");
    let answer = Program::new("ssh").args(SSH).args([node.as_str(), &ask]).run(soon());
    answer
        .map(|it| it.ends_with("yes\n"))
        .map_err(|error| refused(format!("{error}; root needs an ssh key for {node}")))
}

fn read() -> Result<String, Error> {
    std::fs::read_to_string(COROSYNC_CONF).map_err(|error| refused(format!("cannot read {COROSYNC_CONF}: {error}")))
}

/// Whether these nodes can be added.
pub(super) fn check(here: &NodeName, new: &[NodeName]) -> Result<(), Error> {
    for node in new.iter().filter(|node| *node != here) {
        if has_cluster(node)? {
            return Err(refused(format!("{node} has a {COROSYNC_CONF}; prepare it, or take it out of its cluster")));
        }
    }
    let needs_more = |file: String| !corosync::is_plain(&file) || Path::new("/etc/csync2/key_hagroup").exists();
    match new.first().filter(|_| read().is_ok_and(needs_more)) {
        Some(node) => Err(refused(format!(
            "this cluster uses multicast or csync2; run crm cluster join on {node}, and then this command"
        ))),
        None => Ok(()),
    }
}

pub(super) fn check_equipment(node: &NodeName, equipment: Equipment<'_>) -> Result<(), Error> {
    let Equipment { sbd, has_quorum_device } = equipment;
    let mut needed: Vec<_> = has_quorum_device.then_some("/usr/sbin/corosync-qdevice").into_iter().collect();
    if let Some(Devices { watchdog, disks }) = sbd {
        needed.extend(["/usr/sbin/sbd", watchdog].into_iter().chain(disks.iter().map(String::as_str)));
    }
    for path in needed {
        let ask = Program::new("ssh").args(SSH).args([node.as_str(), &format!("test -e {}", for_shell(path))]);
        ask.run(soon()).map_err(|_| refused(format!("{node} has no {path}; see pgbaton-fencing(7)")))?;
    }
    Ok(())
}

pub(super) fn runs_sbd(node: &NodeName, here: &NodeName) -> bool {
    let ask =
        if node == here { Program::in_path("sh").arg("-c") } else { Program::new("ssh").args(SSH).arg(node.as_str()) };
    ask.arg("systemctl is-active sbd && systemctl is-enabled sbd").run(soon()).is_ok()
}

fn write(runner: &Runner, text: &str) -> Result<(), Error> {
    runner.run("write Corosync's configuration", files::write(COROSYNC_CONF, 0o644, text))
}

fn reconfigure(runner: &Runner, text: &str, others: &[&NodeName]) -> Result<(), Error> {
    write(runner, text)?;
    others.iter().try_for_each(|node| send(runner, COROSYNC_CONF, node))?;
    runner.run("reload Corosync", Call::of("crm corosync reload"))
}

pub(super) fn form(
    runner: &Runner,
    name: &str,
    token: u32,
    here: &NodeName,
    nodes: &[NodeName],
    links: &Links,
) -> Result<(), Error> {
    let version = Program::in_path("corosync").arg("-v").run(soon()).map_err(refused)?;
    let nodes: Vec<_> = nodes.iter().map(|node| (node.clone(), links.of(node))).collect();
    let transport = corosync::transport(&version);
    if transport != "knet" && nodes.iter().any(|(_, links)| !links.is_empty()) {
        return Err(refused("this Corosync has no knet, which further links need; leave out --link"));
    }
    disable_sbd(runner, here, here)?;
    runner.run("make Corosync's key", Call::of("corosync-keygen"))?;
    write(runner, &corosync::new(name, transport, token, &nodes))
}

/// Sets this node up, and makes the others like it.
pub(super) fn equip(runner: &Runner, here: &NodeName, nodes: &[NodeName], wanted: &Foundation) -> Result<(), Error> {
    // In a dry run, the cluster may not have been formed.
    let unlinked: Vec<_> = nodes.iter().map(|node| (node.clone(), Vec::new())).collect();
    let unformed = || corosync::new("pgcluster", "knet", wanted.means.token, &unlinked);
    let file = read().or_else(|error| if runner.is_dry() { Ok(unformed()) } else { Err(error) })?;
    if let Some(host) = wanted.new_quorum_device() {
        certify(runner, host, corosync::name(&file))?;
        write(runner, &corosync::with_device(&file, host))?;
    } else if wanted.means.needs_tie_breaker() {
        write(runner, &corosync::with_tie_breaker(&file))?;
    }
    let sbd = wanted.sbd.as_ref().map(sbd_file);
    for node in nodes {
        match &sbd {
            Some(file) => enable_sbd(runner, node, here, file)?,
            None if node != here && !has_cluster(node)? => disable_sbd(runner, node, here)?,
            None => {}
        }
        if node != here {
            send_configuration(runner, node, wanted.means.has_quorum_device)?;
        }
    }
    Ok(())
}

fn sbd_file(sbd: &Sbd) -> String {
    let Devices { watchdog, disks } = &sbd.devices;
    let disks = if disks.is_empty() { String::new() } else { format!("SBD_DEVICE=\"{}\"\n", disks.join(";")) };
    let variables = sbd.variables().join("\n");
    format!("{disks}SBD_WATCHDOG_DEV={watchdog}\n{variables}\nSBD_PACEMAKER=yes\nSBD_STARTMODE=always\n")
}

fn enable_sbd(runner: &Runner, node: &NodeName, here: &NodeName, file: &str) -> Result<(), Error> {
    let enable = format!("cat >{} && systemctl enable sbd", sbd::file());
    runner.run(&format!("enable SBD on {node}"), on(node, here, &enable).input(&file_for(file, node)))
}

/// Debian enables it at its installation, with settings that reset a node and fence none. pcs disables it too.
fn disable_sbd(runner: &Runner, node: &NodeName, here: &NodeName) -> Result<(), Error> {
    let disable = "if systemctl is-enabled --quiet sbd; then systemctl disable sbd; fi";
    runner.run(&format!("keep SBD from starting unasked on {node}"), on(node, here, disable))
}

/// Has the quorum device sign a certificate for the cluster, as corosync-qdevice(8) describes it.
fn certify(runner: &Runner, host: &NodeName, cluster: &str) -> Result<(), Error> {
    let (there, name) = (format!("ssh {} {host}", SSH.join(" ")), for_shell(cluster));
    let (request, signed) = ("qdevice-net-node.crq", for_shell(&format!("cluster-{cluster}.crt")));
    let sign = format!(
        "cd {QNETD_CERTIFICATES} && cat >{request} && corosync-qnetd-certutil -s -c {request} -n {name} >&2 && cat {signed}"
    );
    let script = format!(
        "rm -rf {CERTIFICATES}\n\
         mkdir -p {CERTIFICATES}.new && cd {CERTIFICATES}.new\n\
         {there} -n cat {QNETD_CERTIFICATES}/qnetd-cacert.crt >authority.crt\n\
         corosync-qdevice-net-certutil -i -c authority.crt\n\
         corosync-qdevice-net-certutil -r -n {name}\n\
         {there} {} <{CERTIFICATES}/{request} >signed.crt\n\
         corosync-qdevice-net-certutil -M -c signed.crt\n\
         rm -r {CERTIFICATES}.new",
        for_shell(&sign)
    );
    let call = Call::of("sh -e").input(&script).cured_by("root needs an ssh key for that machine");
    runner.run(&format!("get a certificate from {host}"), call)
}

/// `corosync.conf` comes last, since a node that has it counts as set up.
fn send_configuration(runner: &Runner, node: &NodeName, has_quorum_device: bool) -> Result<(), Error> {
    if has_quorum_device {
        runner
            .run(&format!("make room for the certificate on {node}"), ssh(node, &format!("mkdir -p {CERTIFICATES}")))?;
    }
    let files = has_quorum_device.then_some(CERTIFICATES).into_iter().chain([KEY, COROSYNC_CONF]);
    files.filter(|file| runner.is_dry() || Path::new(file).exists()).try_for_each(|file| send(runner, file, node))
}

pub(super) fn start(
    runner: &Runner,
    here: &NodeName,
    nodes: &[NodeName],
    equipment: Equipment<'_>,
) -> Result<(), Error> {
    let Equipment { sbd, has_quorum_device } = equipment;
    // A dry run has shown the same for a new cluster's equipment already.
    let is_shown = runner.is_dry() && nodes.contains(here) && (sbd.is_some() || has_quorum_device);
    for node in nodes.iter().filter(|node| *node != here && !is_shown) {
        if !has_cluster(node)? {
            match sbd {
                Some(_) => enable_sbd(runner, node, here, &super::machine::text_or_nothing(sbd::file())?)?,
                None => disable_sbd(runner, node, here)?,
            }
            send_configuration(runner, node, has_quorum_device)?;
        }
    }
    // One node after the other would wait for SBD's delay each time.
    let option = if sbd.is_some() { " --no-block" } else { "" };
    let units = if has_quorum_device { "corosync corosync-qdevice pacemaker" } else { "corosync pacemaker" };
    let start = format!("systemctl enable --now{option} {units} && sync -f /etc");
    nodes.iter().try_for_each(|node| runner.run(&format!("start the cluster on {node}"), on(node, here, &start)))
}

/// Pacemaker first on all nodes, since SBD resets one that runs it without quorum.
pub(super) fn stop(runner: &Runner, here: &NodeName, nodes: &[NodeName]) -> Result<(), Error> {
    for unit in ["pacemaker", "corosync"] {
        let stop = format!("systemctl stop {unit}");
        nodes.iter().try_for_each(|node| runner.run(&format!("stop {unit} on {node}"), on(node, here, &stop)))?;
    }
    Ok(())
}

pub(super) fn add(runner: &Runner, node: &NodeName, links: &Links, others: &[&NodeName]) -> Result<(), Error> {
    reconfigure(runner, &corosync::with(&read()?, node, &links.of(node)), others)
}

pub(super) fn remove(runner: &Runner, up: &[NodeName], all: &[NodeName], others: &[&NodeName]) -> Result<(), Error> {
    let device = if machine::has_quorum_device() { " corosync-qdevice" } else { "" };
    let leave = format!(
        "systemctl disable --now pacemaker corosync{device} && rm -f {COROSYNC_CONF} {KEY} /var/lib/pacemaker/cib/*"
    );
    up.iter().try_for_each(|node| runner.run(&format!("end the cluster on {node}"), ssh(node, &leave)))?;
    reconfigure(runner, &all.iter().fold(read()?, |text, node| corosync::without(&text, node)), others)
}
