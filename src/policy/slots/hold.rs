//! Which hold does the primary publish to the standbys for the members' slots?
//!
//! | the member's slot on the primary | published |
//! |---|---|
//! | there, the member is connected and near | listed, not held |
//! | there, the member is connected and more than `FAR` segments behind | held at its position, rounded down |
//! | there, the member is away | held at its position |
//! | the other site's | held, at the primary's own slot or before |
//! | missing or invalidated | not listed |
//!
//! Each change costs a call of a tool, so the hold changes rarely: a connected member's position is rounded down to a
//! multiple of `COARSE` segments, and a held member stays held until it is less than one segment behind.
//!
//! A member that is not listed has no slot on the primary. If it asked for one it could not stream, so it does not
//! ask; see [`super::primary_slot`].
//!
//! A standby recreates a slot that holds back VACUUM only if the hold lists its node and does not hold it
//! ([`may_release_rows`]): an absent node would lose its WAL, and need a base backup.

use super::view::{View, own_slots};
use crate::types::{Hold, Lsn, SlotName};

/// Segments that a connected member may be behind without being held.
const FAR: u64 = 2;

/// Segments to which the position of a connected member is rounded.
const COARSE: u64 = 16;

/// The hold that a primary publishes; `before` is the previous one.
pub fn hold(view: &View<'_>, before: &Hold) -> Hold {
    let members = view.members.map(|members| members.others(view.own)).unwrap_or_default();
    // If the other site takes over, every node here is rewound, and needs what the primary keeps for that.
    let for_rejoin =
        view.slots.iter().find(|slot| slot.name == SlotName::of(view.own).as_str()).and_then(|it| it.restart);
    let word = |own: &super::view::OwnSlot<'_>| {
        let node = *members.get(&own.name)?;
        let restart = own.slot.restart.filter(|_| !own.slot.lost)?;
        let connected = view.flushed.get(node).copied().or(own.slot.user.map(|_| restart));
        let was_held = before.0.get(node).is_some_and(Option::is_some);
        let held = held_at(view, restart, connected, was_held);
        let for_rewind = for_rejoin.filter(|_| node.is_other_site());
        Some((node.clone(), held.into_iter().chain(for_rewind).min()))
    };
    Hold(own_slots(view.slots).iter().filter_map(word).collect())
}

/// Where the WAL of a member is held. `connected` is what a connected member has.
fn held_at(view: &View<'_>, restart: Lsn, connected: Option<Lsn>, was_held: bool) -> Option<Lsn> {
    let Some(flushed) = connected else { return Some(restart) };
    let position = restart.max(flushed);
    let tolerance = if was_held { 1 } else { FAR };
    let far = view.end.bytes_beyond(position) > tolerance * view.segment;
    let step = (COARSE * view.segment).max(1);
    far.then(|| Lsn(position.0 / step * step))
}

/// Whether the member that owns this slot is held or not listed by the primary.
pub fn is_away(slot: &SlotName, hold: &Hold) -> bool {
    !hold.0.iter().any(|(node, at)| at.is_none() && SlotName::of(node) == *slot)
}

/// Whether a standby may recreate this slot because it holds back VACUUM. `hold` is `None` if it was not read.
pub fn may_release_rows(slot: &str, hold: Option<&Hold>) -> bool {
    SlotName::recognized(slot).zip(hold).is_some_and(|(slot, hold)| !is_away(&slot, hold))
}

#[cfg(test)]
mod tests {
    use std::collections::{BTreeMap, BTreeSet};

    use super::*;
    use crate::types::{Members, NodeName, Role, Slot};
    use proptest::prelude::*;

    const SEGMENT: u64 = 16 << 20;
    const END: u64 = 1000 * SEGMENT;

    fn node(name: &str) -> NodeName {
        name.parse().unwrap()
    }

    fn slot(of: &str, restart: u64, user: Option<i32>) -> Slot {
        let name = SlotName::of(&node(of)).to_string();
        Slot {
            name,
            lasting_physical: true,
            user,
            restart: Some(Lsn(restart)),
            lost: false,
            idled_out: false,
            holds_rows: false,
            revoked: false,
        }
    }

    fn word_of(slots: &[Slot], flushed: &[(&str, u64)], before: &str) -> String {
        let (own, nodes) = (node("srv1"), BTreeSet::from(["srv1", "srv2", "srv3"].map(node)));
        let flushed = flushed.iter().map(|(name, at)| (node(name), Lsn(*at))).collect();
        let members = Members { nodes: nodes.clone(), instances: nodes };
        let view = View {
            own: &own,
            role: Role::Primary,
            used: true,
            bound: Some(1 << 40),
            volume: None,
            end: Lsn(END),
            segment: SEGMENT,
            checkpoint: None,
            slots,
            named: &BTreeSet::new(),
            members: Some(&members),
            flushed: &flushed,
            left_for: &BTreeMap::new(),
            look: None,
            gave_up: None,
        };
        hold(&view, &before.parse().unwrap()).to_string()
    }

    #[test]
    fn a_member_that_is_connected_and_near_is_listed_and_one_that_is_away_is_held() {
        let slots = [slot("srv2", END - 2 * SEGMENT, Some(7)), slot("srv3", 0x500_0000, None), slot("srv9", 5, None)];
        assert_eq!(word_of(&slots, &[], "none"), "srv2=- srv3=0/5000000");
        let streams_without_it = [("srv3", END)];
        assert_eq!(word_of(&slots, &streams_without_it, "none"), "srv2=- srv3=-");
        assert_eq!(word_of(&[], &streams_without_it, "none"), "none");
        let lost = Slot { lost: true, ..slot("srv2", 5, None) };
        assert_eq!(word_of(&[lost], &[], "none"), "none");
    }

    #[test]
    fn a_lagging_member_is_held_at_a_coarse_position() {
        let lagging = |at: u64| word_of(&[slot("srv2", at, Some(7))], &[], "none");
        let coarse = format!("srv2={}", Lsn(COARSE * SEGMENT));
        assert_eq!(lagging(COARSE * SEGMENT), coarse);
        assert_eq!(lagging(2 * COARSE * SEGMENT - 1), coarse);
        assert_eq!(lagging(END - FAR * SEGMENT), "srv2=-");
        assert_ne!(lagging(END - FAR * SEGMENT - 1), "srv2=-");
    }

    #[test]
    fn what_is_held_is_held_until_it_has_nearly_caught_up() {
        let word = |at: u64, before: &str| word_of(&[slot("srv2", at, Some(7))], &[], before);
        assert_eq!(word(END - FAR * SEGMENT, "srv2=-"), "srv2=-");
        assert_ne!(word(END - FAR * SEGMENT, "srv2=0/5"), "srv2=-");
        assert_eq!(word(END - SEGMENT, "srv2=0/5"), "srv2=-");
    }

    #[test]
    fn who_is_away_by_the_word() {
        let hold: Hold = "srv2=- srv3=0/5".parse().unwrap();
        let away = |name: &str| is_away(&SlotName::of(&node(name)), &hold);
        assert_eq!((away("srv2"), away("srv3"), away("srv4")), (false, true, true));
        assert_eq!((hold.lists(&node("srv3")), hold.lists(&node("srv4"))), (true, false));
    }

    #[test]
    fn words_are_read_as_they_were_written() {
        for text in ["none", "srv2=-", "a=b=0/5000000 srv10=-"] {
            assert_eq!(text.parse::<Hold>().unwrap().to_string(), text);
        }
        for text in ["", " ", "srv2", "srv2=", "srv2=5", "=-", "srv2=- ", "srv2=-  srv3=-", "none srv2=-"] {
            assert!(text.parse::<Hold>().is_err(), "{text:?} was accepted");
        }
    }

    proptest! {
        #![proptest_config(crate::types::seeded())]

        #[test]
        fn nonsense_never_panics(text in "(none|srv2|=|-| |[0-9A-F/])*") {
            let _ = text.parse::<Hold>();
        }
    }

    #[test]
    fn rows_are_released_only_for_a_node_known_to_be_near() {
        let hold: Hold = "srv2=- srv3=0/5".parse().unwrap();
        for (of, hold, expected) in [
            ("srv2", Some(&hold), true),
            ("srv3", Some(&hold), false),
            ("srv4", Some(&hold), false),
            ("srv2", None, false),
        ] {
            assert_eq!(may_release_rows(SlotName::of(&node(of)).as_str(), hold), expected, "{of} {hold:?}");
        }
        assert!(!may_release_rows("srv2", Some(&hold)));
    }
}
