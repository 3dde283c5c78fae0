//! A data directory that cannot be renamed gets its copy entry by entry. `PG_VERSION` leaves first and comes last, so a
//! directory that has it is complete.

use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use nix::sys::statvfs::statvfs;

use super::runner::{Call, Runner};
use super::server::Server;
use crate::instance::files::layout::entries;
use crate::operator::error::{Error, refused};
use crate::sys::is_mount_point;
use crate::types::size;

/// The directory of a copy that is being made: inside such a data directory, and a suffix to any other.
pub(super) const UNFINISHED: &str = ".pgbaton-unfinished";
const VERSION: &str = "PG_VERSION";
const ALL: [&str; 4] = ["-mindepth", "1", "-maxdepth", "1"];

pub(super) fn is_fixed(data: &Path) -> bool {
    is_mount_point(data) || data.is_symlink()
}

/// What belongs to an instance there.
pub(super) fn contents(data: &Path) -> Vec<PathBuf> {
    let names = entries(data).into_iter().filter(|name| *name != "lost+found" && *name != UNFINISHED);
    names.map(|name| data.join(name)).collect()
}

/// Refuses if the volume above cannot take the contents. Returns the bytes that their move frees.
pub(super) fn check_room_above(data: &Path) -> Result<u64, Error> {
    let device = |path: &Path| fs::metadata(path).map(|it| it.dev()).ok();
    let Some(above) = data.parent().filter(|above| device(above) != device(data)) else { return Ok(0) };
    let bytes = contents(data).iter().map(|path| bytes_in(path)).sum();
    match statvfs(above).map(|it| it.blocks_available() * it.fragment_size()) {
        Ok(free) if free < bytes => Err(refused(format!(
            "{} holds {}, which would be kept in {} with {} free; stop its server, and move or remove that yourself",
            data.display(),
            size(bytes),
            above.display(),
            size(free)
        ))),
        _ => Ok(bytes),
    }
}

fn bytes_in(path: &Path) -> u64 {
    match fs::symlink_metadata(path) {
        Ok(it) if it.is_dir() => entries(path).iter().map(|name| bytes_in(&path.join(name))).sum(),
        Ok(it) => it.len(),
        Err(_) => 0,
    }
}

/// Moves the contents to `aside`, which is on the volume above.
pub(super) fn empty(runner: &Runner, server: &Server, aside: &Path) -> Result<(), Error> {
    let mut present = contents(&server.paths.data);
    if present.is_empty() {
        return Ok(());
    }
    present.sort_by_key(|path| !path.ends_with(VERSION));
    let step = format!("keep what is there as {}", aside.display());
    runner.run(&format!("create {}", aside.display()), Call::by(&server.owner, "mkdir").arg("-m700").arg(aside))?;
    let cure = "what was moved is in that directory; make room there, or move the rest elsewhere";
    runner.run(&step, Call::by(&server.owner, "mv").arg("-t").arg(aside).args(present).cured_by(cure))
}

/// Moves the finished copy up.
pub(super) fn fill(runner: &Runner, server: &Server, unfinished: &Path) -> Result<(), Error> {
    let (data, as_owner) = (&server.paths.data, |program| Call::by(&server.owner, program));
    runner.run("give the directory the copy's mode", as_owner("chmod").arg("--reference").args([unfinished, data]))?;
    let all_but = as_owner("find").arg(unfinished).args(ALL).args(["!", "-name", VERSION]);
    runner.run("put the copy in place", all_but.args(["-exec", "mv", "-t"]).arg(data).args(["{}", "+"]))?;
    if runner.is_dry() || !server.paths.exists() {
        runner.run("complete it", as_owner("mv").arg("-t").args([data, &unfinished.join(VERSION)]))?;
    }
    runner.run("remove the copy's empty directory", as_owner("rmdir").arg(unfinished))
}
