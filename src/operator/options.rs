//! The options that all commands share.

use std::path::{Path, PathBuf};
use std::time::Duration;

use clap::{Args, ValueEnum};

use crate::types::parse_span;

// clap would show a doc comment as the program's description.
#[derive(Clone, Debug, Args)]
#[command(next_help_heading = "Global options")]
pub struct Options {
    /// The Pacemaker resource, if there are several [env: PGBATON_RESOURCE]
    #[arg(short, long, global = true)]
    pub resource: Option<String>,
    /// Print the result as one JSON object
    #[arg(long, global = true)]
    pub json: bool,
    /// Use colours
    #[arg(long, global = true, value_name = "WHEN", default_value = "auto")]
    pub color: Color,
    /// How long to wait each time the state of the cluster is read
    #[arg(long, global = true, value_name = "SECONDS", value_parser = duration)]
    pub timeout: Option<Duration>,
    /// Read a saved CIB instead of the live cluster
    #[arg(long, global = true, value_name = "FILE")]
    pub cib: Option<PathBuf>,
    /// Log each program and query to standard error [env: PGBATON_DEBUG]
    #[arg(long, global = true, display_order = 900)]
    pub debug: bool,
}

/// When to use colours.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum Color {
    Auto,
    Always,
    Never,
}

impl Options {
    /// The resource that `-r` or the environment names.
    pub fn named_resource(&self) -> Option<String> {
        self.resource.clone().or(std::env::var("PGBATON_RESOURCE").ok()).filter(|name| !name.is_empty())
    }
}

/// Parses an argument that is a span of time.
pub fn duration(text: &str) -> Result<Duration, &'static str> {
    let is_sensible = |time: &Duration| !time.is_zero() && time.as_secs() <= 366 * 86_400;
    parse_span(text).filter(is_sensible).ok_or("give a time like 90s, 30min or 2h")
}

pub(super) fn absolute(text: &str) -> Result<PathBuf, &'static str> {
    let path: PathBuf = Path::new(text).components().collect();
    Some(path).filter(|it| it.is_absolute() && it.file_name().is_some()).ok_or("give an absolute path")
}
