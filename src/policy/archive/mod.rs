//! Keeping the WAL archive whole across a promotion.
//!
//! With `archive_mode=on` only the primary archives, and its standbys mark all that they receive as archived
//! (`XLogArchiveForceDone` in walreceiver.c). What a lost primary had not archived would never be. So the primary
//! publishes the [`extent`] of the archive, the standbys [retain](retention) the WAL beyond it, and a promoted standby
//! hands that to its archiver, which must get past [`duplicates`].

pub(crate) mod duplicates;
pub(crate) mod extent;
pub(crate) mod retention;

use serde::{Deserialize, Serialize};

/// PostgreSQL's `archive_mode`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum ArchiveMode {
    #[default]
    Off,
    On,
    /// A standby archives what it receives, so its status files are true.
    Always,
}
