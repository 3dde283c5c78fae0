//! The cluster configuration at one moment, from wherever it can be had.

use std::fs::File;
use std::io::Read;
use std::path::Path;
use std::time::Duration;

use nix::unistd::{Group, Uid, getegid, getgroups, gethostname};

use crate::cluster::cib::{self, Cib};
use crate::cluster::{ClusterError, own_name};
use crate::policy::overview::facts::Source;
use crate::sys::{Deadline, ProgramError};
use crate::types::{NodeName, excerpt};

/// The CIB, and where it was read.
#[derive(Clone, Debug)]
pub struct Snapshot {
    /// The CIB.
    pub cib: Cib,
    /// Where it came from.
    pub source: Source,
    /// This node, unless the CIB is from a file.
    pub here: Option<NodeName>,
}

/// Why there is no CIB to look at.
#[derive(Debug)]
pub enum Unavailable {
    /// The user is neither root nor in `haclient`, or the ACLs let that user read nothing.
    Forbidden,
    /// The cluster does not run here, and its file cannot be read.
    Down,
    /// The cluster does not answer properly.
    Silent(ClusterError),
    /// The named file is of no use, for this reason.
    File(String),
}

impl Snapshot {
    /// Reads the named file, else the running cluster's CIB, else the one that it has left on disk.
    pub fn take(file: Option<&Path>, deadline: Deadline) -> Result<Self, Unavailable> {
        if let Some(file) = file {
            return Ok(Snapshot { cib: read(file).map_err(Unavailable::File)?, source: Source::File, here: None });
        }
        let (cib, source) = match Cib::query(deadline) {
            Ok(cib) => (cib, Source::Live),
            Err(error) if is_shut_out() || has_status(&error, INSUFFICIENT_PRIV) => return Err(Unavailable::Forbidden),
            Err(error) if !is_down(&error) => return Err(Unavailable::Silent(error)),
            Err(_) => (read(Path::new(crate::cluster::ON_DISK)).map_err(|_| Unavailable::Down)?, Source::Disk),
        };
        Ok(Snapshot { here: here(&cib, deadline), cib, source })
    }
}

/// Whether this process is root's.
pub fn is_root() -> bool {
    Uid::effective().is_root()
}

fn read(file: &Path) -> Result<Cib, String> {
    let mut bytes = Vec::new();
    let read = File::open(file).and_then(|opened| opened.take(cib::LONGEST + 1).read_to_end(&mut bytes));
    read.map_err(|e| format!("cannot read {}: {e}", file.display()))?;
    if matches!(bytes[..], [0xff, 0xfe, ..] | [0xfe, 0xff, ..]) {
        return Err(format!("{} is in UTF-16; convert it with iconv -f UTF-16 -t UTF-8", file.display()));
    }
    let cib = Cib::read(&String::from_utf8_lossy(&bytes)).map_err(|why| format!("{} {why}", file.display()))?;
    match cib.odd_name() {
        Some(name) => {
            Err(format!("{} has the name '{}', which a shell would interpret", file.display(), excerpt(&name)))
        }
        None => Ok(cib),
    }
}

/// `cibadmin` says the same to a user without rights as it does when the cluster is down.
fn is_shut_out() -> bool {
    let is_member = |group: Group| getegid() == group.gid || getgroups().is_ok_and(|all| all.contains(&group.gid));
    !is_root() && !Group::from_name("haclient").ok().flatten().is_none_or(is_member)
}

/// The tool is not installed, or cannot connect.
fn is_down(error: &ClusterError) -> bool {
    has_status(error, DISCONNECT) || matches!(error, ClusterError::Program(ProgramError::Start { .. }))
}

/// Of `crm_exit_t`. The first is the answer to a user whom the ACLs give no role.
const INSUFFICIENT_PRIV: i32 = 4;
const DISCONNECT: i32 = 102;

fn has_status(error: &ClusterError, code: i32) -> bool {
    matches!(error, ClusterError::Program(ProgramError::Failed { status, .. }) if status.code() == Some(code))
}

/// Nearly always the host name. Asking the controller costs a program, and fails when that is down or hangs.
fn here(cib: &Cib, deadline: Deadline) -> Option<NodeName> {
    let host = gethostname().unwrap_or_default().to_string_lossy().into_owned();
    let mut names = cib.node_attributes().into_iter().map(|(name, _)| name);
    match names.find(|name| *name == host || host.split('.').next() == Some(name)) {
        Some(name) => name.parse().ok(),
        None => own_name(None, deadline.at_most(Duration::from_millis(500))).ok(),
    }
}
