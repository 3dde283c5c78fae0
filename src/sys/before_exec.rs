//! What a child process does between fork(2) and exec(2).

use std::ffi::CString;
use std::io;
use std::os::unix::ffi::OsStrExt;
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::Command;
use std::time::Duration;

use nix::sys::resource::{Resource, getrlimit, setrlimit};
use nix::sys::stat::{Mode, umask};
use nix::unistd::{alarm, chdir, getpid, getsid, setsid};

use super::signals::Interrupts;

/// Gives the command its own session, because Pacemaker kills the action's whole process group, and a private umask, as
/// `pg_ctl` does. It starts in `home` if that can be entered. Core files are off unless it enables them: `pacemakerd`
/// raises the limit for everything it starts, and a server's core file would put all of `shared_buffers` beside the
/// data.
pub fn detach<'a>(command: &'a mut Command, home: Option<&Path>) -> &'a mut Command {
    let home = home.and_then(|home| CString::new(home.as_os_str().as_bytes()).ok());
    let prepare = move || -> io::Result<()> {
        if let Some(home) = &home {
            let _ = chdir(home.as_c_str());
        }
        umask(Mode::from_bits_truncate(0o077));
        if let Ok((_, most)) = getrlimit(Resource::RLIMIT_CORE) {
            let _ = setrlimit(Resource::RLIMIT_CORE, 0, most);
        }
        lead_session()
    };
    // SAFETY: the closure runs in the forked child before exec, makes only system calls, reads memory that was allocated
    // before the fork, allocates nothing and takes no lock.
    unsafe { command.pre_exec(prepare) };
    // No terminal reaches it any more, and whoever sends it a signal means it.
    Interrupts::release_in(command)
}

/// Gives the command its own session, which has no terminal, and changes nothing else.
pub(super) fn in_own_session(command: &mut Command) -> &mut Command {
    // SAFETY: the function runs in the forked child before exec, makes only system calls, allocates nothing and takes no
    // lock.
    unsafe { command.pre_exec(lead_session) }
}

pub(super) fn withhold_files(command: &mut Command) {
    let withhold = || {
        for descriptor in 3..1024 {
            // SAFETY: it only sets a flag, and fails for a descriptor that is not open.
            unsafe { nix::libc::fcntl(descriptor, nix::libc::F_SETFD, nix::libc::FD_CLOEXEC) };
        }
        Ok(())
    };
    // SAFETY: the closure runs in the forked child before exec, makes only system calls, allocates nothing and takes no
    // lock.
    unsafe { command.pre_exec(withhold) };
}

/// An alarm outlasts exec(2). It counts whole seconds.
pub(super) fn set_alarm(command: &mut Command, after: Duration) {
    let seconds = u32::try_from(after.as_secs()).unwrap_or(u32::MAX).max(1);
    let set = move || {
        alarm::set(seconds);
        Ok(())
    };
    // SAFETY: the closure runs in the forked child before exec, makes one system call, allocates nothing and takes no
    // lock.
    unsafe { command.pre_exec(set) };
}

/// setsid(2) fails in a process that has called it before.
fn lead_session() -> io::Result<()> {
    if getsid(None) != Ok(getpid()) {
        setsid()?;
    }
    Ok(())
}
