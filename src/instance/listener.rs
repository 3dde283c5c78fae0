//! Finding an instance by its Unix socket, for a caller that has no resource definition.

use std::fs;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};

use super::files::io::read_small;
use super::process::processes;
use super::{Instance, PidFile};
use crate::parameters::Parameters;
use crate::sys::Owner;

/// Where a server listens, and how to log in.
#[derive(Clone, Debug)]
pub struct Socket {
    /// The directory of the socket.
    pub directory: PathBuf,
    /// The port.
    pub port: u16,
    /// The role; by default the name of the server's system user.
    pub user: Option<String>,
    /// The database.
    pub database: String,
}

impl Socket {
    pub fn lock_file(&self) -> PathBuf {
        self.directory.join(format!(".s.PGSQL.{}.lock", self.port))
    }

    /// Whether this user may not find out anything about the server.
    pub fn is_forbidden(&self) -> bool {
        read_small(&self.lock_file()).is_err_and(|error| error.kind() == ErrorKind::PermissionDenied)
    }
}

/// The instance that listens there. The socket's lock file begins as `postmaster.pid` does (`CreateLockFile` in
/// miscinit.c). Whatever it names is run with the rights of whoever wrote it.
pub fn instance_at(socket: &Socket) -> Result<Instance, String> {
    let lock = socket.lock_file();
    let nobody = || format!("no server at {}:{}", socket.directory.display(), socket.port);
    let owner = Owner::of_path(&lock).ok_or_else(nobody)?;
    let unreadable = |error| format!("cannot read {}: {error}; ask as root or {}", lock.display(), owner.name());
    described(socket, &owner, &read_small(&lock).map_err(unreadable)?).ok_or_else(nobody)
}

/// `None` if the lock file is left from a crash, or names another user's server.
fn described(socket: &Socket, owner: &Owner, lock: &str) -> Option<Instance> {
    let postmaster = PidFile::parse(lock).pid.filter(|pid| owner.may_signal(*pid))?;
    let (program, port) = (fs::read_link(format!("/proc/{postmaster}/exe")).ok()?, socket.port.to_string());
    let parameters = Parameters::read(|name| match name {
        "system_user" => Some(owner.name()),
        "bindir" => program.parent().and_then(Path::to_str),
        "pgdata" => lock.lines().nth(1),
        "pghost" => socket.directory.to_str(),
        "pgport" => Some(&port),
        "pguser" => socket.user.as_deref(),
        "pgdatabase" => Some(&socket.database),
        _ => None,
    });
    Some(Instance::new(&parameters, "health")).filter(|instance| processes::of(instance).is_postmaster(postmaster))
}
