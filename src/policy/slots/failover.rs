//! Which standbys does a logical subscriber wait for (`synchronized_standby_slots`)?
//!
//! A subscriber must get nothing that the next primary may lack. The server waits for every slot in the list, and for
//! none if the list is empty (`StandbySlotsHaveCaughtup` in slot.c).
//!
//! | the server | the agent's slots in the list |
//! |---|---|
//! | is a standby | those of all other nodes, in case it is promoted |
//! | is the primary | those in use that are listed already, or have caught up |
//! | is the primary, and there is none of these | those of all other nodes: subscribers wait for the first that returns |
//! | the same, and its WAL volume is nearly full | none: a subscriber that waits retains WAL |
//! | has no slot for another node | as they are |
//!
//! Other names are the administrator's, and stay. A missing slot is never added: early releases of 17 refuse its name.

use std::collections::BTreeSet;

use super::plan::has_space;
use super::view::{OwnSlot, View, own_slots};
use crate::types::{Role, SlotName};

/// The first version with failover slots.
pub const FIRST_VERSION: u32 = 17;

/// The list that this server should have.
pub fn awaited(view: &View<'_>) -> BTreeSet<String> {
    let mut others = own_slots(view.slots);
    others.retain(|it| it.name != SlotName::of(view.own));
    let has_caught_up = |it: &OwnSlot<'_>| it.slot.restart.is_some() && it.retained(view.end) <= view.segment;
    let confirms = |it: &OwnSlot<'_>| it.slot.user.is_some() && (view.names(&it.name) || has_caught_up(it));
    if view.role == Role::Primary && others.iter().any(confirms) {
        others.retain(confirms);
    } else if is_pressed(view) {
        others.clear();
    } else if others.is_empty() {
        return view.named.clone();
    }
    others.iter().map(|it| it.name.to_string()).chain(of_the_administrator(view.named)).collect()
}

/// Whether this list newly lets subscribers go on without a standby, for lack of space.
pub fn releases_subscribers(view: &View<'_>, list: &BTreeSet<String>) -> bool {
    is_pressed(view) && list != view.named && *list == of_the_administrator(view.named)
}

fn is_pressed(view: &View<'_>) -> bool {
    view.role == Role::Primary && view.volume.is_some() && !has_space(view)
}

/// Whether the agent begins to keep the list.
///
/// If that names its slots already, the administrator has chosen the standbys, and the agent would weaken that by leaving
/// out one that is away. And where standbys stream through other slots, subscribers would wait for the agent's in vain.
pub fn takes_over(view: &View<'_>, primary_slot_name: &str) -> bool {
    let is_kept_by_hand = view.named.iter().any(|name| SlotName::recognized(name).is_some());
    let are_slots_in_use = match view.role {
        Role::Primary => own_slots(view.slots).iter().any(|it| it.slot.user.is_some()),
        Role::Standby => SlotName::recognized(primary_slot_name).is_some(),
    };
    are_slots_in_use && !is_kept_by_hand
}

/// What is left of the list when the agent gives it back.
pub fn of_the_administrator(named: &BTreeSet<String>) -> BTreeSet<String> {
    named.iter().filter(|name| SlotName::recognized(name).is_none()).cloned().collect()
}
