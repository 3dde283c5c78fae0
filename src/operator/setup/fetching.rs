//! How `node prepare --from` gets its copy. The options are named like the parameters that say so for a clone.

use std::path::Path;

use super::runner::Runner;
use super::server::{NODE_FILE, Server};
use super::source::{Description, Source};
use crate::instance::rejoin::first_copy::{self, Wanted};
use crate::operator::error::{Error, refused};
use crate::policy::rejoin::speed::{Copied, Meter};
use crate::policy::restore::unusable;
use crate::sys::since_boot;
use crate::types::Transfer;

// clap would show a doc comment as the command's description.
#[derive(Debug, clap::Args)]
pub(super) struct Fetching {
    /// Limit the base backup to this size per second, such as 50MB
    #[arg(long, value_name = "SIZE", value_parser = rate, requires = "from")]
    clone_max_rate: Option<Rate>,
    /// Compress the base backup in transit: gzip, lz4, zstd or zstd:3
    #[arg(long, value_name = "METHOD", value_parser = compression, requires = "from")]
    clone_compression: Option<Compression>,
    /// Shell command that restores a base backup into %p
    #[arg(long, value_name = "COMMAND", requires = "from", conflicts_with_all = ["clone_max_rate", "clone_compression"])]
    clone_command: Option<String>,
}

/// `None` for no limit. To clap, a nested `Option` would be an option whose value may be left out.
#[derive(Clone, Copy, Debug)]
struct Rate(Option<u64>);

#[derive(Clone, Debug)]
struct Compression(Option<String>);

fn rate(text: &str) -> Result<Rate, &'static str> {
    Transfer::parse_rate(text).map(Rate).ok_or("give a size from 32kB to 1GB, with its unit")
}

fn compression(text: &str) -> Result<Compression, &'static str> {
    let cure = "give none, gzip, lz4 or zstd, optionally with a level as in zstd:3";
    Transfer::parse_compression(text).map(Compression).ok_or(cure)
}

impl Fetching {
    pub(super) fn transfer(&self) -> Transfer {
        Transfer {
            max_rate: self.clone_max_rate.and_then(|rate| rate.0),
            compression: self.clone_compression.clone().and_then(|compression| compression.0),
        }
    }

    /// `None` if the primary is copied.
    pub(super) fn command(&self) -> Option<&str> {
        self.clone_command.as_deref()
    }

    /// Refuses what cannot work with this source.
    pub(super) fn check(&self, source: &Source<'_>, primary: &Description, server: &Server) -> Result<(), Error> {
        if let Some(why) = self.transfer().objection(primary.major) {
            return Err(refused(format!("{why}; leave out --clone-compression")));
        }
        let Some(command) = self.command() else { return Ok(()) };
        // This node gets the primary's configuration.
        // A primary that was a standby shows pgbaton's command instead, and then only the copy can tell.
        let lacks_archive = source.query("SHOW restore_command")?.trim().is_empty();
        let usable = match unusable(command, !primary.tablespaces.is_empty(), lacks_archive) {
            Some(why) => Err(why.to_owned()),
            None => first_copy::refuse_mistyped(&server.instance, command),
        };
        usable.map_err(|why| refused(format!("--clone-command cannot replace a copy of {}: {why}", source.login.host)))
    }
}

/// A backup that takes the place of a copy of the primary.
pub(super) struct Backup<'a> {
    pub(super) runner: &'a Runner,
    pub(super) source: &'a Source<'a>,
    pub(super) primary: &'a Description,
    pub(super) server: &'a Server,
    pub(super) waldir: Option<&'a Path>,
}

impl Backup<'_> {
    /// A failure is not made up for by `pg_basebackup`: somebody is there to decide whether the primary can bear that.
    pub(super) fn restore(&self, command: &str, directory: &Path) -> Result<(), Error> {
        let Backup { runner, source, primary, server, waldir } = *self;
        let size = source.query("SELECT sum(pg_tablespace_size(oid)) FROM pg_tablespace").unwrap_or_default();
        let estimate = size.trim().parse().unwrap_or(primary.bytes);
        let wanted = Wanted { command, directory, tablespaces: &primary.tablespaces, waldir, system: &primary.system };
        runner.apply(&format!("restore a backup into {}", directory.display()), command, || {
            let meter = Meter::begin(since_boot(), 0);
            let report = |done| runner.out.step(&meter.speed(since_boot(), Copied::so_far(done, estimate)).to_string());
            first_copy::fetch(&server.instance, &wanted, &|command| source.command(command), &report)
        })?;
        self.renew_configuration(directory)
    }

    /// The backup may be from before the primary was prepared.
    fn renew_configuration(&self, directory: &Path) -> Result<(), Error> {
        let Backup { runner, source, primary, server, .. } = *self;
        let host = source.login.host;
        if !primary.offers_files {
            runner.warn(&format!("{host} cannot send its configuration; check that the backup's is still the same"));
            return Ok(());
        }
        for (path, content) in source.files()? {
            let Ok(inside) = path.strip_prefix(&primary.data) else { continue };
            if !inside.ends_with(NODE_FILE) {
                server.edit(runner, &directory.join(inside), &format!("(as on {host})"), |_| content)?;
            }
        }
        Ok(())
    }
}
