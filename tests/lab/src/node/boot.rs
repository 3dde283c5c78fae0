//! From the machine into the node: control group, new namespaces, PID 1.

use std::fs;
use std::os::unix::process::ExitStatusExt;
use std::process::{Command, ExitCode};

use nix::sched::{CloneFlags, unshare};
use nix::sys::signal::Signal;

use super::power_cut;
use crate::cgroup::Group;
use crate::error::{Doing, Result};
use crate::plan::Plan;
use crate::{paths, switch};

/// Runs as long as the node has power.
pub(crate) fn boot(name: &str, services: bool) -> Result<ExitCode> {
    Group::make(&format!("node-{name}"))?.join()?;
    // The mounts become PID 1's own only in PID 1: this process keeps the machine's root.
    // Linux shares the cores among sessions first (autogroup, sched(7)). In one session, all nodes' Pacemakers and agents
    // together would get as much as a single process of PostgreSQL, each of which has its own.
    nix::unistd::setsid().doing(|| format!("make a session for node '{name}'"))?;
    let apart =
        CloneFlags::CLONE_NEWPID | CloneFlags::CLONE_NEWNET | CloneFlags::CLONE_NEWUTS | CloneFlags::CLONE_NEWIPC;
    unshare(apart).doing(|| format!("make the namespaces of node '{name}'"))?;
    let services = if services { "--services" } else { "--no-services" };
    let mut init = Command::new(paths::SELF)
        .args(["node-init", name, services])
        .env_clear()
        .env(paths::NAME_VARIABLE, paths::given_name())
        .env("PATH", "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin")
        .env("LANG", "C.UTF-8")
        .env("HOME", "/root")
        .spawn()
        .doing(|| format!("start PID 1 of node '{name}'"))?;
    let path = paths::node(name).join("pid");
    fs::write(&path, format!("{}\n", init.id())).doing(|| format!("write {}", path.display()))?;
    let status = init.wait().doing(|| format!("wait for PID 1 of node '{name}'"))?;
    eprintln!("node '{name}' has ended: {status}");
    // In a container, a clean shutdown leaves that to the machine.
    power_cut::flush(name);
    // So the kernel reports a reboot in a PID namespace (reboot(2)).
    if status.signal() == Some(Signal::SIGHUP as i32) && Plan::load()?.systemd {
        switch::order(&format!("reboot {name}"))?;
    }
    Ok(ExitCode::SUCCESS)
}
