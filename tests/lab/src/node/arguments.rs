//! A record of the programs that a node starts with a secret or a row's value among their arguments.

use std::path::PathBuf;

use super::preload;
use crate::error::Result;
use crate::paths;

/// As a node sees them. The record has a line for each program, and must exist and be writable for all.
pub(crate) const LIBRARY: &str = "/usr/lib/pgbaton-lab-arguments.so";
pub(crate) const RECORD: &str = "/var/log/marked-arguments";

/// The marks: a part of every password, and of the values of rows.
pub(crate) const SECRET: &str = "s3cret";
pub(crate) const ROW_VALUE: &str = "r0wvalue";

pub(crate) fn build() -> Result<PathBuf> {
    let texts = [("RECORD_FILE", RECORD), ("SECRET", SECRET), ("ROW_VALUE", ROW_VALUE)];
    let options = texts.map(|(name, text)| format!("-D{name}=\"{text}\""));
    preload::build(&paths::run(), "arguments", include_str!("arguments.c"), &options)
}
