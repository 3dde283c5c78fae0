//! What follows from the parameters, beyond the parser of each.

use std::path::{Path, PathBuf};

use super::{Parameters, TABLE};
use crate::parameters::parsers::{rejected, relative_among};
use crate::types::{Failure, NodeOrder, SharedHba, SharedSettings, stable_hash, start_option};

impl Parameters {
    /// The environment variables that pass the parameters on to the rejoin worker.
    #[must_use]
    pub fn variables(&self) -> Vec<(String, String)> {
        let names = TABLE.iter().filter(|entry| entry.worker).map(|entry| entry.name);
        names.filter_map(|name| Some((format!("OCF_RESKEY_{name}"), self.text(name)?))).collect()
    }

    /// Unlike the other parsers, these have reasons of their own.
    pub(super) fn complaints_of_shared(&self) -> impl Iterator<Item = Failure> {
        let reasons = [
            ("settings", SharedSettings::typed(&self.settings).err()),
            ("hba", SharedHba::of_parameter(&self.hba).err()),
        ];
        reasons.into_iter().filter_map(|(name, why)| Some(rejected(name, why?)))
    }

    /// The order in `request`, unless that is empty or malformed.
    pub(crate) fn order(&self) -> Option<NodeOrder> {
        NodeOrder::parse(&self.request)
    }

    /// The server's main configuration file.
    pub(crate) fn config_file(&self) -> PathBuf {
        self.given_config_file().unwrap_or_else(|| self.pgdata.join("postgresql.conf"))
    }

    pub(crate) fn allow_clone(&mut self) {
        "clone".clone_into(&mut self.rejoin);
    }

    fn given_config_file(&self) -> Option<PathBuf> {
        start_option(&self.start_opts, "config_file").map(PathBuf::from)
    }

    /// The agent, the server and the commands all have different working directories.
    pub(super) fn complaints_of_paths(&self) -> Vec<Failure> {
        relative_among([
            ("bindir", Some(self.bindir.clone())),
            ("pgdata", Some(self.pgdata.clone())),
            ("datadir", self.datadir.clone()),
            ("start_opts: config_file", self.given_config_file()),
        ])
    }

    /// Whether there are two sites. A malformed value counts, or a typing error would switch the guards off.
    pub(crate) fn has_other_site(&self) -> bool {
        !self.other_site.is_empty()
    }

    /// Whether any PgBouncer is named. A malformed value counts, so that a switchover is refused.
    pub(crate) fn has_pgbouncer(&self) -> bool {
        !self.pgbouncer.is_empty()
    }

    /// A number that changes with any reloadable parameter.
    #[must_use]
    pub fn digest(&self) -> u64 {
        let values = TABLE.iter().filter(|entry| entry.reloadable).filter_map(|entry| self.text(entry.name));
        stable_hash(&values.collect::<Vec<_>>().join("\n"))
    }

    /// The data directory: `datadir` if it is set, otherwise `pgdata`.
    #[must_use]
    pub fn data_directory(&self) -> &Path {
        self.datadir.as_deref().unwrap_or(&self.pgdata)
    }
}
