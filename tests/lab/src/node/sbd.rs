//! What SBD needs of a node: a watchdog, shared disks, and the guard that keeps it away from the machine.

use std::fs::{self, File};
use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};

use nix::sys::stat::Mode;

use super::power_cut::Disks;
use super::{disk, loop_devices, mounts, preload};
use crate::error::{Doing, Result};
use crate::paths;
use crate::plan::Plan;

/// As the nodes see them.
pub(crate) const SHARED_DISKS: [&str; 3] =
    ["/dev/disk/by-id/scsi-sbd1", "/dev/disk/by-id/scsi-sbd2", "/dev/disk/by-id/scsi-sbd3"];
const DISK_BYTES: u64 = 8 << 20;
const GUARD: &str = include_str!("../../stand-ins/sbd");
/// A file by which the guard knows that it is not in that namespace.
const NAMESPACE: &str = "machines-pid-namespace";
/// What `pgbaton node prepare` installs.
const DROP_IN: &str = include_str!("../../../../src/operator/setup/corosync.service.conf");
const LIBRARY: &str = "sbd.so";
/// What `pgbaton create --sbd watchdog` writes for three nodes.
const CONFIGURATION: &str = "SBD_DELAY_START=18\nSBD_PACEMAKER=yes\nSBD_STARTMODE=always\nSBD_WATCHDOG_DEV=/dev/watchdog\n\
                             SBD_WATCHDOG_TIMEOUT=5\n";

/// What all nodes share. Only bare ones get disks.
pub(crate) fn prepare_lab(plan: &Plan) -> Result<()> {
    preload::build(&paths::run(), "sbd", include_str!("sbd.c"), &[])?;
    let own = fs::read_link("/proc/self/ns/pid").doing(|| "look at the machine's PID namespace".to_owned())?;
    disk::write(&paths::run().join(NAMESPACE), own.as_os_str().as_encoded_bytes())?;
    if !plan.is_bare() || plan.disks == Disks::Directories {
        return Ok(());
    }
    for name in SHARED_DISKS {
        let file = file_of(name);
        File::create(&file).and_then(|it| it.set_len(DISK_BYTES)).doing(|| format!("make {}", file.display()))?;
        loop_devices::attach(&file)?;
    }
    Ok(())
}

/// Before the node's first boot. On a bare node the stand-in for `apt-get` does the rest.
pub(crate) fn prepare_node(plan: &Plan, node: &str) -> Result<()> {
    let (upper, pipe) = (paths::upper(node), paths::watchdog(node));
    if !pipe.exists() {
        nix::unistd::mkfifo(&pipe, Mode::S_IRWXU).doing(|| format!("make {}", pipe.display()))?;
    }
    let library = fs::read(paths::run().join(LIBRARY)).doing(|| format!("read {LIBRARY}"))?;
    disk::write(&upper.join("usr/libexec/lab").join(LIBRARY), library)?;
    if !plan.sbd {
        return Ok(());
    }
    disk::write(&upper.join("usr/sbin/sbd"), GUARD)?;
    mounts::set_mode(&upper.join("usr/sbin/sbd"), 0o755)?;
    disk::write(&upper.join("etc/default/sbd"), CONFIGURATION)?;
    disk::write(&upper.join("etc/systemd/system/corosync.service.d/pgbaton.conf"), DROP_IN)?;
    for unit in ["corosync", "pacemaker"] {
        let directory = upper.join(format!("etc/systemd/system/{unit}.service.requires"));
        mounts::make_dir(&directory)?;
        symlink("/lib/systemd/system/sbd.service", directory.join("sbd.service")).doing(|| "enable sbd".to_owned())?;
    }
    Ok(())
}

/// At each boot.
pub(super) fn attach_devices(node: &str, root: &Path) -> Result<()> {
    mounts::bind(&paths::run().join(NAMESPACE), &root.join("run").join(NAMESPACE))?;
    mounts::bind(&paths::watchdog(node), &root.join("dev/watchdog"))?;
    for name in SHARED_DISKS {
        for device in loop_devices::backed_by(&file_of(name)) {
            mounts::make_dir(&root.join("dev/disk/by-id"))?;
            mounts::bind(&device, &root.join(name.trim_start_matches('/')))?;
        }
    }
    Ok(())
}

pub(crate) fn detach_shared_disks() -> Result<()> {
    let devices = SHARED_DISKS.iter().flat_map(|name| loop_devices::backed_by(&file_of(name)));
    devices.into_iter().try_for_each(|device| loop_devices::detach(&device))
}

/// Does the work while no node can read or write this disk.
pub(crate) fn without_disk(name: &str, work: impl FnOnce() -> Result<()>) -> Result<()> {
    let file = file_of(name);
    let content = fs::read(&file).doing(|| format!("read {}", file.display()))?;
    let fill = |bytes: &[u8]| {
        disk::write(&file, bytes)?;
        loop_devices::backed_by(&file).iter().try_for_each(|device| loop_devices::resize(device))
    };
    fill(&[])?;
    let done = work();
    fill(&content).and(done)
}

fn file_of(name: &str) -> PathBuf {
    paths::run().join(Path::new(name).file_name().unwrap_or_default())
}
