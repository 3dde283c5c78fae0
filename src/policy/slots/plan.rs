//! Which of the agent's replication slots are created, advanced and dropped?
//!
//! | the slot | step |
//! |---|---|
//! | is not the agent's: another name, logical, or temporary | never touched |
//! | temporary, of a node that rejoins ([`REJOIN_PREFIX`]), the WAL volume nearly full | its process is terminated |
//! | slots are not used | removed, unless it is active |
//! | the WAL volume nearly full, and it is the one that retains most | given up, and the primary's own with it; nothing else happens then |
//! | would be given up or removed, and `synchronized_standby_slots` names it (17 and newer) | kept: logical decoding waits for a slot that is named there and missing |
//! | invalidated on the primary by `idle_replication_slot_timeout` (18 and newer), its node does not stream | left: the administrator wants no WAL kept for it |
//! | invalidated by the server otherwise, not active | recreated, even if named there: that prolongs no wait |
//! | on a standby, not active, its node not held by the primary, and holding back VACUUM since this node was the primary | recreated: nothing advances its xmin, and the standby's feedback applies it to all nodes |
//! | of a node that left the cluster [`GRACE`] ago, not active | removed |
//! | of a member with an instance, missing | created if there is free space; if bounded, also if that is unknown |
//! | of the primary itself | as a member's; see [`super::rejoin_slot`] |
//! | on the primary, of a standby that streams without it | moved to what the standby has flushed |
//! | on a standby | moved to where the primary and the standby's own replay allow, never back |
//!
//! Slots on a standby are insurance: a future primary keeps the WAL that the others need. A standby does not know their
//! positions. It learns from the primary which members need old WAL ([`super::hold`]), and that hold is as old as the
//! primary's last monitor. So it advances the other members' slots only to its own replay position at the previous
//! check, which is older still.
//!
//! A node without an instance (one for quorum, one for other resources) gets no slot: nobody would ever use it, and it
//! would retain WAL for ever.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::time::Duration;

use super::rejoin_slot::rejoin_position;
use super::view::{Look, OwnSlot, View, Volume, own_slots};
use crate::types::{Lsn, Members, NodeName, Role, Slot, SlotName, UseSlots};

/// How long the slot of a node that left the cluster's configuration is kept.
pub const GRACE: Duration = Duration::from_secs(600);

/// After a slot was given up its WAL is removed by the next checkpoint; only then is it clear whether another slot
/// has to go.
pub const AFTER_GIVING_UP: Duration = Duration::from_secs(20);

/// The oldest server that can bound what a slot retains, by `max_slot_wal_keep_size`.
pub const BOUNDED_FROM: u32 = 13;

/// How far behind a standby's replay the other members' slots are kept, in segments.
pub const DISTANCE: u64 = 2;

/// How many segments a standby's slot may fall behind before the standby checks how far it may advance it.
pub const LOOK_BEYOND: u64 = 4;

/// The name prefix of the temporary slots with which a node holds the WAL that it needs while it is rewound or cloned.
pub const REJOIN_PREFIX: &str = "rewind_";

/// Why a slot is removed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Why {
    /// Slots are not used.
    Unused,
    /// The server has invalidated it.
    Lost,
    /// It holds back VACUUM for a standby that now follows another node.
    HoldsRows,
    /// Its node is not in the cluster any more.
    Left,
    /// The WAL volume is nearly full.
    NoSpace,
}

/// One thing to do with one slot of the agent.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Step {
    /// Create it; it retains WAL from the last checkpoint on.
    Create(SlotName),
    /// Remove it if it is not active.
    Drop(SlotName, Why),
    /// Leave it, although it should be removed: `synchronized_standby_slots` names it.
    Keep(SlotName),
    /// Let it retain less.
    Advance(SlotName, Lsn),
    /// Terminate, once more, this WAL sender that the server is waiting for.
    Release(SlotName, i32),
    /// Remove it, terminating the process that uses it, because the WAL volume is nearly full.
    GiveUp {
        /// The slot.
        name: SlotName,
        /// The process.
        user: Option<i32>,
        /// Bytes that it retains.
        retained: u64,
        /// Bytes that are free.
        free: u64,
    },
}

/// Whether slots are used. `auto` never lets a slot fill a disk.
#[must_use]
pub fn is_used(wish: UseSlots, version: u32, bounded: bool) -> bool {
    match wish {
        UseSlots::Auto => version >= BOUNDED_FROM && bounded,
        UseSlots::Yes => true,
        UseSlots::No => false,
    }
}

/// Advice on slots for an administrator before the first start. It is not an error.
#[must_use]
pub fn advice(wish: UseSlots, version: u32, bounded: bool) -> Option<String> {
    let unbounded = if version < BOUNDED_FROM {
        format!("PostgreSQL {version} has no max_slot_wal_keep_size to bound what a replication slot retains")
    } else {
        "max_slot_wal_keep_size is -1, so nothing bounds what a replication slot retains".to_owned()
    };
    match wish {
        UseSlots::No => None,
        UseSlots::Auto | UseSlots::Yes if version >= BOUNDED_FROM && bounded => None,
        UseSlots::Auto if version < BOUNDED_FROM => Some(format!("{unbounded}: slots=auto keeps none; slots=yes does")),
        UseSlots::Auto => Some(format!("{unbounded}: slots=auto keeps none; set a size, or slots=yes")),
        UseSlots::Yes => Some(format!("{unbounded}: a slot is given up when the volume of pg_wal is nearly full")),
    }
}

/// The agent's slots of nodes that the cluster does not know, or of this very node, unless that is the primary.
#[must_use]
pub fn left_behind(slots: &[Slot], members: &Members, own: &NodeName, role: Role) -> BTreeSet<SlotName> {
    let (kept, for_rejoin) = (members.others(own), SlotName::of(own));
    let is_kept = |name: &SlotName| kept.contains_key(name) || (role == Role::Primary && *name == for_rejoin);
    own_slots(slots).into_iter().map(|slot| slot.name).filter(|name| !is_kept(name)).collect()
}

/// Whether a standby's slots are so far behind, and its replay has advanced so far since the last check, that it is
/// worth running a program to read the primary's hold.
#[must_use]
pub fn needs_look(slots: &[Slot], replayed: Lsn, looked_at: Lsn, segment: u64) -> bool {
    let far = |from: Lsn| replayed.bytes_beyond(from) > LOOK_BEYOND * segment;
    far(looked_at) && own_slots(slots).iter().any(|own| own.slot.user.is_none() && own.slot.restart.is_some_and(far))
}

/// The temporary slots of rejoining nodes.
pub fn of_rejoins(slots: &[Slot]) -> impl Iterator<Item = &Slot> {
    slots.iter().filter(|slot| {
        let number = slot.name.strip_prefix(REJOIN_PREFIX).unwrap_or_default();
        !slot.lasting_physical && !number.is_empty() && number.bytes().all(|byte| byte.is_ascii_digit())
    })
}

/// The slots of rejoining nodes that retain at least `least` bytes, with their processes.
#[must_use]
pub fn held_for_rejoins(slots: &[Slot], end: Lsn, least: u64) -> Vec<(&str, i32)> {
    let holds = |slot: &&Slot| slot.restart.is_some_and(|from| end.bytes_beyond(from) >= least);
    of_rejoins(slots).filter(holds).filter_map(|slot| Some((slot.name.as_str(), slot.user?))).collect()
}

/// The steps that bring the slots up to date.
#[must_use]
pub fn plan(view: &View<'_>) -> Vec<Step> {
    let slots = own_slots(view.slots);
    if !view.used {
        let idle = slots.iter().filter(|own| own.slot.user.is_none());
        return idle.map(|own| unless_named(view, Step::Drop(own.name.clone(), Why::Unused))).collect();
    }
    let (named, free): (Vec<_>, Vec<_>) = slots.iter().cloned().partition(|own| view.names(&own.name));
    if let Some(steps) = space_freed(view, free) {
        return steps;
    }
    let kept = given_up(view, &named).map(|step| unless_named(view, step));
    let dropped = dropped(view, &slots);
    let gone: BTreeSet<_> = dropped.iter().map(|(name, _)| name.clone()).collect();
    let staying: Vec<_> = slots.into_iter().filter(|own| !gone.contains(&own.name)).collect();
    let drops = dropped.into_iter().map(|(name, why)| unless_named(view, Step::Drop(name, why)));
    kept.into_iter()
        .chain(released(&staying))
        .chain(drops)
        .chain(created(view, &staying))
        .chain(advanced(view, &staying))
        .collect()
}

/// The steps that free space. The primary's own slot goes first: no node needs its WAL yet.
fn space_freed(view: &View<'_>, slots: Vec<OwnSlot<'_>>) -> Option<Vec<Step>> {
    let own = SlotName::of(view.own);
    let (for_rejoin, others): (Vec<_>, Vec<_>) = slots.into_iter().partition(|slot| slot.name == own);
    let Some(step) = given_up(view, &others) else { return given_up(view, &for_rejoin).map(|step| vec![step]) };
    let idle = for_rejoin.into_iter().filter(|slot| slot.slot.user.is_none());
    let dropped = idle.map(|slot| Step::Drop(slot.name, Why::NoSpace));
    Some(dropped.chain([step]).collect())
}

/// A slot in `synchronized_standby_slots` is recreated when invalidated, but never just dropped.
fn unless_named(view: &View<'_>, step: Step) -> Step {
    match step {
        Step::Drop(name, Why::Unused | Why::Left | Why::NoSpace) | Step::GiveUp { name, .. } if view.names(&name) => {
            Step::Keep(name)
        }
        step => step,
    }
}

fn released(slots: &[OwnSlot<'_>]) -> Vec<Step> {
    let revoked = slots.iter().filter(|own| own.slot.revoked);
    revoked.filter_map(|own| Some(Step::Release(own.name.clone(), own.slot.user?))).collect()
}

fn given_up(view: &View<'_>, slots: &[OwnSlot<'_>]) -> Option<Step> {
    let volume = view.volume?;
    let limit = volume.limit(view.segment, view.bound);
    if volume.free >= limit || view.gave_up.is_some_and(|ago| ago < AFTER_GIVING_UP) {
        return None;
    }
    let worth_it =
        |own: &&OwnSlot<'_>| own.retained(view.end) >= if own.slot.user.is_some() { limit } else { view.segment };
    let most = slots.iter().filter(worth_it).max_by_key(|own| (own.retained(view.end), own.slot.user.is_none()))?;
    let (name, retained) = (most.name.clone(), most.retained(view.end));
    Some(Step::GiveUp { name, user: most.slot.user, retained, free: volume.free })
}

fn dropped(view: &View<'_>, slots: &[OwnSlot<'_>]) -> Vec<(SlotName, Why)> {
    let left = view.members.map(|members| left_behind(view.slots, members, view.own, view.role)).unwrap_or_default();
    let long_ago = |name: &SlotName| view.left_for.get(name).is_some_and(|left| *left >= GRACE);
    let why = |own: &OwnSlot<'_>| match () {
        () if left.contains(&own.name) => long_ago(&own.name).then_some(Why::Left),
        () if own.slot.lost => (!is_left_idle(view, own)).then_some(Why::Lost),
        () => (own.slot.holds_rows && view.role == Role::Standby && has_space(view)).then_some(Why::HoldsRows),
    };
    let idle = slots.iter().filter(|own| own.slot.user.is_none());
    idle.filter_map(|own| Some((own.name.clone(), why(own)?))).collect()
}

/// Slots on a standby are never active, so they time out even while their nodes stream from the primary.
fn is_left_idle(view: &View<'_>, own: &OwnSlot<'_>) -> bool {
    let streams = || view.flushed.keys().any(|node| SlotName::of(node) == own.name);
    own.slot.idled_out && view.role == Role::Primary && !streams()
}

/// Whether there is free space for another slot.
pub(super) fn has_space(view: &View<'_>) -> bool {
    let roomy = |volume: Volume| volume.free > 2 * volume.limit(view.segment, view.bound);
    view.volume.map_or(view.bound.is_some(), roomy)
}

fn created(view: &View<'_>, staying: &[OwnSlot<'_>]) -> Vec<Step> {
    if !has_space(view) {
        return Vec::new();
    }
    let keeps_own = view.role == Role::Primary && view.checkpoint.is_some();
    let instances = view.members.into_iter().flat_map(|members| &members.instances);
    let wanted: BTreeSet<_> = instances.filter(|node| keeps_own || *node != view.own).map(SlotName::of).collect();
    let is_there = |name: &SlotName| staying.iter().any(|own| own.name == *name);
    wanted.into_iter().filter(|name| !is_there(name)).map(Step::Create).collect()
}

fn advanced(view: &View<'_>, staying: &[OwnSlot<'_>]) -> Vec<Step> {
    let targets = match view.role {
        Role::Primary => {
            let own = rejoin_position(view, staying).map(|at| (SlotName::of(view.own), at));
            view.flushed.iter().map(|(node, at)| (SlotName::of(node), *at)).chain(own).collect()
        }
        Role::Standby => view.look.map(|look| allowed(&look, staying, view.segment)).unwrap_or_default(),
    };
    let worth_it = |own: &OwnSlot<'_>| {
        let (from, to) = (own.slot.restart?, (*targets.get(&own.name)?).min(view.end));
        let idle = own.slot.user.is_none() && !own.slot.lost;
        (idle && to.bytes_beyond(from) >= view.segment).then(|| Step::Advance(own.name.clone(), to))
    };
    staying.iter().filter_map(worth_it).collect()
}

/// How far a standby may move each slot.
fn allowed(look: &Look<'_>, staying: &[OwnSlot<'_>], segment: u64) -> BTreeMap<SlotName, Lsn> {
    let held: BTreeMap<_, _> = look.hold.held().map(|(node, at)| (SlotName::of(node), at)).collect();
    let own = Lsn(look.replayed_before.0.saturating_sub(DISTANCE * segment));
    let limit = |name: &SlotName| held.get(name).map_or(own, |at| own.min(*at));
    staying.iter().map(|own| (own.name.clone(), limit(&own.name))).collect()
}

impl Step {
    /// The slot that is touched.
    #[must_use]
    pub fn slot(&self) -> &SlotName {
        match self {
            Step::Create(name)
            | Step::Drop(name, _)
            | Step::Keep(name)
            | Step::Advance(name, _)
            | Step::Release(name, _)
            | Step::GiveUp { name, .. } => name,
        }
    }
}

impl fmt::Display for Step {
    /// The step without changing values, because the text also identifies a step that was tried before.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Step::Create(name) => write!(f, "create the replication slot {name}"),
            Step::Drop(name, Why::Unused) => write!(f, "drop the replication slot {name}: slots are not used"),
            Step::Drop(name, Why::Lost) => write!(f, "drop the replication slot {name}: the server invalidated it"),
            Step::Drop(name, Why::HoldsRows) => {
                write!(
                    f,
                    "recreate the replication slot {name}: it holds back VACUUM for a standby that now follows another node"
                )
            }
            Step::Drop(name, Why::Left) => write!(f, "drop the replication slot {name}: it belongs to no other node"),
            Step::Drop(name, Why::NoSpace) => {
                write!(f, "drop the replication slot {name}: the volume of pg_wal is nearly full")
            }
            Step::Keep(name) => write!(f, "remove the replication slot {name}"),
            Step::Advance(name, _) => write!(f, "advance the replication slot {name}"),
            Step::Release(name, _) => {
                write!(f, "terminate the WAL sender of slot {name}, which exceeds its limit")
            }
            Step::GiveUp { name, .. } => write!(f, "give up the replication slot {name}"),
        }
    }
}

#[cfg(test)]
#[path = "plan_tests.rs"]
mod tests;
