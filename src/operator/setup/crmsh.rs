//! A cluster's nodes with crmsh, which reaches them by ssh.
//!
//! Its own commands do not serve: on Debian 12, `crm cluster join` looks for csync2's files where they are not, and
//! `crm cluster remove` needs an answer from the node. On Debian 13 it copies files only through sudo, even as root,
//! and its package does not install sudo.

use std::path::Path;

use super::machine::COROSYNC_CONF;
use super::runner::{Call, Runner, soon};
use crate::operator::error::{Error, refused};
use crate::policy::setup::corosync;
use crate::sys::Program;
use crate::types::NodeName;

const SSH: [&str; 3] = ["-oBatchMode=yes", "-oConnectTimeout=10", "-oUser=root"];
const KEY: &str = "/etc/corosync/authkey";
const START: &str = "systemctl enable --now corosync pacemaker";

fn ssh(node: &NodeName, command: &str) -> Call {
    Call::of("ssh").args(SSH).args([node.as_str(), command])
}

/// `-p` keeps the key unreadable for other users.
fn send(runner: &Runner, file: &str, node: &NodeName) -> Result<(), Error> {
    let copy = Call::of("scp -p").args(SSH).args([file, &format!("[{node}]:{file}")]);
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
    let needs_more = |file: String| {
        !corosync::is_plain(&file)
            || ["/etc/csync2/key_hagroup", "/run/sbd.pid"].iter().any(|it| Path::new(it).exists())
    };
    match new.first().filter(|_| read().is_ok_and(needs_more)) {
        Some(node) => Err(refused(format!(
            "this cluster has further links, csync2, SBD or a quorum device; run crm cluster join on {node}, and then \
             this command"
        ))),
        None => Ok(()),
    }
}

fn write(runner: &Runner, text: &str) -> Result<(), Error> {
    let new = format!("{COROSYNC_CONF}.new");
    runner.run("write Corosync's configuration", Call::of("install -m 644 /dev/stdin").arg(&new).input(text))?;
    runner.run("put that file in place", Call::of("mv").args([&new, COROSYNC_CONF]))
}

fn reconfigure(runner: &Runner, text: &str, others: &[&NodeName]) -> Result<(), Error> {
    write(runner, text)?;
    others.iter().try_for_each(|node| send(runner, COROSYNC_CONF, node))?;
    runner.run("reload Corosync", Call::of("crm corosync reload"))
}

pub(super) fn form(runner: &Runner, name: &str, here: &NodeName, nodes: &[NodeName]) -> Result<(), Error> {
    let version = Program::in_path("corosync").arg("-v").run(soon()).map_err(refused)?;
    runner.run("make Corosync's key", Call::of("corosync-keygen"))?;
    write(runner, &corosync::new(name, corosync::transport(&version), nodes))?;
    start(runner, here, nodes)
}

pub(super) fn start(runner: &Runner, here: &NodeName, nodes: &[NodeName]) -> Result<(), Error> {
    for node in nodes.iter().filter(|node| *node != here) {
        if !has_cluster(node)? {
            for file in [KEY, COROSYNC_CONF].into_iter().filter(|file| runner.is_dry() || Path::new(file).exists()) {
                send(runner, file, node)?;
            }
        }
    }
    let call = |node| if node == here { Call::of(START) } else { ssh(node, START) };
    nodes.iter().try_for_each(|node| runner.run(&format!("start the cluster on {node}"), call(node)))
}

pub(super) fn add(runner: &Runner, node: &NodeName, others: &[&NodeName]) -> Result<(), Error> {
    reconfigure(runner, &corosync::with(&read()?, node), others)
}

pub(super) fn remove(runner: &Runner, up: &[NodeName], all: &[NodeName], others: &[&NodeName]) -> Result<(), Error> {
    let leave =
        format!("systemctl disable --now pacemaker corosync && rm -f {COROSYNC_CONF} {KEY} /var/lib/pacemaker/cib/*");
    up.iter().try_for_each(|node| runner.run(&format!("end the cluster on {node}"), ssh(node, &leave)))?;
    reconfigure(runner, &all.iter().fold(read()?, |text, node| corosync::without(&text, node)), others)
}
