//! Commands for administrators: one module each, with its `Arguments` and its `run`.

mod abandon;
mod absence;
mod accept_loss;
mod change;
mod command_line;
mod context;
mod convert;
mod doctor;
mod drain;
mod drill;
mod editor;
mod error;
mod explain;
mod hba;
mod health;
mod held;
mod history;
mod ignoring;
mod invocation;
mod kept;
mod layout;
mod metrics;
mod one_at_a_time;
mod options;
mod output;
mod pause;
mod pgbouncer;
mod reinit;
mod reload;
mod report;
mod restart;
mod restore;
mod schedule;
mod settings;
mod setup;
mod site;
mod status;
mod switchover;
mod time;
mod timeouts;
mod turn;
mod upgrade;
mod usage;

use std::ffi::OsString;

use clap::error::ErrorKind;
use clap::{CommandFactory, FromArgMatches, Parser, Subcommand};
use serde_json::json;

use crate::sys;
use command_line::CommandLine;
use error::{Error, Exit, Outcome};
use invocation::Invocation;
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
struct Arguments {
    /// What to do.
    #[command(subcommand)]
    caller: Caller,
    /// How.
    #[command(flatten)]
    options: Options,
}

/// Who calls: an administrator, Pacemaker, or the agent itself.
#[derive(Debug, Subcommand)]
enum Caller {
    #[command(flatten)]
    Operator(Command),
    /// Run an action of the resource agent, as Pacemaker does
    #[command(after_help = "Example:\n  pgbaton ocf meta-data", display_order = 100)]
    Ocf {
        /// One of the actions that `pgbaton ocf methods` lists
        action: String,
    },
    /// Rewind or re-clone an instance, as planned by the agent
    #[command(hide = true)]
    Rejoin {
        /// The ticket number in the marker
        ticket: u64,
    },
}

/// The administrator's commands.
#[derive(Debug, Subcommand)]
enum Command {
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
    Reload(reload::Arguments),
    Drill(drill::Arguments),
    Upgrade(upgrade::Arguments),
    AcceptLoss(accept_loss::Arguments),
    Report(report::Arguments),
}

impl Command {
    fn run(&self, invocation: &Invocation) -> Outcome {
        match self {
            Command::Status(arguments) => status::run(invocation, arguments),
            Command::Explain(arguments) => explain::run(invocation, arguments),
            Command::Doctor(arguments) => doctor::run(invocation, arguments),
            Command::Switchover(arguments) => switchover::run(invocation, arguments),
            Command::Site(arguments) => site::run(invocation, arguments),
            Command::Pause(arguments) => pause::pause(invocation, arguments),
            Command::Resume(arguments) => pause::resume(invocation, arguments),
            Command::History(arguments) => history::run(invocation, arguments),
            Command::Reinit(arguments) => reinit::run(invocation, arguments),
            Command::Restore(arguments) => restore::run(invocation, arguments),
            Command::Kept(arguments) => kept::run(invocation, arguments),
            Command::Settings(arguments) => settings::run(invocation, arguments),
            Command::Hba(arguments) => hba::run(invocation, arguments),
            Command::Scheduled(arguments) => schedule::run(invocation, arguments),
            Command::Restart(arguments) => restart::run(invocation, arguments),
            Command::Abandon(arguments) => abandon::run(invocation, arguments),
            Command::Health(arguments) => health::run(invocation, arguments),
            Command::Metrics(arguments) => metrics::run(invocation, arguments),
            Command::Convert(arguments) => convert::run(invocation, arguments),
            Command::Create(arguments) => setup::create::run(invocation, arguments),
            Command::Node(arguments) => setup::run(invocation, arguments),
            Command::Reload(arguments) => reload::run(invocation, arguments),
            Command::Drill(arguments) => drill::run(invocation, arguments),
            Command::Upgrade(arguments) => upgrade::run(invocation, arguments),
            Command::AcceptLoss(arguments) => accept_loss::run(invocation, arguments),
            Command::Report(arguments) => report::run(invocation, arguments),
        }
    }
}

/// The parser, for the help, the manual and the completions.
pub fn parser() -> clap::Command {
    Arguments::command()
}

/// Runs what these arguments ask for, and returns the exit code. What belongs to the agent is passed on to `ocf` or
/// `rejoin`.
pub fn run(words: Vec<OsString>, ocf: fn(&str) -> i32, rejoin: fn(u64) -> i32) -> i32 {
    let mut parser = parser();
    let matches = parser.try_get_matches_from_mut(["pgbaton".into()].into_iter().chain(words.clone()));
    let parsed = matches.and_then(|matches| Ok((Arguments::from_arg_matches(&matches)?, matches)));
    let (Arguments { caller, options }, matches) = match parsed {
        Ok(parsed) => parsed,
        Err(error) => return explain_usage(&error, &words) as i32,
    };
    if options.debug {
        sys::ask_for_debug_log();
    }
    match caller {
        Caller::Operator(command) => {
            let callers_variables = sys::environment::reset();
            sys::start_command_log();
            let invocation = Invocation::new(options, CommandLine::new(words, &parser, &matches));
            let invocation = invocation.with_variables(callers_variables);
            command.run(&invocation).map_or_else(|error| fail(invocation.out, &error), unless_unwritten) as i32
        }
        Caller::Ocf { action } => ocf(&action),
        Caller::Rejoin { ticket } => rejoin(ticket),
    }
}

/// Prints the help, or what is wrong with the arguments.
fn explain_usage(error: &clap::Error, words: &[OsString]) -> Exit {
    if !error.use_stderr() {
        note_written(error.print());
        return unless_unwritten(Exit::Done);
    }
    if error.kind() == ErrorKind::DisplayHelpOnMissingArgumentOrSubcommand {
        let _ = error.print();
        return Exit::Usage;
    }
    let words: Vec<_> = words.iter().map(|word| word.to_string_lossy().into_owned()).collect();
    let is_json = words.iter().take_while(|word| *word != "--").any(|word| word == "--json");
    fail(Output::plain(is_json), &Exit::Usage.because(usage::in_one_line(error, &words)))
}

/// Runs `pgbaton pgbouncer TASK`, a worker that the agent or a command has started.
pub fn pgbouncer_worker(words: &[OsString]) -> Exit {
    pgbouncer::work(words).unwrap_or_else(|error| fail(Output::plain(false), &error))
}

/// Runs `pgbaton upgrade-node STEP ID`, a worker that the agent has started.
pub fn upgrade_worker(words: &[OsString]) -> Exit {
    upgrade::worker::work(words).unwrap_or_else(|error| fail(Output::plain(false), &error))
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

#[cfg(test)]
mod tests {
    use super::*;

    fn line(text: &str) -> CommandLine {
        CommandLine::new(Vec::new(), &parser(), &parser().get_matches_from(text.split(' ')))
    }

    #[test]
    fn an_option_counts_only_where_the_parser_has_read_it() {
        let dry = line("pgbaton node drain srv1 --dry-run --ignore no-answer");
        assert_eq!(
            (dry.name.as_str(), dry.is_dry_run, dry.ignore),
            ("node drain srv1", true, Some(vec!["no-answer".into()]))
        );
        assert_eq!(line("pgbaton status").ignore, None);
        assert!(!line("pgbaton reinit --yes -- --dry-run").is_dry_run);
    }

    /// Otherwise a dry run would take the turn, and keep other commands out.
    #[test]
    fn every_dry_run_is_known_as_one() {
        let mut commands = vec![parser()];
        while let Some(command) = commands.pop() {
            for argument in command.get_arguments().filter(|argument| argument.get_long() == Some("dry-run")) {
                assert_eq!(argument.get_id(), "dry_run", "{command}");
            }
            commands.extend(command.get_subcommands().cloned());
        }
    }
}
