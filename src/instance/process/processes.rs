//! The processes of the running instance: finding them, the options they were started with, and signalling them.

use std::collections::BTreeSet;
use std::fs::{self, OpenOptions};
use std::os::unix::fs::{MetadataExt, OpenOptionsExt};
use std::path::Path;
use std::sync::PoisonError;

use nix::sys::signal::Signal;

use super::procfs::{is_waiting_login, postmaster_among, title};
use super::scanner::Processes;
use crate::instance::Instance;
use crate::instance::files::pidfile::read;
use crate::instance::files::{control, signal_file};
use crate::policy::archive::delivery::is_checked;
use crate::policy::lifecycle::overrides::Override;
use crate::sys::{Deadline, take_out_of_sessions};
use crate::types::given_settings;
use crate::types::{Failure, Timeline};

/// The server processes of the data directory. Resolving its path takes 30 system calls, so that is repeated only when
/// the directory or its owner has changed.
pub(in crate::instance) fn of(instance: &Instance) -> Processes {
    let last_look = || instance.last_look.lock().unwrap_or_else(PoisonError::into_inner);
    let known = last_look().clone();
    known.filter(Processes::is_current).unwrap_or_else(|| {
        let found = Processes::of(instance.data_directory(), &instance.parameters.system_user);
        *last_look() = Some(found.clone());
        found
    })
}

/// Whether any server process of the data directory is alive.
pub fn is_running(instance: &Instance) -> bool {
    !of(instance).all().is_empty()
}

/// Moves a server that was started from a shell out of that login session. Otherwise a node shutdown would terminate it
/// before Pacemaker has handed its role over.
pub fn take_out_of_session(instance: &Instance) {
    let Some(postmaster) = postmaster(instance) else { return };
    // The postmaster first: new children inherit its group.
    let moved = take_out_of_sessions(&[postmaster]);
    let moved =
        moved.and_then(|moved| if moved { take_out_of_sessions(&of(instance).all()).map(|_| true) } else { Ok(false) });
    match moved {
        Ok(false) => {}
        Ok(true) => {
            log::info!(
                "this server was started in a login session, or by another unit; moved it to the cluster's service"
            )
        }
        Err(error) => log::warn!(
            "this server was started in a login session, or by another unit, and may be terminated with it; it cannot be moved to the \
             cluster's service: {error}; restart it through the cluster"
        ),
    }
}

/// Terminates a server process as `pg_terminate_backend` does, regardless of the privileges of the agent's role. A
/// suspended one is resumed for that.
pub fn terminate(instance: &Instance, pid: i32) {
    let processes = of(instance);
    processes.send(pid, Signal::SIGTERM);
    processes.send(pid, Signal::SIGCONT);
}

/// Sets the latch of a server process.
pub(super) fn wake(instance: &Instance, pid: i32) {
    of(instance).send(pid, Signal::SIGUSR1);
}

/// Makes the server read its configuration files, as `pg_reload_conf()` does for a role that may call it.
pub fn reload(instance: &Instance) {
    if let Some(pid) = postmaster(instance) {
        of(instance).send(pid, Signal::SIGHUP);
    }
}

/// The live postmaster's process id.
pub fn postmaster(instance: &Instance) -> Option<i32> {
    let processes = of(instance);
    let named = read(instance).and_then(|file| file.pid).filter(|pid| processes.is_postmaster(*pid));
    named.or_else(|| postmaster_among(&processes.all()))
}

/// Whether the postmaster is stopped by a signal or a debugger.
pub fn is_postmaster_suspended(instance: &Instance) -> bool {
    postmaster(instance).is_some_and(super::procfs::is_suspended)
}

/// Whether a restart would run another `postgres` than this server process does. Without any, none would succeed.
pub fn is_upgraded(instance: &Instance, pid: i32) -> bool {
    super::procfs::is_outdated(pid) && instance.program("postgres").exists()
}

/// The libraries that the postmaster has loaded. The kernel's name for one changes when its file is moved or removed.
pub fn libraries(instance: &Instance) -> Option<BTreeSet<String>> {
    let maps = fs::read(format!("/proc/{}/maps", postmaster(instance)?)).ok()?;
    let maps = String::from_utf8_lossy(&maps);
    let paths = maps.lines().filter_map(|line| line.get(line.find('/')?..));
    Some(paths.filter(|path| path.contains(".so")).map(str::to_owned).collect())
}

/// Whether a login waits for a lock. If so, the server is alive even though it does not answer.
pub(in crate::instance) fn login_waits_for_lock(instance: &Instance) -> bool {
    !waiting_logins(instance).is_empty()
}

/// The process and title of each such login.
pub(in crate::instance) fn waiting_logins(instance: &Instance) -> Vec<(i32, String)> {
    of(instance).all().into_iter().map(|pid| (pid, title(pid))).filter(|(_, title)| is_waiting_login(title)).collect()
}

/// The backends of the clients that have logged in.
pub(in crate::instance) fn logged_in(instance: &Instance) -> BTreeSet<i32> {
    of(instance).all().into_iter().filter(|pid| super::procfs::is_logged_in(&title(*pid))).collect()
}

/// The configuration overrides that the server runs with; `None` also when no postmaster is alive.
pub fn overrides(instance: &Instance) -> Option<Override> {
    Override::of(&arguments(instance)?)
}

/// Whether the running server would run a configured `restore_command`, and not pgbaton: the agent has not started it.
pub fn runs_restore_command_itself(instance: &Instance) -> bool {
    let given = given_settings(&arguments(instance).unwrap_or_default());
    let command = given.into_iter().rfind(|(name, _)| name == "restore_command");
    command.is_none_or(|(_, command)| !command.is_empty() && !is_checked(&command))
}

/// Whether the running server is pinned to this timeline instead of following the latest.
pub fn keeps_to(instance: &Instance, timeline: Timeline) -> bool {
    let option = format!("recovery_target_timeline={timeline}");
    arguments(instance).is_some_and(|arguments| arguments.contains(&option))
}

pub(in crate::instance) fn arguments(instance: &Instance) -> Option<Vec<String>> {
    let line = fs::read(format!("/proc/{}/cmdline", postmaster(instance)?)).ok()?;
    Some(line.split(|byte| *byte == 0).map(|argument| String::from_utf8_lossy(argument).into_owned()).collect())
}

/// Requests a promotion as `pg_ctl promote` does, without waiting for it. Under SELinux that program runs as
/// `postgresql_t`, and may not signal a server that was started from a shell.
pub fn promote(instance: &Instance, deadline: Deadline) -> Result<(), Failure> {
    let refusal = |why: &str| Failure::generic(format!("cannot promote: {why}"));
    let pid = postmaster(instance).ok_or_else(|| refusal("the server does not run"))?;
    if !control::read(instance, deadline).map_err(|e| refusal(&e.to_string()))?.is_in_archive_recovery() {
        return Err(refusal("the server is not in standby mode"));
    }
    let create = |directory: &Path| {
        let mode = fs::metadata(directory)?.mode() & 0o640;
        OpenOptions::new().append(true).create(true).mode(mode).open(directory.join("promote")).map(drop)
    };
    signal_file::in_data_directory(instance, "promote", create, deadline).map_err(|e| refusal(&e.to_string()))?;
    of(instance).send(pid, Signal::SIGUSR1);
    Ok(())
}
