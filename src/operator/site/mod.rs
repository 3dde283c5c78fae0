//! `pgbaton site`: moves the right to write between two sites.

mod activate;
mod plan;
mod ready;
mod release;
pub(super) mod report;
mod ticket;
mod via;

use super::error::Outcome;
use crate::operator::invocation::Invocation;
use crate::operator::one_at_a_time;
use crate::operator::one_at_a_time::Repeated;

/// Switch over or fail over between two sites, for disaster recovery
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

pub(super) fn run(invocation: &Invocation, arguments: &Arguments) -> Outcome {
    match &arguments.verb {
        Verb::Activate(arguments) => {
            one_at_a_time::run(invocation, Repeated::IsDone, || activate::run(invocation, arguments))
        }
        Verb::Release(arguments) => {
            one_at_a_time::run(invocation, Repeated::RunsAgain, || release::run(invocation, arguments))
        }
        Verb::Ready => ready::run(invocation),
    }
}
