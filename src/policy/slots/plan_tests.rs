//! The table of `plan.rs`, row by row.

use super::*;
use crate::policy::slots::failover::{awaited, releases_subscribers};
use crate::policy::slots::view::Checkpoint;
use crate::types::Hold;
use proptest::prelude::*;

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
            look: self.look.as_ref().map(|(hold, replayed_before)| Look { hold, replayed_before: *replayed_before }),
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
    for (free, expected) in [(0, SEGMENT), (8 * SEGMENT, SEGMENT), (10 * SEGMENT, 2 * SEGMENT), (GB, GB - 8 * SEGMENT)]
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
    assert_eq!(case.plan(), [Step::Advance(name("srv3"), Lsn(10 * GB)), Step::Advance(name("srv1"), checkpoint.redo)]);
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
    let case = Case { used: false, ..Case::new(Role::Primary, &[active(slot("srv2", GB)), slot("srv3", GB), foreign]) };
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

proptest! {
    /// "Slots that the agent did not make are never touched": what is there under the name is a lasting physical slot
    /// with the agent's prefix, and what is made was not there.
    #[test]
    fn no_step_touches_a_foreign_slot(case in any_case()) {
        for step in case.plan() {
            prop_assert!(step.slot().as_str().starts_with("pgbaton_"));
            let there: Vec<_> = case.slots.iter().filter(|slot| slot.name == step.slot().as_str()).collect();
            let is_create = matches!(step, Step::Create(_));
            prop_assert!(is_create || there.iter().any(|slot| slot.lasting_physical), "{step:?}");
        }
    }

    #[test]
    fn no_slot_is_moved_back_or_taken_from_its_user(case in any_case()) {
        for step in case.plan() {
            let there: Vec<_> = case.slots.iter().filter(|slot| slot.name == step.slot().as_str()).collect();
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
    for (slots, waits) in [(vec![], false), (vec![slot("srv2", GB)], false), (vec![active(slot("srv2", GB))], true)] {
        let case = Case { named: [name("srv2").to_string()].into(), ..Case::unbounded(Role::Primary, 9 * GB, &slots) };
        let own = node("srv1");
        let list = awaited(&case.view(&own));
        assert_eq!([list.is_empty(), releases_subscribers(&case.view(&own), &list)], [!waits; 2], "{slots:?}");
    }
}
