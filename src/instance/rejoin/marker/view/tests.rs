use std::collections::HashSet;
use std::fs;
use std::mem::discriminant;

use proptest::prelude::*;
use proptest::sample::Index;

use super::released;
use super::*;
use crate::instance::files::layout::marker_path;
use crate::policy::rejoin::attempt::{Facts, Progress};
use crate::policy::rejoin::shown::condition_of;
use crate::policy::rejoin::standing::{Divergence, Trouble};
use crate::types::{Lsn, Record, Rejoin};

const ALLOWANCE: Allowance = Allowance { may_clone: true, keep: 3 };

fn read(text: &str) -> Marker {
    let directory = tempfile::tempdir().unwrap();
    let data = directory.path().join("main");
    fs::write(marker_path(&data), text).unwrap();
    Marker::read(&data).unwrap().unwrap()
}

fn written(marker: &Marker) -> String {
    let directory = tempfile::tempdir().unwrap();
    let data = directory.path().join("main");
    marker.write(&data).unwrap();
    fs::read_to_string(marker_path(&data)).unwrap()
}

/// A marker with the fields of the first release, which had no version.
fn of_first_release(task: &str, phase: &str, rest: &str) -> Marker {
    read(&format!(
        r#"{{"ticket":7,"task":"{task}","phase":"{phase}","may_clone":true,"why":"w","node":"srv1","primary":"srv2",
        "timeline":2,"host":null,"keep":3,"failures":1,"last_failure":"f",{rest}}}"#
    ))
}

/// Each state in which the first release had work.
fn all_of_first_release() -> Vec<Marker> {
    let nothing = r#""kept":null,"outside":"","filled":"","percent":null"#;
    let wal = r#""kept":"/k","outside":"","filled":"","percent":null"#;
    let aside = r#""kept":"/k","outside":"pg_wal /wal\n","filled":"","percent":null"#;
    let copy = r#""kept":"/k","outside":"pg_wal /wal\n","filled":"/wal\n","percent":40"#;
    let states = [
        ("Rewind", "Planned", nothing),
        ("Rewind", "Kept", wal),
        ("Rewind", "Done", wal),
        ("Rewind", "Done", nothing),
        ("Clone", "Planned", nothing),
        ("Clone", "Planned", aside),
        ("Clone", "Kept", nothing),
        ("Clone", "Kept", copy),
        ("Clone", "Done", copy),
    ];
    states.map(|(task, phase, rest)| of_first_release(task, phase, rest)).into()
}

/// The version is set when a marker is written, also for one that has waited inside another.
fn as_written(marker: &Marker) -> Marker {
    let done = marker.done.as_deref().map(|done| Box::new(as_written(done)));
    Marker { version: Version::to_write(marker.replayed.is_some()), done, ..marker.clone() }
}

/// The first source, the same after another promotion, one that forked off later, and a foreign one.
fn primaries() -> [Record; 4] {
    ["7 srv2 1@0/0 2@0/500", "7 srv2 1@0/0 2@0/500 3@0/580", "7 srv3 1@0/0 3@0/600", "8 srv3 1@0/0"]
        .map(|text| text.parse().unwrap())
}

fn to_follow(record: &Record) -> Primary {
    Primary::of(record, Some(format!("{}.example", record.primary)))
}

fn repairs() -> [(Task, Trouble); 4] {
    let at = Divergence { fork: Lsn(0x500), timeline: Timeline(1), end: Lsn(0x700), hidden: false };
    [
        (Task::Rewind, Trouble::Diverged(at, Ok(()))),
        (Task::Clone, Trouble::Wrote(Timeline(1))),
        (Task::Clone, Trouble::TooFarBehind { end: Lsn(1), oldest: Lsn(2) }),
        (Task::Clone, Trouble::Empty),
    ]
}

fn repair(task: Task, trouble: &Trouble, primary: &Record) -> Plan {
    let work = match task {
        Task::Rewind => Work::rewind(to_follow(primary)),
        Task::Clone => Work::clone_for(trouble, to_follow(primary)),
    };
    Plan::new(work, trouble.to_string(), "srv1".to_owned(), ALLOWANCE)
}

fn requested(old: &Plan, is_empty: bool, primary: &Record, standby: Option<String>) -> Plan {
    let has_work = old.work != Work::AwaitPrimary;
    if has_work && !old.work.is_done() && !old.work.is_untouched() {
        return old.clone().clone_instead().resumed(ALLOWANCE).with_primary(to_follow(primary)).requested(standby);
    }
    let directory = if is_empty { OldDirectory::Empty } else { OldDirectory::Instance };
    let work = Work::clone_of(directory, Purpose::Requested { standby }, to_follow(primary));
    let new = Plan::new(work, "an administrator asked for a new copy".to_owned(), "srv1".to_owned(), ALLOWANCE);
    if has_work { new.in_place_of(old) } else { new }
}

/// Everything that the agent may write next: as a release did from the marker, and as it does now from the plan.
fn by_agent(marker: &Marker, primary: &Record) -> Vec<(Marker, Plan)> {
    let plan = Plan::from(marker);
    let mut next = Vec::new();
    for (is_empty, standby) in [(false, Some("srv3.example".to_owned())), (true, None)] {
        let old = released::requested(marker, is_empty, primary, standby.clone());
        next.push((old, requested(&plan, is_empty, primary, standby)));
    }
    if marker.phase == Phase::Done || released::is_untouched(marker) {
        for (task, trouble) in repairs() {
            let new = repair(task, &trouble, primary).in_place_of(&plan);
            let new = if plan.work.is_done() { new } else { new.retrying(&plan, primary) };
            next.push((released::repair(task, &trouble, primary, Some(marker)), new));
        }
    } else if marker.phase != Phase::Waiting {
        let resumed = |plan: Plan| plan.resumed(ALLOWANCE).with_primary(to_follow(primary));
        next.push((released::resumed(marker.clone(), primary), resumed(plan.clone())));
        if marker.task == Task::Rewind {
            let old = released::resumed(released::clone_instead(marker.clone()), primary);
            next.push((old, resumed(plan.clone().clone_instead())));
        }
        let refused = Marker { failures: marker.failures + 1, last_failure: Some("no".to_owned()), ..marker.clone() };
        next.push((refused, plan.clone().refused("no")));
    }
    if (marker.task, marker.phase) == (Task::Rewind, Phase::Done) {
        for replayed in [None, Some(("1@0/0 2@0/500".parse().unwrap(), Lsn(0x5A0)))] {
            next.push((released::again(marker.clone(), replayed.clone()), plan.clone().reopened(replayed)));
        }
    }
    if let Some(done) = plan.done_before() {
        next.push((*marker.done.clone().unwrap(), done.clone()));
    }
    next
}

/// Every question that the agent asks of a marker.
fn assert_same_decisions(marker: &Marker) {
    let plan = Plan::from(marker);
    let work = &plan.work;
    assert_eq!(work.is_untouched(), released::is_untouched(marker), "{marker:#?}");
    assert_eq!(work.expects_rewound_directory(), released::expects_rewound_directory(marker), "{marker:#?}");
    assert_eq!(work.is_done(), marker.phase == Phase::Done, "{marker:#?}");
    assert_eq!(work.is_rewind(), marker.task == Task::Rewind, "{marker:#?}");
    assert_eq!(work.is_requested(), marker.requested, "{marker:#?}");
    assert_eq!(work.is_to_catch_up(), marker.spare, "{marker:#?}");
    assert_eq!(work.is_clone_before_copy(), (marker.task, marker.phase) == (Task::Clone, Phase::Planned));
    assert_eq!(plan.done_before().is_some(), marker.done.is_some() && released::is_untouched(marker), "{marker:#?}");
    let lacks_own_wal = marker.hopeless.as_ref().is_some_and(|why| why.starts_with("its WAL since the last common"));
    assert_eq!(matches!(plan.failures.hopeless, Some(Hopeless::LacksOwnWal { .. })), lacks_own_wal);
    let condition = condition_of(&plan);
    assert_eq!((condition.words, condition.degraded), (released::state(marker), Some(released::reason(marker))));
    // The rest is asked only of an interrupted rejoin.
    if matches!(marker.phase, Phase::Waiting | Phase::Done) {
        return;
    }
    assert_eq!(work.expects_empty_directory(), marker.apart, "{marker:#?}");
    for primary in primaries().iter().map(Some).chain([None]) {
        let facts = Facts::of(&plan, Progress::of(work), primary, Rejoin::Rewind, || None);
        assert_eq!(facts, released::attempt_facts(marker, primary, Rejoin::Rewind), "{marker:#?}");
    }
}

fn first_markers() -> Vec<Marker> {
    let primary = &primaries()[0];
    let mut all = vec![released::new(Task::Clone, &Trouble::Empty)];
    for (task, trouble) in repairs() {
        let marker = released::repair(task, &trouble, primary, None);
        assert_eq!(Marker::from(&repair(task, &trouble, primary)), marker);
        all.push(marker);
    }
    all
}

/// Checks that a marker opens whole, and is decided and continued as before. Returns what the agent may write next.
fn check(marker: &Marker, primary: &Record) -> Vec<Marker> {
    assert_eq!(Marker::from(&Plan::from(marker)), as_written(marker));
    assert_same_decisions(marker);
    let mut next = Vec::new();
    for (old, new) in by_agent(marker, primary) {
        assert_eq!(Marker::from(&new), as_written(&old), "after {marker:#?}");
        next.push(old);
    }
    next
}

/// Follows every step of agent and worker, until no new combination of task, phase and flags turns up.
#[test]
fn every_state_that_a_release_can_reach_is_treated_as_before() {
    let primary = &primaries()[0];
    let mut open = [first_markers(), all_of_first_release()].concat();
    let (mut seen, mut steps) = (HashSet::new(), HashSet::new());
    while let Some(m) = open.pop() {
        let flags = [m.requested, m.was_empty, m.apart, m.whole, m.touched, m.spare, m.crowded, m.staging.is_empty()];
        let has = [m.kept.is_some(), m.identity.is_some(), m.replayed.is_some(), m.done.is_some()];
        if !seen.insert((discriminant(&m.task), discriminant(&m.phase), flags, has)) {
            continue;
        }
        steps.insert(match Plan::from(&m).work {
            Work::AwaitPrimary => (None, None),
            Work::Rewind(rewind) => (Some(discriminant(&rewind.step)), None),
            Work::Clone(clone) => (None, Some(discriminant(&clone.step))),
        });
        open.extend(check(&m, primary));
        open.extend(released::by_worker(&m));
    }
    assert_eq!(steps.len(), 12, "the wait, six steps of a rewind and five of a clone all occur");
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 64, ..crate::types::seeded() })]

    /// Agent and worker take turns at random while the primary changes, so that failures and findings pile up.
    #[test]
    fn any_course_of_a_rejoin_is_treated_as_before(
        first: Index,
        steps in proptest::collection::vec((any::<Index>(), any::<Index>(), 0..4u8), 40),
    ) {
        let mut marker = first.get(&[first_markers(), all_of_first_release()].concat()).clone();
        for (step, primary, turn) in steps {
            let by_agent = check(&marker, primary.get(&primaries()));
            let by_worker = released::by_worker(&marker);
            // The worker has most turns, or the later steps would seldom be reached.
            let next = if turn > 0 && !by_worker.is_empty() { by_worker } else { by_agent };
            marker = step.get(&next).clone();
        }
    }
}

/// Whether a directory may be started hangs on these two answers.
#[test]
fn fields_that_contradict_each_other_never_make_a_directory_whole() {
    for task in [Task::Rewind, Task::Clone] {
        for phase in [Phase::Waiting, Phase::Planned, Phase::Saved, Phase::Kept, Phase::Done] {
            for bits in 0..32 {
                let [touched, was_empty, apart, whole, has_kept] = [1, 2, 4, 8, 16].map(|bit| bits & bit != 0);
                let kept = has_kept.then(|| "/k".into());
                let marker = Marker { task, phase, touched, was_empty, apart, whole, kept, ..Marker::blank() };
                let work = Plan::from(&marker).work;
                assert_eq!(work.is_untouched(), released::is_untouched(&marker), "{marker:#?}");
                assert_eq!(work.is_done(), phase == Phase::Done, "{marker:#?}");
                assert_eq!(Plan::from(&Marker::from(&Plan::from(&marker))).work, work, "{marker:#?}");
            }
        }
    }
}

#[test]
fn the_first_release_may_have_changed_any_directory_but_that_of_a_planned_rewind() {
    let all = all_of_first_release();
    let untouched: Vec<_> = all.iter().filter(|marker| Plan::from(*marker).work.is_untouched()).collect();
    assert_eq!(untouched, [&all[0]]);
    let waiting = of_first_release("Clone", "Waiting", r#""kept":null,"outside":"","filled":"","percent":null"#);
    assert_eq!(Plan::from(&waiting).work, Work::AwaitPrimary);
    assert_same_decisions(&waiting);
}

/// A clone on request, in the place of a rewind that was in vain: the state with the most fields in use.
const GOLDEN: &str = r#"{
  "version": 3,
  "ticket": 7,
  "task": "Clone",
  "phase": "Kept",
  "may_clone": false,
  "requested": true,
  "from": "10.0.0.3",
  "why": "it has diverged",
  "node": "srv1",
  "primary": "srv2",
  "timeline": 3,
  "host": "10.0.0.2",
  "keep": 3,
  "worked_in": [
    "/data.kept-0"
  ],
  "kept": "/data.kept-2",
  "outside": "pg_wal /a volume/wal\n",
  "kept_before": "/data.kept-1",
  "done": null,
  "was_empty": false,
  "apart": false,
  "nursery": ".pgbaton-copy-1",
  "whole": true,
  "filled": "7 /a volume/wal\n",
  "system": "7",
  "own": "1@0/0",
  "fork": "0/500",
  "redo": "0/300",
  "touched": true,
  "planned_for": "1 2",
  "identity": "1 2",
  "replayed": "0/600 1@0/0 2@0/500",
  "restored": true,
  "spare": false,
  "crowded": false,
  "hopeless": null,
  "percent": 100,
  "failures": 1,
  "last_failure": "it failed"
}"#;

#[test]
fn a_plan_is_written_byte_for_byte_as_a_release_writes_it() {
    let plan = Plan::from(&read(GOLDEN));
    let Work::Clone(clone) = &plan.work else { panic!("{plan:?}") };
    let rewound = Rewound {
        identity: Some("1 2".to_owned()),
        first: Some(FirstFork { own: "1@0/0".parse().unwrap(), fork: Lsn(0x500), redo: Some(Lsn(0x300)) }),
        replayed: Replayed::UpTo { history: "1@0/0 2@0/500".parse().unwrap(), end: Lsn(0x600) },
    };
    assert_eq!(clone.old, OldDirectory::HalfRewound(rewound));
    assert_eq!(clone.step, CloneStep::Copied { kept: Some("/data.kept-2".into()) });
    assert_eq!(clone.purpose, Purpose::Requested { standby: Some("10.0.0.3".to_owned()) });
    assert_eq!(written(&Marker::from(&plan)), GOLDEN);
}

#[test]
fn a_replay_position_that_cannot_be_read_is_kept_and_makes_every_source_unfit() {
    let marker = Marker { replayed: Some("later".to_owned()), ..all_of_first_release().swap_remove(1) };
    let marker = Marker { own: Some("1@0/0".to_owned()), fork: Some("0/500".to_owned()), ..marker };
    assert_eq!(Marker::from(&Plan::from(&marker)), as_written(&marker));
    assert_same_decisions(&marker);
    let facts = Facts::of(&Plan::from(&marker), Progress::HalfRewound, Some(&primaries()[0]), Rejoin::Rewind, || None);
    assert!(matches!(facts.source, crate::policy::rejoin::attempt::Source::Unfit(_)), "{facts:?}");
}
