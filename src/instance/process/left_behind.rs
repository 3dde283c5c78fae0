//! The programs that a server has started, and that outlive it.
//!
//! pgBackRest's `archive-async` detaches a process that sends the whole backlog. It would go on beside the next primary's
//! archiver, hold the lock that this node's `restore_command` needs, and keep the logging collector from exiting. systemd
//! would end such a process with the server's unit, but a server under Pacemaker has no unit of its own.

use std::fs;
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::MetadataExt;
use std::time::Duration;

use nix::sys::signal::Signal;

use super::processes;
use super::procfs::is_alive;
use crate::instance::Instance;
use crate::instance::process::procfs::process_ids;
use crate::sys::{Deadline, Pace, ProcessHandle, Program};

/// The variable by which such a program is known, whatever its parent, session and directory have become.
const VARIABLE: &str = "PGBATON_SERVER";

/// How long each signal gets. What survives SIGKILL waits in the kernel, and begins nothing new.
const TIME_LIMIT: Duration = Duration::from_millis(200);

/// Has all that this program starts end with the instance's server.
pub(in crate::instance) fn marked(instance: &Instance, program: Program) -> Program {
    program.variable(VARIABLE, instance.data_directory().to_string_lossy())
}

/// Terminates those programs. The postmaster must be gone.
pub fn terminate(instance: &Instance) {
    for signal in [Signal::SIGTERM, Signal::SIGKILL] {
        let found = find(instance);
        if found.is_empty() {
            return;
        }
        if signal == Signal::SIGTERM {
            log::info!("terminating the processes {found:?}, which the server has left behind");
        }
        for pid in &found {
            // Pinned first and checked afterwards: the id may be another process's by now.
            let process = ProcessHandle::of(*pid).ok().filter(|_| is_left_behind(instance, *pid));
            let _ = process.map(|process| process.send(signal));
        }
        let (mut pace, deadline) = (Pace::up_to(Duration::from_millis(10)), Deadline::after(TIME_LIMIT));
        while found.iter().any(|pid| is_alive(*pid)) && pace.step(deadline) {}
    }
}

fn find(instance: &Instance) -> Vec<i32> {
    let Ok(owner) = instance.owner() else { return Vec::new() };
    let is_owners = |pid: &i32| fs::metadata(format!("/proc/{pid}")).is_ok_and(|process| process.uid() == owner.uid());
    process_ids().filter(|pid| is_owners(pid) && is_left_behind(instance, *pid)).collect()
}

fn is_left_behind(instance: &Instance, pid: i32) -> bool {
    let has = |file: &str, word: &[u8]| {
        fs::read(format!("/proc/{pid}/{file}")).is_ok_and(|text| text.split(|byte| *byte == 0).any(|it| it == word))
    };
    let data = instance.data_directory();
    let is_marked = || has("environ", format!("{VARIABLE}={}", data.to_string_lossy()).as_bytes());
    // A server that was adopted has no such variable.
    let is_pgbackrest =
        || has("cmdline", b"archive-push:async") && has("cmdline", data.join("pg_wal").as_os_str().as_bytes());
    !processes::of(instance).is_server(pid) && (is_marked() || is_pgbackrest())
}
