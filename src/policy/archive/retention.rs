//! How does a standby retain the WAL that its primary has not archived?
//!
//! | the standby | retains it |
//! |---|---|
//! | has slots | by those, which are not advanced past that WAL; the bounds of any slot apply |
//! | has none | by the `wal_keep_size` that a primary has for a node that is behind |
//!
//! Either way it gives the archive at most half of the space that WAL could take. The archive may be down for days, and a
//! full volume on every node at once would leave nobody to promote. `status` says when that leaves a failover without WAL.
//!
//! It also offers the primary what that lacks, and retains it until the archive has it.

use super::extent::{Extent, MOST_RANGES};
use super::files::{WalFile, WalSet};
use crate::policy::slots::plan::Step;
use crate::policy::slots::view::own_slots;
use crate::types::{Lsn, Slot};

/// The files that the primary is to fetch from a standby.
///
/// Those that are `set_aside` were never archived by this node, so they count even if no backup is known to need them.
pub fn to_offer(extent: &Extent, set_aside: &[WalFile], in_wal: &[WalFile], size: u64) -> WalSet {
    let missing = extent.missing();
    let needed = in_wal.iter().filter(|file| missing.has(**file));
    let mut offer = WalSet::of(set_aside.iter().chain(needed).copied(), size);
    offer = offer.without(&extent.archived).without(&extent.waiting);
    offer.keep_newest(MOST_RANGES);
    offer
}

/// The oldest WAL that a standby can afford to retain, of that from `wanted` on. `in_wal` measures `pg_wal`, and is called
/// only if few bytes are `free`.
pub fn affordable(wanted: Lsn, replayed: Lsn, free: u64, in_wal: impl FnOnce() -> u64) -> Lsn {
    if replayed.bytes_beyond(wanted) <= free / 2 {
        return wanted;
    }
    wanted.max(Lsn(replayed.0.saturating_sub(free.saturating_add(in_wal()) / 2)))
}

/// Whether the server could invalidate the slots as idle while they hold a complete segment for the archive. From version
/// 18 on, a restartpoint does that to a slot that nobody has acquired for `idle_replication_slot_timeout`
/// (`CanInvalidateIdleSlot` in slot.c).
pub fn may_idle_out(version: u32, unarchived: u64, segment: u64) -> bool {
    version >= 18 && unarchived >= segment
}

/// Keeps the steps from releasing the WAL from `unarchived` on.
///
/// Every slot that still has all of it is held back: after a promotion, that of a standby moves on as soon as it streams,
/// and the first checkpoint may end before the archiver has taken over. If none has all, the oldest keeps what it can.
pub fn hold_back(steps: Vec<Step>, slots: &[Slot], unarchived: Lsn) -> Vec<Step> {
    let valid = own_slots(slots).into_iter().filter(|own| !own.slot.lost && own.slot.user.is_none());
    let mut held: Vec<_> = valid.filter_map(|own| Some((own.slot.restart?, own.name))).collect();
    let Some(oldest) = held.iter().map(|(restart, _)| *restart).min() else { return steps };
    held.retain(|(restart, _)| *restart <= unarchived.max(oldest));
    let limit = |step| match step {
        Step::Advance(name, to) => match held.iter().find(|(_, held)| *held == name) {
            Some((restart, _)) => (unarchived > *restart).then(|| Step::Advance(name, to.min(unarchived))),
            None => Some(Step::Advance(name, to)),
        },
        other => Some(other),
    };
    steps.into_iter().filter_map(limit).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::types::{SlotName, Timeline};

    /// Where slots at these positions are once all were to advance to 90.
    fn after(positions: [u64; 2], unarchived: u64) -> [u64; 2] {
        let names = ["srv1", "srv3"].map(|node| SlotName::of(&node.parse().unwrap()));
        let slots = [0, 1].map(|index| Slot {
            name: names[index].to_string(),
            lasting_physical: true,
            user: None,
            restart: Some(Lsn(positions[index])),
            lost: false,
            idled_out: false,
            holds_rows: false,
            revoked: false,
        });
        let steps = names.iter().map(|name| Step::Advance(name.clone(), Lsn(90))).collect();
        let mut moved = positions;
        for step in hold_back(steps, &slots, Lsn(unarchived)) {
            let Step::Advance(name, to) = step else { panic!("{step}") };
            moved[usize::from(name == names[1])] = to.0;
        }
        moved
    }

    #[test]
    fn a_standby_offers_what_the_primary_lacks() {
        let segment = |number: u64| WalFile::Segment { timeline: Timeline(1), begin: Lsn(number << 24) };
        let text = "1 0/8000000 1 0/8000000 0/6000000 - 1 0/9000000 0/4000000 \
                    archived=0/4000000-0/6000000 waiting=0/8000000-0/9000000";
        let in_wal: Vec<_> = (3..9).map(segment).collect();
        let offer = to_offer(&text.parse().unwrap(), &[1, 5, 8].map(segment), &in_wal, 1 << 24);
        assert_eq!(offer.to_string(), "0/1000000-0/2000000,0/6000000-0/8000000");
    }

    #[test]
    fn half_of_the_space_stays_free() {
        let retained_from = |wanted, free, in_wal| affordable(Lsn(wanted), Lsn(1000), free, || in_wal).0;
        assert_eq!(retained_from(600, 600, 400), 600);
        assert_eq!(retained_from(400, 400, 600), 500);
        // What is gone already takes no space.
        assert_eq!(retained_from(0, 90, 10), 950);
    }

    #[test]
    fn the_slots_stay_with_the_unarchived_wal() {
        assert_eq!(after([10, 20], 95), [90, 90]);
        assert_eq!(after([10, 20], 30), [30, 30]);
        assert_eq!(after([30, 50], 30), [30, 90]);
        assert_eq!(after([50, 40], 30), [90, 40]);
    }
}
