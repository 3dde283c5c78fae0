//! Maintaining the replication slots.
//!
//! # The members' slots
//!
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
//! | lost otherwise, not active | recreated, even if named there: that prolongs no wait |
//! | on a standby, not active, its node not held by the primary, and holding back VACUUM since this node was the primary | recreated: nothing advances its xmin, and the standby's feedback applies it to all nodes |
//! | of a node that left the cluster [`GRACE`] ago, not active | removed |
//! | of a member with an instance, missing | created if there is free space; if bounded, also if that is unknown |
//! | of the primary itself | as a member's; see below |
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
//!
//! # The primary's own slot
//!
//! From which position does the primary keep WAL for its own rejoin?
//!
//! If another node becomes the primary, this one is rewound, which needs its WAL since the last common checkpoint
//! (`findLastCheckpoint` in parsexlog.c of `pg_rewind`). The server keeps that WAL only while the checkpoint is its
//! latest: not if it went on alone, or was far ahead of its standbys. So the primary has a slot of its own.
//!
//! | the last checkpoint | the slot |
//! |---|---|
//! | every other node has its record | moves to where that checkpoint began |
//! | one lacks it, or is not known to have it | stays |
//!
//! # Temporary slots
//!
//! Which temporary slots of rejoining nodes does the primary give up? This is the only limit on the WAL they retain.
//!
//! | the slots | free space on the volume of `pg_wal` | given up |
//! |---|---|---|
//! | none retains a segment | not looked at | none |
//! | one does | unknown, or at least [`Volume::limit`] | none |
//! | one does | less | those that retain at least [`Volume::worth_ending`] |

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::time::Duration;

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
    /// The server has invalidated it, or a standby that is too far behind has set it back to WAL that is gone.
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
pub fn is_used(wish: UseSlots, version: u32, bounded: bool) -> bool {
    match wish {
        UseSlots::Auto => version >= BOUNDED_FROM && bounded,
        UseSlots::Yes => true,
        UseSlots::No => false,
    }
}

/// Advice on slots for an administrator before the first start. It is not an error.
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
pub fn left_behind(slots: &[Slot], members: &Members, own: &NodeName, role: Role) -> BTreeSet<SlotName> {
    let (kept, for_rejoin) = (members.others(own), SlotName::of(own));
    let is_kept = |name: &SlotName| kept.contains_key(name) || (role == Role::Primary && *name == for_rejoin);
    own_slots(slots).into_iter().map(|slot| slot.name).filter(|name| !is_kept(name)).collect()
}

/// Whether a standby's slots are so far behind, and its replay has advanced so far since the last check, that it is
/// worth running a program to read the primary's hold.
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
pub fn held_for_rejoins(slots: &[Slot], end: Lsn, least: u64) -> Vec<(&str, i32)> {
    let holds = |slot: &&Slot| slot.restart.is_some_and(|from| end.bytes_beyond(from) >= least);
    of_rejoins(slots).filter(holds).filter_map(|slot| Some((slot.name.as_str(), slot.user?))).collect()
}

/// The steps that bring the slots up to date.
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
    // A removed node may still have a score.
    let instances = view.members.into_iter().flat_map(|members| members.instances.intersection(&members.nodes));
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

impl Step {}

impl fmt::Display for Step {
    /// The step without changing values, because the text also identifies a step that was tried before.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Step::Create(name) => write!(f, "create the replication slot {name}"),
            Step::Drop(name, Why::Unused) => write!(f, "drop the replication slot {name}: slots are not used"),
            Step::Drop(name, Why::Lost) => write!(f, "recreate the replication slot {name}: its wal_status is lost"),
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

/// How far past the start of a checkpoint record a node must be to have all of it: the record is far shorter than a
/// page.
const CHECKPOINT_RECORD: u64 = 8192;

/// Where the primary's own slot may be moved to; `slots` are the agent's.
pub fn rejoin_position(view: &View<'_>, slots: &[OwnSlot<'_>]) -> Option<Lsn> {
    let (checkpoint, own) = (view.checkpoint?, SlotName::of(view.own));
    let flushed =
        |name: &SlotName| view.flushed.iter().find(|(node, _)| SlotName::of(node) == *name).map(|(_, at)| *at);
    let has_it = |slot: &OwnSlot<'_>| {
        let position = flushed(&slot.name).max(slot.slot.restart);
        position.is_some_and(|at| at.bytes_beyond(checkpoint.record) >= CHECKPOINT_RECORD)
    };
    slots.iter().filter(|slot| slot.name != own).all(has_it).then_some(checkpoint.redo)
}

/// The slots to give up, with their processes, and the bytes that are free; `None` if there are none.
pub fn rejoin_slots_to_give_up(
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
    use proptest::prelude::*;

    use super::*;
    use crate::policy::slots::failover::{awaited, releases_subscribers};
    use crate::policy::slots::view::Checkpoint;
    use crate::types::Hold;

    const MB: u64 = 1 << 20;
    const SEGMENT: u64 = 16 * MB;
    const GB: u64 = 1 << 30;

    fn node(name: &str) -> NodeName {
        name.parse().unwrap()
    }

    fn name(of: &str) -> SlotName {
        SlotName::of(&node(of))
    }

    fn slot(of: &str, restart: u64) -> Slot {
        let name = name(of).to_string();
        Slot {
            name,
            lasting_physical: true,
            user: None,
            restart: Some(Lsn(restart)),
            lost: false,
            idled_out: false,
            holds_rows: false,
            revoked: false,
        }
    }

    fn active(slot: Slot) -> Slot {
        Slot { user: Some(42), ..slot }
    }

    /// srv1 with bounded slots, in a cluster of three; its WAL ends at 10 GB.
    #[derive(Clone, Debug)]
    struct Case {
        role: Role,
        used: bool,
        bound: Option<u64>,
        volume: Option<Volume>,
        slots: Vec<Slot>,
        checkpoint: Option<Checkpoint>,
        named: BTreeSet<String>,
        members: Option<Members>,
        flushed: BTreeMap<NodeName, Lsn>,
        left_for: BTreeMap<SlotName, Duration>,
        look: Option<(Hold, Lsn)>,
        gave_up: Option<Duration>,
    }

    impl Case {
        fn new(role: Role, slots: &[Slot]) -> Case {
            let three = BTreeSet::from(["srv1", "srv2", "srv3"].map(node));
            Case {
                role,
                used: true,
                bound: Some(100 * GB),
                volume: None,
                slots: slots.to_vec(),
                checkpoint: None,
                named: BTreeSet::new(),
                members: Some(Members { nodes: three.clone(), instances: three }),
                flushed: BTreeMap::new(),
                left_for: BTreeMap::new(),
                look: None,
                gave_up: None,
            }
        }

        fn unbounded(role: Role, free: u64, slots: &[Slot]) -> Case {
            Case { bound: None, volume: Some(Volume { free, size: 100 * GB }), ..Case::new(role, slots) }
        }

        fn plan(&self) -> Vec<Step> {
            plan(&self.view(&node("srv1")))
        }

        fn view<'a>(&'a self, own: &'a NodeName) -> View<'a> {
            View {
                own,
                role: self.role,
                used: self.used,
                bound: self.bound,
                volume: self.volume,
                end: Lsn(10 * GB),
                segment: SEGMENT,
                checkpoint: self.checkpoint,
                slots: &self.slots,
                named: &self.named,
                members: self.members.as_ref(),
                flushed: &self.flushed,
                left_for: &self.left_for,
                look: self
                    .look
                    .as_ref()
                    .map(|(hold, replayed_before)| Look { hold, replayed_before: *replayed_before }),
                gave_up: self.gave_up,
            }
        }
    }

    #[test]
    fn what_is_held_for_a_return_is_known_by_its_name_and_kind() {
        for (name, lasting_physical, user, held, expected) in [
            ("rewind_77", false, Some(5), SEGMENT, Some(5)),
            ("rewind_77", false, Some(5), SEGMENT - 1, None),
            ("rewind_77", false, None, SEGMENT, None),
            ("rewind_77", true, Some(5), SEGMENT, None),
            ("rewind_", false, Some(5), SEGMENT, None),
            ("rewind_a", false, Some(5), SEGMENT, None),
        ] {
            let slot = Slot { name: name.to_owned(), lasting_physical, user, ..slot("srv2", GB - held) };
            let found = held_for_rejoins(std::slice::from_ref(&slot), Lsn(GB), SEGMENT);
            assert_eq!(found.first().map(|(_, user)| *user), expected, "{slot:?}");
        }
    }

    #[test]
    fn what_a_slot_kept_from_vacuum_for_a_primary_is_not_kept_by_a_standby() {
        let held = Slot { holds_rows: true, ..slot("srv2", GB) };
        for (role, slot, expected) in [
            (Role::Standby, held.clone(), true),
            (Role::Standby, active(held.clone()), false),
            (Role::Primary, held, false),
        ] {
            let steps = Case::new(role, &[slot]).plan();
            assert_eq!(steps.iter().any(|step| matches!(step, Step::Drop(_, Why::HoldsRows))), expected, "{steps:?}");
        }
    }

    #[test]
    fn a_return_that_holds_little_is_not_ended_while_much_is_free() {
        for (free, expected) in
            [(0, SEGMENT), (8 * SEGMENT, SEGMENT), (10 * SEGMENT, 2 * SEGMENT), (GB, GB - 8 * SEGMENT)]
        {
            assert_eq!(Volume { free, size: 100 * GB }.worth_ending(SEGMENT), expected, "{free}");
        }
    }

    #[test]
    fn a_process_that_the_server_waits_for_is_told_once_more() {
        let stuck = Slot { revoked: true, user: Some(7), ..slot("srv2", 0) };
        let steps = Case::new(Role::Primary, &[stuck]).plan();
        assert!(
            steps.iter().any(|step| matches!(step, Step::Release(name, 7) if name.to_string() == "pgbaton_srv2")),
            "{steps:?}"
        );
    }

    #[test]
    fn auto_needs_a_bound() {
        for (wish, version, bounded, used) in [
            (UseSlots::Auto, 13, true, true),
            (UseSlots::Auto, 18, false, false),
            (UseSlots::Auto, 12, false, false),
            (UseSlots::Yes, 12, false, true),
            (UseSlots::Yes, 18, true, true),
            (UseSlots::No, 18, true, false),
        ] {
            assert_eq!(is_used(wish, version, bounded), used, "{wish:?} {version} {bounded}");
        }
    }

    #[test]
    fn where_nothing_bounds_a_slot_the_administrator_is_told() {
        let reported = |wish, version, bounded| advice(wish, version, bounded).unwrap_or_default();
        assert!(reported(UseSlots::Auto, 15, false).contains("max_slot_wal_keep_size is -1"));
        assert!(reported(UseSlots::Auto, 12, false).contains("slots=yes"));
        assert!(reported(UseSlots::Yes, 12, false).contains("given up"));
        assert_eq!(reported(UseSlots::Auto, 13, true), "");
        assert_eq!(reported(UseSlots::Yes, 13, true), "");
        assert_eq!(reported(UseSlots::No, 13, false), "");
    }

    #[test]
    fn every_other_node_with_an_instance_gets_a_slot() {
        for role in [Role::Primary, Role::Standby] {
            let mut case = Case::new(role, &[]);
            assert_eq!(case.plan(), [Step::Create(name("srv2")), Step::Create(name("srv3"))]);
            case.members.as_mut().unwrap().instances.remove(&node("srv3"));
            assert_eq!(case.plan(), [Step::Create(name("srv2"))]);
            case.members = None;
            assert_eq!(case.plan(), []);
        }
    }

    #[test]
    fn the_score_of_a_removed_node_brings_it_no_slot() {
        let mut case = Case::new(Role::Primary, &[]);
        case.members.as_mut().unwrap().nodes.remove(&node("srv3"));
        assert_eq!(case.plan(), [Step::Create(name("srv2"))]);
    }

    #[test]
    fn a_primary_keeps_wal_for_its_own_return() {
        let checkpoint = Checkpoint { record: Lsn(9 * GB), redo: Lsn(8 * GB) };
        let others = |away: u64| [active(slot("srv2", 10 * GB)), slot("srv3", away)];
        let mut case = Case { checkpoint: Some(checkpoint), ..Case::new(Role::Primary, &others(10 * GB)) };
        assert_eq!(case.plan(), [Step::Create(name("srv1"))]);
        case.slots.push(slot("srv1", GB));
        assert_eq!(case.plan(), [Step::Advance(name("srv1"), checkpoint.redo)]);
        // A node that is away lacks the checkpoint's record: a rewind would begin at the one before.
        case.slots[1].restart = Some(checkpoint.record);
        assert_eq!(case.plan(), []);
        // It streams without its slot.
        case.flushed = [(node("srv3"), Lsn(10 * GB))].into();
        assert_eq!(
            case.plan(),
            [Step::Advance(name("srv3"), Lsn(10 * GB)), Step::Advance(name("srv1"), checkpoint.redo)]
        );
        // A standby needs none, and what it had as a primary goes as that of a node that left.
        case.role = Role::Standby;
        assert_eq!(case.plan(), []);
        case.left_for = [(name("srv1"), GRACE)].into();
        assert_eq!(case.plan(), [Step::Drop(name("srv1"), Why::Left)]);
        case.role = Role::Primary;
        assert!(!case.plan().contains(&Step::Drop(name("srv1"), Why::Left)));
    }

    #[test]
    fn nothing_is_done_when_all_slots_are_there() {
        for role in [Role::Primary, Role::Standby] {
            assert_eq!(Case::new(role, &[active(slot("srv2", 10 * GB)), slot("srv3", GB)]).plan(), []);
        }
    }

    #[test]
    fn unused_slots_are_removed_when_nobody_uses_them() {
        let foreign = Slot { name: "backup".to_owned(), ..slot("srv2", GB) };
        let case =
            Case { used: false, ..Case::new(Role::Primary, &[active(slot("srv2", GB)), slot("srv3", GB), foreign]) };
        assert_eq!(case.plan(), [Step::Drop(name("srv3"), Why::Unused)]);
    }

    #[test]
    fn what_the_server_invalidated_is_made_anew() {
        let lost = |of: &str| Slot { lost: true, restart: None, ..slot(of, 0) };
        let case = Case::new(Role::Primary, &[lost("srv2"), active(lost("srv3"))]);
        assert_eq!(case.plan(), [Step::Drop(name("srv2"), Why::Lost), Step::Create(name("srv2"))]);
    }

    #[test]
    fn the_slot_of_a_node_that_left_is_removed_after_a_while() {
        let slots = [slot("srv2", GB), slot("srv3", GB), slot("srv4", GB), slot("srv1", GB)];
        let mut case = Case::new(Role::Standby, &slots);
        let left = left_behind(&slots, case.members.as_ref().unwrap(), &node("srv1"), Role::Standby);
        assert_eq!(left, BTreeSet::from([name("srv1"), name("srv4")]));
        assert_eq!(case.plan(), []);
        case.left_for = [(name("srv4"), GRACE - Duration::from_millis(1)), (name("srv1"), GRACE)].into();
        assert_eq!(case.plan(), [Step::Drop(name("srv1"), Why::Left)]);
        case.left_for = [(name("srv4"), GRACE), (name("srv3"), GRACE)].into();
        assert_eq!(case.plan(), [Step::Drop(name("srv4"), Why::Left)]);
        case.slots[2].user = Some(42);
        assert_eq!(case.plan(), []);
        case.slots[2].user = None;
        case.members = None;
        assert_eq!(case.plan(), []);
    }

    #[test]
    fn the_primary_moves_the_slot_of_a_standby_that_streams_without_it() {
        let mut case = Case::new(Role::Primary, &[slot("srv2", 9 * GB), active(slot("srv3", 9 * GB))]);
        case.flushed = [(node("srv2"), Lsn(10 * GB)), (node("srv3"), Lsn(10 * GB))].into();
        assert_eq!(case.plan(), [Step::Advance(name("srv2"), Lsn(10 * GB))]);
        case.slots[0].restart = Some(Lsn(10 * GB - SEGMENT + 1));
        assert_eq!(case.plan(), []);
    }

    #[test]
    fn a_standby_moves_slots_to_where_it_was_and_no_further_than_the_primary_allows() {
        let replayed_before = Lsn(9 * GB);
        let own = Lsn(9 * GB - DISTANCE * SEGMENT);
        for (hold, expected) in [
            ("none", vec![Step::Advance(name("srv2"), own), Step::Advance(name("srv3"), own)]),
            ("srv2=- srv3=-", vec![Step::Advance(name("srv2"), own), Step::Advance(name("srv3"), own)]),
            ("srv2=- srv3=1/0", vec![Step::Advance(name("srv2"), own), Step::Advance(name("srv3"), Lsn(4 * GB))]),
            ("srv2=0/1 srv3=-", vec![Step::Advance(name("srv3"), own)]),
            ("srv2=FF/0 srv3=0/1", vec![Step::Advance(name("srv2"), own)]),
        ] {
            let mut case = Case::new(Role::Standby, &[slot("srv2", 2 * GB), slot("srv3", 3 * GB)]);
            assert_eq!(case.plan(), []);
            case.look = Some((hold.parse().unwrap(), replayed_before));
            assert_eq!(case.plan(), expected, "{hold}");
        }
    }

    #[test]
    fn a_look_is_worth_it_when_a_slot_fell_behind_and_replay_went_on() {
        let end = Lsn(10 * GB);
        let (near, far) = (end.0 - LOOK_BEYOND * SEGMENT, end.0 - LOOK_BEYOND * SEGMENT - 1);
        let looks = |restart, looked_at| needs_look(&[slot("srv2", restart)], end, Lsn(looked_at), SEGMENT);
        assert!(looks(far, far));
        assert!(!looks(near, far));
        assert!(!looks(far, near));
        assert!(!needs_look(&[active(slot("srv2", far))], end, Lsn(far), SEGMENT));
    }

    #[test]
    fn a_slot_is_given_up_before_the_volume_is_full() {
        let slots = [slot("srv2", 9 * GB), slot("srv3", 8 * GB)];
        let gives_up = |case: &Case| match case.plan().as_slice() {
            [Step::GiveUp { name, user, .. }] => Some((name.clone(), *user)),
            _ => None,
        };
        for role in [Role::Primary, Role::Standby] {
            let mut case = Case::unbounded(role, 5 * GB - 1, &slots);
            assert_eq!(gives_up(&case), Some((name("srv3"), None)));
            case.gave_up = Some(AFTER_GIVING_UP - Duration::from_millis(1));
            assert_eq!(gives_up(&case), None);
            case.gave_up = Some(AFTER_GIVING_UP);
            assert_eq!(gives_up(&case), Some((name("srv3"), None)));
            for (bound, given_up) in [(100 * GB, true), (5 * GB, true), (GB, false)] {
                let bounded = Case { bound: Some(bound), ..case.clone() };
                assert_eq!(gives_up(&bounded).is_some(), given_up, "{bound} bytes fit on the volume");
            }
            case.volume = Some(Volume { free: 5 * GB, size: 100 * GB });
            assert_eq!(gives_up(&case), None);
        }
    }

    #[test]
    fn what_a_primary_keeps_for_its_return_is_given_up_first() {
        let (own, away) = (slot("srv1", 7 * GB), slot("srv2", 9 * GB));
        let both = Case::unbounded(Role::Primary, GB, &[own.clone(), away, active(slot("srv3", 10 * GB))]).plan();
        assert_eq!(both[0], Step::Drop(name("srv1"), Why::NoSpace));
        assert!(matches!(&both[1..], [Step::GiveUp { name: given_up, .. }] if *given_up == name("srv2")), "{both:?}");
        let alone = Case::unbounded(Role::Primary, GB, &[own]).plan();
        assert!(matches!(&alone[..], [Step::GiveUp { name: given_up, .. }] if *given_up == name("srv1")), "{alone:?}");
    }

    #[test]
    fn an_active_slot_is_given_up_only_if_it_is_what_fills_the_volume() {
        let gives_up = |slots: &[Slot]| Case::unbounded(Role::Primary, GB, slots).plan();
        let user = |steps: &[Step]| match steps {
            [Step::GiveUp { user, .. }] => *user,
            other => panic!("{other:?}"),
        };
        assert_eq!(user(&gives_up(&[active(slot("srv2", 4 * GB)), slot("srv3", 8 * GB)])), Some(42));
        assert_eq!(gives_up(&[active(slot("srv2", 6 * GB)), slot("srv3", 10 * GB - 1)]), []);
        assert_eq!(user(&gives_up(&[active(slot("srv2", 6 * GB)), slot("srv3", 8 * GB)])), None);
    }

    #[test]
    fn a_slot_is_made_only_where_there_is_room() {
        let both = [Step::Create(name("srv2")), Step::Create(name("srv3"))];
        assert_eq!(Case::unbounded(Role::Primary, 10 * GB + 1, &[]).plan(), both);
        assert_eq!(Case::unbounded(Role::Primary, 10 * GB, &[]).plan(), []);
        assert_eq!(Case { volume: None, ..Case::unbounded(Role::Primary, 0, &[]) }.plan(), []);
        let small = Volume { free: 16 * SEGMENT, size: 20 * SEGMENT };
        assert_eq!(Case { volume: Some(small), ..Case::unbounded(Role::Primary, 0, &[]) }.plan(), []);
    }

    #[test]
    fn a_slot_that_logical_decoding_waits_for_is_never_just_removed() {
        let named = |case: Case| Case { named: ["pgbaton_srv3".to_owned()].into(), ..case };
        let kept = [Step::Keep(name("srv3"))];
        let unused = Case { used: false, ..Case::new(Role::Primary, &[slot("srv3", GB)]) };
        assert_eq!(named(unused).plan(), kept);
        let mut left = named(Case::new(Role::Primary, &[slot("srv2", GB), slot("srv3", GB)]));
        let two = BTreeSet::from(["srv1", "srv2"].map(node));
        left.members = Some(Members { nodes: two.clone(), instances: two });
        left.left_for = [(name("srv3"), GRACE)].into();
        assert_eq!(left.plan(), kept);
        left.named.clear();
        assert_eq!(left.plan(), [Step::Drop(name("srv3"), Why::Left)]);
        // It retains most; the next one is given up, and when there is no other one, nothing is.
        let full = named(Case::unbounded(Role::Primary, GB, &[slot("srv2", 9 * GB), slot("srv3", 8 * GB)]));
        assert!(matches!(&full.plan()[..], [Step::GiveUp { name: given_up, .. }] if *given_up == name("srv2")));
        let full = named(Case::unbounded(Role::Primary, GB, &[slot("srv3", 8 * GB)]));
        assert_eq!(full.plan(), kept);
        // Logical decoding waits for one that is invalid as well.
        let lost = named(Case::new(Role::Primary, &[slot("srv2", GB), Slot { lost: true, ..slot("srv3", GB) }]));
        assert_eq!(lost.plan(), [Step::Drop(name("srv3"), Why::Lost), Step::Create(name("srv3"))]);
    }

    #[test]
    fn what_the_administrators_timeout_took_is_made_anew_when_its_node_streams() {
        let idle = Slot { lost: true, idled_out: true, restart: None, ..slot("srv3", 0) };
        let anew = [Step::Drop(name("srv3"), Why::Lost), Step::Create(name("srv3"))];
        let mut case = Case::new(Role::Primary, &[active(slot("srv2", 10 * GB)), idle]);
        assert_eq!(case.plan(), []);
        case.flushed = [(node("srv3"), Lsn(10 * GB))].into();
        assert_eq!(case.plan(), anew);
        // On a standby nobody ever uses it.
        let standby = Case { role: Role::Standby, flushed: BTreeMap::new(), ..case };
        assert_eq!(standby.plan(), anew);
    }

    fn any_slot() -> impl Strategy<Value = Slot> {
        let names = proptest::sample::select(vec![
            "pgbaton_srv1",
            "pgbaton_srv2",
            "pgbaton_srv9",
            "pgbaton_",
            "pgbaton",
            "srv2",
            "backup",
            "pgbaton_SRV2",
            "",
        ]);
        let facts = (any::<bool>(), proptest::option::of(1..9_i32), proptest::option::of(0..11 * GB), any::<bool>());
        (names, facts).prop_map(|(name, (lasting_physical, user, restart, lost))| Slot {
            name: name.to_owned(),
            lasting_physical,
            user,
            restart: restart.map(Lsn),
            lost,
            idled_out: lost,
            holds_rows: lost,
            revoked: lost,
        })
    }

    fn any_case() -> impl Strategy<Value = Case> {
        let slots = proptest::collection::vec(any_slot(), 0..6);
        let flags = (any::<bool>(), any::<bool>(), any::<bool>(), any::<bool>(), 0..20 * GB);
        (slots, flags, proptest::option::of(0..11 * GB)).prop_map(|(slots, (standby, used, bounded, old, free), at)| {
            let role = if standby { Role::Standby } else { Role::Primary };
            let left = if old { GRACE } else { Duration::ZERO };
            let bound = bounded.then_some(GB);
            let mut case = Case { used, bound, ..Case::unbounded(role, free, &slots) };
            case.left_for = ["srv1", "srv9"].map(|of| (name(of), left)).into();
            case.named = if old { ["pgbaton_srv2".to_owned()].into() } else { BTreeSet::new() };
            case.look = at.map(|at| ("srv2=1/0 srv3=-".parse().unwrap(), Lsn(at)));
            case.flushed = at.map(|at| (node("srv2"), Lsn(at))).into_iter().collect();
            case
        })
    }

    fn touched(step: &Step) -> &str {
        match step {
            Step::Create(name)
            | Step::Drop(name, _)
            | Step::Keep(name)
            | Step::Advance(name, _)
            | Step::Release(name, _)
            | Step::GiveUp { name, .. } => name.as_str(),
        }
    }

    proptest! {
        #![proptest_config(crate::types::seeded())]

        /// "Slots that the agent did not make are never touched": what is there under the name is a lasting physical slot
        /// with the agent's prefix, and what is made was not there.
        #[test]
        fn no_step_touches_a_foreign_slot(case in any_case()) {
            for step in case.plan() {
                prop_assert!(touched(&step).starts_with("pgbaton_"));
                let there: Vec<_> = case.slots.iter().filter(|slot| slot.name == touched(&step)).collect();
                let is_create = matches!(step, Step::Create(_));
                prop_assert!(is_create || there.iter().any(|slot| slot.lasting_physical), "{step:?}");
            }
        }

        #[test]
        fn no_slot_is_moved_back_or_taken_from_its_user(case in any_case()) {
            for step in case.plan() {
                let there: Vec<_> = case.slots.iter().filter(|slot| slot.name == touched(&step)).collect();
                match step {
                    Step::Advance(_, to) => prop_assert!(there.iter().any(|s| s.restart.is_some_and(|r| r < to) && s.user.is_none())),
                    Step::Drop(name, why) => {
                        prop_assert!(there.iter().any(|s| s.user.is_none()));
                        prop_assert!(why == Why::Lost || !case.named.contains(name.as_str()));
                    }
                    Step::GiveUp { free, .. } => prop_assert!(case.volume.is_some_and(|volume| volume.free == free)),
                    Step::Create(_) => prop_assert!(case.used),
                    Step::Keep(name) => prop_assert!(case.named.contains(name.as_str())),
                    Step::Release(_, user) => {
                        prop_assert!(there.iter().any(|s| s.revoked && s.user == Some(user)));
                    }
                }
            }
        }
    }

    #[test]
    fn subscribers_wait_for_the_standbys_that_could_take_over() {
        let (near, far, away) = (|of| active(slot(of, 10 * GB)), |of| active(slot(of, GB)), |of| slot(of, 10 * GB));
        let list = |nodes: &str| nodes.split_whitespace().map(|it| it.replace("srv", "pgbaton_srv")).collect();
        for (role, slots, before, after) in [
            (Role::Primary, vec![away("srv1"), near("srv2"), near("srv3")], "", "srv2 srv3"),
            (Role::Primary, vec![near("srv2"), away("srv3")], "srv2 srv3 backup", "srv2 backup"),
            (Role::Primary, vec![near("srv2"), far("srv3")], "srv2", "srv2"),
            (Role::Primary, vec![near("srv2"), far("srv3")], "srv2 srv3", "srv2 srv3"),
            (Role::Primary, vec![away("srv1"), away("srv2"), far("srv3")], "srv2", "srv2 srv3"),
            (Role::Primary, vec![away("srv1")], "srv2", "srv2"),
            (Role::Standby, vec![near("srv2"), away("srv3")], "srv1", "srv2 srv3"),
        ] {
            let case = Case { named: list(before), ..Case::new(role, &slots) };
            assert_eq!(awaited(&case.view(&node("srv1"))), list(after), "{case:?}");
        }
    }

    #[test]
    fn subscribers_do_not_wait_until_the_disk_is_full() {
        for (slots, waits) in [(vec![], false), (vec![slot("srv2", GB)], false), (vec![active(slot("srv2", GB))], true)]
        {
            let case =
                Case { named: [name("srv2").to_string()].into(), ..Case::unbounded(Role::Primary, 9 * GB, &slots) };
            let own = node("srv1");
            let list = awaited(&case.view(&own));
            assert_eq!([list.is_empty(), releases_subscribers(&case.view(&own), &list)], [!waits; 2], "{slots:?}");
        }
    }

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
            rejoin_slots_to_give_up(&[slot], Lsn(1000), 1, None, volume).map(|(held, free)| (held[0].1, free))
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
