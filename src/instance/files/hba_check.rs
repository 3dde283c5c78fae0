//! Has PostgreSQL check rules for `pg_hba.conf`, without showing them to the instance's server.
//!
//! `pg_hba_file_rules` reads only the file in use, and needs a running server and a superuser. A [`scratch`]
//! postmaster loads the rules before it looks for WAL (`PostmasterMain`).

use std::path::Path;

use super::io::{beside, remove_file};
use super::{as_owner, scratch};
use crate::instance::Instance;
use crate::sys::{Deadline, write_new};
use crate::types::SharedHba;

/// The error is PostgreSQL's complaint. The rules are put beside `file`, since they may name files relative to it.
pub fn check(instance: &Instance, file: &Path, rules: &SharedHba, deadline: Deadline) -> Result<(), String> {
    let owner = instance.owner().map_err(|error| error.to_string())?;
    let candidate = beside(file, &format!(".pgbaton-{}", std::process::id()));
    let (path, text) = (candidate.clone(), rules.text());
    let write = move || remove_file(&path).and_then(|()| write_new(&path, 0o600, text.as_bytes()));
    as_owner::run(instance, write, deadline)
        .map_err(|error| format!("{} cannot write beside {}: {error}", owner.name(), file.display()))?;

    let log = scratch::start(instance, &[format!("--hba_file={}", candidate.display())], deadline);
    let _ = as_owner::run(instance, move || remove_file(&candidate), deadline.at_least(scratch::TIDYING));
    verdict(&log.map_err(|why| format!("cannot have PostgreSQL check the rules: {why}"))?)
}

fn verdict(log: &str) -> Result<(), String> {
    if log.lines().any(|line| line.starts_with("FATAL") && line.contains("\"pg_wal\"")) {
        return Ok(());
    }
    let (mut message, mut is_warning, mut refused) = ("", false, Vec::new());
    for (level, text) in log.lines().filter_map(|line| line.split_once(":  ")) {
        match (level, text.split(' ').nth(1)) {
            // Only warnings: this postmaster has no certificate, and `include_if_exists` needs no file.
            ("LOG", _) if text.contains("cannot match because") || text.starts_with("skipping") => is_warning = true,
            ("LOG", _) => (message, is_warning) = (text, false),
            ("CONTEXT", Some(line)) if !is_warning => refused.push(format!("rule {line}: {message}")),
            ("FATAL", _) if refused.is_empty() && text.starts_with("could not load") => {
                return Err(format!("PostgreSQL refuses the rules: {message}"));
            }
            _ => {}
        }
    }
    if !refused.is_empty() {
        return Err(format!("PostgreSQL refuses {}", refused.join("; ")));
    }
    let cause = log.lines().find(|line| line.starts_with("FATAL")).or(log.lines().next()).unwrap_or("it says nothing");
    Err(format!("cannot have PostgreSQL check the rules: {cause}"))
}
