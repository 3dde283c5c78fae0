//! A data directory that cannot be renamed gets its copy entry by entry. `PG_VERSION` leaves first and comes last, so a
//! directory that has it is complete.

use std::fs::{self, DirBuilder};
use std::io;
use std::os::unix::fs::DirBuilderExt;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use nix::sys::statvfs::statvfs;

use super::files;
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
    let mkdir = Call::by(&server.owner, "mkdir").arg("-m700").arg(aside);
    let make = files::by(&server.owner, mkdir, aside, |aside| DirBuilder::new().mode(0o700).create(aside));
    runner.run(&format!("create {}", aside.display()), make)?;
    // Between two volumes it takes `mv`, which copies with owners, links and labels.
    let cure = "what was moved is in that directory; make room there, or move the rest elsewhere";
    runner.run(&step, Call::by(&server.owner, "mv").arg("-t").arg(aside).args(present).cured_by(cure))
}

/// Moves the finished copy up.
pub(super) fn fill(runner: &Runner, server: &Server, unfinished: &Path) -> Result<(), Error> {
    let (data, as_owner) = (&server.paths.data, |program| Call::by(&server.owner, program));
    let step = |title, call, work: fn(&Path, &Path) -> io::Result<()>| {
        let data = data.clone();
        runner.run(title, files::by(&server.owner, call, unfinished, move |copy| work(copy, &data)))
    };
    step(
        "give the directory the copy's mode",
        as_owner("chmod").arg("--reference").args([unfinished, data]),
        |copy, data| fs::set_permissions(data, fs::metadata(copy)?.permissions()),
    )?;
    let all_but = as_owner("find").arg(unfinished).args(ALL).args(["!", "-name", VERSION]);
    step(
        "put the copy in place",
        all_but.args(["-exec", "mv", "-t"]).arg(data).args(["{}", "+"]),
        move_all_but_version,
    )?;
    if runner.is_dry() || !server.paths.exists() {
        step("complete it", as_owner("mv").arg("-t").args([data, &unfinished.join(VERSION)]), |copy, data| {
            fs::rename(copy.join(VERSION), data.join(VERSION))
        })?;
    }
    step("remove the copy's empty directory", as_owner("rmdir").arg(unfinished), |copy, _| fs::remove_dir(copy))
}

fn move_all_but_version(copy: &Path, data: &Path) -> io::Result<()> {
    for entry in fs::read_dir(copy)? {
        let name = entry?.file_name();
        if name != VERSION {
            fs::rename(copy.join(&name), data.join(&name))?;
        }
    }
    Ok(())
}
