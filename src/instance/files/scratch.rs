//! A second postmaster, for what PostgreSQL checks only when it starts. Its directory has little more than a copy of
//! the control file, so it exits at the latest when it looks for WAL, and never accepts a connection.

use std::fs;
use std::io;
use std::path::Path;
use std::time::Duration;

use nix::unistd::mkdtemp;

use super::as_owner;
use crate::instance::Instance;
use crate::instance::process::environment;
use crate::sys::{Deadline, Program};

const SETTINGS: &str = "listen_addresses = ''\nunix_socket_directories = '.'\nshared_buffers = 1MB\nhuge_pages = off\n\
    max_connections = 5\nlc_messages = C\nlog_line_prefix = ''\n";

/// The least time for removing what a check has made.
pub(super) const TIDYING: Duration = Duration::from_millis(200);

/// Runs it with these options, and returns its log.
pub(super) fn start(instance: &Instance, options: &[String], deadline: Deadline) -> Result<String, String> {
    let owner = instance.owner().map_err(|error| error.to_string())?;
    // Under SELinux, only what is made in the data directory is sure to get a label that a server may enter. Base backups
    // and rewinds leave out what has the name of a temporary file.
    let template = instance.data_directory().join("pgsql_tmp.check.XXXXXX");
    let make = move || Ok(mkdtemp(&template).or_else(|_| mkdtemp("/tmp/pgbaton-check.XXXXXX"))?);
    let scratch = as_owner::run(instance, make, deadline).map_err(|error| error.to_string())?;
    let (from, to) = (instance.data_directory().to_owned(), scratch.clone());
    let furnished = as_owner::run(instance, move || furnish(&from, &to), deadline).map_err(|error| error.to_string());
    let log = furnished.and_then(|()| {
        let postgres = environment::as_server(instance, Program::new(instance.program("postgres")).owned_by(&owner));
        let output = postgres.arg("-D").arg(&scratch).args(options).output(deadline);
        output.map(|output| output.stderr).map_err(|error| error.to_string())
    });
    let _ = as_owner::run(instance, move || fs::remove_dir_all(scratch), deadline.at_least(TIDYING));
    log
}

fn furnish(data: &Path, scratch: &Path) -> io::Result<()> {
    ["base", "global", "pg_notify", "pg_tblspc"].iter().try_for_each(|name| fs::create_dir(scratch.join(name)))?;
    ["PG_VERSION", "global/pg_control"]
        .iter()
        .try_for_each(|it| fs::copy(data.join(it), scratch.join(it)).map(drop))?;
    fs::write(scratch.join("postgresql.conf"), SETTINGS)
}
