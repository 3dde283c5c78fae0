//! Has PostgreSQL check rules for `pg_hba.conf`, without showing them to the instance's server.
//!
//! `pg_hba_file_rules` reads only the file in use, and needs a running server and a superuser. So a second postmaster
//! is started on a directory that has little more than a copy of the control file. It loads the rules before it looks
//! for WAL (`PostmasterMain`), finds none, and exits without having accepted a connection.

use std::fs;
use std::io;
use std::path::Path;

use nix::unistd::mkdtemp;

use super::as_owner;
use super::io::{beside, remove_file};
use crate::instance::Instance;
use crate::sys::{Deadline, Program, write_new};
use crate::types::SharedHba;

const SETTINGS: &str = "listen_addresses = ''\nunix_socket_directories = '.'\nshared_buffers = 1MB\nhuge_pages = off\n\
    max_connections = 5\nlc_messages = C\nlog_line_prefix = ''\n";

/// The error is PostgreSQL's complaint. The rules are put beside `file`, since they may name files relative to it.
pub(crate) fn check(instance: &Instance, file: &Path, rules: &SharedHba, deadline: Deadline) -> Result<(), String> {
    let owner = instance.owner().map_err(|error| error.to_string())?;
    let candidate = beside(file, &format!(".pgbaton-{}", std::process::id()));
    let (path, text) = (candidate.clone(), rules.text());
    let write = move || remove_file(&path).and_then(|()| write_new(&path, 0o600, text.as_bytes()));
    as_owner::run(instance, write, deadline)
        .map_err(|error| format!("{} cannot write beside {}: {error}", owner.name(), file.display()))?;

    // Under SELinux, only what is made in the data directory is sure to get a label that a server may enter. Base backups
    // and rewinds leave out what has the name of a temporary file.
    let template = instance.data_directory().join("pgsql_tmp.hba-check.XXXXXX");
    let make = move || Ok(mkdtemp(&template).or_else(|_| mkdtemp("/tmp/pgbaton-hba.XXXXXX"))?);
    let scratch = as_owner::run(instance, make, deadline);
    let log = scratch.as_ref().map_err(ToString::to_string).and_then(|scratch| {
        let (from, to) = (instance.data_directory().to_owned(), scratch.clone());
        as_owner::run(instance, move || furnish(&from, &to), deadline).map_err(|error| error.to_string())?;
        let postgres = Program::new(instance.program("postgres")).owned_by(&owner).arg("-D").arg(scratch);
        let output = postgres.arg(format!("--hba_file={}", candidate.display())).output(deadline);
        output.map(|output| output.stderr).map_err(|error| error.to_string())
    });
    let tidy = move || remove_file(&candidate).and(scratch.map_or(Ok(()), fs::remove_dir_all));
    let _ = as_owner::run(instance, tidy, deadline.at_least(std::time::Duration::from_millis(200)));
    verdict(&log.map_err(|why| format!("cannot have PostgreSQL check the rules: {why}"))?)
}

fn furnish(data: &Path, scratch: &Path) -> io::Result<()> {
    ["base", "global", "pg_notify", "pg_tblspc"].iter().try_for_each(|name| fs::create_dir(scratch.join(name)))?;
    ["PG_VERSION", "global/pg_control"]
        .iter()
        .try_for_each(|it| fs::copy(data.join(it), scratch.join(it)).map(drop))?;
    fs::write(scratch.join("postgresql.conf"), SETTINGS)
}

fn verdict(log: &str) -> Result<(), String> {
    if log.lines().any(|line| line.starts_with("FATAL") && line.contains("\"pg_wal\"")) {
        return Ok(());
    }
    let (mut message, mut is_warning) = ("", false);
    for (level, text) in log.lines().filter_map(|line| line.split_once(":  ")) {
        match (level, text.split(' ').nth(1)) {
            // Only warnings: this postmaster has no certificate, and `include_if_exists` needs no file.
            ("LOG", _) if text.contains("cannot match because") || text.starts_with("skipping") => is_warning = true,
            ("LOG", _) => (message, is_warning) = (text, false),
            ("CONTEXT", Some(line)) if !is_warning => {
                return Err(format!("PostgreSQL refuses rule {line}: {message}"));
            }
            ("FATAL", _) if text.starts_with("could not load") => {
                return Err(format!("PostgreSQL refuses the rules: {message}"));
            }
            _ => {}
        }
    }
    let cause = log.lines().find(|line| line.starts_with("FATAL")).or(log.lines().next()).unwrap_or("it says nothing");
    Err(format!("cannot have PostgreSQL check the rules: {cause}"))
}
