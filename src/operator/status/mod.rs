//! `pgbaton status`: the cluster in one table, and the next command for whatever is wrong.

mod json;
pub(super) mod report;
mod text;

use std::io::{self, IsTerminal, Write};
use std::time::Duration;

use super::context::Context;
use super::error::{Error, Exit, Outcome};
use super::options::duration;
use super::output::{Output, Tone};
use crate::operator::invocation::Invocation;
use crate::policy::findings::views::{Found, rows_named};
use crate::sys::now;
use crate::types::{Moment, span};
use report::{Report, look};

/// Show the primary, the standbys, their replication lag, and any problems
#[derive(Debug, clap::Args)]
#[command(after_help = "Example:\n  pgbaton status --watch")]
pub struct Arguments {
    /// Also show versions, parameters and pgbaton's records in the CIB
    #[arg(short, long)]
    verbose: bool,
    /// Print only the primary's name; exit 1 unless there is exactly one
    #[arg(long, conflicts_with_all = ["verbose", "nagios", "json"])]
    primary: bool,
    /// Print one line, and exit as a Nagios plugin does
    #[arg(long, conflicts_with_all = ["verbose", "json"])]
    nagios: bool,
    /// Refresh the display until Ctrl-C [default: every 2s]
    #[arg(short, long, value_name = "TIME", num_args = 0..=1, default_missing_value = "2s", value_parser = duration)]
    #[arg(conflicts_with_all = ["primary", "nagios"])]
    watch: Option<Duration>,
    /// Leave out the warnings with this ID; an error is always shown
    #[arg(long, value_name = "ID", value_delimiter = ',', value_parser = issue)]
    ignore: Vec<String>,
    /// Do not even remove an expired pause or constraint
    #[arg(long, hide = true)]
    no_cleanup: bool,
}

fn issue(id: &str) -> Result<String, &'static str> {
    if rows_named(id).any(|row| row.is_issue) {
        Ok(id.to_owned())
    } else {
        Err("pgbaton-troubleshooting(7) lists the IDs")
    }
}

pub(super) fn run(invocation: &Invocation, arguments: &Arguments) -> Outcome {
    match arguments.watch {
        Some(pause) => watch(invocation, arguments, pause),
        None => show(invocation, arguments, look(invocation, !arguments.no_cleanup)),
    }
}

/// It outlasts a cluster that is down or does not answer, and ends when nobody reads any more.
fn watch(invocation: &Invocation, arguments: &Arguments, pause: Duration) -> Outcome {
    let out = invocation.out;
    let separator = if io::stdout().is_terminal() && !out.is_json { "\x1b[H\x1b[2J" } else { "\n" };
    loop {
        let looked = look(invocation, !arguments.no_cleanup);
        if write!(io::stdout(), "{separator}").is_err() {
            return Ok(Exit::Done);
        }
        out.say(&format!("{} UTC, every {}", Moment::from(now()).plain(), span(pause)));
        match show(invocation, arguments, looked) {
            Err(error) if matches!(error.exit, Exit::NoCluster | Exit::CannotTell) => {
                out.labelled(Tone::Error, "! ", &error.message)
            }
            shown => _ = shown?,
        }
        std::thread::sleep(pause);
    }
}

fn show(invocation: &Invocation, arguments: &Arguments, looked: Result<(Context, Report), Error>) -> Outcome {
    let looked = looked.map(|(context, report)| (context, report.without_warnings(&arguments.ignore)));
    if arguments.nagios {
        return Ok(for_nagios(invocation.out, looked.map(|(_, report)| report)));
    }
    let (context, report) = looked?;
    if arguments.primary {
        let out = context.running()?.out;
        let primary = report.overview.serving().ok_or_else(|| Exit::Attention.because(report.summary()))?;
        out.print(Tone::Plain, primary.name.as_str());
        return Ok(Exit::Done);
    }
    match context.out.is_json {
        true => context.json("status", json::of(&report)),
        false => text::print(&context, &report, arguments.verbose),
    }
    Ok(context.shown(report.exit()))
}

fn for_nagios(out: Output, report: Result<Report, Error>) -> Exit {
    let (word, exit) = match &report {
        Ok(report) if report.issues.iter().any(Found::is_error) => ("CRITICAL", Exit::NagiosCritical),
        Ok(report) if report.exit() == Exit::Attention => ("WARNING", Exit::Attention),
        Ok(report) if report.exit() == Exit::Done => ("OK", Exit::Done),
        _ => ("UNKNOWN", Exit::NagiosUnknown),
    };
    let line = report.map_or_else(
        |error| error.message,
        |report| {
            let worst = report.issues.iter().find(|issue| issue.is_error()).or(report.issues.first());
            worst.map_or_else(|| report.summary(), |issue| issue.finding.cause.clone())
        },
    );
    // What follows a bar would be taken for performance data.
    out.print(Tone::Plain, &format!("{:.100}", format!("PGBATON {word} - {}", line.replace(['|', '\n'], " "))));
    exit
}
