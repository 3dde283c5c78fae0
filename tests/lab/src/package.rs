//! The agent's deb, and its way into a node.

use std::path::{Path, PathBuf};
use std::process::Command;

use crate::cluster::node_shell::{COMMAND_LIMIT, check_on, replace_on};
use crate::error::Result;
use crate::node::mounts::make_dir;
use crate::node::power_cut;
use crate::{paths, run};

pub(crate) const NAME: &str = "resource-agents-pgbaton";
/// The agent, below a root.
pub(crate) const BINARY: &str = "usr/sbin/pgbaton";

/// Installs it on a node that runs, over whatever version is there.
pub(crate) fn install(node: &str, deb: &Path) -> Result<()> {
    check_on(node, &["dpkg", "--install", &bring(node, deb)?])?;
    // The image has dpkg flush nothing.
    power_cut::flush(node);
    Ok(())
}

/// Copies it into root's home, and gives back its path there.
pub(crate) fn bring(node: &str, deb: &Path) -> Result<String> {
    let place = format!("/root/{}", deb.file_name().unwrap_or_default().to_string_lossy());
    replace_on(node, deb, &place).map(|()| place)
}

/// The agent in it, unpacked on this machine. The next call replaces that file.
pub(crate) fn binary(deb: &Path) -> Result<PathBuf> {
    let tree = paths::unpacked();
    make_dir(&tree)?;
    run::check(Command::new("dpkg-deb").arg("--extract").arg(deb).arg(&tree), COMMAND_LIMIT)?;
    Ok(tree.join(BINARY))
}
