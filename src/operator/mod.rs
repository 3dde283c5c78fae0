//! Commands for administrators: one module each, with its `Arguments` and its `run`.

pub mod abandon;
mod change;
pub mod context;
pub mod convert;
pub mod doctor;
pub mod error;
pub mod explain;
pub mod health;
pub mod history;
pub mod kept;
pub mod layout;
pub mod metrics;
pub mod options;
pub mod output;
pub mod pause;
pub mod reinit;
pub mod restart;
pub mod settings;
pub mod status;
pub mod switchover;

use clap::error::ErrorKind;
use clap::{Parser, Subcommand};
use serde_json::json;

use error::{Exit, Outcome};
use options::Options;
use output::{Output, complain};

/// The command line.
#[derive(Debug, Parser)]
#[command(
    name = "pgbaton",
    version,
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
    #[command(after_help = "Example:\n  pgbaton ocf meta-data")]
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
    Pause(pause::PauseArguments),
    Resume(pause::ResumeArguments),
    History(history::Arguments),
    Reinit(reinit::Arguments),
    Kept(kept::Arguments),
    Settings(settings::Arguments),
    Restart(restart::Arguments),
    Abandon(abandon::Arguments),
    Health(health::Arguments),
    Metrics(metrics::Arguments),
    Convert(convert::Arguments),
}

impl Command {
    fn run(&self, options: &Options) -> Outcome {
        match self {
            Command::Status(arguments) => status::run(options, arguments),
            Command::Explain(arguments) => explain::run(options, arguments),
            Command::Doctor(arguments) => doctor::run(options, arguments),
            Command::Switchover(arguments) => switchover::run(options, arguments),
            Command::Pause(arguments) => pause::pause(options, arguments),
            Command::Resume(arguments) => pause::resume(options, arguments),
            Command::History(arguments) => history::run(options, arguments),
            Command::Reinit(arguments) => reinit::run(options, arguments),
            Command::Kept(arguments) => kept::run(options, arguments),
            Command::Settings(arguments) => settings::run(options, arguments),
            Command::Restart(arguments) => restart::run(options, arguments),
            Command::Abandon(arguments) => abandon::run(options, arguments),
            Command::Health(arguments) => health::run(options, arguments),
            Command::Metrics(arguments) => metrics::run(options, arguments),
            Command::Convert(arguments) => convert::run(options, arguments),
        }
    }
}

/// Reads this process's arguments.
///
/// # Errors
/// The exit code, after help or a complaint has been printed.
pub fn parse() -> Result<CommandLine, Exit> {
    CommandLine::try_parse().map_err(|error| {
        if error.use_stderr() && error.kind() != ErrorKind::DisplayHelpOnMissingArgumentOrSubcommand {
            complain(&usage_error(&error));
        } else {
            let _ = error.print();
        }
        if error.use_stderr() { Exit::Usage } else { Exit::Done }
    })
}

/// clap's cause and its suggestions in one line, without the usage.
fn usage_error(error: &clap::Error) -> String {
    let text = error.to_string();
    let cause = text.trim_start_matches("error: ").split("\n\n").next().unwrap_or_default();
    let cause = cause.split_whitespace().collect::<Vec<_>>().join(" ");
    let tips = text.lines().filter_map(|line| line.trim().strip_prefix("tip: "));
    [cause.as_str()].into_iter().chain(tips).chain(["see --help"]).collect::<Vec<_>>().join("; ")
}

/// Runs a command, and prints its error if it has one.
#[must_use]
pub fn run(options: &Options, command: &Command) -> Exit {
    command.run(options).unwrap_or_else(|error| {
        complain(&error.message);
        Output::new(options).json("error", json!({"exit_code": error.exit as u8, "message": error.message}));
        error.exit
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_typo_gets_a_suggestion_in_the_same_line() {
        for (line, meant) in [("pgbaton staus", "'status'"), ("pgbaton status --jsno", "'--json'")] {
            let message = usage_error(&CommandLine::try_parse_from(line.split(' ')).unwrap_err());
            assert!(message.ends_with(&format!("{meant}; see --help")) && !message.contains('\n'), "{message}");
        }
    }
}
