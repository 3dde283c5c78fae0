use std::collections::HashSet;
use std::fs;
use std::mem::discriminant;

use super::*;
use crate::instance::files::layout::marker_path;
use crate::policy::rejoin::attempt::{AttemptFacts, Progress};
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

fn primary() -> Record {
    "7 srv2 1@0/0 2@0/500".parse().unwrap()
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

/// A marker as 0.5.0 and earlier releases have stored it, with what they made of it. The samples have every state that
/// their agents and workers could reach. Never change one.
#[derive(serde::Deserialize)]
struct Sample {
    marker: serde_json::Value,
    untouched: bool,
    expects_rewound: bool,
    progress: String,
    state: String,
}

fn samples() -> impl Iterator<Item = (Marker, Sample)> {
    include_str!("../../../../../tests/fixtures/rejoin-markers.jsonl").lines().map(|line| {
        let sample: Sample = serde_json::from_str(line).unwrap();
        (read(&sample.marker.to_string()), sample)
    })
}

#[test]
fn every_stored_marker_opens_whole_and_means_what_it_did() {
    let mut steps = HashSet::new();
    for (marker, sample) in samples() {
        let plan = Plan::from(&marker);
        assert_eq!(serde_json::to_value(Marker::from(&plan)).unwrap(), sample.marker);
        assert_eq!(plan.work.is_untouched(), sample.untouched, "{marker:#?}");
        assert_eq!(plan.work.expects_rewound_directory(), sample.expects_rewound, "{marker:#?}");
        assert_eq!(plan.work.is_done(), marker.phase == Phase::Done, "{marker:#?}");
        assert_eq!(condition_of(&plan, None).state.to_string(), sample.state, "{marker:#?}");
        // Only an interrupted rejoin is asked how far it has got.
        if !matches!(marker.phase, Phase::Waiting | Phase::Done) {
            assert_eq!(format!("{:?}", Progress::of(&plan.work)), sample.progress, "{marker:#?}");
        }
        steps.insert(match plan.work {
            Work::AwaitPrimary => (None, None),
            Work::Rewind(rewind) => (Some(discriminant(&rewind.step)), None),
            Work::Clone(clone) => (None, Some(discriminant(&clone.step))),
        });
    }
    assert_eq!(steps.len(), 12, "the wait, six steps of a rewind and five of a clone all occur");
}

/// Whatever the agent plans next: a kept directory is remembered, and half a directory never passes for whole.
#[test]
fn a_stored_rejoin_goes_on_without_forgetting_what_it_has_changed() {
    let primary = &primary();
    for marker in samples().map(|(marker, _)| marker).chain(all_of_first_release()) {
        let plan = Plan::from(&marker);
        let is_half_made = !plan.work.is_done() && !plan.work.is_untouched() && plan.work != Work::AwaitPrimary;
        let mut next = vec![requested(&plan, false, primary, None)];
        if is_half_made {
            next.push(plan.clone().resumed(ALLOWANCE).with_primary(to_follow(primary)));
            next.push(plan.clone().refused("no"));
        } else if plan.work != Work::AwaitPrimary {
            next.extend(repairs().map(|(task, trouble)| repair(task, &trouble, primary).in_place_of(&plan)));
        }
        for next in next {
            let stored = Marker::from(&next);
            assert_eq!(Plan::from(&stored), next, "after {marker:#?}");
            let kept: Vec<_> = marker.kept_before.iter().chain(&marker.kept).collect();
            assert!(stored.first_kept().map_or(kept.is_empty(), |first| kept.contains(&first)), "after {marker:#?}");
            assert!(!is_half_made || !stored.is_untouched(), "after {marker:#?}");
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
                let is_before_changes = match task {
                    Task::Rewind => matches!(phase, Phase::Planned | Phase::Saved),
                    Task::Clone => phase == Phase::Planned && !has_kept && !was_empty,
                };
                assert_eq!(work.is_untouched(), is_before_changes && !touched, "{marker:#?}");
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
    let facts =
        AttemptFacts::of(&Plan::from(&marker), Progress::HalfRewound, Some(&primary()), Rejoin::Rewind, || None);
    assert!(matches!(facts.source, crate::policy::rejoin::attempt::Source::Unfit(_)), "{facts:?}");
}
