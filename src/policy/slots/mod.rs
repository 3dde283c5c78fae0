//! Replication slots.

pub(crate) mod copying;
pub mod failover;
pub mod hold;
pub(crate) mod keep_size;
pub mod plan;
pub mod primary_slot;
pub(crate) mod senders;
pub mod view;

// The paths of earlier releases.
#[doc(hidden)]
pub use self::plan as rejoin_slot;
#[doc(hidden)]
pub mod rejoining {
    pub use crate::policy::slots::plan::rejoin_slots_to_give_up as to_give_up;
}
#[doc(hidden)]
pub mod members {
    pub use crate::policy::slots::view::{BETWEEN_QUERIES, KnownMembers as Known, asks_for_members as asks_again};
}
#[doc(hidden)]
pub use {
    self::plan::{
        AFTER_GIVING_UP, BOUNDED_FROM, DISTANCE, GRACE, LOOK_BEYOND, Step, Why, advice, is_used, left_behind,
        needs_look, plan,
    },
    self::view::{Look, OwnSlot, View, Volume, own_slots},
    crate::types::{Members, Slot},
};
