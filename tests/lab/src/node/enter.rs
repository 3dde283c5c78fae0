//! Running a command inside a node.

use std::fs::File;
use std::os::unix::process::ExitStatusExt;
use std::process::{Command, ExitCode};

use nix::sched::{CloneFlags, setns};

use super::systemd;
use crate::cgroup::Group;
use crate::error::{Doing, Result};
use crate::plan::Plan;
use crate::switch;

/// Enters the node and runs the command there, as one of its processes: it dies with the node.
pub(crate) fn exec(node: &str, command: &[String]) -> Result<ExitCode> {
    let pid = switch::order(&format!("pid {node}"))?;
    let plan = Plan::load()?;
    let has_systemd = plan.runs_systemd(plan.node(node)?);
    let group = if has_systemd { systemd::wait_for_init_scope(node)? } else { Group::named(&format!("node-{node}"))? };
    let mut namespaces = Vec::new();
    for (name, flag) in [
        ("pid", CloneFlags::CLONE_NEWPID),
        ("net", CloneFlags::CLONE_NEWNET),
        ("uts", CloneFlags::CLONE_NEWUTS),
        ("ipc", CloneFlags::CLONE_NEWIPC),
        ("cgroup", CloneFlags::CLONE_NEWCGROUP),
        ("mnt", CloneFlags::CLONE_NEWNS),
    ] {
        let path = format!("/proc/{pid}/ns/{name}");
        namespaces.push((File::open(&path).doing(|| format!("open {path}"))?, flag));
    }
    group.join()?;
    for (namespace, flag) in namespaces {
        setns(namespace, flag).doing(|| format!("enter node '{node}'"))?;
    }
    let (program, arguments) = command.split_first().map_or(("bash", &[][..]), |(first, rest)| (first.as_str(), rest));
    // A lab under `nohup`, or in the background of a script, would pass on that SIGHUP or SIGINT is ignored. The lab's
    // own program is started directly, because `env` would take that name for itself.
    let (program, leading) = if program == crate::paths::SELF {
        (program, vec![])
    } else {
        ("env", vec!["--default-signal", "--", program])
    };
    let mut command = if has_systemd { systemd::confined(program) } else { Command::new(program) };
    let status = command
        .args(leading)
        .args(arguments)
        .env_clear()
        .env("PATH", "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin")
        .env("HOME", "/root")
        .env("LANG", "C.UTF-8")
        .env("TERM", std::env::var("TERM").unwrap_or_else(|_| "dumb".to_owned()))
        .current_dir("/")
        .status()
        .doing(|| format!("run `{program}` in node '{node}'"))?;
    let code = status.code().unwrap_or_else(|| 128 + status.signal().unwrap_or(0));
    Ok(ExitCode::from(u8::try_from(code).unwrap_or(u8::MAX)))
}
