//! May a standby make the new database of its own old files, instead of copying them?
//!
//! `pg_upgrade --link` gives the files of tables and indexes new names, and writes all else anew. A standby can do the
//! same if its files are as good as the primary's were. No contents are compared, so all of this must hold:
//!
//! 1. The primary was shut down cleanly. Its files are listed before `pg_upgrade` starts a server on them, and a
//!    relation is linked only if none of its files has changed since.
//! 2. The standby has the same system identifier, and the same choice of checksums.
//! 3. It was shut down cleanly after it had replayed the primary's shutdown checkpoint, on the same timeline. So all
//!    changes are in its files, and no others.
//! 4. It has each relation, with all pages that the primary has used and none beyond the primary's. Extending a relation
//!    writes no WAL, so the primary may have pages of zeros at the end that the standby lacks.
//!
//! Each relation keeps the standby's own free space map and visibility map, which fit its own pages.

use serde::{Deserialize, Serialize};

use crate::policy::overview::facts::Overview;
use crate::policy::overview::pacemaker::Member;
use crate::types::{ControlState, NodeName};

/// The old database at its last checkpoint.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct End {
    pub system: u64,
    pub timeline: u32,
    pub checkpoint: u64,
    pub has_checksums: bool,
}

/// A table or index that the primary has linked. The names are those of its first file, below the data directory.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Relation {
    pub old: String,
    pub new: String,
    /// The bytes of its main fork.
    pub size: u64,
    /// Like `size`, without the pages of zeros at its end.
    pub used: u64,
}

#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Doubt {
    #[error("its old directory is of another database, or differs in data checksums")]
    OtherDatabase,
    #[error("its old server was not shut down cleanly")]
    NotShutDown,
    #[error("its old server did not stop at the primary's last checkpoint")]
    OtherCheckpoint,
    #[error("it lacks {0}")]
    Lacks(String),
    #[error("{name} has {own} bytes here, and had {size} on the primary")]
    OtherSize { name: String, own: u64, size: u64 },
}

/// The standby that is most likely to meet rule 3, and that a failover would promote.
pub fn best_standby(overview: &Overview) -> Option<&NodeName> {
    let is_delayed = |member: &Member| overview.server(&member.name).is_some_and(|server| server.delay.is_some());
    let able =
        overview.status.members.iter().filter(|it| overview.streams(it) && !overview.is_paused(it) && !is_delayed(it));
    able.rev().max_by_key(|member| (member.unpromotable_by.is_none(), member.score)).map(|member| &member.name)
}

/// Rules 2 and 3.
pub fn of_standby(primary: &End, own: &End, state: &ControlState) -> Result<(), Doubt> {
    if own.system != primary.system || own.has_checksums != primary.has_checksums {
        Err(Doubt::OtherDatabase)
    } else if *state != ControlState::ShutDownInRecovery {
        Err(Doubt::NotShutDown)
    } else if own != primary {
        Err(Doubt::OtherCheckpoint)
    } else {
        Ok(())
    }
}

/// Rule 4. `own` is the size of the standby's main fork.
pub fn of_relation(relation: &Relation, own: Option<u64>) -> Result<(), Doubt> {
    match own {
        None => Err(Doubt::Lacks(relation.old.clone())),
        Some(own) if (relation.used..=relation.size).contains(&own) => Ok(()),
        Some(own) => Err(Doubt::OtherSize { name: relation.old.clone(), own, size: relation.size }),
    }
}

/// Splits the name of a relation's file, such as `base/5/16385_vm.1`, into that of its first file and the rest.
pub fn relation_and_suffix(name: &str) -> Option<(&str, &str)> {
    let begin = name.rfind('/')? + 1;
    let digits = name[begin..].bytes().take_while(u8::is_ascii_digit).count();
    let (relation, suffix) = name.split_at(begin + digits);
    let (fork, segment) = suffix.split_once('.').unwrap_or((suffix, "0"));
    let is_known = ["", "_fsm", "_vm", "_init"].contains(&fork) && segment.parse::<u32>().is_ok();
    let is_in_database = name.starts_with("base/") || name.starts_with("pg_tblspc/");
    (digits > 0 && is_known && is_in_database).then_some((relation, suffix))
}

/// The number of this file among those of a main fork.
pub fn main_segment(suffix: &str) -> Option<u32> {
    if suffix.is_empty() { Some(0) } else { suffix.strip_prefix('.')?.parse().ok() }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_standby_that_stopped_at_the_last_checkpoint_links() {
        let end = End { system: 7, timeline: 2, checkpoint: 0x500_0028, has_checksums: true };
        let judge = |own: End| of_standby(&end, &own, &ControlState::ShutDownInRecovery);
        assert_eq!(judge(end.clone()), Ok(()));
        assert_eq!(judge(End { checkpoint: 0x400_0060, ..end.clone() }), Err(Doubt::OtherCheckpoint));
        assert_eq!(judge(End { timeline: 3, ..end.clone() }), Err(Doubt::OtherCheckpoint));
        assert_eq!(judge(End { system: 8, ..end.clone() }), Err(Doubt::OtherDatabase));
        assert_eq!(judge(End { has_checksums: false, ..end.clone() }), Err(Doubt::OtherDatabase));
        for state in [ControlState::InArchiveRecovery, ControlState::ShutDown] {
            assert_eq!(of_standby(&end, &end, &state), Err(Doubt::NotShutDown));
        }
    }

    #[test]
    fn a_relation_may_lack_only_pages_of_zeros() {
        let relation = Relation { old: "base/5/16385".into(), new: "base/5/16385".into(), size: 32768, used: 16384 };
        let accepted = [None, Some(8192), Some(16384), Some(32768), Some(40960)];
        assert_eq!(accepted.map(|own| of_relation(&relation, own).is_ok()), [false, false, true, true, false]);
    }

    #[test]
    fn files_belong_to_their_relation() {
        assert_eq!(relation_and_suffix("base/5/16385_vm.1"), Some(("base/5/16385", "_vm.1")));
        assert_eq!(relation_and_suffix("pg_tblspc/9/PG_15_1/5/77"), Some(("pg_tblspc/9/PG_15_1/5/77", "")));
        for other in ["base/5/PG_VERSION", "base/5/t3_16385", "base/5/16385.bak", "global/1262", "pg_xact/0000"] {
            assert_eq!(relation_and_suffix(other), None, "{other}");
        }
        assert_eq!(["", ".12", "_fsm", "_vm.1"].map(main_segment), [Some(0), Some(12), None, None]);
    }
}
