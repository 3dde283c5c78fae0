//! The course of every command that changes something.
//!
//! 1. [`take`] waits while the same command line is still running on this node, as it is after a dropped connection.
//! 2. The command checks, and shows what it would do. An interrupt ends it.
//! 3. [`begin`] asks, and holds back Ctrl-C, SIGHUP and SIGTERM.
//! 4. The command acts and verifies. After an interrupt it finishes, takes its change back, or stops where the database
//!    can stay. It only stops watching what goes on without it ([`follow`]). A second Ctrl-C also ends the wait for a
//!    promotion ([`is_given_up`]), but none that a check or a clean-up needs ([`wait_for`]).
//! 5. [`take`] says in what state the database is, whatever the outcome.

use std::fs::{self, DirBuilder, File};
use std::io::{self, Read, Write};
use std::os::unix::fs::{DirBuilderExt, MetadataExt};
use std::path::{Path, PathBuf};
use std::sync::{Mutex, MutexGuard, Once, PoisonError};
use std::time::Duration;

use nix::fcntl::{Flock, FlockArg};
use serde_json::json;

use super::error::{Error, Exit, Outcome, refused_unchanged};
use super::options::Options;
use super::output::{Output, Tone, complain, confirm};
use super::status::report;
use crate::sys::{Deadline, Interrupts, Pace, interruptions, log_for_absent_user};
use crate::types::stable_hash;

/// It has a file for each command line that is running.
const RUNNING: &str = "/run/pgbaton-commands";
const BETWEEN_LOOKS: Duration = Duration::from_millis(400);

/// `Some` from the first change on.
static ACTING: Mutex<Option<Interrupts>> = Mutex::new(None);

/// What a command does if the same one has succeeded while it was waiting for it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Repeated {
    /// Nothing more: a second switchover is not what was meant.
    IsDone,
    /// It runs all the same, since it reads files that may have changed, or has a result to print.
    RunsAgain,
}

/// Runs a command that may change something.
pub(super) fn take(options: &Options, repeated: Repeated, command: impl FnOnce() -> Outcome) -> Outcome {
    let out = Output::new(options);
    if std::env::args_os().any(|word| word == "--dry-run") {
        return command();
    }
    let turn = loop {
        match await_turn(out) {
            Ok(Awaited::Succeeded) if repeated == Repeated::IsDone => {
                out.step("that command has succeeded, so nothing is left to do");
                print_state(options);
                out.json("repeated", json!({}));
                return Ok(Exit::Done);
            }
            Ok(Awaited::Succeeded | Awaited::Failed) => {}
            Ok(Awaited::Free(turn)) => break Some(turn),
            // Without root, the command says so itself.
            Err(_) => break None,
        }
    };
    let outcome = command();
    if is_acting() {
        conclude(options, &outcome);
    }
    if let Some(turn) = turn {
        turn.end(outcome == Ok(Exit::Done));
    }
    acting().take();
    outcome
}

/// The right to run this command for this resource, with whatever arguments.
pub(super) fn alone(command: &str, resource: &str) -> Result<Flock<File>, Error> {
    let path = Path::new(RUNNING).join(format!("{command}-{resource}"));
    let file =
        open_turn(&path).map_err(|error| refused_unchanged(format!("cannot open {}: {error}", path.display())))?;
    Flock::lock(file, FlockArg::LockExclusiveNonblock).map_err(|_| {
        refused_unchanged(format!("another {command} is running on this node; wait for it, or interrupt it"))
    })
}

fn open_turn(path: &Path) -> io::Result<File> {
    DirBuilder::new().recursive(true).mode(0o700).create(RUNNING)?;
    File::options().read(true).append(true).create(true).open(path)
}

/// Asks the user to type `word` unless `--yes` was given, and then begins to act.
pub(super) fn begin(yes: bool, question: &str, word: &str) -> Result<(), Error> {
    if !yes {
        before_question()?;
        confirm(false, question, word)?;
    }
    begin_unasked()
}

/// An earlier step may have begun already, and Ctrl-C has to end a question.
pub(super) fn before_question() -> Result<(), Error> {
    refuse_if_interrupted()?;
    acting().take();
    Ok(())
}

/// Begins to act, where there is nothing to ask.
pub(super) fn begin_unasked() -> Result<(), Error> {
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

/// Whether the user wants the command to end. The first call that finds so tells them that they were heard.
pub(super) fn is_interrupted() -> bool {
    static TOLD: Once = Once::new();
    let is_interrupted = interruptions() > 0;
    if is_interrupted {
        TOLD.call_once(|| complain("interrupted; going on only as far as is safe"));
    }
    is_interrupted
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
struct Turn {
    file: Flock<File>,
    path: PathBuf,
}

enum Awaited {
    Free(Turn),
    Succeeded,
    Failed,
}

/// A command that was killed leaves its file, empty and unlocked.
fn await_turn(out: Output) -> io::Result<Awaited> {
    let words: Vec<_> = std::env::args_os().skip(1).collect();
    let line = format!("{words:?} {:?}", std::env::var_os("PGBATON_RESOURCE"));
    let path = Path::new(RUNNING).join(format!("{:016x}", stable_hash(&line)));
    let mut file = match Flock::lock(open_turn(&path)?, FlockArg::LockExclusiveNonblock) {
        Ok(file) => file,
        Err((file, _)) => {
            out.step("the same command is still running on this node; waiting for it");
            Flock::lock(file, FlockArg::LockExclusive).map_err(|(_, errno)| errno)?
        }
    };
    if file.metadata()?.nlink() > 0 {
        return Ok(Awaited::Free(Turn { file, path }));
    }
    let has_succeeded = file.read(&mut [0])? > 0;
    Ok(if has_succeeded { Awaited::Succeeded } else { Awaited::Failed })
}

impl Turn {
    /// Only those that wait now can still read the file.
    fn end(mut self, has_succeeded: bool) {
        if fs::remove_file(&self.path).is_ok() && has_succeeded {
            let _ = self.file.write_all(b"done");
        }
    }
}
