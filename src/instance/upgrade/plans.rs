//! Root's copies of the plans that this node was prepared for.
//!
//! The marker has the plan too, but it belongs to the system user, who must not choose what goes into the CIB.

use std::fs::{self, DirBuilder};
use std::io::{self, ErrorKind};
use std::os::unix::fs::DirBuilderExt;
use std::path::{Path, PathBuf};

use crate::instance::files::io::{beside, remove_file, replace, sync_parent};
use crate::policy::upgrade::plan::Plan;

const DIRECTORY: &str = "/var/lib/pgbaton";

fn path(id: u64) -> PathBuf {
    Path::new(DIRECTORY).join(format!("upgrade-{id}"))
}

pub(super) fn store(plan: &Plan) -> Result<(), String> {
    let file = path(plan.id);
    let write = || -> io::Result<()> {
        DirBuilder::new().recursive(true).mode(0o700).create(DIRECTORY)?;
        sync_parent(Path::new(DIRECTORY))?;
        replace(&file, &beside(&file, ".new"), 0o600, &serde_json::to_vec_pretty(plan)?)
    };
    write().map_err(|error| format!("cannot write {}: {error}", file.display()))
}

/// `None` on a node that has not taken part, and for an upgrade by 0.2.0.
pub fn stored(id: u64) -> Result<Option<Plan>, String> {
    let file = path(id);
    match fs::read(&file).and_then(|bytes| Ok(serde_json::from_slice(&bytes)?)) {
        Ok(plan) => Ok(Some(plan)),
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
        Err(error) => Err(format!("cannot read {}: {error}", file.display())),
    }
}

pub(super) fn remove(id: u64) -> Result<(), String> {
    remove_file(&path(id)).map_err(|error| format!("cannot remove {}: {error}", path(id).display()))
}
