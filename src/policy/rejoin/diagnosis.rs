//! What keeps an instance from following, once its WAL was compared with the primary's history?
//!
//! | the instance | trouble |
//! |---|---|
//! | belongs to another database | foreign |
//! | wrote on its present timeline without the cluster, which no history shows | wrote |
//! | has WAL beyond the point where the histories part | diverged; it can be rewound unless its settings or an earlier attempt say no |
//! | has WAL that ends before the oldest that the primary has published | too far behind |
//! | any other | none |
//!
//! An instance that is too far behind again right after being cloned for that reason is not cloned again: it would not
//! help.

use super::standing::{Standing, Trouble};
use crate::types::{Lsn, Timeline};

/// Finds the trouble, if any. `wrote_on` is the instance's timeline if it wrote on it without the cluster; `rewindable`
/// comes from its control file.
#[must_use]
pub fn diagnose(standing: Standing, wrote_on: Option<Timeline>, rewindable: Result<(), String>) -> Option<Trouble> {
    match (standing, wrote_on) {
        (Standing::Foreign { ours, theirs }, _) => Some(Trouble::Foreign { ours, theirs }),
        (_, Some(timeline)) => Some(Trouble::Wrote(timeline)),
        (Standing::CanFollow | Standing::NeedsEnd, None) => None,
        (Standing::Diverged(divergence), None) => Some(Trouble::Diverged(divergence, rewindable)),
    }
}

/// The trouble of an instance whose WAL goes up to `end`, if the primary no longer has what comes next.
#[must_use]
pub fn too_far_behind(end: Lsn, oldest: Option<Lsn>) -> Option<Trouble> {
    oldest.filter(|oldest| end < *oldest).map(|oldest| Trouble::TooFarBehind { end, oldest })
}

/// The trouble, updated with the reason why an earlier attempt found that a rewind cannot work.
#[must_use]
pub fn after_attempt(trouble: &Trouble, hopeless: Option<String>) -> Trouble {
    match (trouble, hopeless) {
        (Trouble::Diverged(at, Ok(())), Some(why)) => Trouble::Diverged(*at, Err(why)),
        (trouble, _) => trouble.clone(),
    }
}

/// Whether another clone is useless. `was_cloned`: it was cloned for being too far behind, and not seen streaming since.
#[must_use]
pub fn was_cloned_in_vain(trouble: &Trouble, was_cloned: bool) -> bool {
    was_cloned && matches!(trouble, Trouble::TooFarBehind { .. })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::policy::rejoin::standing::Divergence;
    use crate::types::SystemId;

    const AT: Divergence = Divergence { fork: Lsn(1), timeline: Timeline(1), end: Lsn(2), hidden: false };

    #[test]
    fn the_table() {
        let (ours, theirs, own) = (SystemId(1), SystemId(2), Timeline(1));
        let rows = [
            (Standing::Foreign { ours, theirs }, Some(own), Some(Trouble::Foreign { ours, theirs })),
            (Standing::CanFollow, Some(own), Some(Trouble::Wrote(own))),
            (Standing::Diverged(AT), None, Some(Trouble::Diverged(AT, Ok(())))),
            (Standing::CanFollow, None, None),
            (Standing::NeedsEnd, None, None),
        ];
        for (standing, wrote_on, trouble) in rows {
            assert_eq!(diagnose(standing, wrote_on, Ok(())), trouble);
        }
    }

    #[test]
    fn too_far_behind_is_before_the_oldest_published_wal() {
        let behind = Trouble::TooFarBehind { end: Lsn(5), oldest: Lsn(6) };
        for (oldest, expected) in [(None, None), (Some(4), None), (Some(5), None), (Some(6), Some(behind))] {
            assert_eq!(too_far_behind(Lsn(5), oldest.map(Lsn)), expected, "{oldest:?}");
        }
    }

    #[test]
    fn what_failed_for_good_is_not_tried_again() {
        let (can, cannot) = (Trouble::Diverged(AT, Ok(())), |why: &str| Trouble::Diverged(AT, Err(why.to_owned())));
        assert_eq!(after_attempt(&can, None), can);
        assert_eq!(after_attempt(&can, Some("WAL".to_owned())), cannot("WAL"));
        assert_eq!(after_attempt(&cannot("hints"), Some("WAL".to_owned())), cannot("hints"));
        let behind = Trouble::TooFarBehind { end: Lsn(1), oldest: Lsn(2) };
        assert!(
            was_cloned_in_vain(&behind, true) && !was_cloned_in_vain(&behind, false) && !was_cloned_in_vain(&can, true)
        );
    }
}
