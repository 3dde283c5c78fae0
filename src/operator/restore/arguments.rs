//! The command line of `pgbaton restore`.

use std::time::Duration;

use clap::builder::NonEmptyStringValueParser;

use crate::operator::options::duration;

/// Restore the whole cluster from a backup: point-in-time recovery (PITR)
#[derive(Debug, clap::Args)]
#[command(override_usage = "pgbaton restore [OPTIONS] <--time <TIME>|--latest|--lsn <LSN>|--name <NAME>>\n       \
                      pgbaton restore [OPTIONS] <--accept|--cancel>")]
#[command(after_help = "Examples:\n  pgbaton restore --time '2026-03-14 09:25:00+01'\n  pgbaton restore --latest")]
pub struct Arguments {
    #[command(flatten)]
    pub(super) step: Step,
    /// Shell command that restores the backup into %p, instead of clone_command
    #[allow(clippy::doc_markdown)]
    #[arg(long, conflicts_with_all = ["accept", "cancel"])]
    pub(super) command: Option<String>,
    /// Recover along this timeline instead of the cluster's latest timeline
    #[arg(long, value_name = "ID", conflicts_with_all = ["accept", "cancel"])]
    pub(super) timeline: Option<std::num::NonZeroU32>,
    /// How long Pacemaker may take to stop or start the servers
    #[arg(long, value_name = "TIME", default_value = "10m", value_parser = duration)]
    pub(super) wait: Duration,
    /// Check, and show the steps as ordinary shell commands
    #[arg(long)]
    pub(super) dry_run: bool,
    /// Do not ask for confirmation
    #[arg(short, long)]
    pub(super) yes: bool,
}

#[derive(Debug, clap::Args)]
#[group(required = true, multiple = false)]
pub(super) struct Step {
    /// Stop the cluster, and recover to this time for inspection
    #[arg(long, value_name = "TIME", value_parser = NonEmptyStringValueParser::new())]
    pub(super) time: Option<String>,
    /// Like --time, but recover to the end of the WAL archive
    #[arg(long)]
    pub(super) latest: bool,
    /// Like --time, but recover to this WAL position
    #[arg(long, value_parser = NonEmptyStringValueParser::new())]
    pub(super) lsn: Option<String>,
    /// Like --time, but recover to this named restore point
    #[arg(long, value_parser = NonEmptyStringValueParser::new())]
    pub(super) name: Option<String>,
    /// Start the cluster with the restored data
    #[arg(long)]
    pub(super) accept: bool,
    /// Start the cluster with the old data
    #[arg(long)]
    pub(super) cancel: bool,
}
