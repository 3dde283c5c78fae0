//! What becomes of a file of an earlier timeline that the archive refuses?
//!
//! The last primary may have archived it, and a command such as `test ! -f ... && cp ...` then fails for ever. It fails in
//! the same way while the archive, or one of its repositories, is unavailable. So the archive must accept a segment, refuse
//! the file again, and accept another segment. Only then is it known to have something under that name:
//!
//! | the file | `restore_command` | so it |
//! |---|---|---|
//! | is a skipped timeline's history | | is forgotten: any history file of that number serves |
//! | any other | delivers the same WAL | is forgotten |
//! | | delivers something else | is kept |
//! | | fails | is kept |
//! | is the newest refused segment | is not set | is kept: the last primary may have been lost while it wrote that |
//! | any other | is not set | is forgotten |
//!
//! # A segment that is accepted out of order
//!
//! Success proves nothing then: Barman with `--parallel` skips every name that is not above the last one it has sent. So
//! such a segment is forgotten only when `restore_command` delivers the same WAL, is not set, or delivers nothing at all.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

/// The archive's file beside this node's.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Comparison {
    Same,
    Different,
    NotDelivered,
    NoRestoreCommand,
}

impl Comparison {
    pub fn is_delivered(self) -> bool {
        matches!(self, Comparison::Same | Comparison::Different)
    }
}

/// What matters of the refused file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Refused {
    /// The history file of a timeline that the primary does not descend from.
    Skipped,
    NewestSegment,
    Other,
}

/// Why a file is kept.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Kept {
    Different,
    NotDelivered,
    Unverified,
}

impl Kept {
    /// An unverified segment is most likely a plain duplicate, and each offer counts as a failure in `pg_stat_archiver`. An
    /// unverified placeholder could overwrite a real history file.
    pub fn is_offered_again(self) -> bool {
        self != Kept::Unverified
    }
}

/// `None` if the file is a duplicate.
pub fn verdict(file: Refused, comparison: Comparison) -> Option<Kept> {
    match (file, comparison) {
        (Refused::Skipped, _) | (_, Comparison::Same) | (Refused::Other, Comparison::NoRestoreCommand) => None,
        (_, Comparison::Different) => Some(Kept::Different),
        (_, Comparison::NotDelivered) => Some(Kept::NotDelivered),
        (Refused::NewestSegment, Comparison::NoRestoreCommand) => Some(Kept::Unverified),
    }
}

/// What the worker could not get into the archive. The refused files and those not fetched need an administrator.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Unsent {
    /// By the names of the files.
    pub refused: BTreeMap<String, Kept>,
    /// Why the WAL that a node offers could not be fetched, by the name of the node.
    pub not_fetched: BTreeMap<String, String>,
    /// How often `restore_command` was asked in vain about a file that does not count as refused yet.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub unconfirmed: BTreeMap<String, u8>,
}

/// Workers are a minute apart, and Barman delivers a file only after its next `barman cron`.
const MOST_LOOKS: u8 = 3;

impl Unsent {
    /// Notes that `restore_command` has not settled whether the archive has this file. True if it counts as refused from
    /// now on.
    pub fn note_unconfirmed(&mut self, name: &str, why: Kept) -> bool {
        if let Some(kept) = self.refused.get_mut(name) {
            *kept = why;
            return false;
        }
        let looks = self.unconfirmed.remove(name).unwrap_or(0).saturating_add(1);
        if looks < MOST_LOOKS {
            self.unconfirmed.insert(name.to_owned(), looks);
            return false;
        }
        self.refused.insert(name.to_owned(), why);
        true
    }

    /// Whether one more look in vain is no longer put down to the archive's delay.
    pub fn has_had_its_time(&self, name: &str) -> bool {
        self.refused.contains_key(name) || self.unconfirmed.get(name).is_some_and(|looks| *looks >= MOST_LOOKS - 1)
    }

    pub fn forget(&mut self, name: &str) {
        self.refused.remove(name);
        self.unconfirmed.remove(name);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_row_of_the_table() {
        use Comparison::{Different, NoRestoreCommand, NotDelivered, Same};
        let row = |file| [Same, Different, NotDelivered, NoRestoreCommand].map(|found| verdict(file, found));
        let (different, not_delivered) = (Some(Kept::Different), Some(Kept::NotDelivered));
        assert_eq!(row(Refused::Skipped), [None; 4]);
        assert_eq!(row(Refused::Other), [None, different, not_delivered, None]);
        assert_eq!(row(Refused::NewestSegment), [None, different, not_delivered, Some(Kept::Unverified)]);
    }
}
