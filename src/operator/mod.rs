//! Commands for administrators.

mod abandon;

pub use abandon::abandon;

use clap::{Parser, Subcommand};

/// The command line.
#[derive(Debug, Parser)]
#[command(
    name = "pgbaton",
    version,
    about = "PostgreSQL high availability under Pacemaker",
    arg_required_else_help = true
)]
pub struct CommandLine {
    /// What to do.
    #[command(subcommand)]
    pub command: Command,
}

/// The commands.
#[derive(Debug, Subcommand)]
pub enum Command {
    /// Run an action of the resource agent, as Pacemaker does
    Ocf {
        /// start, stop, monitor, promote, demote, notify, validate-all, meta-data or methods
        action: String,
    },
    /// Abandon an unfinished rewind or clone; destroys nothing
    Abandon {
        /// The data directory; the resource must be stopped on this node
        data: std::path::PathBuf,
    },
    /// Rewind or clone an instance, as planned by the agent
    #[command(hide = true)]
    Rejoin {
        /// The ticket number in the marker
        ticket: u64,
    },
}
