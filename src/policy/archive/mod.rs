//! Keeping the WAL archive whole across a promotion.
//!
//! With `archive_mode=on` only the primary archives, and its standbys mark all that they receive as archived
//! (`XLogArchiveForceDone` in walreceiver.c). What a former primary had not archived would never be.
//!
//! There is one sender, the primary's archiver, and only its success lets a node forget a file. The primary publishes
//! what the archive has, the [`extent`]. A file of an earlier timeline that is not in it gets to the archiver so:
//!
//! | the file | is kept | until |
//! |---|---|---|
//! | is in the new primary's `pg_wal` | there, marked `.ready` | the archiver has sent it |
//! | is refused by the archive | in the primary's `pg_wal/unarchived`, out of the archiver's way | a later offer succeeds, or its [`refusal`] shows a duplicate |
//! | is on a standby | by its slots or `wal_keep_size`; see [`retention`] | the extent has it; the primary fetches what it lacks |
//! | is on a former primary | in its `pg_wal/unarchived` | the same |
//! | is on no node | | a base backup ends the warning of a gap |
//!
//! Only where no primary publishes an extent, as at a standby site, does a former primary run `archive_command` itself.

pub mod command;
pub mod delivery;
pub mod extent;
pub mod files;
pub mod placeholders;
pub mod readings;
pub mod refusal;
pub mod retention;

use serde::{Deserialize, Serialize};

/// PostgreSQL's `archive_mode`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum ArchiveMode {
    #[default]
    Off,
    On,
    /// A standby archives what it receives, so its status files are true.
    Always,
}

/// What is planned with a primary's demotion.
#[derive(Clone, Copy, Debug)]
pub struct Demotion {
    pub mode: ArchiveMode,
    pub is_promotion_planned: bool,
    pub is_stop_planned: bool,
}

impl Demotion {
    /// Whether the shutdown leaves the files that wait to another archiver: the next primary's, or with `always` this
    /// server's own once it is a standby. Otherwise they could stay unarchived for long, and a restore or an upgrade that
    /// follows needs the archive complete.
    pub fn leaves_backlog(self) -> bool {
        match self.mode {
            ArchiveMode::Off => false,
            ArchiveMode::On => self.is_promotion_planned,
            ArchiveMode::Always => self.is_promotion_planned || !self.is_stop_planned,
        }
    }
}
