//! The server processes of a data directory, from `/proc`.
//!
//! Every process of a PostgreSQL server has the data directory as its working directory, also after
//! its postmaster died, and is the user's whose directory that is (`checkDataDir` in PostgreSQL's miscinit.c). That is what makes a
//! process ours; a process id alone may have been reused. The owner may swap the directory at any time for a link to another
//! user's, which makes no process of that user ours.

use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, PoisonError};
use std::{fs, io};

use nix::libc;
use nix::sys::signal::Signal;

use crate::instance::Instance;
use crate::instance::files::io::read_small;
use crate::instance::server::observe;
use crate::sys::{Owner, Ownership, ProcessHandle, is_on_another_server, read_text, runs_as, take_out_of_sessions};

/// Identifies the processes of one data directory.
#[derive(Clone, Debug)]
pub(crate) struct Processes {
    path: PathBuf,
    /// The same as it is configured.
    name: PathBuf,
    identity: Option<(u64, u64)>,
    ownership: Ownership,
    system_user: String,
    /// The last one that was found to be the postmaster: see [`Processes::is_postmaster`].
    postmaster: Arc<Mutex<Option<(i32, u64)>>>,
}

/// The last look at the data directory.
pub(crate) type LastLook = Arc<Mutex<Option<Processes>>>;

/// The server processes of the data directory. The way to it takes 30 system calls, and is gone again only when it leads to
/// another directory, or owner, than before.
pub(crate) fn processes(instance: &Instance) -> Processes {
    let last_look = || instance.last_look.lock().unwrap_or_else(PoisonError::into_inner);
    let known = last_look().clone();
    known.filter(Processes::is_current).unwrap_or_else(|| {
        let found = Processes::of(instance.data_directory(), &instance.parameters.system_user);
        *last_look() = Some(found.clone());
        found
    })
}

/// A server that was started in a shell would be ended with that login when the node is shut down, before Pacemaker has handed its
/// role over.
pub fn take_out_of_session(instance: &Instance) {
    let Some(postmaster) = observe::postmaster(instance) else { return };
    // It first: what it starts from then on is where it is.
    let moved = take_out_of_sessions(&[postmaster]);
    let moved =
        moved.and_then(
            |moved| if moved { take_out_of_sessions(&processes(instance).all()).map(|_| true) } else { Ok(false) },
        );
    match moved {
        Ok(false) => {}
        Ok(true) => {
            log::info!("this server was started in a login's session; it belongs to the cluster's service now")
        }
        Err(error) => log::warn!(
            "this server was started in a login's session, and is ended with it when the node is shut down; it cannot be moved to the \
             cluster's service: {error}; restart it through the cluster"
        ),
    }
}

/// Tells one of the server's processes to end, as `pg_terminate_backend` does, whatever the agent's role may do.
pub fn end_process(instance: &Instance, pid: i32) {
    processes(instance).send(pid, Signal::SIGTERM);
}

impl Processes {
    /// The processes of this data directory, which may be gone or unmounted.
    fn of(data_directory: &Path, system_user: &str) -> Self {
        let identity = identity(data_directory);
        let path = fs::canonicalize(data_directory).unwrap_or_else(|_| data_directory.to_owned());
        let (name, ownership) = (data_directory.to_owned(), Ownership::of(data_directory));
        Processes { path, name, identity, ownership, system_user: system_user.to_owned(), postmaster: Arc::default() }
    }

    fn is_current(&self) -> bool {
        let is_same =
            |now: fs::Metadata| self.identity == Some((now.dev(), now.ino())) && self.owner() == Some(now.uid());
        fs::metadata(&self.name).is_ok_and(is_same)
    }

    /// Whose the directory is, unless another user's link leads to it.
    pub(crate) fn owner(&self) -> Option<u32> {
        match self.ownership {
            Ownership::Of(uid) => Some(uid),
            Ownership::Misled | Ownership::Unknown => None,
        }
    }

    /// Whether this process is alive and one of the server's. A zombie is not: it holds nothing.
    pub(crate) fn is_server(&self, pid: i32) -> bool {
        let process = PathBuf::from(format!("/proc/{pid}"));
        is_postgres(&process) && is_alive(&process) && self.is_owners(pid) && self.works_here(&process)
    }

    /// The same of the process that `postmaster.pid` names, which an action asks again and again: a postmaster stays one for as long as
    /// it lives.
    pub(crate) fn is_postmaster(&self, pid: i32) -> bool {
        let known = || self.postmaster.lock().unwrap_or_else(PoisonError::into_inner);
        let Some(now) = begin_of_live(pid).map(|begin| (pid, begin)) else { return false };
        let is_known = *known() == Some(now);
        let is_one = is_known || self.is_server(pid);
        *known() = is_one.then_some(now);
        is_one
    }

    /// Whether this process is alive and one of another data directory's server.
    pub(crate) fn is_strangers(&self, pid: i32) -> bool {
        let process = PathBuf::from(format!("/proc/{pid}"));
        is_postgres(&process) && is_alive(&process) && !(self.is_owners(pid) && self.works_here(&process))
    }

    /// Every live server process of the data directory.
    pub(crate) fn all(&self) -> Vec<i32> {
        let Ok(entries) = fs::read_dir("/proc") else { return Vec::new() };
        let pids = entries.flatten().filter_map(|entry| entry.file_name().to_str()?.parse().ok());
        pids.filter(|pid| self.is_server(*pid)).collect()
    }

    /// Sends a signal to a server process, and to no other that may have its number by now: the process is held first, and
    /// looked at then. That it is gone is no failure.
    pub(crate) fn send(&self, pid: i32, signal: Signal) {
        let sent = ProcessHandle::of(pid).and_then(|process| match self.is_server(pid) {
            true => process.send(signal),
            false => Ok(()),
        });
        if let Err(cause) = sent.or_else(unless_gone) {
            log::warn!("cannot send {signal} to process {pid}: {cause}");
        }
    }

    /// By the directory first: a slip in `system_user` hides no server. Where neither is known there is nobody to be mistaken for.
    fn is_owners(&self, pid: i32) -> bool {
        match self.ownership {
            Ownership::Of(uid) if runs_as(pid, uid) => true,
            known => {
                Owner::lookup(&self.system_user).map_or(known == Ownership::Unknown, |owner| owner.may_signal(pid))
            }
        }
    }

    /// Asked last: a file server that is away keeps whoever looks at a directory of its.
    fn works_here(&self, process: &Path) -> bool {
        let cwd = process.join("cwd");
        // The directory may be unmounted or removed below a running server: the link still shows its name.
        let Ok(link) = fs::read_link(&cwd) else { return false };
        let link = link.to_string_lossy();
        let shown = Path::new(link.trim_end_matches(" (deleted)"));
        if shown == self.path {
            return self.identity.is_none_or(|_| self.identity == identity(&cwd)) || self.was_started_here(process);
        }
        // One that is away keeps whoever looks there.
        let mounts = fs::read_to_string(process.join("mountinfo")).unwrap_or_default();
        !is_on_another_server(&mounts, shown, &self.path)
            && (self.identity.is_some() && self.identity == identity(&cwd) || self.was_started_here(process))
    }

    /// A server whose directory was renamed goes on taking writes, and the second line of its `postmaster.pid` still has the old name
    /// (`CreateLockFile` in miscinit.c). A name means the same only where the same is mounted.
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

/// The postmaster among these, for the case that `postmaster.pid` does not tell: children have rewritten
/// their command line to `postgres: ...`.
pub(crate) fn postmaster_among(pids: &[i32]) -> Option<i32> {
    let is_child = |pid: &i32| {
        let title = fs::read(format!("/proc/{pid}/cmdline")).unwrap_or_default();
        title.starts_with(b"postgres: ") || title.is_empty()
    };
    pids.iter().find(|pid| !is_child(pid)).copied()
}

/// How the process shows itself: a server's children have rewritten that. Version 12 puts several blanks between some words.
pub(crate) fn title(pid: i32) -> String {
    let text = read_text(format!("/proc/{pid}/cmdline")).unwrap_or_default().replace('\0', " ");
    text.split_whitespace().collect::<Vec<_>>().join(" ")
}

/// Whether this is the title of a login that waits for a lock, as `postgres: user database host startup waiting` (`WaitOnLock` in
/// lock.c). The startup process has no host in its title, but what it recovers.
pub(crate) fn is_waiting_login(title: &str) -> bool {
    let words: Vec<_> = title.split_whitespace().collect();
    words.len() > 5 && matches!(words.as_slice(), ["postgres:", .., "startup" | "authentication", "waiting"])
}

/// Whether this is the title of a client's server process: `postgres: user database host(port) idle`, with the host `[local]` for a
/// socket (`BackendInitialize`). No other has a host but that of a WAL sender.
pub(crate) fn is_client(title: &str) -> bool {
    let has_port = |word: &str| word.ends_with(')') && word.contains('(');
    // Before the last colon there may be a `cluster_name`, which may have anything in it.
    let mut words = title.rsplit(": ").next().unwrap_or_default().split_whitespace();
    words.clone().any(|word| word == "[local]" || has_port(word)) && words.all(|word| word != "walsender")
}

/// The states of a process that has ended.
const ENDED: [char; 3] = ['Z', 'X', 'x'];

pub(super) fn is_alive(process: &Path) -> bool {
    state(process).is_some_and(|state| !ENDED.contains(&state))
}

/// When a process began that is alive, in clock ticks since boot: no other one has that and its id.
pub(super) fn begin_of_live(pid: i32) -> Option<u64> {
    let stat = read_text(format!("/proc/{pid}/stat")).ok()?;
    let mut fields = stat.rsplit_once(')')?.1.split_whitespace();
    fields.next().filter(|state| !state.starts_with(ENDED))?;
    fields.nth(18)?.parse().ok()
}

/// The state is the first field after the command's closing parenthesis (proc(5)).
fn state(process: &Path) -> Option<char> {
    let stat = read_text(process.join("stat")).ok()?;
    let (_, rest) = stat.rsplit_once(')')?;
    rest.trim_start().chars().next()
}

/// Whether somebody stopped the process with SIGSTOP or a debugger. It obeys SIGKILL only.
pub(crate) fn is_suspended(pid: i32) -> bool {
    matches!(state(Path::new(&format!("/proc/{pid}"))), Some('T' | 't'))
}

/// Whether the process has been reaped: until then the kernel and PostgreSQL hold its id for in use.
pub(super) fn is_gone(pid: i32) -> bool {
    !Path::new(&format!("/proc/{pid}")).exists()
}

fn unless_gone(error: io::Error) -> io::Result<()> {
    if error.raw_os_error() == Some(libc::ESRCH) { Ok(()) } else { Err(error) }
}

#[cfg(test)]
mod tests {
    use std::process::Command;

    use super::*;

    #[test]
    fn a_login_that_waits_for_a_lock_shows_it() {
        for (title, waits) in [
            ("postgres: postgres postgres [local] startup waiting", true),
            ("postgres: main: postgres postgres 10.0.0.1(4711) authentication waiting", true),
            ("postgres: walsender postgres [local] startup waiting", true),
            ("postgres: postgres postgres [local] startup", false),
            ("postgres: postgres postgres [local] SELECT waiting", false),
            ("postgres: main: startup waiting", false),
            ("postgres: startup recovering 000000010000000000000005 waiting", false),
            ("postgres: startup waiting for 000000010000000000000005", false),
        ] {
            assert_eq!(is_waiting_login(title), waits, "{title}");
        }
    }

    #[test]
    fn a_client_is_known_by_its_host() {
        for (title, is_one) in [
            ("postgres: postgres postgres [local] idle in transaction", true),
            ("postgres: main: app shop 10.0.0.1(4711) SELECT", true),
            ("postgres: app shop ::1(4711) idle", true),
            ("postgres: Shop (EU) prod: startup recovering 000000010000000000000005", false),
            ("postgres: Shop (EU) prod: app shop [local] idle", true),
            ("postgres: walsender replicator 10.0.0.1(4711) streaming 0/3000060", false),
            ("postgres: walsender replicator [local] streaming 0/3000060", false),
            ("postgres: startup recovering 000000010000000000000005 waiting", false),
            ("postgres: walreceiver streaming 0/3000060", false),
            ("postgres: checkpointer", false),
            ("/usr/lib/postgresql/15/bin/postgres -D /data", false),
        ] {
            assert_eq!(is_client(title), is_one, "{title}");
        }
    }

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
        fs::copy("/bin/sleep", &program).unwrap();
        let mut server = Command::new(&program).arg("60").current_dir(here.path()).spawn().unwrap();
        Processes::of(here.path(), "postgres").send(i32::try_from(server.id()).unwrap(), Signal::SIGKILL);
        assert!(!server.wait().unwrap().success());
    }
}
