//! The command line of `pgbaton upgrade`.

use std::path::PathBuf;
use std::time::Duration;

use crate::operator::ignoring;
use crate::operator::options::{absolute, duration};

/// Upgrade the cluster to a new major version of PostgreSQL
#[derive(Debug, clap::Args)]
#[command(
    override_usage = "pgbaton upgrade [OPTIONS] --to <VERSION>\n       pgbaton upgrade [OPTIONS] <--cancel|--rollback>"
)]
#[command(after_help = "Examples:\n  pgbaton upgrade --to 17 --check\n  pgbaton upgrade --to 17")]
#[command(arg = ignoring::option())]
pub(in crate::operator) struct Arguments {
    /// The new major version, which must be installed on all nodes
    #[arg(long, value_name = "VERSION", required_unless_present_any = ["cancel", "rollback"])]
    pub(super) to: Option<u32>,
    /// Check all nodes and rehearse the upgrade, without downtime
    #[arg(long)]
    pub(super) check: bool,
    /// Cancel an upgrade that is not committed yet, and run the old version
    #[arg(long, conflicts_with_all = ["to", "check", "set", "bindir", "pgdata", "no_link", "no_pause"])]
    pub(super) cancel: bool,
    /// Go back to the old version, even after the upgrade is committed
    #[arg(long, conflicts_with_all = ["to", "check", "cancel", "set", "bindir", "pgdata", "no_link", "no_pause"])]
    pub(super) rollback: bool,
    /// With --rollback: accept losing what was written under the new version
    #[arg(long, requires = "rollback", conflicts_with_all = ["to", "cancel"])]
    pub(super) give_up_writes: bool,
    /// A setting for the new version, such as its archive command
    #[arg(long, value_name = "NAME=VALUE")]
    pub(super) set: Vec<String>,
    /// Directory of the new version's programs [default: from the package]
    #[arg(long, value_name = "DIR", value_parser = absolute)]
    pub(super) bindir: Option<PathBuf>,
    /// The new data directory [default: the old path with the new version]
    #[arg(long, value_name = "DIR", value_parser = absolute)]
    pub(super) pgdata: Option<PathBuf>,
    /// Re-clone all standbys, so that each keeps its old data directory intact
    #[arg(long)]
    pub(super) no_link: bool,
    /// Do not pause PgBouncer
    #[arg(long)]
    pub(super) no_pause: bool,
    /// How long to wait for Pacemaker, and for the standbys
    #[arg(long, value_name = "TIME", default_value = "1h", value_parser = duration)]
    pub(super) wait: Duration,
    /// Do not ask for confirmation
    #[arg(short, long)]
    pub(super) yes: bool,
}
