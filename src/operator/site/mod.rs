//! `pgbaton site`: moves the right to write between two sites.

mod activate;
mod plan;
mod ready;
mod release;
pub(super) mod report;
mod ticket;
mod via;

use super::course::{self, Repeated};
use super::error::Outcome;
use super::options::Options;

/// Move the writes between two sites
#[derive(Debug, clap::Args)]
#[command(after_help = "Example:\n  pgbaton site activate --via 'ssh root@a1'")]
pub struct Arguments {
    #[command(subcommand)]
    verb: Verb,
}

#[derive(Debug, clap::Subcommand)]
enum Verb {
    Activate(activate::Arguments),
    Release(release::Arguments),
    /// Tell booth whether this site may have the ticket
    #[command(after_help = "Example:\n  pgbaton site ready -r pgsql")]
    Ready,
}

pub(super) fn run(options: &Options, arguments: &Arguments) -> Outcome {
    match &arguments.verb {
        Verb::Activate(arguments) => course::take(options, Repeated::IsDone, || activate::run(options, arguments)),
        Verb::Release(arguments) => course::take(options, Repeated::RunsAgain, || release::run(options, arguments)),
        Verb::Ready => ready::run(options),
    }
}
