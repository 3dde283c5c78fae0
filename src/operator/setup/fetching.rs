//! How `node prepare --from` gets its copy. The options are named like the parameters that say so for a clone.

use crate::operator::error::{Error, refused};
use crate::types::Transfer;

// clap would show a doc comment as the command's description.
#[derive(Debug, clap::Args)]
pub(super) struct Fetching {
    /// Copy at most so much per second, such as 50MB
    #[arg(long, value_name = "SIZE", value_parser = rate, requires = "from")]
    clone_max_rate: Option<Rate>,
    /// Have the primary compress the copy: gzip, lz4, zstd, or with a level, zstd:3
    #[arg(long, value_name = "METHOD", value_parser = compression, requires = "from")]
    clone_compression: Option<Compression>,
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

    /// Refuses what a source of this version cannot do.
    pub(super) fn check(&self, major: u32) -> Result<(), Error> {
        match self.transfer().objection(major) {
            Some(why) => Err(refused(format!("{why}; leave out --clone-compression"))),
            None => Ok(()),
        }
    }
}
