//! Taking the steps of a command, or in a dry run printing them. An interrupt ends the command before the next step.

use std::cell::{Cell, RefCell};
use std::ffi::OsStr;
use std::fs::File;
use std::io::{self, Read};
use std::path::{Path, PathBuf};
use std::process::ExitStatus;
use std::time::Duration;

use nix::sys::signal::Signal;
use serde_json::{Value, json};

use super::secrets::HIDDEN;
use crate::operator::error::{Error, Exit, Outcome};
use crate::operator::invocation::Invocation;
use crate::operator::one_at_a_time;
use crate::operator::one_at_a_time::Repeated;
use crate::operator::output::{Output, Tone};
use crate::operator::turn::Reach;
use crate::policy::overview::definition::Pairs;
use crate::policy::rejoin::speed::{Copied, Meter};
use crate::survey::snapshot::is_root;
use crate::sys::{Deadline, Group, MemoryFile, Owner, Program, Progress, since_boot, sync_filesystem_of};
use crate::types::{Conninfo, as_user, for_shell};

const AGAIN: &str = "run the same command again to go on";
const BETWEEN_REPORTS: Duration = Duration::from_secs(5);

/// The time limit of one question.
pub(super) fn soon() -> Deadline {
    Deadline::after(Duration::from_secs(30))
}

/// A program with its arguments and its input.
#[derive(Default)]
pub(super) struct Call {
    words: Vec<String>,
    /// More arguments, which would only clutter the printed command.
    unprinted: Vec<String>,
    owner: Option<Owner>,
    variables: Pairs,
    input: String,
    shown_input: String,
    secret: Option<String>,
    shows_progress: bool,
    deadline: Option<Deadline>,
    cure: Option<&'static str>,
    /// Does what the program would, which is then only printed.
    instead: Option<Box<dyn Fn() -> io::Result<()>>>,
}

impl Call {
    /// From fixed words with blanks between them.
    pub(super) fn of(words: &str) -> Self {
        Call::default().args(words.split(' '))
    }

    /// One of the machine's programs, which runs as root.
    pub(super) fn in_path(name: &str) -> Self {
        Call::default().arg(name)
    }

    pub(super) fn by(owner: &Owner, program: impl AsRef<OsStr>) -> Self {
        Call { owner: Some(owner.clone()), ..Call::default() }.arg(program)
    }

    pub(super) fn arg(self, word: impl AsRef<OsStr>) -> Self {
        self.args([word])
    }

    pub(super) fn args(mut self, words: impl IntoIterator<Item = impl AsRef<OsStr>>) -> Self {
        self.words.extend(words.into_iter().map(|word| word.as_ref().to_string_lossy().into_owned()));
        self
    }

    /// For a `psql`, which takes the last `-d`.
    pub(super) fn in_session(self, session: &Conninfo) -> Self {
        Call { unprinted: vec!["-d".to_owned(), session.expose().to_owned()], ..self }
    }

    pub(super) fn with_variables(self, variables: Pairs) -> Self {
        Call { variables, ..self }
    }

    pub(super) fn input(self, text: &str) -> Self {
        self.secret_input(None, |_| text.to_owned())
    }

    /// `text` makes the input from the secret, and what is printed from a placeholder.
    pub(super) fn secret_input(self, secret: Option<&str>, text: impl Fn(&str) -> String) -> Self {
        Call { input: text(secret.unwrap_or("")), shown_input: text(HIDDEN), secret: secret.map(str::to_owned), ..self }
    }

    /// For a long call, which an interrupt ends.
    pub(super) fn with_progress(self) -> Self {
        Call { shows_progress: true, ..self }
    }

    /// What to do if it fails, where another attempt alone would not help.
    pub(super) fn cured_by(self, cure: &'static str) -> Self {
        Call { cure: Some(cure), ..self }
    }

    /// For a check, which an interrupt ends too.
    pub(super) fn until(self, deadline: Deadline) -> Self {
        Call { deadline: Some(deadline), ..self }
    }

    pub(super) fn done_by(self, work: impl Fn() -> io::Result<()> + 'static) -> Self {
        Call { instead: Some(Box::new(work)), ..self }
    }

    fn line(&self) -> String {
        match &self.owner {
            Some(owner) => as_user(owner.name(), &self.words),
            None => self.words.iter().map(|word| for_shell(word)).collect::<Vec<_>>().join(" "),
        }
    }

    /// Runs it, dry run or not. The error has the end of its output.
    pub(super) fn execute(&self, out: Output) -> Result<(), String> {
        if let Some(work) = &self.instead {
            return work().map_err(|error| format!("{error} ({})", self.line()));
        }
        let (status, said) = self.follow(out).map_err(|error| format!("{}: {error}", self.words[0]))?;
        if status.success() {
            return Ok(());
        }
        let said = self.secret.iter().fold(said, |said, secret| said.replace(secret, HIDDEN));
        let lines: Vec<_> = said.lines().map(str::trim).filter(|line| !line.is_empty()).collect();
        let cure = self.cure.map(|cure| format!("; {cure}")).unwrap_or_default();
        Err(format!("{} ({}, {status}){cure}", lines[lines.len().saturating_sub(8)..].join(" | "), self.words[0]))
    }

    /// Input and output are files in memory, so neither side ever waits for the other. Root's programs leave the terminal
    /// too, because `pg_createcluster` runs `initdb` as the system user. That is also what makes `psql` read a new password
    /// from its input.
    fn start(&self, output: &MemoryFile) -> io::Result<Group> {
        let program = match &self.owner {
            Some(owner) => Program::new(&self.words[0]).owned_by(owner),
            None => Program::in_path(&self.words[0]),
        };
        let program = self.variables.iter().fold(program, |program, (name, value)| program.variable(name, value));
        let input = MemoryFile::with(&self.input)?;
        let stdin = File::open(input.path())?;
        let stdout = File::options().append(true).open(output.path())?;
        let stderr = stdout.try_clone()?;
        Group::start(&program.args(&self.words[1..]).args(&self.unprinted), |command| {
            command.stdin(stdin).stdout(stdout).stderr(stderr);
        })
    }

    fn follow(&self, out: Output) -> io::Result<(ExitStatus, String)> {
        let output = MemoryFile::with("")?;
        let (mut reader, mut said) = (File::open(output.path())?, Vec::new());
        let mut meter = Meter::begin(since_boot(), 0);
        let mut group = self.start(&output)?.terminated_on_interrupt();
        if !self.shows_progress && self.deadline.is_none() {
            group = group.finished_on_interrupt();
        }
        loop {
            let pause = self.deadline.map_or(Deadline::after(BETWEEN_REPORTS), |end| end.at_most(BETWEEN_REPORTS));
            let status = match group.wait(pause)? {
                Progress::Interrupted => return Err(io::Error::other("interrupted")),
                Progress::Exited(status) => Some(status),
                Progress::Runs => None,
            };
            reader.read_to_end(&mut said)?;
            if self.shows_progress && status.is_none_or(|it| it.success()) {
                print_progress(out, &String::from_utf8_lossy(&said), &mut meter);
            }
            if let Some(status) = status {
                return Ok((status, String::from_utf8_lossy_owned(said)));
            }
            if self.deadline.is_some_and(Deadline::has_passed) {
                group.end(Signal::SIGTERM);
                return Err(io::Error::other("no answer in time"));
            }
        }
    }
}

/// Prints the last line, or what it tells of a base backup. Its rate counts from the last look without any progress.
fn print_progress(out: Output, said: &str, meter: &mut Meter) {
    let Some(line) = said.lines().next_back() else { return };
    if let Some(copied) = Copied::in_line(line) {
        return out.step(&meter.speed(since_boot(), copied).to_string());
    }
    if !said.lines().any(|line| Copied::in_line(line).is_some()) {
        *meter = Meter::begin(since_boot(), 0);
    }
    out.step(line.trim());
}

// clap would show a doc comment as the command's description.
#[derive(Clone, Copy, Debug, clap::Args)]
pub(super) struct Consent {
    /// Check, and print the commands instead of running them
    #[arg(long)]
    dry_run: bool,
    /// Do not ask for confirmation
    #[arg(short, long)]
    yes: bool,
}

/// Takes the steps of one command.
pub(super) struct Runner {
    pub(super) invocation: Invocation,
    pub(super) out: Output,
    consent: Consent,
    steps: RefCell<Vec<Value>>,
    is_in_one_piece: Cell<bool>,
    /// Whether any step was more than a wait.
    has_changed: Cell<bool>,
    /// Where the steps write.
    places: RefCell<Vec<PathBuf>>,
}

impl Runner {
    /// Runs a command, whose result is what to tell the user at the end.
    pub(super) fn command(
        invocation: &Invocation,
        reach: Reach,
        consent: Consent,
        name: &str,
        steps: impl FnOnce(&Runner) -> Result<String, Error>,
    ) -> Outcome {
        if invocation.options.cib.is_some() {
            return Err(Exit::Usage.because("a saved CIB is only read; leave out --cib"));
        }
        if !is_root() {
            return Err(Exit::Forbidden.because("only root may set up nodes; use sudo"));
        }
        one_at_a_time::run_within(reach, invocation, Repeated::IsDone, || {
            Runner::run_steps(invocation, consent, name, steps)
        })
    }

    fn run_steps(
        invocation: &Invocation,
        consent: Consent,
        name: &str,
        steps: impl FnOnce(&Runner) -> Result<String, Error>,
    ) -> Outcome {
        let runner = Runner::new(invocation, consent);
        let last = steps(&runner).map_err(|error| match error.exit {
            // That code promises that nothing was changed.
            Exit::Refused if !runner.is_dry() && !runner.steps.borrow().is_empty() => {
                Exit::Attention.because(error.message)
            }
            _ => error,
        })?;
        runner.out.say(if runner.is_dry() { "# This was a dry run; nothing was changed." } else { &last });
        let (steps, changed) = (runner.steps.take(), runner.has_changed.get());
        invocation.json(name, json!({"dry_run": runner.is_dry(), "steps": steps, "changed": changed}));
        Ok(Exit::Done)
    }

    fn new(invocation: &Invocation, consent: Consent) -> Self {
        let places = RefCell::new(["/etc", "/var/lib"].map(PathBuf::from).to_vec());
        Runner {
            invocation: invocation.clone(),
            out: invocation.out,
            consent,
            steps: RefCell::default(),
            is_in_one_piece: Cell::new(false),
            has_changed: Cell::new(false),
            places,
        }
    }

    /// One that prints the steps for the user to take.
    pub(super) fn dry(&self) -> Self {
        Runner::new(&self.invocation, Consent { dry_run: true, yes: true })
    }

    /// Says that the steps also write there.
    pub(super) fn writes_in(&self, place: &Path) {
        self.places.borrow_mut().push(place.to_owned());
    }

    /// Few of the programs flush what they write, and the next step may tell another machine that it is done.
    fn flush(&self) -> Result<(), String> {
        for place in self.places.borrow().iter().filter_map(|place| place.ancestors().find(|it| it.exists())) {
            sync_filesystem_of(place).map_err(|error| format!("cannot flush {}: {error}", place.display()))?;
        }
        Ok(())
    }

    pub(super) fn is_dry(&self) -> bool {
        self.consent.dry_run
    }

    pub(super) fn confirm(&self, question: &str) -> Result<(), Error> {
        if self.is_dry() { Ok(()) } else { self.invocation.begin(self.consent.yes, question, "yes") }
    }

    /// Takes steps between which an interrupt must not end the command.
    pub(super) fn in_one_piece(&self, steps: impl FnOnce() -> Result<(), Error>) -> Result<(), Error> {
        let before = self.is_in_one_piece.replace(true);
        let result = steps();
        self.is_in_one_piece.set(before);
        result
    }

    /// Ends the command here if the user wants that.
    pub(super) fn may_go_on(&self, next: &str) -> Result<(), Error> {
        if self.is_dry() {
            return Ok(());
        }
        self.invocation.begin_unasked()?;
        if self.steps.borrow().is_empty() {
            return self.invocation.refuse_if_interrupted();
        }
        if self.invocation.is_interrupted() && !self.is_in_one_piece.get() {
            return Err(Exit::Attention.because(format!("interrupted before the step '{next}'; {AGAIN}")));
        }
        Ok(())
    }

    pub(super) fn warn(&self, text: &str) {
        self.out.labelled(Tone::Warning, "warn  ", text);
    }

    fn announce(&self, title: &str, command: Option<String>, text: &str) {
        self.steps.borrow_mut().push(json!({"title": title, "command": command, "text": text}));
        if !self.is_dry() {
            return self.out.step(title);
        }
        self.out.print(Tone::Primary, &format!("# {title}"));
        match command {
            Some(line) if text.is_empty() => self.out.command("", &line),
            Some(line) => {
                self.out.command("", &format!("{line} <<'END'"));
                self.out.print(Tone::Plain, &format!("{}\nEND", text.trim_end()));
            }
            None => text.lines().for_each(|line| self.out.print(Tone::Plain, &format!("#   {line}"))),
        }
    }

    pub(super) fn run(&self, title: &str, call: Call) -> Result<(), Error> {
        self.may_go_on(title)?;
        self.announce(title, Some(call.line()), &call.shown_input);
        self.unless_dry(title, || call.execute(self.out))
    }

    /// A step that is no program. `shown` are the lines that it writes.
    pub(super) fn apply(
        &self,
        title: &str,
        shown: &str,
        work: impl FnOnce() -> Result<(), String>,
    ) -> Result<(), Error> {
        self.may_go_on(title)?;
        self.announce(title, None, shown);
        self.unless_dry(title, work)
    }

    fn unless_dry(&self, title: &str, work: impl FnOnce() -> Result<(), String>) -> Result<(), Error> {
        if self.is_dry() {
            return Ok(());
        }
        self.has_changed.set(true);
        work()
            .and_then(|()| self.flush())
            .map_err(|why| Exit::Attention.because(format!("cannot {title}: {why}; {AGAIN}")))
    }

    /// Waits until `missing` has nothing to tell, and prints what it tells meanwhile.
    pub(super) fn wait(
        &self,
        what: &str,
        limit: Duration,
        mut missing: impl FnMut() -> Result<Option<String>, Error>,
    ) -> Result<(), Error> {
        let title = format!("wait until {what}");
        self.may_go_on(&title)?;
        self.announce(&title, None, "");
        let (end, mut report, mut shown) = (Deadline::after(limit), Deadline::after(BETWEEN_REPORTS), String::new());
        while !self.is_dry() {
            let state = match missing() {
                Ok(None) => break,
                Ok(Some(state)) => state,
                Err(error) if matches!(error.exit, Exit::CannotTell | Exit::NoCluster) => error.message,
                Err(error) => return Err(error),
            };
            if end.has_passed() || self.invocation.is_interrupted() {
                return Err(Exit::UnderWay.because(format!("{state}; see pgbaton status, and {AGAIN}")));
            }
            if report.has_passed() && state != shown {
                self.out.step(&state);
                (report, shown) = (Deadline::after(BETWEEN_REPORTS), state);
            }
            // Each look runs Pacemaker's tools, beside a cluster that is starting.
            std::thread::sleep(Duration::from_secs(1));
        }
        Ok(())
    }
}
