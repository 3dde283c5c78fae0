//! Where the lab keeps its things: everything lies under target/lab and /run/pgbaton-lab-ID.

use std::fs;
use std::path::{Path, PathBuf};

use crate::error::{Doing, Result, unexpected};

/// The power switch as it is seen inside a node.
pub(crate) const SWITCH_IN_NODE: &str = "/run/power-switch.sock";
/// The name of the data directory, on the volume that holds it.
pub(crate) const DATA_DIRECTORY: &str = "main";
/// This very program, even when its file has been replaced since it was started.
pub(crate) const SELF: &str = "/proc/self/exe";

/// The checkout that this program was built from.
pub(crate) fn repository() -> PathBuf {
    let member = Path::new(env!("CARGO_MANIFEST_DIR"));
    member.ancestors().nth(2).unwrap_or(member).to_path_buf()
}

/// The variable that names one of a checkout's labs.
pub(crate) const NAME_VARIABLE: &str = "LAB_NAME";

/// Empty for the usual lab.
pub(crate) fn given_name() -> String {
    std::env::var(NAME_VARIABLE).unwrap_or_default()
}

/// The name becomes part of a socket's path, and of directories that `lab down` removes.
pub(crate) fn refuse_bad_name() -> Result<()> {
    let name = given_name();
    if name.len() <= 32 && name.chars().all(|c| c.is_ascii_alphanumeric() || c == '-') {
        return Ok(());
    }
    unexpected(format!("{NAME_VARIABLE} is '{name}'; use up to 32 letters, digits and '-'"))
}

fn with_name(stem: &str) -> String {
    let name = given_name();
    if name.is_empty() { stem.to_owned() } else { format!("{stem}-{name}") }
}

/// The lab's name in /run and among the control groups. The checkout's path is too long for a socket's name.
pub(crate) fn name() -> String {
    with_name(&format!("pgbaton-lab-{:08x}", crc32c::crc32c(env!("CARGO_MANIFEST_DIR").as_bytes())))
}

/// Sockets, process ids, and the nodes' root directories. A tmpfs while the lab is up.
pub(crate) fn run() -> PathBuf {
    Path::new("/run").join(name())
}

/// Taken by every command that changes the lab as a whole.
pub(crate) fn lock() -> PathBuf {
    run().with_extension("lock")
}

/// The whole path of a file, if one was named.
pub(crate) fn whole(named: Option<&Path>) -> Result<Option<PathBuf>> {
    named.map(|dir| dir.canonicalize().doing(|| format!("find {}", dir.display()))).transpose()
}

pub(crate) fn lab() -> PathBuf {
    repository().join("target/lab")
}

pub(crate) fn image(suite: &str) -> PathBuf {
    lab().join(format!("root-{suite}"))
}

/// The node's volume for PostgreSQL, on disk. The data directory lies in it, and whatever is made beside that.
pub(crate) fn volume(node: &str) -> PathBuf {
    volumes().join(node)
}

pub(crate) fn volumes() -> PathBuf {
    lab().join(with_name("data"))
}

/// Where the agent's package is unpacked on this machine.
pub(crate) fn unpacked() -> PathBuf {
    lab().join(with_name("unpacked"))
}

/// The node's data directory, as the machine sees it.
pub(crate) fn data(node: &str) -> PathBuf {
    volume(node).join(DATA_DIRECTORY)
}

/// Where the WAL of a data directory lies, as the machine sees it: there, or where a link leads that is a path of the node's.
pub(crate) fn wal_of(node: &str, data: &Path) -> PathBuf {
    let wal = data.join("pg_wal");
    let target = fs::read_link(&wal).ok().and_then(|target| target.file_name().map(|name| volume(node).join(name)));
    target.unwrap_or(wal)
}

/// What all nodes have in common, on disk: the place for archived WAL.
pub(crate) fn archive() -> PathBuf {
    volumes().join("archive")
}

pub(crate) fn failures() -> PathBuf {
    lab().join("failures")
}

pub(crate) fn power_socket() -> PathBuf {
    run().join("power-switch.sock")
}

pub(crate) fn power_log() -> PathBuf {
    run().join("power-switch.log")
}

pub(crate) fn plan() -> PathBuf {
    run().join("plan.json")
}

/// What belongs to one node: its upper layer, its mount point, its console.
pub(crate) fn node(name: &str) -> PathBuf {
    run().join("nodes").join(name)
}

/// The file system of the node's private layer over the root image.
pub(crate) fn layer(name: &str) -> PathBuf {
    node(name).join("layer")
}

/// The files of that layer.
pub(crate) fn upper(name: &str) -> PathBuf {
    layer(name).join("upper")
}

/// The layer over `/var/log`, which no power cut takes anything from.
pub(crate) fn logs(name: &str) -> PathBuf {
    node(name).join("logs")
}

/// A file of the node's `/var/log`.
pub(crate) fn log(name: &str, file: &str) -> PathBuf {
    logs(name).join("upper").join(file)
}

/// The named pipe that is the node's `/dev/watchdog`.
pub(crate) fn watchdog(name: &str) -> PathBuf {
    node(name).join("watchdog")
}
