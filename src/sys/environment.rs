//! What an administrator's command takes from its caller. A shell's `CIB_shadow`, `PATH`, `http_proxy` or umask must not
//! change what it does to a cluster. The agent's environment is Pacemaker's, and stays.

use std::env;
use std::ffi::OsString;

use nix::sys::signal::{SigHandler, Signal, signal};
use nix::sys::stat::{Mode, umask};
use nix::unistd::{Uid, User};

/// As for a service of systemd, such as Pacemaker.
const PATH: &str = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin";

/// Beside pgbaton's own. `TZ` says what a typed time means, and a large CIB needs `PCMK_ipc_buffer` before Pacemaker 3.
const KEPT: [&str; 6] = ["NO_COLOR", "SUDO_USER", "SSH_AUTH_SOCK", "KRB5CCNAME", "TZ", "PCMK_ipc_buffer"];

/// The variables that were taken away, for a program of the caller's own choice, such as the editor.
#[derive(Debug, Default)]
pub struct CallersVariables(pub Vec<(OsString, OsString)>);

/// Gives this process, and so all its programs, the same surroundings whoever has called it. It must have no other
/// thread yet.
pub fn reset() -> CallersVariables {
    let is_kept =
        |name: &OsString| name.to_str().is_some_and(|name| KEPT.contains(&name) || name.starts_with("PGBATON_"));
    let taken: Vec<_> = env::vars_os().filter(|(name, _)| !is_kept(name)).collect();
    // What the system lacks may be installed in a place that only the caller knows.
    let callers = env::var_os("PATH").unwrap_or_default();
    let directories = env::split_paths(PATH).chain(env::split_paths(&callers).filter(|it| it.is_absolute()));
    let path = env::join_paths(directories).unwrap_or(PATH.into());
    let home = User::from_uid(Uid::effective()).ok().flatten().map_or("/".into(), |user| user.dir);
    // SAFETY: no other thread runs that could read the environment, and the default disposition calls no handler.
    unsafe {
        taken
            .iter()
            .filter(|(name, _)| !name.as_encoded_bytes().contains(&b'='))
            .for_each(|(name, _)| env::remove_var(name));
        env::set_var("PATH", path);
        env::set_var("HOME", home);
        // If it is ignored, no program's exit status can be had.
        let _ = signal(Signal::SIGCHLD, SigHandler::SigDfl);
    }
    umask(Mode::from_bits_truncate(0o022));
    CallersVariables(taken)
}
