//! Slow disks, for the programs that a node starts from now on. Throttling the device would need a controller that not
//! every machine has in its cgroup2, and would leave out what the page cache holds.

use std::path::PathBuf;

use super::preload;
use crate::error::Result;
use crate::paths;

/// As a node sees them. The disks are slow while the second exists, also after a boot.
pub(crate) const LIBRARY: &str = "/usr/lib/pgbaton-lab-slow-disk.so";
pub(crate) const SWITCH: &str = "/etc/slow-disk";

pub(crate) fn build() -> Result<PathBuf> {
    preload::build(&paths::run(), "slow-disk", include_str!("slow_disk.c"), &[format!("-DSWITCH_FILE=\"{SWITCH}\"")])
}
