//! Which temporary slots of rejoining nodes does the primary give up? This is the only limit on the WAL they retain.
//!
//! | the slots | free space on the volume of `pg_wal` | given up |
//! |---|---|---|
//! | none retains a segment | not looked at | none |
//! | one does | unknown, or at least [`Volume::limit`] | none |
//! | one does | less | those that retain at least [`Volume::worth_ending`] |

use super::plan::held_for_rejoins;
use super::view::Volume;
use crate::types::{Lsn, Slot};

/// The slots to give up, with their processes, and the bytes that are free; `None` if there are none.
#[must_use]
pub fn to_give_up(
    slots: &[Slot],
    end: Lsn,
    segment: u64,
    bound: Option<u64>,
    volume: impl FnOnce() -> Option<Volume>,
) -> Option<(Vec<(&str, i32)>, u64)> {
    if held_for_rejoins(slots, end, segment).is_empty() {
        return None;
    }
    let volume = volume().filter(|volume| volume.free < volume.limit(segment, bound))?;
    let held = held_for_rejoins(slots, end, volume.worth_ending(segment));
    (!held.is_empty()).then_some((held, volume.free))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::policy::slots::plan::REJOIN_PREFIX;

    #[test]
    fn a_rejoin_is_aborted_only_if_space_runs_out_and_that_helps() {
        let given_up = |retained: u64, volume: &dyn Fn() -> Option<Volume>| {
            let slot = Slot {
                name: format!("{REJOIN_PREFIX}7"),
                lasting_physical: false,
                user: Some(7),
                restart: Some(Lsn(1000 - retained)),
                lost: false,
                idled_out: false,
                holds_rows: false,
                revoked: false,
            };
            to_give_up(&[slot], Lsn(1000), 1, None, volume).map(|(held, free)| (held[0].1, free))
        };
        assert_eq!(given_up(0, &|| panic!("not to be asked")), None);
        for (retained, free, expected) in [
            (900, None, None),
            (900, Some(50), None),
            (41, Some(49), Some((7, 49))),
            (40, Some(49), None),
            (1, Some(8), Some((7, 8))),
        ] {
            let volume = free.map(|free| Volume { free, size: 1000 });
            assert_eq!(given_up(retained, &|| volume), expected, "{retained} {free:?}");
        }
    }
}
