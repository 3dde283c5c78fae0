//! Signals: sending one to the right process, and holding back those that ask a command to end until it has cleaned up.

use std::io;
use std::os::fd::{AsRawFd, FromRawFd, OwnedFd};
use std::os::unix::process::CommandExt;
use std::process::Command;
use std::sync::OnceLock;
use std::sync::atomic::Ordering::SeqCst;
use std::sync::atomic::{AtomicI32, AtomicUsize};
use std::time::Duration;

use nix::libc;
use nix::sys::signal::{SigSet, SigmaskHow, Signal, kill};
use nix::sys::signalfd::{SfdFlags, SignalFd};
use nix::unistd::Pid;

use super::clock::{Deadline, Pace};

/// One process, alive or not. Whatever is learned about its id while this handle exists applies to the process that
/// gets the signals, if it was still alive then.
///
/// It is pinned by a file descriptor. Its id may be reused, but the descriptor never refers to another process.
#[derive(Debug)]
pub struct ProcessHandle {
    pid: i32,
    /// `None` where there are no such descriptors: before Linux 5.3, or where a container's filter forbids them. A stop must
    /// work there, too.
    descriptor: Option<OwnedFd>,
}

impl ProcessHandle {
    /// Pins a process.
    pub fn of(pid: i32) -> io::Result<ProcessHandle> {
        if pid < 2 {
            // kill(2) takes 0 and negative ids for groups, and init is never signalled.
            return Err(io::ErrorKind::InvalidInput.into());
        }
        // SAFETY: pidfd_open(2) takes two integers and no pointer.
        let result = unsafe { libc::syscall(libc::SYS_pidfd_open, pid, 0) };
        let error = io::Error::last_os_error();
        let descriptor = match libc::c_int::try_from(result) {
            // SAFETY: a descriptor that the kernel has just made for this call; nobody else has it.
            Ok(raw) if raw >= 0 => Some(unsafe { OwnedFd::from_raw_fd(raw) }),
            _ if error.raw_os_error() == Some(libc::ESRCH) => return Err(error),
            _ => None,
        };
        Ok(ProcessHandle { pid, descriptor })
    }

    /// Sends a signal.
    pub fn send(&self, signal: Signal) -> io::Result<()> {
        let Some(descriptor) = &self.descriptor else {
            return kill(Pid::from_raw(self.pid), signal).map_err(io::Error::from);
        };
        let none = std::ptr::null::<libc::siginfo_t>();
        // SAFETY: pidfd_send_signal(2) takes a descriptor that is open for the duration of the call, an integer, a null
        // pointer, which it takes for the information that kill(2) gives, and an integer.
        let result = unsafe {
            libc::syscall(libc::SYS_pidfd_send_signal, descriptor.as_raw_fd(), signal as libc::c_int, none, 0)
        };
        if result == 0 { Ok(()) } else { Err(io::Error::last_os_error()) }
    }
}

/// Where the signals are read while they are held. It is made once, and never closed.
static SOURCE: OnceLock<SignalFd> = OnceLock::new();
/// How many [`Interrupts`] exist.
static HOLDS: AtomicUsize = AtomicUsize::new(0);
/// How many interrupts have counted, and the last one's number.
static COUNT: AtomicUsize = AtomicUsize::new(0);
static LAST: AtomicI32 = AtomicI32::new(libc::SIGINT);

/// How often this process has been asked to end while that was held back. Only Ctrl-C counts more than once: a dropped
/// connection brings one hangup from the kernel and one from the shell. The kernel also notes a signal that is ignored,
/// but under `nohup` a hangup is to end nothing.
pub fn interruptions() -> usize {
    while let Some(Ok(Some(noted))) = SOURCE.get().map(SignalFd::read_signal) {
        let number = libc::c_int::try_from(noted.ssi_signo).unwrap_or(libc::SIGTERM);
        if number != libc::SIGHUP || disposition(Signal::SIGHUP) != libc::SIG_IGN {
            count(number);
        }
    }
    COUNT.load(SeqCst)
}

/// This is also a signal handler, so it may touch nothing but atomics.
extern "C" fn count(number: libc::c_int) {
    if number == libc::SIGINT || COUNT.load(SeqCst) == 0 {
        LAST.store(number, SeqCst);
        COUNT.fetch_add(1, SeqCst);
    }
}

/// The signal of the last of the [`interruptions`].
pub(super) fn last_interruption() -> Signal {
    Signal::try_from(LAST.load(SeqCst)).unwrap_or(Signal::SIGTERM)
}

/// While one of these exists, Ctrl-C, a hangup and SIGTERM are only noted. Programs that are started meanwhile inherit
/// the mask, so the terminal does not kill them halfway either.
#[derive(Debug)]
pub struct Interrupts {
    /// How many this one has reported.
    reported: AtomicUsize,
}

impl Interrupts {
    /// Begins to note them.
    pub fn hold() -> io::Result<Self> {
        if SOURCE.get().is_none() {
            let _ = SOURCE.set(SignalFd::with_flags(&signals(), SfdFlags::SFD_NONBLOCK | SfdFlags::SFD_CLOEXEC)?);
        }
        if HOLDS.fetch_add(1, SeqCst) == 0 {
            COUNT.store(0, SeqCst);
            count_in_other_threads(true);
        }
        let held = Interrupts { reported: AtomicUsize::new(0) };
        signals().thread_block()?;
        Ok(held)
    }

    /// Waits for one, and returns whether it has come since the last call.
    pub fn comes_before(&self, deadline: Deadline) -> bool {
        let mut pace = Pace::up_to(Duration::from_millis(50));
        while interruptions() <= self.reported.load(SeqCst) {
            if !pace.step(deadline) {
                return false;
            }
        }
        self.reported.fetch_add(1, SeqCst);
        true
    }

    /// Lets these signals reach a program that is started while they are held.
    pub(super) fn release_in(command: &mut Command) -> &mut Command {
        let held = signals();
        // SAFETY: the closure runs in the forked child before exec, makes one system call, allocates nothing and takes no
        // lock.
        unsafe { command.pre_exec(move || Ok(held.thread_unblock()?)) }
    }
}

/// Starts a thread that blocks these signals from the start, so that the terminal kills none of its programs.
pub fn spawn_uninterrupted(work: impl FnOnce() + Send + 'static) -> io::Result<std::thread::JoinHandle<()>> {
    // A thread begins with the mask of the one that starts it.
    let before = signals().thread_swap_mask(SigmaskHow::SIG_BLOCK)?;
    let thread = std::thread::Builder::new().spawn(work);
    before.thread_set_mask()?;
    thread
}

/// A mask covers only its thread, and those that it starts later. One from before may still wait for a name server or
/// for PostgreSQL. The kernel would deliver the signal there, and its default action ends the whole process.
fn count_in_other_threads(is_wanted: bool) {
    let counting = count as extern "C" fn(libc::c_int) as libc::sighandler_t;
    let (old, new) = if is_wanted { (libc::SIG_DFL, counting) } else { (counting, libc::SIG_DFL) };
    for signal in signals().iter().filter(|signal| disposition(*signal) == old) {
        // SAFETY: `new` is the default action or `count`, which is safe in a signal handler.
        unsafe { libc::signal(signal as libc::c_int, new) };
    }
}

fn disposition(signal: Signal) -> libc::sighandler_t {
    // SAFETY: without a new action, sigaction(2) only fills in the old one, which lives here. One of zeros is valid.
    unsafe {
        let mut action: libc::sigaction = std::mem::zeroed();
        libc::sigaction(signal as libc::c_int, std::ptr::null(), &mut action);
        action.sa_sigaction
    }
}

impl Drop for Interrupts {
    fn drop(&mut self) {
        if HOLDS.fetch_sub(1, SeqCst) == 1 {
            count_in_other_threads(false);
            let _ = signals().thread_unblock();
        }
    }
}

fn signals() -> SigSet {
    Signal::SIGINT | Signal::SIGTERM | Signal::SIGHUP
}

#[cfg(test)]
mod tests {
    use std::os::unix::process::ExitStatusExt;

    use super::*;

    #[test]
    fn a_signal_reaches_the_process_that_is_held() {
        let mut child = Command::new("sleep").arg("60").spawn().unwrap();
        let handle = ProcessHandle::of(i32::try_from(child.id()).unwrap()).unwrap();
        handle.send(Signal::SIGKILL).unwrap();
        assert_eq!(child.wait().unwrap().signal(), Some(libc::SIGKILL));
        // Whoever has the number now is another one.
        assert_eq!(handle.send(Signal::SIGKILL).unwrap_err().raw_os_error(), Some(libc::ESRCH));
    }

    /// It runs in a process of its own, since other tests would take the signals for theirs.
    #[test]
    fn a_thread_from_before_does_not_let_an_interrupt_end_the_process() {
        const ALONE: &str = "PGBATON_TEST_RUNS_ALONE";
        if std::env::var_os(ALONE).is_some() {
            let (go, told) = std::sync::mpsc::channel();
            let earlier = std::thread::spawn(move || told.recv().map(nix::sys::signal::raise));
            let held = Interrupts::hold().unwrap();
            go.send(Signal::SIGTERM).unwrap();
            earlier.join().unwrap().unwrap().unwrap();
            println!("noted {} {}", interruptions(), last_interruption());
            drop(held);
            return nix::sys::signal::raise(Signal::SIGTERM).unwrap();
        }
        let mut alone = Command::new(std::env::current_exe().unwrap());
        let output = alone.args(["a_thread_from_before_does_not", "--nocapture"]).env(ALONE, "1").output().unwrap();
        assert!(String::from_utf8_lossy(&output.stdout).contains("noted 1 SIGTERM"), "{output:?}");
        assert_eq!(output.status.signal(), Some(libc::SIGTERM), "afterwards the signal ends it again");
    }

    #[test]
    fn numbers_that_kill_takes_for_many_processes_are_none() {
        for pid in [-1, 0, 1, i32::MIN, i32::MAX] {
            assert!(ProcessHandle::of(pid).is_err(), "{pid}");
        }
    }
}
