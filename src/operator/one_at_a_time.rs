//! What surrounds every command that changes something.
//!
//! [`run`] waits while the same command line is still running on this node, as it is after a dropped connection. Then it
//! takes the cluster's [turn](super::turn), or refuses because another command has it. In the end it says in what state
//! the database is.

use std::fs::{self, File};
use std::io::{self, Read, Write};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use nix::fcntl::{Flock, FlockArg};
use serde_json::json;

use super::error::{Exit, Outcome};
use super::invocation::Invocation;
use super::output::Tone;
use super::status::report;
use super::turn::{RUNNING, Reach, open_lock};
use crate::survey::snapshot::is_root;
use crate::sys::log_for_absent_user;
use crate::types::stable_hash;

/// The variable with the process ID of a parent that holds the turn for this command.
const LENDER: &str = "PGBATON_TURN_OF";

/// What a command does if the same one has succeeded while it was waiting for it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Repeated {
    /// Nothing more: a second switchover is not what was meant.
    IsDone,
    /// It runs all the same, since it reads files that may have changed, or has a result to print.
    RunsAgain,
}

/// Runs a command that may change something, while no other in the cluster does.
pub(super) fn run(invocation: &Invocation, repeated: Repeated, command: impl FnOnce() -> Outcome) -> Outcome {
    run_within(Reach::Cluster, invocation, repeated, command)
}

/// Like [`run`], for a command that keeps out fewer others.
pub(super) fn run_within(
    reach: Reach,
    invocation: &Invocation,
    repeated: Repeated,
    command: impl FnOnce() -> Outcome,
) -> Outcome {
    let command = || invocation.timeouts.repeating_late_looks(command);
    invocation.may_change();
    if invocation.line.is_dry_run {
        return command();
    }
    let line = loop {
        match await_same_line(invocation) {
            Ok(Awaited::Succeeded) if repeated == Repeated::IsDone => {
                invocation.out.step("that command has succeeded, so nothing is left to do");
                print_state(invocation);
                invocation.json("repeated", json!({}));
                return Ok(Exit::Done);
            }
            Ok(Awaited::Succeeded | Awaited::Failed) => {}
            Ok(Awaited::Free(line)) => break Some(line),
            // Without root, the command says so itself.
            Err(_) => break None,
        }
    };
    let act = || {
        let outcome = invocation.take_turn().and_then(|()| command());
        // Later checks may have met more.
        if invocation.is_acting() {
            invocation.record_ignored();
        }
        outcome
    };
    let needs_turn = reach != Reach::Nothing && is_root() && invocation.options.cib.is_none() && !has_parents_turn();
    let outcome = if needs_turn { invocation.needing_turn(reach, act) } else { act() };
    if invocation.is_acting() {
        conclude(invocation, &outcome);
    }
    if let Some(line) = line {
        line.end(outcome == Ok(Exit::Done));
    }
    invocation.end_acting();
    outcome
}

/// The variable with which a child command acts in this one's turn.
pub(super) fn lent_turn() -> (&'static str, String) {
    (LENDER, std::process::id().to_string())
}

fn has_parents_turn() -> bool {
    std::env::var(LENDER).is_ok_and(|lender| lender == std::os::unix::process::parent_id().to_string())
}

/// After an interrupt the terminal may be gone, so the end is logged too.
fn conclude(invocation: &Invocation, outcome: &Outcome) {
    let state = print_state(invocation);
    if invocation.is_interrupted() {
        let end = match outcome {
            Ok(_) => "it ran to its end",
            Err(error) => &error.message,
        };
        let command = invocation.line.words.iter().map(|word| word.to_string_lossy().into_owned());
        let command: Vec<_> = command.take_while(|word| !word.contains('=')).take(4).collect();
        // The log hides whatever follows the word "command", which could be a shell's.
        let end = end.replace("the command", "it").replace("the same command", "it");
        log_for_absent_user(&format!("'{}' was interrupted: {end}", command.join(" ")));
        state.iter().for_each(|state| log_for_absent_user(&format!("now: {state}")));
    }
}

/// The first line of `status`. There is none before the resource exists.
fn print_state(invocation: &Invocation) -> Option<String> {
    let state = report::summary(invocation)?;
    invocation.out.labelled(Tone::Plain, "now: ", &state);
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
fn await_same_line(invocation: &Invocation) -> io::Result<Awaited> {
    let words = &invocation.line.words;
    let line = format!("{words:?} {:?}", std::env::var_os("PGBATON_RESOURCE"));
    let path = Path::new(RUNNING).join(format!("{:016x}", stable_hash(&line)));
    let mut file = match Flock::lock(open_lock(&path)?, FlockArg::LockExclusiveNonblock) {
        Ok(file) => file,
        Err((file, _)) => {
            invocation.out.step("the same command is still running on this node; waiting for it");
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
