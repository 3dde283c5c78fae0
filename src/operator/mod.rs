//! Commands for administrators: one module each, with its `Arguments` and its `run`.

pub mod abandon;
mod absence;
mod accept_loss;
mod change;
pub mod context;
pub mod convert;
mod course;
pub mod doctor;
mod drain;
mod drill;
mod editor;
pub mod error;
pub mod explain;
pub mod hba;
pub mod health;
mod held;
pub mod history;
mod ignoring;
pub mod kept;
pub mod layout;
pub mod metrics;
pub mod options;
pub mod output;
mod patience;
pub mod pause;
mod pgbouncer;
pub mod reinit;
mod reload;
mod report;
pub mod restart;
pub mod restore;
pub mod schedule;
pub mod settings;
mod setup;
pub mod site;
pub mod status;
pub mod switchover;
mod time;
mod turn;
mod upgrade;
mod usage;

use clap::error::ErrorKind;
use clap::{CommandFactory, FromArgMatches, Parser, Subcommand};
use serde_json::json;

use error::{Error, Exit, Outcome};
use options::Options;
use output::{Output, complain, note_written, write_failure};

/// The command line.
#[derive(Debug, Parser)]
#[command(
    name = "pgbaton",
    version = crate::types::VERSION,
    about = "PostgreSQL high availability under Pacemaker",
    after_help = "Example:\n  pgbaton status",
    arg_required_else_help = true
)]
pub struct CommandLine {
    /// What to do.
    #[command(subcommand)]
    pub caller: Caller,
    /// How.
    #[command(flatten)]
    pub options: Options,
}

/// Who calls: an administrator, Pacemaker, or the agent itself.
#[derive(Debug, Subcommand)]
pub enum Caller {
    #[command(flatten)]
    Operator(Command),
    /// Run an action of the resource agent, as Pacemaker does
    #[command(after_help = "Example:\n  pgbaton ocf meta-data", display_order = 100)]
    Ocf {
        /// One of the actions that `pgbaton ocf methods` lists
        action: String,
    },
    /// Rewind or clone an instance, as planned by the agent
    #[command(hide = true)]
    Rejoin {
        /// The ticket number in the marker
        ticket: u64,
    },
}

/// The administrator's commands.
#[derive(Debug, Subcommand)]
pub enum Command {
    Status(status::Arguments),
    Explain(explain::Arguments),
    Doctor(doctor::Arguments),
    Switchover(switchover::Arguments),
    Site(site::Arguments),
    Pause(pause::PauseArguments),
    Resume(pause::ResumeArguments),
    History(history::Arguments),
    Reinit(reinit::Arguments),
    Restore(restore::Arguments),
    Kept(kept::Arguments),
    Settings(settings::Arguments),
    Hba(hba::Arguments),
    Restart(restart::Arguments),
    #[command(hide = true)]
    Scheduled(schedule::Arguments),
    Abandon(abandon::Arguments),
    Health(health::Arguments),
    Metrics(metrics::Arguments),
    Convert(convert::Arguments),
    Create(setup::create::Arguments),
    Node(setup::Arguments),
}

impl Command {
    fn run(&self, options: &Options) -> Outcome {
        match self {
            Command::Status(arguments) => status::run(options, arguments),
            Command::Explain(arguments) => explain::run(options, arguments),
            Command::Doctor(arguments) => doctor::run(options, arguments),
            Command::Switchover(arguments) => switchover::run(options, arguments),
            Command::Site(arguments) => site::run(options, arguments),
            Command::Pause(arguments) => pause::pause(options, arguments),
            Command::Resume(arguments) => pause::resume(options, arguments),
            Command::History(arguments) => history::run(options, arguments),
            Command::Reinit(arguments) => reinit::run(options, arguments),
            Command::Restore(arguments) => restore::run(options, arguments),
            Command::Kept(arguments) => kept::run(options, arguments),
            Command::Settings(arguments) => settings::run(options, arguments),
            Command::Hba(arguments) => hba::run(options, arguments),
            Command::Scheduled(arguments) => schedule::run(options, arguments),
            Command::Restart(arguments) => restart::run(options, arguments),
            Command::Abandon(arguments) => abandon::run(options, arguments),
            Command::Health(arguments) => health::run(options, arguments),
            Command::Metrics(arguments) => metrics::run(options, arguments),
            Command::Convert(arguments) => convert::run(options, arguments),
            Command::Create(arguments) => setup::create::run(options, arguments),
            Command::Node(arguments) => setup::run(options, arguments),
        }
    }
}

// The administrator's commands that `Command` lacks. That enum is public, and a new variant would break its users'
// `match`, so new commands go here. (clap would make a doc comment the program's description.)
#[derive(Debug, Subcommand)]
enum NewerCommand {
    Reload(reload::Arguments),
    Drill(drill::Arguments),
    Upgrade(upgrade::Arguments),
    AcceptLoss(accept_loss::Arguments),
    Report(report::Arguments),
}

impl NewerCommand {
    fn run(&self, options: &Options) -> Outcome {
        match self {
            NewerCommand::Reload(arguments) => reload::run(options, arguments),
            NewerCommand::Drill(arguments) => drill::run(options, arguments),
            NewerCommand::Upgrade(arguments) => upgrade::run(options, arguments),
            NewerCommand::AcceptLoss(arguments) => accept_loss::run(options, arguments),
            NewerCommand::Report(arguments) => report::run(options, arguments),
        }
    }
}

/// What this process's arguments ask for, whichever command that is.
#[derive(Debug)]
pub struct Invocation(Asked);

#[derive(Debug)]
enum Asked {
    Released(Box<CommandLine>),
    Newer(NewerCommand, Options),
}

impl Invocation {
    /// Reads the arguments, and runs nothing.
    pub fn parse() -> Result<Self, Exit> {
        read_arguments().map(Invocation).map_err(|error| explain_usage(&error))
    }

    /// Returns the exit code. What belongs to the agent is passed on to one of these two.
    pub fn run(self, ocf: fn(&str) -> i32, rejoin: fn(u64) -> i32) -> i32 {
        match self.0 {
            Asked::Newer(command, options) => run_logged(&options, |options| command.run(options)) as i32,
            Asked::Released(line) => match line.caller {
                Caller::Operator(command) => run_logged(&line.options, |options| command.run(options)) as i32,
                Caller::Ocf { action } => ocf(&action),
                Caller::Rejoin { ticket } => rejoin(ticket),
            },
        }
    }
}

fn run_logged(options: &Options, command: impl FnOnce(&Options) -> Outcome) -> Exit {
    crate::sys::start_command_log();
    conclude(options, command(options))
}

/// The command line with all commands, for the help, the manual and the completions.
pub fn whole_command_line() -> clap::Command {
    NewerCommand::augment_subcommands(CommandLine::command())
}

/// Reads this process's arguments, for users of earlier releases of the library.
///
/// The error is the exit code, after help or a complaint has been printed. A command that [`Command`] has no variant
/// for cannot be returned either; it is run, and this is its exit code.
pub fn parse() -> Result<CommandLine, Exit> {
    match Invocation::parse()?.0 {
        Asked::Released(line) => Ok(*line),
        Asked::Newer(command, options) => Err(run_logged(&options, |options| command.run(options))),
    }
}

fn read_arguments() -> Result<Asked, clap::Error> {
    let mut command = whole_command_line();
    let matches = command.try_get_matches_from_mut(std::env::args_os())?;
    turn::name_command(&matches);
    ignoring::note(&command, &matches, Options::from_arg_matches(&matches)?);
    if matches.subcommand_name().is_some_and(NewerCommand::has_subcommand) {
        return Ok(Asked::Newer(NewerCommand::from_arg_matches(&matches)?, Options::from_arg_matches(&matches)?));
    }
    Ok(Asked::Released(Box::new(CommandLine::from_arg_matches(&matches)?)))
}

/// Prints the help, or what is wrong with the arguments.
fn explain_usage(error: &clap::Error) -> Exit {
    if !error.use_stderr() {
        note_written(error.print());
        return unless_unwritten(Exit::Done);
    }
    if error.kind() == ErrorKind::DisplayHelpOnMissingArgumentOrSubcommand {
        let _ = error.print();
        return Exit::Usage;
    }
    let words: Vec<_> = std::env::args_os().skip(1).map(|word| word.to_string_lossy().into_owned()).collect();
    let is_json = words.iter().take_while(|word| *word != "--").any(|word| word == "--json");
    fail(Output::plain(is_json), &Exit::Usage.because(usage::in_one_line(error, &words)))
}

/// Runs a command, and prints its error if it has one.
pub fn run(options: &Options, command: &Command) -> Exit {
    conclude(options, command.run(options))
}

fn conclude(options: &Options, outcome: Outcome) -> Exit {
    outcome.map_or_else(|error| fail(Output::new(options), &error), unless_unwritten)
}

/// Runs `pgbaton pgbouncer TASK`, a worker that the agent or a command has started.
pub fn pgbouncer_worker() -> Exit {
    pgbouncer::work().unwrap_or_else(|error| fail(Output::plain(false), &error))
}

/// Runs `pgbaton upgrade-node STEP ID`, a worker that the agent has started.
pub fn upgrade_worker() -> Exit {
    upgrade::worker::work().unwrap_or_else(|error| fail(Output::plain(false), &error))
}

fn fail(out: Output, error: &Error) -> Exit {
    complain(&error.message);
    out.json("error", json!({"exit_code": error.exit as u8, "message": error.message}));
    error.exit
}

/// A script or a report that was cut off must not pass for a whole one.
fn unless_unwritten(exit: Exit) -> Exit {
    let Some(cause) = write_failure() else { return exit };
    complain(&format!("cannot write the output: {cause}; the command itself has run to its end"));
    if exit == Exit::Done { Exit::Attention } else { exit }
}
