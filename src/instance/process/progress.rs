//! Whether server processes make progress, judged by their counters in `/proc`.

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use super::processes;
use super::procfs::{Stat, begin_of_live, is_client, is_suspended, postmaster_among, title};
use crate::instance::Instance;
use crate::instance::files::pidfile;
use crate::policy::lifecycle::progress::{Work, Works, has_worked, note_waits};
use crate::sys::{Deadline, Pace, ms_since_boot, read_text};
use crate::types::PostmasterStatus;

/// The interval between two samples.
pub(in crate::instance) const STEP: Duration = Duration::from_millis(200);

/// A clock tick, as `/proc` counts.
const MS_PER_TICK: u64 = 10;

/// Who is watched.
#[derive(Debug)]
enum Whom {
    /// These, as long as they live.
    These(Vec<i32>),
    /// The processes of this data directory that currently have one of these titles.
    Titled(Box<Instance>, &'static [&'static str]),
}

/// A watch over server processes and the programs that they run.
#[derive(Debug)]
pub struct Watch {
    whom: Whom,
    mark: Works,
    begun: Instant,
    worked: Instant,
    looked: Instant,
}

impl Watch {
    fn over(whom: Whom) -> Self {
        let (mark, now) = (whom.works(), Instant::now());
        Watch { whom, mark, begun: now, worked: now, looked: now }
    }

    /// How long there has been no progress.
    pub fn idle_for(&mut self) -> Duration {
        if self.looked.elapsed() >= STEP { self.idle_now() } else { self.worked.elapsed() }
    }

    /// Like `idle_for`, by a new sample, however recent the last one is.
    pub(super) fn idle_now(&mut self) -> Duration {
        self.looked = Instant::now();
        let now = self.whom.works();
        if has_worked(&self.mark, &now) {
            (self.mark, self.worked) = (now, self.looked);
        } else {
            note_waits(&mut self.mark, &now);
        }
        self.worked.elapsed()
    }

    /// Whether there was any progress since the watch began.
    pub fn has_worked(&mut self) -> bool {
        self.idle_for();
        self.worked > self.begun
    }

    /// Waits for progress, and returns whether there was any.
    pub fn sees_work_by(mut self, deadline: Deadline) -> bool {
        let mut pace = Pace::up_to(STEP);
        while !self.has_worked() {
            if !pace.step(deadline) {
                return false;
            }
        }
        true
    }

    /// Resets the idle time, as if there had just been progress.
    pub fn restart(&mut self) {
        self.worked = Instant::now();
    }
}

impl Whom {
    fn works(&self) -> Works {
        let pids = match self {
            Whom::These(pids) => pids.clone(),
            Whom::Titled(instance, titles) => titled(instance, titles),
        };
        let all: BTreeSet<_> = pids.iter().flat_map(|pid| family(*pid)).collect();
        all.into_iter().filter_map(|pid| Some((pid, work(pid)?))).collect()
    }
}

/// Watches the startup process, which replays WAL and ends recovery. The checkpointer's work does not advance a
/// promotion.
pub fn watch_startup(instance: &Instance) -> Watch {
    Watch::over(Whom::Titled(Box::new(instance.clone()), &["startup"]))
}

/// Watches the recovery of a server that cannot be queried, including its final checkpoint.
pub fn watch_recovery(instance: &Instance) -> Watch {
    Watch::over(Whom::Titled(Box::new(instance.clone()), &["startup", "checkpointer"]))
}

/// Watches the WAL receiver.
pub fn watch_receiver(instance: &Instance) -> Watch {
    Watch::over(Whom::Titled(Box::new(instance.clone()), &["walreceiver"]))
}

/// Watches a checkpoint.
pub fn watch_checkpointer(instance: &Instance) -> Watch {
    Watch::over(Whom::Titled(Box::new(instance.clone()), &["checkpointer"]))
}

/// Whether the startup process was stopped by a signal or a debugger.
pub fn recovery_is_suspended(instance: &Instance) -> bool {
    titled(instance, &["startup"]).into_iter().any(is_suspended)
}

/// The WAL receiver or startup process, with its title, if it was stopped by a signal or a debugger.
pub fn suspended_follower(instance: &Instance) -> Option<(i32, String)> {
    let of_server = processes::postmaster(instance).map(children).unwrap_or_default();
    let follows = |pid| ["startup", "walreceiver"].iter().any(|name| is_titled(pid, name));
    let pid = of_server.into_iter().find(|pid| is_suspended(*pid) && follows(*pid))?;
    Some((pid, title(pid)))
}

/// Whether the WAL receiver or the startup process is in a wait that no signal ends.
pub fn follower_waits_for_disk(instance: &Instance) -> bool {
    titled(instance, &["startup", "walreceiver"]).into_iter().filter_map(Stat::of_live).any(|stat| stat.state == 'D')
}

/// Terminates the slot synchronization worker (17 and newer). A promotion waits for it, while it waits for the lost
/// primary (`ShutDownSlotSync` in slotsync.c).
pub fn terminate_slot_sync(instance: &Instance) {
    titled(instance, &["slotsync"]).into_iter().for_each(|pid| processes::terminate(instance, pid));
}

/// How long the startup process has been running a program, such as `restore_command`.
pub fn fetches_for(instance: &Instance) -> Option<Duration> {
    let waiting = titled(instance, &["startup"]).into_iter().filter(|pid| !is_suspended(*pid));
    waiting.flat_map(children).filter_map(age_of).max()
}

/// The age of the startup process of a server that accepts no connections yet, unless it waits for its archive.
pub fn starts_for(instance: &Instance) -> Option<Duration> {
    pidfile::read(instance).filter(|file| file.status == PostmasterStatus::Starting)?;
    titled(instance, &["startup"]).into_iter().filter(|pid| children(*pid).is_empty()).find_map(age_of)
}

/// The age of the youngest backend of a client that has logged in.
pub fn newest_login(instance: &Instance) -> Option<Duration> {
    processes::logged_in(instance).into_iter().filter_map(age_of).min()
}

/// The age of the postmaster.
pub fn age(instance: &Instance) -> Option<Duration> {
    age_of(processes::postmaster(instance)?)
}

/// Watches the current processes that a shutdown has to wait for. Left out are the postmaster, which only waits; the
/// logging collector, which logs rejected clients; the archiver, which may have hours of work; and clients, whose
/// computations (in PL/Python, for instance) may ignore signals.
pub fn watch_shutdown(instance: &Instance) -> Watch {
    let is_waited_for = |pid: &i32| !is_titled(*pid, "archiver") && !is_client(&title(*pid));
    Watch::over(Whom::These(workers(instance).into_iter().filter(is_waited_for).collect()))
}

/// Watches one process.
pub(in crate::instance) fn watch_process(pid: i32) -> Watch {
    Watch::over(Whom::These(vec![pid]))
}

/// Watches the present archiver and its command. A server that shuts down starts no other, and each search for one would
/// compete with thousands of backends that exit.
pub fn watch_archiver(instance: &Instance) -> Watch {
    Watch::over(Whom::These(titled(instance, &["archiver"])))
}

/// Whether the archiver is working on a file (`archiver archiving 0000..`).
pub fn is_archiving(instance: &Instance) -> bool {
    titled(instance, &["archiver"]).into_iter().any(|pid| title(pid).contains("archiver archiving"))
}

/// Makes the archiver look for work, which it otherwise does when a segment is full, or after a minute (pgarch.c).
pub fn wake_archiver(instance: &Instance) {
    titled(instance, &["archiver"]).into_iter().for_each(|pid| processes::wake(instance, pid));
}

/// Makes the archiver finish its current file and start no other (`pgarch_ArchiverCopyLoop` in pgarch.c). A killed
/// command may leave half a file in the archive and refuse that name later.
pub fn terminate_archiver(instance: &Instance) {
    titled(instance, &["archiver"]).into_iter().for_each(|pid| processes::terminate(instance, pid));
}

/// The titles of the processes that a shutdown waits for.
pub fn workers_in_words(instance: &Instance) -> String {
    let titles = workers(instance).into_iter().map(|pid| format!("{pid} ({})", title(pid)));
    titles.collect::<Vec<_>>().join(", ")
}

/// The id and title of the startup process, for messages.
pub fn startup_in_words(instance: &Instance) -> String {
    let pid = titled(instance, &["startup"]).first().copied();
    pid.map_or("not seen".to_owned(), |pid| {
        let suspended = if is_suspended(pid) { ", suspended by a signal or a debugger" } else { "" };
        format!("{pid}, '{}'{suspended}", title(pid))
    })
}

/// Whether a WAL receiver streams, judged by its title: `walreceiver streaming 0/3000060` (`walreceiver.c`). Unknown
/// while it is connecting, and when `update_process_title` is off.
pub fn streams_by_title(instance: &Instance) -> Option<bool> {
    let receivers = titled(instance, &["walreceiver"]);
    let streams = receivers.iter().any(|pid| title(*pid).contains("walreceiver streaming"));
    (streams || receivers.is_empty()).then_some(streams)
}

fn workers(instance: &Instance) -> Vec<i32> {
    let all = processes::of(instance).all();
    let postmaster = processes::postmaster(instance).or_else(|| postmaster_among(&all));
    all.into_iter().filter(|pid| Some(*pid) != postmaster && !is_titled(*pid, "logger")).collect()
}

pub(in crate::instance) fn titled(instance: &Instance, titles: &[&str]) -> Vec<i32> {
    titled_among(processes::of(instance).all(), titles)
}

/// Between fork and exec, the shell for a `restore_command` or an `archive_command` has its parent's title. It is left
/// out: a signal that is meant for the parent would kill it, and a standby exits when its `restore_command` is killed.
fn titled_among(mut pids: Vec<i32>, titles: &[&str]) -> Vec<i32> {
    let has_title = |pid| titles.iter().any(|title| is_titled(pid, title));
    pids.retain(|pid| has_title(*pid) && Stat::of_live(*pid).is_some_and(|stat| !has_title(stat.parent)));
    pids
}

/// The id and start time of the live postmaster, which together are unique.
pub fn postmaster_identity(instance: &Instance) -> Option<(i32, u64)> {
    let pid = processes::postmaster(instance)?;
    Some((pid, begin_of_live(pid)?))
}

/// `postgres: startup recovering 00..`, with `cluster_name` `postgres: NAME: startup ..` (ps_status.c).
fn is_titled(pid: i32, name: &str) -> bool {
    let title = title(pid);
    // A client's title has the name of its role in that place.
    let Some(rest) = title.strip_prefix("postgres: ").filter(|_| !is_client(&title)) else { return false };
    let begins = |rest: &str| rest.split_whitespace().next() == Some(name);
    begins(rest) || rest.split_once(": ").is_some_and(|(_, rest)| begins(rest))
}

/// The process and its descendants, such as `restore_command` and `archive_command`. The children of a suspended
/// process do not count.
fn family(pid: i32) -> Vec<i32> {
    if is_suspended(pid) {
        return vec![pid];
    }
    std::iter::once(pid).chain(children(pid).into_iter().flat_map(family)).collect()
}

fn children(pid: i32) -> Vec<i32> {
    let text = read_text(format!("/proc/{pid}/task/{pid}/children")).unwrap_or_default();
    text.split_whitespace().filter_map(|pid| pid.parse().ok()).collect()
}

/// The kernel records the start of a process in ticks since boot.
pub(in crate::instance) fn age_of(pid: i32) -> Option<Duration> {
    let begin = begin_of_live(pid)?;
    Some(Duration::from_millis(ms_since_boot().saturating_sub(begin * MS_PER_TICK)))
}

/// The counters of a process; `None` when it is gone. At the end of a large checkpoint a process may wait for the disk
/// for minutes without reading or writing, but it is woken for each finished page.
fn work(pid: i32) -> Option<Work> {
    let Stat { state, ticks, .. } = Stat::of_live(pid)?;
    // A sender exchanges keepalives at full speed with a receiver that answers and does not confirm.
    let ticks = if is_titled(pid, "walsender") { 0 } else { ticks };
    let waits_for_disk = state == 'D';
    Some(Work { bytes: bytes(pid), ticks, waits: if waits_for_disk { waits(pid) } else { None } })
}

/// How often the process has waited for something (proc(5)).
fn waits(pid: i32) -> Option<u64> {
    let status = read_text(format!("/proc/{pid}/status")).ok()?;
    status.lines().find_map(|line| line.strip_prefix("voluntary_ctxt_switches:"))?.trim().parse().ok()
}

/// The bytes that went through read and write calls, cached pages included. A kernel without I/O accounting has no such
/// file.
fn bytes(pid: i32) -> Option<u64> {
    let text = read_text(format!("/proc/{pid}/io")).ok()?;
    let value = |name: &str| text.lines().find_map(|line| line.strip_prefix(name)?.trim().parse::<u64>().ok());
    Some(value("rchar:")?.saturating_add(value("wchar:")?))
}

#[cfg(test)]
mod tests {
    use std::io::Read;
    use std::os::unix::process::CommandExt;
    use std::process::{Command, Stdio};

    use super::*;

    #[test]
    fn a_child_that_still_has_its_parents_title_is_not_taken_for_the_parent() {
        let mut startup = Command::new("sh");
        startup.arg0("postgres: startup").args(["-c", "( echo; read -r line ); true"]);
        let mut startup = startup.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().unwrap();
        startup.stdout.take().unwrap().read_exact(&mut [0]).unwrap();
        let pid = i32::try_from(startup.id()).unwrap();
        let both = family(pid);
        assert!(is_titled(both[1], "startup"));
        assert_eq!(titled_among(both, &["startup"]), [pid]);
        startup.wait().unwrap();
    }

    #[test]
    fn a_process_that_sleeps_does_nothing_and_its_program_is_seen() {
        let script = "echo; read -r line; dd if=/dev/zero of=/dev/null bs=8k count=2 2>/dev/null; echo; exec sleep 60";
        let mut shell = Command::new("sh");
        let mut shell = shell.args(["-c", script]).stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().unwrap();
        let pid = i32::try_from(shell.id()).unwrap();
        let mut output = shell.stdout.take().unwrap();
        output.read_exact(&mut [0]).unwrap();
        while Stat::of_live(pid).unwrap().state != 'S' {
            std::thread::sleep(STEP / 4);
        }
        let mut watch = Watch::over(Whom::These(vec![pid]));
        std::thread::sleep(STEP * 3);
        assert!(watch.idle_for() >= STEP * 3);
        drop(shell.stdin.take());
        output.read_exact(&mut [0]).unwrap();
        std::thread::sleep(STEP);
        assert!(watch.has_worked());
        assert!(watch.idle_for() + STEP * 3 <= watch.begun.elapsed());
        assert!(children(pid).is_empty());
        assert!(age_of(pid).is_some_and(|age| age >= STEP && age < Duration::from_secs(60)), "{:?}", age_of(pid));
        shell.kill().unwrap();
        shell.wait().unwrap();
        assert_eq!(work(pid), None);
    }
}
