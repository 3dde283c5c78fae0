//! One command at a time: a lock file keeps out the others of this node, and [`crate::policy::commands::turn`] those of
//! all others.

use std::fs::{DirBuilder, File};
use std::io::{self, Write};
use std::os::unix::fs::DirBuilderExt;
use std::path::Path;
use std::sync::mpsc::{self, RecvTimeoutError, Sender};
use std::sync::{Arc, Mutex, PoisonError};
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

use nix::errno::Errno;
use nix::fcntl::{Flock, FlockArg};
use nix::unistd::gethostname;

use super::error::{Error, Exit, refused_unchanged};
use super::output::Output;
use super::timeouts::Timeouts;
use crate::cluster::{ClusterError, drills, turn};
use crate::policy::commands::turn::{Entries, Entry, Rivals, Stage, Verdict};
use crate::policy::overview::facts::Source;
use crate::survey::snapshot::{Snapshot, Unavailable};
use crate::sys::{Deadline, Pace, ProgramError, now, read_text, spawn_uninterrupted};
use crate::types::NodeName;

/// It has the lock files of the commands that are running.
pub(super) const RUNNING: &str = "/run/pgbaton-commands";

const BETWEEN_LOOKS: Duration = Duration::from_millis(500);
/// How often the holder looks whether somebody asks. Pacemaker logs each write, so it shows life only then.
const BETWEEN_ANSWERS: Duration = Duration::from_secs(1);
/// A holder that has looked within this time cannot have been taken for killed.
const RECENTLY: Duration = Duration::from_secs(5);
/// A holder that runs has answered by this look.
const LATE: u32 = 6;
/// How long Corosync may take to deliver a request, which it does not while it loses a node.
const DELIVERY: u64 = 15;
/// How long the attribute daemon of a starting Pacemaker may take to accept connections, once the CIB answers.
const STARTING: u64 = 10;
/// The default of `stonith-timeout`.
const FENCING: u64 = 60;

/// Which other commands a command keeps out.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Reach {
    Cluster,
    /// It changes only this machine, which need not be in a cluster. Others may be prepared at the same time.
    Node,
    /// It neither stops nor moves anything, and has to work while another command runs.
    Nothing,
}

/// The right to change something. It ends when this is dropped.
pub(super) struct Turn {
    // In this order: the entry is removed before the next command of this node can write its own.
    holder: Option<Holder>,
    _lock: Flock<File>,
}

/// The entry of a command that waits for its user.
pub(super) struct Idle(NodeName, Entry);

impl Turn {
    /// Refuses while another command has the turn, or if one has had it since this one was `idle`.
    pub(super) fn take(
        timeouts: &Timeouts,
        out: Output,
        command: &str,
        reach: Reach,
        idle: Option<Idle>,
    ) -> Result<Self, Error> {
        let here = if reach == Reach::Cluster { node_in_cluster(timeouts)? } else { None };
        let host = gethostname().ok().and_then(|name| name.to_str()?.parse().ok());
        let mut entry = Entry {
            stage: Stage::Asks,
            count: 0,
            since: now().into(),
            pid: std::process::id(),
            who: user_at(here.as_ref().or(host.as_ref())),
            command: command.to_owned(),
        };
        let lock = lock_node(&entry)?;
        let Some(node) = here else { return Ok(Turn { holder: None, _lock: lock }) };
        let earlier = read_once_started(timeouts)?;
        refuse_if_overtaken(&earlier, idle)?;
        let holder = ask(timeouts, out, &node, &mut entry).and_then(|()| Holder::begin(node.clone(), entry));
        if holder.is_err() {
            let _ = turn::write(&node, None, timeouts.deadline(5));
        }
        let turn = Turn { holder: Some(holder?), _lock: lock };
        if earlier.values().any(|entry| entry.stage == Stage::Holds) {
            await_fencing(timeouts)?;
        }
        Ok(turn)
    }

    pub(super) fn is_in_cluster(&self) -> bool {
        self.holder.is_some()
    }

    /// Lets others have the turn while the user thinks.
    pub(super) fn rest(mut self) -> Option<Idle> {
        let holder = self.holder.as_mut()?;
        holder.stop_answering();
        let mut state = holder.state.lock().unwrap_or_else(PoisonError::into_inner);
        if !state.is_overtaken() {
            state.entry.stage = Stage::Idle;
            state.show_life().ok()?;
        }
        Some(Idle(state.node.clone(), Entry { stage: Stage::Idle, ..state.entry.clone() }))
    }

    /// Whether this command was suspended for so long that another has taken it for killed.
    pub(super) fn is_lost(&self) -> bool {
        self.holder.as_ref().is_some_and(|it| it.state.lock().unwrap_or_else(PoisonError::into_inner).is_overtaken())
    }
}

/// This node's name, if the cluster runs here. Where it does not, a command that needs it says so itself.
fn node_in_cluster(timeouts: &Timeouts) -> Result<Option<NodeName>, Error> {
    match Snapshot::take(None, timeouts.deadline(5)) {
        Ok(Snapshot { source: Source::Live, here, .. }) => Ok(here),
        Ok(_) | Err(Unavailable::Down) => Ok(None),
        Err(why) => Err(why.into()),
    }
}

/// The attribute daemon starts only after the CIB manager, by which the cluster was found to run.
fn read_once_started(timeouts: &Timeouts) -> Result<Entries, ClusterError> {
    let (deadline, mut pace) = (timeouts.deadline(STARTING), Pace::up_to(BETWEEN_LOOKS));
    loop {
        let entries = turn::read(timeouts.deadline(5));
        let has_failed = matches!(entries, Err(ClusterError::Program(ProgramError::Failed { .. })));
        if !has_failed || !pace.step(deadline) {
            return entries;
        }
    }
}

pub(super) fn open_lock(path: &Path) -> io::Result<File> {
    DirBuilder::new().recursive(true).mode(0o700).create(RUNNING)?;
    File::options().read(true).append(true).create(true).open(path)
}

/// The right to work on this node's directories for a major upgrade. The turn does not cover that: the agent starts a
/// worker for another node's command, which may outlast it.
pub(super) fn lock_upgrade(resource: &str) -> Result<Flock<File>, Error> {
    let path = Path::new(RUNNING).join(format!("upgrade-{resource}"));
    let file =
        open_lock(&path).map_err(|error| refused_unchanged(format!("cannot open {}: {error}", path.display())))?;
    Flock::lock(file, FlockArg::LockExclusiveNonblock)
        .map_err(|_| refused_unchanged("another upgrade is running on this node; wait for it, or interrupt it"))
}

fn lock_node(entry: &Entry) -> Result<Flock<File>, Error> {
    let path = Path::new(RUNNING).join("turn");
    let unusable = |error: io::Error| refused_unchanged(format!("cannot lock {}: {error}", path.display()));
    match Flock::lock(open_lock(&path).map_err(unusable)?, FlockArg::LockExclusiveNonblock) {
        Ok(mut lock) => {
            // Only a refusal needs the text, so a full /run stops no command.
            let _ = lock.set_len(0).and_then(|()| lock.write_all(turn::text(entry).as_bytes()));
            Ok(lock)
        }
        Err((_, Errno::EWOULDBLOCK)) => {
            // Its holder may have got it this very moment.
            thread::sleep(Duration::from_millis(100));
            match read_text(&path).ok().and_then(|text| turn::parse(&text)) {
                Some(holder) => Err(refusal(holder)),
                None => Err(refusal("another command runs on this node")),
            }
        }
        Err((_, errno)) => Err(unusable(errno.into())),
    }
}

fn refusal(holder: impl std::fmt::Display) -> Error {
    refused_unchanged(format!("{holder}, and only one command runs at a time; wait for its end, or interrupt it"))
}

fn refuse_if_overtaken(entries: &Entries, idle: Option<Idle>) -> Result<(), Error> {
    let Some(Idle(node, entry)) = idle else { return Ok(()) };
    // The question may have been answered before the entry was delivered.
    let is_untouched = |found: &Entry| found.pid == entry.pid && found.stage != Stage::Overtaken;
    if entries.get(&node).is_some_and(is_untouched) {
        return Ok(());
    }
    Err(refused_unchanged("another command has run while this one waited for the answer; repeat the command"))
}

/// The fencing that a killed drill has ordered goes on, and until it ends its target looks healthy to every check.
fn await_fencing(timeouts: &Timeouts) -> Result<(), Error> {
    let (deadline, mut pace) = (timeouts.deadline(FENCING), Pace::up_to(BETWEEN_LOOKS));
    while let Some(target) = drills::pending(timeouts.deadline(5)).ok().flatten() {
        if !pace.step(deadline) {
            return Err(refused_unchanged(format!("{target} is being fenced; see stonith_admin --history {target}")));
        }
    }
    Ok(())
}

/// Returns once no other command wants the turn.
fn ask(timeouts: &Timeouts, out: Output, node: &NodeName, entry: &mut Entry) -> Result<(), Error> {
    let mut rivals = Rivals::default();
    loop {
        entry.count += 1;
        let others = enter(node, entry, timeouts.deadline(DELIVERY))?;
        match rivals.judge(node, &others) {
            Verdict::Take => return Ok(overtake(others, timeouts.deadline(5))?),
            Verdict::Refused(holder) => return Err(refusal(holder)),
            Verdict::LookAgain(silent, LATE) => {
                out.step(&format!("{silent}, unless it was killed; waiting for a sign of life"));
            }
            Verdict::LookAgain(..) => {}
        }
        thread::sleep(BETWEEN_LOOKS);
    }
}

/// Writes the entry, and returns those of the other nodes as they are once it has come back.
fn enter(node: &NodeName, entry: &Entry, deadline: Deadline) -> Result<Entries, Error> {
    turn::write(node, Some(entry), deadline)?;
    let mut pace = Pace::up_to(Duration::from_millis(200));
    loop {
        let mut entries = turn::read(deadline.at_least(RECENTLY))?;
        // A long command is stored without its end.
        if entries.remove(node).is_some_and(|found| (found.pid, found.count) == (entry.pid, entry.count)) {
            return Ok(entries);
        }
        if !pace.step(deadline) {
            let why = "nothing was changed: Corosync delivers no messages, so another command may be running";
            return Err(Exit::CannotTell.because(format!("{why}; see pgbaton status, and try again")));
        }
    }
}

/// Tells the commands that wait for their users, or are only suspended.
fn overtake(others: Entries, deadline: Deadline) -> Result<(), ClusterError> {
    for (node, entry) in others.into_iter().filter(|(_, entry)| entry.stage != Stage::Overtaken) {
        turn::write(&node, Some(&Entry { stage: Stage::Overtaken, ..entry }), deadline)?;
    }
    Ok(())
}

/// Holds the turn in the cluster. A thread answers those who ask, whatever the command waits for.
struct Holder {
    state: Arc<Mutex<State>>,
    answering: Option<(Sender<()>, JoinHandle<()>)>,
}

struct State {
    node: NodeName,
    entry: Entry,
    /// The other nodes' entries at the last look, and its time.
    others: Entries,
    looked: Instant,
}

impl Holder {
    fn begin(node: NodeName, entry: Entry) -> Result<Self, Error> {
        let entry = Entry { stage: Stage::Holds, ..entry };
        let mut state = State { node, entry, others: Entries::new(), looked: Instant::now() };
        state.show_life()?;
        let (state, (stop, stopped)) = (Arc::new(Mutex::new(state)), mpsc::channel());
        let shared = Arc::clone(&state);
        let thread = spawn_uninterrupted(move || {
            while stopped.recv_timeout(BETWEEN_ANSWERS) == Err(RecvTimeoutError::Timeout) {
                shared.lock().unwrap_or_else(PoisonError::into_inner).answer();
            }
        });
        let thread = thread.map_err(|error| refused_unchanged(format!("cannot start a thread: {error}")))?;
        Ok(Holder { state, answering: Some((stop, thread)) })
    }

    fn stop_answering(&mut self) {
        if let Some((stop, thread)) = self.answering.take() {
            drop(stop);
            let _ = thread.join();
        }
    }
}

impl Drop for Holder {
    fn drop(&mut self) {
        self.stop_answering();
        let state = self.state.lock().unwrap_or_else(PoisonError::into_inner);
        if state.entry.stage == Stage::Holds {
            // If that fails, the next command takes this one for killed.
            let _ = turn::write(&state.node, None, Deadline::after(RECENTLY));
        }
    }
}

impl State {
    fn show_life(&mut self) -> Result<(), ClusterError> {
        self.entry.count += 1;
        turn::write(&self.node, Some(&self.entry), Deadline::after(RECENTLY))
    }

    /// The entry is missing after a restart of the attribute daemon, which `create` causes itself.
    fn answer(&mut self) {
        if self.entry.stage != Stage::Holds {
            return;
        }
        let Ok(mut others) = turn::read(Deadline::after(RECENTLY)) else { return };
        let own = others.remove(&self.node);
        if own.as_ref().is_some_and(|own| own.stage == Stage::Overtaken) {
            self.entry.stage = Stage::Overtaken;
            return;
        }
        let is_asked = others != self.others && others.values().any(Entry::wants_turn);
        if own.is_none() || is_asked {
            // Whoever asks does so again.
            let _ = self.show_life();
        }
        (self.others, self.looked) = (others, Instant::now());
    }

    fn is_overtaken(&mut self) -> bool {
        if self.looked.elapsed() > RECENTLY {
            self.answer();
        }
        self.entry.stage == Stage::Overtaken
    }
}

/// The person who has typed the command, with the node if that is known.
pub(super) fn user_at(node: Option<&NodeName>) -> String {
    let user = std::env::var("SUDO_USER").unwrap_or_else(|_| "root".to_owned());
    format!("{user}@{}", node.map_or("?", NodeName::as_str))
}
