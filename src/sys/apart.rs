//! Runs the action in a child process, so that nothing can keep the process that Pacemaker waits for from exiting.
//!
//! A thread that waits for a disk or a frozen file system ignores all signals, and a parent learns of a process's exit
//! only when its last thread has exited (`delay_group_leader` in Linux's exit.c). Pacemaker would wait in vain, even
//! after SIGKILL, for the action's timeout plus 60 s. It does not wait for the output to be closed (`finish_op_output`
//! in its services_linux.c).

use std::fs::File;
use std::io::{ErrorKind, Read, Write};
use std::os::unix::fs::MetadataExt;
use std::os::unix::net::UnixStream;
use std::time::Duration;

use nix::sys::prctl::set_pdeathsig;
use nix::sys::signal::{Signal, kill};
use nix::sys::wait::{WaitPidFlag, WaitStatus, waitpid};
use nix::unistd::{ForkResult, Pid, fork, getpid, getppid, setsid};

use super::clock::{Deadline, Pace};

/// How long a child that has answered may take to exit. One that hangs is left to init.
const ENDS: Duration = Duration::from_millis(100);

/// Runs `work` in a child and returns the exit code that it reports. If forking is not possible, the work is done in
/// this process.
pub fn apart(time_limit: Duration, work: impl FnOnce() -> i32) -> Result<i32, String> {
    let (agent, Ok((here, there))) = (getpid(), UnixStream::pair()) else { return Ok(work()) };
    if !is_single_threaded() {
        return Ok(work());
    }
    // SAFETY: this process has a single thread, so that the child finds no lock taken and may do all that its parent may.
    match unsafe { fork() } {
        Ok(ForkResult::Child) => {
            drop(here);
            work_as_child(agent, there, work)
        }
        Ok(ForkResult::Parent { child }) => {
            drop(there);
            answer_of(child, here, time_limit)
        }
        Err(_) => Ok(work()),
    }
}

/// The directory has two links, and one for each thread (`proc_task_getattr` in Linux's base.c).
fn is_single_threaded() -> bool {
    std::fs::metadata("/proc/self/task").is_ok_and(|tasks| tasks.nlink() == 3)
}

/// Flushes the output and exits. What the runtimes of Rust and C would tidy up first, the kernel does for less.
pub fn exit(code: i32) -> ! {
    let _ = std::io::stdout().flush();
    // SAFETY: it takes an integer, and may be called at any time.
    unsafe { nix::libc::_exit(code) }
}

/// The child dies with the agent.
fn work_as_child(agent: Pid, mut there: UnixStream, work: impl FnOnce() -> i32) -> ! {
    if set_pdeathsig(Signal::SIGKILL).is_err() || getppid() != agent {
        std::process::exit(1);
    }
    leave_terminal();
    share_heap();
    let code = work();
    let _ = std::io::stdout().flush();
    let _ = there.write_all(&code.to_le_bytes());
    exit(code)
}

/// glibc would map a heap for each thread. These threads only take turns, and live for milliseconds.
fn share_heap() {
    // SAFETY: it takes two integers, and no other thread exists yet that could be allocating.
    #[cfg(target_env = "gnu")]
    unsafe {
        nix::libc::mallopt(nix::libc::M_ARENA_MAX, 1);
    }
}

/// Detaches from the terminal. PostgreSQL's programs run as the instance's system user, who could otherwise type into
/// root's terminal (`TIOCSTI`). Under Pacemaker there is no terminal, and the child stays in the process group that
/// Pacemaker kills.
fn leave_terminal() {
    if File::open("/dev/tty").is_ok() {
        let _ = setsid();
    }
}

fn answer_of(child: Pid, mut here: UnixStream, time_limit: Duration) -> Result<i32, String> {
    let mut code = [0; 4];
    let reported = here.set_read_timeout(Some(time_limit)).and_then(|()| here.read_exact(&mut code));
    match reported {
        Ok(()) => {
            reap(child, ENDS);
            Ok(i32::from_le_bytes(code))
        }
        Err(error) if error.kind() == ErrorKind::UnexpectedEof => match reap(child, time_limit) {
            Some(WaitStatus::Exited(_, code)) => Ok(code),
            Some(WaitStatus::Signaled(_, signal, _)) => {
                Err(format!("the agent was terminated by {signal} during the action"))
            }
            _ => Err("the agent exited without a result".to_owned()),
        },
        Err(_) => {
            // It is not reaped yet, so its id cannot have been reused.
            let _ = kill(child, Signal::SIGKILL);
            let s = time_limit.as_secs();
            Err(format!(
                "the agent hangs and was killed after {s} s; check that the disk of the data directory responds"
            ))
        }
    }
}

fn reap(child: Pid, within: Duration) -> Option<WaitStatus> {
    let (deadline, mut pace) = (Deadline::after(within), Pace::up_to(Duration::from_millis(10)));
    loop {
        match waitpid(child, Some(WaitPidFlag::WNOHANG)) {
            Ok(WaitStatus::StillAlive) if pace.step(deadline) => {}
            Ok(WaitStatus::StillAlive) | Err(_) => return None,
            Ok(status) => return Some(status),
        }
    }
}
