//! Nodes whose PID 1 is systemd.
//!
//! They share the machine's kernel, and must not change it. So systemd is told that it runs in a container, `/sys` and
//! `/proc/sys` are read-only, `/dev` has neither its watchdog nor its disks, and only the node's own control groups are in
//! sight.

use std::fs;
use std::os::unix::fs::symlink;
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::{Command, ExitCode};
use std::time::Duration;

use nix::mount::{MsFlags, mount};
use nix::sched::{CloneFlags, unshare};

use super::{disk, mounts};
use crate::cgroup::Group;
use crate::error::{Doing, Result};
use crate::plan::{Node, Plan};
use crate::{paths, wait};

const START_LIMIT: Duration = Duration::from_secs(20);
const UNITS: &str = "/etc/systemd/system";
/// Where journald forwards to.
pub(crate) const SYSLOG_SOCKET: &str = "/run/systemd/journal/syslog";

/// The capabilities that no namespace confines. `sys_boot` stays: a reboot ends only the node's PID namespace.
const DROPPED: &str = "-sys_time,-sys_module,-sys_rawio,-sys_nice,-sys_tty_config,-sys_pacct,-syslog,-mknod,\
    -audit_control,-audit_read,-audit_write,-wake_alarm,-block_suspend,-mac_admin,-mac_override";

/// The units that concern the kernel, the clock or hardware.
const MASKED: &[&str] = &[
    "dev-hugepages.mount",
    "getty.target",
    "kmod-static-nodes.service",
    "modprobe@.service",
    "proc-sys-fs-binfmt_misc.automount",
    "proc-sys-fs-binfmt_misc.mount",
    "sys-fs-fuse-connections.mount",
    "sys-kernel-config.mount",
    "sys-kernel-debug.mount",
    "sys-kernel-tracing.mount",
    "systemd-binfmt.service",
    "systemd-firstboot.service",
    "systemd-journald-audit.socket",
    "systemd-modules-load.service",
    "systemd-pstore.service",
    "systemd-random-seed.service",
    "systemd-remount-fs.service",
    "systemd-repart.service",
    "systemd-sysctl.service",
    "systemd-timedated.service",
    "systemd-timesyncd.service",
    "systemd-udevd.service",
];

/// Makes a group below the node's own the root of what the caller sees. The machine's root must still be in sight.
pub(super) fn enter_cgroup_namespace(node: &str) -> Result<()> {
    Group::make(&format!("node-{node}/systemd"))?.join()?;
    unshare(CloneFlags::CLONE_NEWCGROUP).doing(|| "make a cgroup namespace".to_owned())
}

/// The group of PID 1. It exists only once systemd runs, and so the node's root is complete.
pub(super) fn wait_for_init_scope(node: &str) -> Result<Group> {
    let group = Group::named(&format!("node-{node}/systemd/init.scope"))?;
    wait::until_true("start of systemd", START_LIMIT, || group.processes().map(|all| !all.is_empty()))?;
    Ok(group)
}

/// The program, without the capabilities that would reach the machine.
pub(super) fn confined(program: &str) -> Command {
    let mut command = Command::new("setpriv");
    command.arg(format!("--bounding-set={DROPPED}")).args(["--", program]);
    command
}

/// Replaces this process, which is PID 1 and has entered the node's root.
pub(super) fn exec(plan: &Plan, node: &Node, services: bool) -> Result<ExitCode> {
    protect_the_machine()?;
    mounts::draw_boot_id()?;
    if !Path::new(UNITS).join(MASKED[0]).is_symlink() {
        prepare_first_boot(node)?;
    }
    if !plan.is_bare() {
        enable_cluster(plan, services)?;
    }
    mounts::make_dir(Path::new("/run/systemd/journal"))?;
    Command::new(paths::SELF).arg("node-syslog").spawn().doing(|| "start syslog".to_owned())?;
    Err(confined("/lib/systemd/systemd").env("container", "lab").exec()).doing(|| "start systemd".to_owned())
}

fn protect_the_machine() -> Result<()> {
    // This setting belongs to the node's network namespace. With the default, journald drops lines for syslog.
    disk::write(Path::new("/proc/sys/net/unix/max_dgram_qlen"), "512")?;
    mounts::bind_read_only(Path::new("/proc/sys"), Path::new("/proc/sys"))?;
    // Outside of a container, a shutdown would remount the volume's file system read-only, which is the machine's.
    disk::write(Path::new("/run/host/container-manager"), "lab\n")?;
    let flags = MsFlags::MS_NOSUID | MsFlags::MS_NODEV | MsFlags::MS_NOEXEC;
    mount(Some("cgroup2"), "/sys/fs/cgroup", Some("cgroup2"), flags, None::<&str>)
        .doing(|| "mount the node's control groups".to_owned())
}

/// Disables all that the image's packages have enabled; a scenario starts what it needs.
fn prepare_first_boot(node: &Node) -> Result<()> {
    for directory in [UNITS, "/etc"] {
        for entry in fs::read_dir(directory).doing(|| format!("read {directory}"))?.flatten() {
            let name = entry.file_name().to_string_lossy().into_owned();
            if name.ends_with(".wants") || (name.starts_with("rc") && name.ends_with(".d")) {
                fs::remove_dir_all(entry.path()).doing(|| format!("empty {name}"))?;
                mounts::make_dir(&entry.path())?;
            }
        }
    }
    disk::write(Path::new("/etc/machine-id"), format!("{:032x}\n", node.id))?;
    let journal = "[Journal]\nStorage=volatile\nRuntimeMaxUse=32M\nForwardToSyslog=yes\nReadKMsg=no\nAudit=\n";
    disk::write(Path::new("/etc/systemd/journald.conf.d/lab.conf"), journal)?;
    MASKED
        .iter()
        .try_for_each(|unit| symlink("/dev/null", Path::new(UNITS).join(unit)).doing(|| format!("mask {unit}")))
}

/// In a cluster that the lab has built, the power switch says whether the services start.
fn enable_cluster(plan: &Plan, services: bool) -> Result<()> {
    disk::seed_cib()?;
    for unit in ["corosync", "pacemaker"].into_iter().chain(plan.witness().map(|_| "corosync-qdevice")) {
        let link = format!("{UNITS}/multi-user.target.wants/{unit}.service");
        let _ = fs::remove_file(&link);
        if services {
            symlink(format!("/lib/systemd/system/{unit}.service"), link).doing(|| format!("enable {unit}"))?;
        }
    }
    Ok(())
}
