//! Disks that lose what was not flushed.
//!
//! The nodes share the machine's page cache, which outlives them. So a node's layer and its volume are each a file system
//! of its own on a loop device. At a cut it is shut down without a flush and mounted again, and its journal is replayed.

use std::fs::{self, File};
use std::io::Write;
use std::os::fd::AsRawFd;
use std::os::unix::fs::MetadataExt;
use std::path::PathBuf;
use std::process::Command;
use std::sync::Once;
use std::time::Duration;

use clap::ValueEnum;
use nix::mount::{MntFlags, umount2};
use serde::{Deserialize, Serialize};

use super::{loop_devices, mounts};
use crate::error::{Doing, Error, Result, unexpected};
use crate::{paths, run, wait};

const LIMIT: Duration = Duration::from_secs(25);
const GIGABYTE: u64 = 1 << 30;

/// What a node's files lie on.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, ValueEnum)]
pub(crate) enum Disks {
    Ext4,
    Xfs,
    /// The machine's own file systems, where a loss of power loses nothing.
    Directories,
}

impl Disks {
    /// ext4, unless `LAB_DISKS` names another.
    pub(crate) fn chosen() -> Self {
        let named = std::env::var("LAB_DISKS").ok().and_then(|word| Self::from_str(&word, true).ok());
        named.unwrap_or(Self::Ext4)
    }

    /// Itself, or directories on a machine that cannot do better, which is said once.
    pub(crate) fn or_directories(self) -> Self {
        static SAID: Once = Once::new();
        if self == Self::Directories || loop_devices::exist() {
            return self;
        }
        SAID.call_once(|| println!("this machine has no loop devices, so a power cut keeps what was not flushed"));
        Self::Directories
    }
}

/// One file system of a node.
struct Disk {
    /// A sparse file.
    image: PathBuf,
    mount_point: PathBuf,
    bytes: u64,
}

fn disks_of(node: &str) -> [Disk; 2] {
    let disk = |mount_point: PathBuf, bytes| Disk { image: mount_point.with_extension("img"), mount_point, bytes };
    [disk(paths::layer(node), 4 * GIGABYTE), disk(paths::volume(node), 32 * GIGABYTE)]
}

impl Disk {
    fn format(&self, disks: Disks) -> Result<()> {
        let (program, options): (_, &[&str]) = match disks {
            Disks::Directories => return Ok(()),
            Disks::Ext4 => ("mkfs.ext4", &["-q", "-J", "size=32", "-N", "400000", "-E", "lazy_journal_init=1"]),
            Disks::Xfs => ("mkfs.xfs", &["-q"]),
        };
        let image = File::create(&self.image).and_then(|file| file.set_len(self.bytes));
        image.doing(|| format!("make {}", self.image.display()))?;
        run::check(Command::new(program).args(options).arg(&self.image), LIMIT)
            .map_err(|error| Error::Missing(format!("{error}; `make lab-deps` installs {program}")))?;
        self.mount(disks)?;
        // The nodes' directories are the same on all kinds of disks.
        let _ = fs::remove_dir(self.mount_point.join("lost+found"));
        Ok(())
    }

    fn mount(&self, disks: Disks) -> Result<()> {
        // A sparse file reads as zeros already. What has reached it survives a cut, so a node's flush need not go on to
        // the machine's own disk.
        let options = if disks == Disks::Ext4 { "loop,noinit_itable,nobarrier" } else { "loop" };
        run::check(Command::new("mount").args(["-o", options]).args([&self.image, &self.mount_point]), LIMIT).map(drop)
    }

    /// Its root directory. Where it is not mounted, that path is on a file system of the machine's.
    fn open(&self) -> Result<File> {
        let root = File::open(&self.mount_point).doing(|| format!("open {}", self.mount_point.display()))?;
        let lies_on = root.metadata().doing(|| format!("look at {}", self.mount_point.display()))?.dev();
        let is_its_device = |device: &PathBuf| device.metadata().is_ok_and(|found| found.rdev() == lies_on);
        if loop_devices::backed_by(&self.image).iter().any(is_its_device) {
            return Ok(root);
        }
        unexpected(format!("{} is not mounted at {}", self.image.display(), self.mount_point.display()))
    }

    /// The request serves ext4 too. It goes to the very directory that was checked, and so never to the machine's disk.
    fn shut_down(&self) -> Result<()> {
        let root = self.open()?;
        let checked = format!("/proc/{}/fd/{}", std::process::id(), root.as_raw_fd());
        run::check(Command::new("xfs_io").args(["-x", "-r", "-c", "shutdown", &checked]), LIMIT).map(drop)
    }

    /// A process that still has a file open keeps the old file system alive, and `mount` would return to that one.
    fn unmount(&self) -> Result<()> {
        let _ = umount2(&self.mount_point, MntFlags::MNT_DETACH);
        let what = format!("release of {}", self.image.display());
        wait::until_true(&what, LIMIT, || Ok(loop_devices::backed_by(&self.image).is_empty()))
    }
}

/// Gives a node that has never booted, or is off, an empty layer and an empty volume.
pub(crate) fn make_disks(node: &str, disks: Disks) -> Result<()> {
    for disk in disks_of(node) {
        disk.unmount()?;
        let _ = fs::remove_dir_all(&disk.mount_point);
        mounts::make_dir(&disk.mount_point)?;
        disk.format(disks)?;
    }
    Ok(())
}

/// For the end of the lab. Its loop devices go by themselves.
pub(crate) fn unmount_volumes() {
    for entry in fs::read_dir(paths::volumes()).into_iter().flatten().flatten() {
        // Most entries are no mount points.
        let _ = umount2(&entry.path(), MntFlags::MNT_DETACH);
    }
}

/// Mounts what a cut could not, because something outside of the node held it.
pub(crate) fn ensure_mounted(node: &str, disks: Disks) -> Result<()> {
    for disk in disks_of(node).iter().filter(|disk| disks != Disks::Directories && disk.open().is_err()) {
        disk.unmount()?;
        disk.mount(disks)?;
    }
    Ok(())
}

/// Makes all that the node has written durable, as a machine does after a while.
pub(crate) fn flush(node: &str) {
    for disk in disks_of(node) {
        // It fails without loop devices, and during a cut, which has then come first.
        let _ = disk.open().map(nix::unistd::syncfs);
    }
}

/// Takes from a frozen node what it has not flushed. `end` kills its processes, whose last would flush the layer.
pub(crate) fn cut(node: &str, disks: Disks, end: impl FnOnce() -> Result<()>) -> Result<()> {
    if disks == Disks::Directories {
        return end();
    }
    let (all, log) = (disks_of(node), ServerLog::read(node));
    for disk in &all {
        disk.shut_down()?;
    }
    end()?;
    for disk in &all {
        disk.unmount()?;
        disk.mount(disks)?;
    }
    log.map_or(Ok(()), |log| log.put_back())
}

/// PostgreSQL's log is evidence, and is spared like `/var/log`. Flushing it would commit the journal for all files.
struct ServerLog {
    path: PathBuf,
    inode: u64,
    text: Vec<u8>,
}

impl ServerLog {
    fn read(node: &str) -> Option<Self> {
        let path = paths::data(node).join("log/postgresql.log");
        Some(Self { inode: path.metadata().ok()?.ino(), text: fs::read(&path).ok()?, path })
    }

    fn put_back(&self) -> Result<()> {
        if !self.path.metadata().is_ok_and(|found| found.ino() == self.inode) {
            return Ok(());
        }
        let file = File::options().write(true).open(&self.path);
        file.and_then(|mut file| file.write_all(&self.text)).doing(|| format!("write {}", self.path.display()))
    }
}
