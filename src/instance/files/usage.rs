//! How full the volumes are that the server and the cluster need.

use std::collections::BTreeSet;
use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use nix::sys::statvfs::statvfs;

use super::as_owner::{self, AsOwnerError};
use crate::instance::Instance;
use crate::policy::warnings::{Amount, Usage};
use crate::sys::Deadline;

/// Pacemaker's CIB, the sockets and the agent's notes, the daemons' shared memory, and the tools' temporary files.
const OF_SYSTEM: [&str; 4] = ["/var/lib/pacemaker", "/run", "/dev/shm", "/tmp"];

/// Each volume once. A directory that is missing is left out.
pub fn of_volumes(instance: &Instance, deadline: Deadline) -> Result<Vec<Usage>, AsOwnerError> {
    let data = instance.data_directory().to_owned();
    let logs = instance.log_file().parent().map(Path::to_owned);
    let system: Vec<_> = logs.into_iter().chain(OF_SYSTEM.map(PathBuf::from)).collect();
    as_owner::run(instance, move || Ok(read(&data, &system)), deadline)
}

fn read(data: &Path, system: &[PathBuf]) -> Vec<Usage> {
    let device = |path: &Path| fs::metadata(path).ok().map(|found| found.dev());
    let wal = data.join("pg_wal");
    let (of_wal, of_kept) = (device(&wal), data.parent().and_then(device));
    let tablespaces = fs::read_dir(data.join("pg_tblspc")).into_iter().flatten().flatten();
    let tablespaces: BTreeSet<PathBuf> = tablespaces.filter_map(|link| link.path().canonicalize().ok()).collect();
    let mut seen = BTreeSet::new();
    let mut volumes = Vec::new();
    for path in [data.to_owned(), wal].into_iter().chain(tablespaces).chain(system.iter().cloned()) {
        let Some(device) = device(&path).filter(|device| seen.insert(*device)) else { continue };
        let Ok(found) = statvfs(&path) else { continue };
        let bytes = |blocks: u64| blocks.saturating_mul(found.fragment_size());
        let used = found.blocks().saturating_sub(found.blocks_free());
        volumes.push(Usage {
            path: path.to_string_lossy().into_owned(),
            bytes: Amount { free: bytes(found.blocks_available()), total: bytes(used + found.blocks_available()) },
            inodes: Amount { free: found.files_available(), total: found.files() },
            is_of_system: system.contains(&path),
            has_wal: of_wal == Some(device),
            has_kept: of_kept == Some(device),
        });
    }
    volumes
}
