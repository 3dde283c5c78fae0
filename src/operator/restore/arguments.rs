//! The command line of `pgbaton restore`.

use std::time::Duration;

use clap::builder::NonEmptyStringValueParser;

use crate::operator::options::duration;

/// Take the whole cluster back to a point in time, from a backup
#[derive(Debug, clap::Args)]
#[command(override_usage = "pgbaton restore [OPTIONS] <--time <TIME>|--latest|--lsn <LSN>|--name <NAME>>\n       \
                      pgbaton restore [OPTIONS] <--accept|--cancel>")]
#[command(after_help = "Examples:\n  pgbaton restore --time '2026-03-14 09:25:00+01'\n  pgbaton restore --latest")]
pub struct Arguments {
    #[command(flatten)]
    pub(super) step: Step,
    /// What restores the backup into %p, instead of clone_command
    #[allow(clippy::doc_markdown)]
    #[arg(long, conflicts_with_all = ["accept", "cancel"])]
    pub(super) command: Option<String>,
    /// Recover along this timeline instead of the cluster's last
    #[arg(long, value_name = "ID", conflicts_with_all = ["accept", "cancel"])]
    pub(super) timeline: Option<std::num::NonZeroU32>,
    /// How long Pacemaker may take to stop or start the servers
    #[arg(long, value_name = "TIME", default_value = "10m", value_parser = duration)]
    pub(super) wait: Duration,
    /// Check, and outline the steps as ordinary commands
    #[arg(long)]
    pub(super) dry_run: bool,
    /// Do not ask
    #[arg(short, long)]
    pub(super) yes: bool,
}

#[derive(Debug, clap::Args)]
#[group(required = true, multiple = false)]
pub(super) struct Step {
    /// Stop the cluster, and recover to this time for inspection
    #[arg(long, value_name = "TIME", value_parser = NonEmptyStringValueParser::new())]
    pub(super) time: Option<String>,
    /// The same, to the end of the archive
    #[arg(long)]
    pub(super) latest: bool,
    /// The same, to this WAL position
    #[arg(long, value_parser = NonEmptyStringValueParser::new())]
    pub(super) lsn: Option<String>,
    /// The same, to this restore point
    #[arg(long, value_parser = NonEmptyStringValueParser::new())]
    pub(super) name: Option<String>,
    /// Start the cluster with the restored data
    #[arg(long)]
    pub(super) accept: bool,
    /// Start the cluster with the old data
    #[arg(long)]
    pub(super) cancel: bool,
}
