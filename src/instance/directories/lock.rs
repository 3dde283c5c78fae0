//! The lock file of a rejoin, beside the data directory. The worker and the programs that it runs hold it, so it is
//! free once none of them can write to the directory.
//!
//! The file belongs to the instance's system user, as the worker does, so any process of that user can hold it too. The
//! holders are therefore looked up in `/proc`, and a holder that is not a worker does not prevent the resource from
//! stopping.

use std::fs::{self, File, OpenOptions};
use std::io::{self, Read, Write};
use std::os::unix::fs::{MetadataExt, OpenOptionsExt};
use std::path::{Path, PathBuf};
use std::time::Duration;

use nix::fcntl::{FcntlArg, FdFlag, Flock, FlockArg, fcntl};
use nix::libc;

use crate::instance::files::io::beside;
use crate::instance::process::procfs::process_ids;
use crate::sys::{Deadline, Pace, selinux};

fn lock_path(data: &Path) -> PathBuf {
    beside(data, ".rejoin.lock")
}

/// How long to wait for the lock: a process that only checks for a worker holds it briefly, and must not be taken for
/// one.
const ASKING: Duration = Duration::from_secs(1);

fn lock_unless_at_work(mut file: File) -> io::Result<Option<Flock<File>>> {
    let deadline = Deadline::after(ASKING);
    let mut pace = Pace::up_to(Duration::from_millis(20));
    loop {
        file = match Flock::lock(file, FlockArg::LockExclusiveNonblock) {
            Ok(lock) => return Ok(Some(lock)),
            Err((file, nix::Error::EWOULDBLOCK)) if pace.step(deadline) => file,
            Err((_, nix::Error::EWOULDBLOCK)) => return Ok(None),
            Err((_, error)) => return Err(error.into()),
        };
    }
}

/// The lock of this process and of the programs that it runs.
pub(in crate::instance) struct Lock(Flock<File>);

impl Lock {
    /// Starts a program that does not inherit the lock: one that writes nothing here and may outlive the work.
    pub(in crate::instance) fn without<T>(&self, start: impl FnOnce() -> T) -> T {
        let _ = fcntl(&*self.0, FcntlArg::F_SETFD(FdFlag::FD_CLOEXEC));
        let started = start();
        let _ = fcntl(&*self.0, FcntlArg::F_SETFD(FdFlag::empty()));
        started
    }
}

/// Takes the lock. `None` when another worker has it.
pub(in crate::instance) fn take_lock(data: &Path) -> io::Result<Option<Lock>> {
    let mut options = OpenOptions::new();
    options.read(true).write(true).create(true).truncate(false).mode(0o600).custom_flags(libc::O_NOFOLLOW);
    let Some(mut lock) = lock_unless_at_work(options.open(lock_path(data))?)? else { return Ok(None) };
    fcntl(&*lock, FcntlArg::F_SETFD(FdFlag::empty()))?;
    // SELinux closes an inherited file in a server that may not use its label, and the parent's is often such a one.
    if let Err(error) = selinux::label_like(&lock, data) {
        log::warn!("cannot give {} the data directory's SELinux label: {error}", lock_path(data).display());
    }
    lock.set_len(0)?;
    lock.write_all(std::process::id().to_string().as_bytes())?;
    Ok(Some(Lock(lock)))
}

/// The leader of the worker's process group, while any process of the group holds the lock.
pub(in crate::instance) fn worker(data: &Path) -> Option<i32> {
    let mut options = OpenOptions::new();
    options.read(true).custom_flags(libc::O_NOFOLLOW | libc::O_NONBLOCK);
    let file = options.open(lock_path(data)).ok()?;
    match Flock::lock(file, FlockArg::LockSharedNonblock) {
        Err((file, nix::Error::EWOULDBLOCK)) => {
            let mut text = String::new();
            file.take(20).read_to_string(&mut text).ok()?;
            // A worker that has not written its PID yet still counts.
            Some(text.trim().parse().unwrap_or(0))
        }
        _ => None,
    }
}

/// The processes that hold the lock, workers or not.
pub(in crate::instance) fn holders(data: &Path) -> Vec<i32> {
    process_ids().filter(|pid| is_held_by(data, *pid)).collect()
}

/// Whether this process holds the lock.
pub(in crate::instance) fn is_held_by(data: &Path, pid: i32) -> bool {
    fs::symlink_metadata(lock_path(data)).is_ok_and(|file| holds(pid, (file.dev(), file.ino())))
}

/// Whether a process holds the lock on this device and inode. The lock shows in `fdinfo` (proc(5)) of every process
/// that shares the open file. Only locked files are examined: others may be on an unresponsive file server.
fn holds(pid: i32, lock: (u64, u64)) -> bool {
    let process = PathBuf::from(format!("/proc/{pid}"));
    let open = fs::read_dir(process.join("fdinfo")).into_iter().flatten().flatten();
    let is_locked = |info: &Path| {
        let text = fs::read_to_string(info).unwrap_or_default();
        text.lines().any(|line| line.starts_with("lock:") && line.contains("FLOCK"))
    };
    let mut locked =
        open.filter(|entry| is_locked(&entry.path())).map(|entry| process.join("fd").join(entry.file_name()));
    locked.any(|file| fs::metadata(file).is_ok_and(|found| (found.dev(), found.ino()) == lock))
}

/// Whether a process runs the agent, or a program of this directory. After an upgrade the link ends in ` (deleted)`.
pub(in crate::instance) fn is_ours(pid: i32, programs: &Path) -> bool {
    let link = |path: String| {
        let text = fs::read_link(path).unwrap_or_default().to_string_lossy().into_owned();
        PathBuf::from(text.trim_end_matches(" (deleted)"))
    };
    let (theirs, agent) = (link(format!("/proc/{pid}/exe")), link("/proc/self/exe".to_owned()));
    let programs = fs::canonicalize(programs).unwrap_or_else(|_| programs.to_owned());
    theirs == agent || theirs.parent() == Some(&programs)
}

#[cfg(test)]
mod tests {
    use std::io::Read;
    use std::process::{Command, Stdio};

    use super::*;

    #[test]
    fn there_is_one_worker() {
        let directory = tempfile::tempdir().unwrap();
        let data = directory.path().join("main");
        assert_eq!(worker(&data), None);
        let lock = take_lock(&data).unwrap().unwrap();
        assert!(take_lock(&data).unwrap().is_none());
        assert_eq!(worker(&data), i32::try_from(std::process::id()).ok());
        drop(lock);
        assert_eq!(worker(&data), None);
    }

    #[test]
    fn who_only_asks_keeps_no_worker_from_its_work() {
        let directory = tempfile::tempdir().unwrap();
        let data = directory.path().join("main");
        let asker = Flock::lock(File::create(lock_path(&data)).unwrap(), FlockArg::LockShared).unwrap();
        assert_eq!(worker(&data), None);
        std::thread::scope(|scope| {
            scope.spawn(|| {
                std::thread::sleep(ASKING / 50);
                drop(asker);
            });
            assert!(take_lock(&data).unwrap().is_some());
        });
    }

    #[test]
    fn who_holds_it_is_known_and_whether_that_is_a_worker() {
        let directory = tempfile::tempdir().unwrap();
        let data = directory.path().join("main");
        assert!(holders(&data).is_empty());
        let lock = take_lock(&data).unwrap().unwrap();
        let own = i32::try_from(std::process::id()).unwrap();
        let mut command = Command::new("sh");
        command.args(["-c", "echo; read -r line"]).stdin(Stdio::piped()).stdout(Stdio::piped());
        let mut program = command.spawn().unwrap();
        program.stdout.take().unwrap().read_exact(&mut [0]).unwrap();
        let theirs = i32::try_from(program.id()).unwrap();
        // Programs that other tests start meanwhile inherit the lock too.
        let found = holders(&data);
        assert!(found.contains(&own) && found.contains(&theirs), "{found:?}");
        assert!(!found.contains(&nix::unistd::getppid().as_raw()), "{found:?}");
        let at = fs::canonicalize("/proc/self/exe").unwrap();
        assert!(is_ours(own, Path::new("/none")) && is_ours(own, at.parent().unwrap()));
        assert!(!is_ours(theirs, Path::new("/none")) && is_ours(theirs, Path::new("/usr/bin")));
        drop(lock);
        program.kill().unwrap();
        program.wait().unwrap();
        // A process that has the file open without the lock is not a holder.
        let _open = File::open(lock_path(&data)).unwrap();
        assert!(holders(&data).is_empty());
    }
}
