//! `pgbaton create` and `pgbaton node`: from installed packages to a cluster, and nodes that come and go.
//!
//! Each command checks first, and then runs the ordinary programs through a [`runner::Runner`], which in a dry run only
//! prints them. None keeps a list of its steps: it looks at what is there, so it can be run again at any point.

mod add;
mod adoption;
mod commits;
mod copy;
mod copy_command;
pub(super) mod create;
mod crmsh;
mod duties;
mod existing;
mod fence_password;
mod fencing;
mod fetching;
mod files;
mod first;
mod foundation;
mod links;
mod machine;
mod manager;
mod mount_point;
mod prepare;
mod remove;
mod resources;
mod runner;
mod running_standby;
#[cfg(test)]
mod sample;
mod sbd;
mod secrets;
mod server;
mod site;
mod source;
mod stack;
mod standbys;
mod takeover;
mod tls;
mod units;

use super::drain::{self, comeback};
use super::error::Outcome;
use crate::operator::invocation::Invocation;

/// Prepare, add, remove, drain or return a node
#[derive(Debug, clap::Args)]
#[command(after_help = "Example:\n  pgbaton node prepare --from srv1")]
pub struct Arguments {
    #[command(subcommand)]
    action: Action,
}

#[derive(Debug, clap::Subcommand)]
enum Action {
    Prepare(Box<prepare::Arguments>),
    Add(add::Arguments),
    Remove(remove::Arguments),
    Drain(drain::Arguments),
    Return(comeback::Arguments),
}

pub(super) fn run(invocation: &Invocation, arguments: &Arguments) -> Outcome {
    match &arguments.action {
        Action::Prepare(arguments) => prepare::run(invocation, arguments),
        Action::Add(arguments) => add::run(invocation, arguments),
        Action::Remove(arguments) => remove::run(invocation, arguments),
        Action::Drain(arguments) => drain::run(invocation, arguments),
        Action::Return(arguments) => comeback::run(invocation, arguments),
    }
}
