//! The course of every command that changes something.
//!
//! 1. [`take`] waits while the same command line is still running on this node, as it is after a dropped connection.
//!    Then it takes the cluster's [turn](super::turn), or refuses because another command has it.
//! 2. The command checks, and shows what it would do. An interrupt ends it.
//! 3. [`begin`] asks, and holds back Ctrl-C, SIGHUP and SIGTERM. Others may have the turn until the user has answered.
//! 4. The command acts and verifies. After an interrupt it finishes, takes its change back, or stops where the database
//!    can stay. It only stops watching what goes on without it ([`follow`]). A second Ctrl-C also ends the wait for a
//!    promotion ([`is_given_up`]), but none that a check or a clean-up needs ([`wait_for`]).
//! 5. [`take`] says in what state the database is, whatever the outcome.

use std::fs::{self, File};
use std::io::{self, Read, Write};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::sync::{Mutex, MutexGuard, Once, PoisonError};
use std::time::Duration;

use nix::fcntl::{Flock, FlockArg};
use serde_json::json;

use super::context::user_at;
use super::error::{Error, Exit, Outcome, refused_unchanged};
use super::ignoring;
use super::options::Options;
use super::output::{Output, Tone, complain, confirm};
use super::patience;
use super::status::report;
pub(super) use super::turn::Reach;
use super::turn::{Idle, RUNNING, Turn, command_name, open_lock};
use crate::survey::snapshot::is_root;
use crate::sys::{Deadline, Interrupts, Pace, interruptions, log_for_absent_user};
use crate::types::stable_hash;

const BETWEEN_LOOKS: Duration = Duration::from_millis(400);

/// The variable with the process ID of a parent that holds the turn for this command.
const LENDER: &str = "PGBATON_TURN_OF";

/// `Some` from the first change on.
static ACTING: Mutex<Option<Interrupts>> = Mutex::new(None);

/// `Some` while a command runs that needs the turn to act.
static CONTENDER: Mutex<Option<Contender>> = Mutex::new(None);

struct Contender {
    options: Options,
    reach: Reach,
    turn: Option<Turn>,
    /// While it has given the turn up for a question.
    idle: Option<Idle>,
}

/// What a command does if the same one has succeeded while it was waiting for it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Repeated {
    /// Nothing more: a second switchover is not what was meant.
    IsDone,
    /// It runs all the same, since it reads files that may have changed, or has a result to print.
    RunsAgain,
}

/// Runs a command that may change something, while no other in the cluster does.
pub(super) fn take(options: &Options, repeated: Repeated, command: impl FnOnce() -> Outcome) -> Outcome {
    take_within(Reach::Cluster, options, repeated, command)
}

/// The same for a command that keeps out fewer others.
pub(super) fn take_within(
    reach: Reach,
    options: &Options,
    repeated: Repeated,
    command: impl FnOnce() -> Outcome,
) -> Outcome {
    let out = Output::new(options);
    let command = || if options.timeout.is_none() { patience::during(command) } else { command() };
    if std::env::args_os().any(|word| word == "--dry-run") {
        return command();
    }
    let line = loop {
        match await_same_line(out) {
            Ok(Awaited::Succeeded) if repeated == Repeated::IsDone => {
                out.step("that command has succeeded, so nothing is left to do");
                print_state(options);
                out.json("repeated", json!({}));
                return Ok(Exit::Done);
            }
            Ok(Awaited::Succeeded | Awaited::Failed) => {}
            Ok(Awaited::Free(line)) => break Some(line),
            // Without root, the command says so itself.
            Err(_) => break None,
        }
    };
    if reach != Reach::Nothing && is_root() && options.cib.is_none() && !has_parents_turn() {
        *contender() = Some(Contender { options: options.clone(), reach, turn: None, idle: None });
    }
    let outcome = take_turn().and_then(|()| command());
    // Later checks may have met more.
    if is_acting() {
        ignoring::record(&command_name(), user_at);
    }
    contender().take();
    if is_acting() {
        conclude(options, &outcome);
    }
    if let Some(line) = line {
        line.end(outcome == Ok(Exit::Done));
    }
    acting().take();
    outcome
}

fn contender() -> MutexGuard<'static, Option<Contender>> {
    CONTENDER.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Has the turn afterwards, if the command needs one.
pub(super) fn take_turn() -> Result<(), Error> {
    if let Some(own) = contender().as_mut().filter(|own| own.turn.is_none()) {
        own.turn = Some(Turn::take(&own.options, own.reach, own.idle.take())?);
    }
    Ok(())
}

/// The same for a command that has nobody to repeat it, so it waits that long for another to end.
pub(super) fn await_turn(out: Output, time: Duration) -> Result<(), Error> {
    let mut outcome = take_turn();
    if outcome.is_err() {
        out.step("waiting for another command to end");
        follow(time, || {
            outcome = take_turn();
            Ok(outcome.is_ok())
        });
    }
    outcome
}

/// Runs `work` with the turn, for which it waits. A command that it starts with the variable [`lent_turn`] acts in it.
pub(super) fn in_awaited_turn<T>(
    options: &Options,
    time: Duration,
    work: impl FnOnce() -> Result<T, Error>,
) -> Result<T, Error> {
    *contender() = Some(Contender { options: options.clone(), reach: Reach::Cluster, turn: None, idle: None });
    let outcome = await_turn(Output::new(options), time).and_then(|()| work());
    contender().take();
    outcome
}

pub(super) fn lent_turn() -> (&'static str, String) {
    (LENDER, std::process::id().to_string())
}

fn has_parents_turn() -> bool {
    std::env::var(LENDER).is_ok_and(|lender| lender == std::os::unix::process::parent_id().to_string())
}

/// Lets other commands run, for a long wait after which nothing rests on earlier checks. What the command has begun has
/// to show in their checks. [`begin`] takes the turn again.
pub(super) fn give_up_turn() {
    if let Some(own) = contender().as_mut() {
        own.turn = None;
    }
}

/// The right to work on this node's directories for a major upgrade. The turn does not cover that: the agent starts a
/// worker for another node's command, which may outlast it. Earlier releases take the same lock.
pub(super) fn lock_upgrade(resource: &str) -> Result<Flock<File>, Error> {
    let path = Path::new(RUNNING).join(format!("upgrade-{resource}"));
    let file =
        open_lock(&path).map_err(|error| refused_unchanged(format!("cannot open {}: {error}", path.display())))?;
    Flock::lock(file, FlockArg::LockExclusiveNonblock)
        .map_err(|_| refused_unchanged("another upgrade is running on this node; wait for it, or interrupt it"))
}

/// Asks the user to type `word` unless `--yes` was given, and then begins to act.
pub(super) fn begin(yes: bool, question: &str, word: &str) -> Result<(), Error> {
    if !yes {
        before_question()?;
        confirm(false, question, word)?;
    }
    begin_unasked()
}

/// An earlier step may have begun already, and Ctrl-C has to end a question. The user may take any time, so other
/// commands of the cluster may run meanwhile; [`take_turn`] refuses if one has.
pub(super) fn before_question() -> Result<(), Error> {
    refuse_if_interrupted()?;
    acting().take();
    let mut contender = contender();
    if let Some(own) = contender.as_mut().filter(|own| own.turn.as_ref().is_some_and(Turn::is_in_cluster)) {
        own.idle = own.turn.take().and_then(Turn::rest);
    }
    Ok(())
}

/// Begins to act, where there is nothing to ask.
pub(super) fn begin_unasked() -> Result<(), Error> {
    take_turn()?;
    if !is_acting() {
        refuse_if_interrupted()?;
    }
    ignoring::record(&command_name(), user_at);
    let mut acting = acting();
    if acting.is_none() {
        *acting =
            Some(Interrupts::hold().map_err(|error| refused_unchanged(format!("cannot catch signals: {error}")))?);
    }
    Ok(())
}

/// Whether interrupts are held back.
pub(super) fn is_acting() -> bool {
    acting().is_some()
}

/// Whether the command has to end: its user wants that, or it has lost its turn. The first call that finds so says it.
pub(super) fn is_interrupted() -> bool {
    static TOLD: Once = Once::new();
    let cause = if interruptions() > 0 {
        "interrupted"
    } else if contender().as_ref().and_then(|own| own.turn.as_ref()).is_some_and(Turn::is_lost) {
        "another command has begun while this one was suspended"
    } else {
        return false;
    };
    TOLD.call_once(|| complain(&format!("{cause}; going on only as far as is safe")));
    true
}

/// For a long wait that an interrupt does not end, so that the user knows that it has arrived.
pub(super) fn answer_interrupt() {
    is_interrupted();
}

/// Whether the user wants that without waiting for anything.
pub(super) fn is_given_up() -> bool {
    is_interrupted() && interruptions() > 1
}

/// For the last moment before the database is touched.
pub(super) fn refuse_if_interrupted() -> Result<(), Error> {
    if is_interrupted() { Err(refused_unchanged("the command was interrupted")) } else { Ok(()) }
}

/// Asks until there is an answer that the command needs, or the time is up. A look that fails is tried again.
pub(super) fn wait_for(time: Duration, is_so: impl FnMut() -> Result<bool, Error>) -> bool {
    wait(time, is_so, || false)
}

/// The same for what goes on without the command, and may take long.
pub(super) fn follow(time: Duration, is_so: impl FnMut() -> Result<bool, Error>) -> bool {
    wait(time, is_so, is_interrupted)
}

fn wait(time: Duration, mut is_so: impl FnMut() -> Result<bool, Error>, must_end: fn() -> bool) -> bool {
    let (deadline, mut pace) = (Deadline::after(time), Pace::up_to(BETWEEN_LOOKS));
    while is_so() != Ok(true) {
        if must_end() || !pace.step(deadline) {
            return false;
        }
    }
    true
}

fn acting() -> MutexGuard<'static, Option<Interrupts>> {
    ACTING.lock().unwrap_or_else(PoisonError::into_inner)
}

/// After an interrupt the terminal may be gone, so the end is logged too.
fn conclude(options: &Options, outcome: &Outcome) {
    let state = print_state(options);
    if is_interrupted() {
        let end = match outcome {
            Ok(_) => "it ran to its end",
            Err(error) => &error.message,
        };
        let command = std::env::args_os().skip(1).map(|word| word.to_string_lossy().into_owned());
        let command: Vec<_> = command.take_while(|word| !word.contains('=')).take(4).collect();
        // The log hides whatever follows the word "command", which could be a shell's.
        let end = end.replace("the command", "it").replace("the same command", "it");
        log_for_absent_user(&format!("'{}' was interrupted: {end}", command.join(" ")));
        state.iter().for_each(|state| log_for_absent_user(&format!("now: {state}")));
    }
}

/// The first line of `status`. There is none before the resource exists.
fn print_state(options: &Options) -> Option<String> {
    let state = report::summary(options)?;
    Output::new(options).labelled(Tone::Plain, "now: ", &state);
    Some(state)
}

/// The right to run this command line.
struct Line {
    file: Flock<File>,
    path: PathBuf,
}

enum Awaited {
    Free(Line),
    Succeeded,
    Failed,
}

/// A command that was killed leaves its file, empty and unlocked.
fn await_same_line(out: Output) -> io::Result<Awaited> {
    let words: Vec<_> = std::env::args_os().skip(1).collect();
    let line = format!("{words:?} {:?}", std::env::var_os("PGBATON_RESOURCE"));
    let path = Path::new(RUNNING).join(format!("{:016x}", stable_hash(&line)));
    let mut file = match Flock::lock(open_lock(&path)?, FlockArg::LockExclusiveNonblock) {
        Ok(file) => file,
        Err((file, _)) => {
            out.step("the same command is still running on this node; waiting for it");
            Flock::lock(file, FlockArg::LockExclusive).map_err(|(_, errno)| errno)?
        }
    };
    if file.metadata()?.nlink() > 0 {
        return Ok(Awaited::Free(Line { file, path }));
    }
    let has_succeeded = file.read(&mut [0])? > 0;
    Ok(if has_succeeded { Awaited::Succeeded } else { Awaited::Failed })
}

impl Line {
    /// Only those that wait now can still read the file.
    fn end(mut self, has_succeeded: bool) {
        if fs::remove_file(&self.path).is_ok() && has_succeeded {
            let _ = self.file.write_all(b"done");
        }
    }
}
