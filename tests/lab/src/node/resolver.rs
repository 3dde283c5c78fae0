//! A slow name resolver, for the programs that a node starts from now on.

use std::path::PathBuf;

use super::preload;
use crate::error::Result;
use crate::paths;

/// As a node sees them. Lookups are slow while the second exists.
pub(crate) const LIBRARY: &str = "/usr/lib/pgbaton-lab-resolver.so";
pub(crate) const SWITCH: &str = "/run/slow-resolver";

pub(crate) fn build() -> Result<PathBuf> {
    preload::build(&paths::run(), "resolver", include_str!("resolver.c"), &[format!("-DSWITCH_FILE=\"{SWITCH}\"")])
}
