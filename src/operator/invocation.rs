//! One run of a command: what its command line says, and how far it has got. Every command is given this value.
//!
//! A command that changes something goes through these steps:
//!
//! 1. [`one_at_a_time`](super::one_at_a_time) takes the cluster's [turn](super::turn) for it.
//! 2. The command checks, and shows what it would do. An interrupt ends it.
//! 3. [`Invocation::begin`] asks, and holds back Ctrl-C, SIGHUP and SIGTERM. Others may have the turn until the user has
//!    answered.
//! 4. The command acts and verifies. After an interrupt it finishes, takes its change back, or stops where the database
//!    can stay. It only stops watching what goes on without it ([`Invocation::follow`]). A second Ctrl-C also ends the
//!    wait for a promotion ([`Invocation::is_given_up`]), but none that a check or a clean-up needs ([`wait_for`]).
//! 5. `one_at_a_time` says in what state the database is, whatever the outcome.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use serde_json::Value;

use super::command_line::CommandLine;
use super::error::{Error, refused_unchanged};
use super::ignoring::Ignored;
use super::options::Options;
use super::output::{Output, complain, confirm};
use super::timeouts::Timeouts;
use super::turn::{Idle, Reach, Turn};
use crate::sys::environment::CallersVariables;
use crate::sys::{Deadline, Interrupts, Pace, interruptions};

const BETWEEN_LOOKS: Duration = Duration::from_millis(400);

/// A clone belongs to the same run: it has its own `options`, and shares the rest.
#[derive(Clone)]
pub struct Invocation {
    pub options: Options,
    pub out: Output,
    pub line: Arc<CommandLine>,
    pub timeouts: Arc<Timeouts>,
    pub ignored: Arc<Ignored>,
    pub callers_variables: Arc<CallersVariables>,
    progress: Arc<Mutex<Progress>>,
}

#[derive(Default)]
struct Progress {
    /// `Some` while the command needs the turn to act.
    reach: Option<Reach>,
    turn: Option<Turn>,
    /// While it has given the turn up for a question.
    idle: Option<Idle>,
    /// `Some` from the first change on.
    held_interrupts: Option<Interrupts>,
    has_told_of_interrupt: bool,
    /// `None` for a command that only looks.
    has_changed: Option<bool>,
}

impl Invocation {
    pub fn new(options: Options, line: CommandLine) -> Self {
        Invocation {
            out: Output::new(&options),
            timeouts: Arc::new(Timeouts::new(options.timeout)),
            ignored: Arc::new(Ignored::new(line.ignore.clone())),
            line: Arc::new(line),
            callers_variables: Arc::default(),
            progress: Arc::default(),
            options,
        }
    }

    pub fn with_variables(self, variables: CallersVariables) -> Self {
        Invocation { callers_variables: Arc::new(variables), ..self }
    }

    /// The same run, as if `-r` had named this resource.
    pub fn for_resource(&self, resource: &str) -> Self {
        Invocation { options: Options { resource: Some(resource.to_owned()), ..self.options.clone() }, ..self.clone() }
    }

    /// See [`Timeouts::deadline`].
    pub fn deadline(&self, seconds: u64) -> Deadline {
        self.timeouts.deadline(seconds)
    }

    fn progress(&self) -> MutexGuard<'_, Progress> {
        self.progress.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Runs `work`, which needs the turn whenever it acts. The turn ends with it.
    pub fn needing_turn<T>(&self, reach: Reach, work: impl FnOnce() -> T) -> T {
        self.progress().reach = Some(reach);
        let outcome = work();
        let mut progress = self.progress();
        (progress.reach, progress.turn, progress.idle) = (None, None, None);
        outcome
    }

    /// Has the turn afterwards, if the command needs one.
    pub fn take_turn(&self) -> Result<(), Error> {
        let mut progress = self.progress();
        if let Some(reach) = progress.reach
            && progress.turn.is_none()
        {
            let idle = progress.idle.take();
            progress.turn = Some(Turn::take(&self.timeouts, self.out, &self.line.name, reach, idle)?);
        }
        Ok(())
    }

    /// Takes the turn for a command that has nobody to repeat it, so it waits that long for another to end.
    pub fn await_turn(&self, time: Duration) -> Result<(), Error> {
        let mut outcome = self.take_turn();
        if outcome.is_err() {
            self.out.step("waiting for another command to end");
            self.follow(time, || {
                outcome = self.take_turn();
                Ok(outcome.is_ok())
            });
        }
        outcome
    }

    /// Lets other commands run, for a long wait after which nothing rests on earlier checks. What the command has begun
    /// has to show in their checks. [`Self::begin`] takes the turn again.
    pub fn give_up_turn(&self) {
        self.progress().turn = None;
    }

    /// Asks the user to type `word` unless `--yes` was given, and then begins to act.
    pub fn begin(&self, yes: bool, question: &str, word: &str) -> Result<(), Error> {
        if !yes {
            self.before_question()?;
            confirm(question, word)?;
        }
        self.begin_unasked()
    }

    /// An earlier step may have begun already, and Ctrl-C has to end a question. The user may take any time, so other
    /// commands of the cluster may run meanwhile; [`Self::take_turn`] refuses if one has.
    pub fn before_question(&self) -> Result<(), Error> {
        self.refuse_if_interrupted()?;
        self.end_acting();
        let mut progress = self.progress();
        if let Some(turn) = progress.turn.take_if(|turn| turn.is_in_cluster()) {
            progress.idle = turn.rest();
        }
        Ok(())
    }

    /// Begins to act, where there is nothing to ask.
    pub fn begin_unasked(&self) -> Result<(), Error> {
        self.take_turn()?;
        if !self.is_acting() {
            self.refuse_if_interrupted()?;
        }
        self.record_ignored();
        self.progress().has_changed = Some(true);
        if !self.is_acting() {
            let held =
                Interrupts::hold().map_err(|error| refused_unchanged(format!("cannot catch signals: {error}")))?;
            self.progress().held_interrupts = Some(held);
        }
        Ok(())
    }

    /// Makes it a command whose JSON says whether anything has changed.
    pub fn may_change(&self) {
        self.progress().has_changed.get_or_insert(false);
    }

    /// Prints the command's object, if JSON is wanted. One that has begun to act has changed something, unless its object
    /// says otherwise.
    pub fn json(&self, command: &str, mut object: Value) {
        if let Some(has_changed) = self.progress().has_changed.filter(|_| object.get("changed").is_none()) {
            object["changed"] = has_changed.into();
        }
        self.out.json(command, object);
    }

    /// Enters the findings that were ignored since the last call in the history.
    pub fn record_ignored(&self) {
        self.ignored.record(&self.line, &self.timeouts);
    }

    /// Whether interrupts are held back.
    pub fn is_acting(&self) -> bool {
        self.progress().held_interrupts.is_some()
    }

    /// Lets interrupts end the process again.
    pub fn end_acting(&self) {
        self.progress().held_interrupts = None;
    }

    /// Whether the command has to end: its user wants that, or it has lost its turn. The first call that finds so says
    /// it.
    pub fn is_interrupted(&self) -> bool {
        let mut progress = self.progress();
        let cause = if interruptions() > 0 {
            "interrupted"
        } else if progress.turn.as_ref().is_some_and(Turn::is_lost) {
            "another command has begun while this one was suspended"
        } else {
            return false;
        };
        if !std::mem::replace(&mut progress.has_told_of_interrupt, true) {
            complain(&format!("{cause}; going on only as far as is safe"));
        }
        true
    }

    /// For a long wait that an interrupt does not end, so that the user knows that it has arrived.
    pub fn answer_interrupt(&self) {
        self.is_interrupted();
    }

    /// Whether the user wants the command to end without waiting for anything.
    pub fn is_given_up(&self) -> bool {
        self.is_interrupted() && interruptions() > 1
    }

    /// For the last moment before the database is touched.
    pub fn refuse_if_interrupted(&self) -> Result<(), Error> {
        if self.is_interrupted() { Err(refused_unchanged("the command was interrupted")) } else { Ok(()) }
    }

    /// Like [`wait_for`], for what goes on without the command and may take long. An interrupt ends the wait.
    pub fn follow(&self, time: Duration, is_so: impl FnMut() -> Result<bool, Error>) -> bool {
        wait(time, is_so, || self.is_interrupted())
    }
}

/// Asks until there is an answer that the command needs, or the time is up. A look that fails is tried again.
pub fn wait_for(time: Duration, is_so: impl FnMut() -> Result<bool, Error>) -> bool {
    wait(time, is_so, || false)
}

fn wait(time: Duration, mut is_so: impl FnMut() -> Result<bool, Error>, must_end: impl Fn() -> bool) -> bool {
    let (deadline, mut pace) = (Deadline::after(time), Pace::up_to(BETWEEN_LOOKS));
    while is_so() != Ok(true) {
        if must_end() || !pace.step(deadline) {
            return false;
        }
    }
    true
}
