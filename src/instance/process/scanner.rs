//! The server processes of a data directory, from `/proc`.
//!
//! Every process of a PostgreSQL server has the data directory as its working directory, even after its postmaster
//! died, and runs as the directory's owner (`checkDataDir` in miscinit.c). That identifies our processes; a process id
//! alone may have been reused. The owner can replace the directory with a link to another user's at any time, which
//! must not make that user's processes ours.

use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, PoisonError};
use std::{fs, io};

use nix::libc;
use nix::sys::signal::Signal;

use super::procfs::{begin_of_live, is_alive};
use crate::instance::files::io::read_small;
use crate::instance::process::procfs::process_ids;
use crate::sys::{Owner, Ownership, ProcessHandle, is_on_another_server, runs_as};

/// Identifies the processes of one data directory.
#[derive(Clone, Debug)]
pub(in crate::instance) struct Processes {
    path: PathBuf,
    /// The path as configured.
    name: PathBuf,
    identity: Option<(u64, u64)>,
    ownership: Ownership,
    system_user: String,
    /// The last process identified as the postmaster: see [`Processes::is_postmaster`].
    postmaster: Arc<Mutex<Option<(i32, u64)>>>,
}

/// The cached result of resolving the data directory.
pub(in crate::instance) type LastLook = Arc<Mutex<Option<Processes>>>;

impl Processes {
    /// The processes of this data directory, which may be gone or unmounted.
    pub(super) fn of(data_directory: &Path, system_user: &str) -> Self {
        let identity = identity(data_directory);
        let path = fs::canonicalize(data_directory).unwrap_or_else(|_| data_directory.to_owned());
        let (name, ownership) = (data_directory.to_owned(), Ownership::of(data_directory));
        Processes { path, name, identity, ownership, system_user: system_user.to_owned(), postmaster: Arc::default() }
    }

    pub(super) fn is_current(&self) -> bool {
        let is_same =
            |now: fs::Metadata| self.identity == Some((now.dev(), now.ino())) && self.owner() == Some(now.uid());
        fs::metadata(&self.name).is_ok_and(is_same)
    }

    /// The owner of the directory, unless another user's link leads to it.
    pub(in crate::instance) fn owner(&self) -> Option<u32> {
        match self.ownership {
            Ownership::Of(uid) => Some(uid),
            Ownership::Misled | Ownership::Unknown => None,
        }
    }

    /// Whether this process is alive and one of the server's. A zombie is not: it holds nothing.
    pub(in crate::instance) fn is_server(&self, pid: i32) -> bool {
        let process = PathBuf::from(format!("/proc/{pid}"));
        is_postgres(&process) && is_alive(pid) && self.is_owners(pid) && self.works_here(&process)
    }

    /// Like [`Processes::is_server`] for the process that `postmaster.pid` names, but cached: an action asks often, and
    /// a postmaster stays one as long as it lives.
    pub(in crate::instance) fn is_postmaster(&self, pid: i32) -> bool {
        let known = || self.postmaster.lock().unwrap_or_else(PoisonError::into_inner);
        let Some(now) = begin_of_live(pid).map(|begin| (pid, begin)) else { return false };
        let is_known = *known() == Some(now);
        let is_one = is_known || self.is_server(pid);
        *known() = is_one.then_some(now);
        is_one
    }

    /// Whether this process is alive and belongs to the server of another data directory.
    pub(in crate::instance) fn is_strangers(&self, pid: i32) -> bool {
        let process = PathBuf::from(format!("/proc/{pid}"));
        is_postgres(&process) && is_alive(pid) && !(self.is_owners(pid) && self.works_here(&process))
    }

    /// Every live server process of the data directory.
    pub(in crate::instance) fn all(&self) -> Vec<i32> {
        process_ids().filter(|pid| self.is_server(*pid)).collect()
    }

    /// Sends a signal to a server process, never to another that has reused its id: the process is pinned first and
    /// checked afterwards. A process that is gone is no error.
    pub(in crate::instance) fn send(&self, pid: i32, signal: Signal) {
        let sent = ProcessHandle::of(pid).and_then(|process| match self.is_server(pid) {
            true => process.send(signal),
            false => Ok(()),
        });
        if let Err(cause) = sent.or_else(unless_gone) {
            log::warn!("cannot send {signal} to process {pid}: {cause}");
        }
    }

    /// The directory's owner is tried first, so that a typo in `system_user` hides no server. If neither user is known,
    /// there is nobody to confuse it with.
    fn is_owners(&self, pid: i32) -> bool {
        match self.ownership {
            Ownership::Of(uid) if runs_as(pid, uid) => true,
            known => {
                Owner::lookup(&self.system_user).map_or(known == Ownership::Unknown, |owner| owner.may_signal(pid))
            }
        }
    }

    /// Checked last, because an unreachable file server blocks whoever accesses its directories.
    fn works_here(&self, process: &Path) -> bool {
        let cwd = process.join("cwd");
        // The directory may be unmounted or removed below a running server: the link still shows its name.
        let Ok(link) = fs::read_link(&cwd) else { return false };
        let link = link.to_string_lossy();
        let shown = Path::new(link.trim_end_matches(" (deleted)"));
        if shown == self.path {
            return self.identity.is_none_or(|_| self.identity == identity(&cwd)) || self.was_started_here(process);
        }
        // An unreachable file server would block the checks below.
        let mounts = fs::read_to_string(process.join("mountinfo")).unwrap_or_default();
        !is_on_another_server(&mounts, shown, &self.path)
            && (self.identity.is_some() && self.identity == identity(&cwd) || self.was_started_here(process))
    }

    /// A server whose directory was renamed keeps taking writes, and line 2 of its `postmaster.pid` still has the old
    /// name (`CreateLockFile` in miscinit.c). Names are comparable only within the same mount namespace and root.
    fn was_started_here(&self, process: &Path) -> bool {
        let file = read_small(&process.join("cwd/postmaster.pid")).unwrap_or_default();
        let was_here = file.lines().nth(1).map(Path::new).is_some_and(|name| name == self.path || name == self.name);
        let names = |process: &Path| (fs::read_link(process.join("ns/mnt")).ok(), identity(&process.join("root")));
        was_here && names(process) == names(Path::new("/proc/self"))
    }
}

fn identity(path: &Path) -> Option<(u64, u64)> {
    fs::metadata(path).ok().map(|meta| (meta.dev(), meta.ino()))
}

/// After an upgrade of the package the link ends in ` (deleted)`.
fn is_postgres(process: &Path) -> bool {
    let Ok(link) = fs::read_link(process.join("exe")) else { return false };
    let name = link.file_name().unwrap_or_default().to_string_lossy().into_owned();
    matches!(name.trim_end_matches(" (deleted)"), "postgres" | "postmaster" | "edb-postgres")
}

fn unless_gone(error: io::Error) -> io::Result<()> {
    if error.raw_os_error() == Some(libc::ESRCH) { Ok(()) } else { Err(error) }
}

#[cfg(test)]
mod tests {
    use std::io::Read;
    use std::process::{Command, Stdio};

    use super::*;

    #[test]
    fn a_process_that_is_no_server_is_never_ours() {
        let here = std::env::current_dir().unwrap();
        let own = i32::try_from(std::process::id()).unwrap();
        assert!(!Processes::of(&here, "postgres").is_server(own));
        assert!(!Processes::of(&here, "postgres").is_server(i32::MAX));
        assert!(Processes::of(Path::new("/does/not/exist"), "postgres").all().is_empty());
    }

    #[test]
    fn a_number_that_is_another_process_by_now_gets_no_signal() {
        let here = tempfile::tempdir().unwrap();
        let mut other = Command::new("sleep").arg("60").current_dir(here.path()).spawn().unwrap();
        let pid = i32::try_from(other.id()).unwrap();
        Processes::of(here.path(), "postgres").send(pid, Signal::SIGKILL);
        assert!(other.try_wait().unwrap().is_none());
        other.kill().unwrap();
        other.wait().unwrap();
    }

    #[test]
    fn a_server_process_gets_its_signal() {
        let here = tempfile::tempdir().unwrap();
        let program = here.path().join("postgres");
        // Were it written by this process, a child of another test could inherit it and make it a busy text file.
        assert!(Command::new("cp").arg("/bin/sh").arg(&program).status().unwrap().success());
        let mut command = Command::new(&program);
        command.args(["-c", "echo; read -r line; exit 0"]).current_dir(here.path());
        let mut server = command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().unwrap();
        server.stdout.take().unwrap().read_exact(&mut [0]).unwrap();
        Processes::of(here.path(), "postgres").send(i32::try_from(server.id()).unwrap(), Signal::SIGKILL);
        assert!(!server.wait().unwrap().success());
    }
}
