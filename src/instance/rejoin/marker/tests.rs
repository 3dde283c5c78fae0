use super::*;

fn marker() -> Marker {
    Marker {
        requested: false,
        from: None,
        version: 2,
        ticket: 0,
        task: Task::Rewind,
        phase: Phase::Planned,
        may_clone: false,
        why: "it has diverged".to_owned(),
        node: "srv1".to_owned(),
        primary: "srv2".to_owned(),
        timeline: 2,
        host: None,
        keep: 3,
        worked_in: Vec::new(),
        covered_forks: Vec::new(),
        kept: None,
        kept_before: Some("/data.kept-1".into()),
        done: None,
        was_empty: true,
        apart: true,
        staging: ".pgbaton-copy-1".to_owned(),
        whole: true,
        system: "7".to_owned(),
        outside: Places::from(
            "pg_tblspc/7 /a volume/space
pg_wal /wal"
                .to_owned(),
        ),
        filled: "7 /wal
"
        .to_owned(),
        own: Some("1@0/0".to_owned()),
        fork: Some("0/500".to_owned()),
        redo: Some("0/300".to_owned()),
        touched: false,
        planned_for: None,
        identity: None,
        replayed: None,
        restored: false,
        spare: false,
        crowded: false,
        damaged_source: None,
        hopeless: None,
        percent: None,
        failures: 0,
        last_failure: None,
    }
}

#[test]
fn a_marker_is_read_as_it_was_written_and_a_damaged_one_is_an_error() {
    let directory = tempfile::tempdir().unwrap();
    let data = directory.path().join("main");
    assert!(Marker::read(&data).unwrap().is_none());
    marker().write(&data).unwrap();
    assert_eq!(Marker::read(&data).unwrap(), Some(marker()));
    assert_eq!(marker().first_fork(), Some(("1@0/0".parse().unwrap(), Lsn(0x500))));
    fs::write(marker_path(&data), "{\"task\":").unwrap();
    assert!(Marker::read(&data).is_err());
    Marker::remove(&data).unwrap();
    Marker::remove(&data).unwrap();
    assert!(Marker::read(&data).unwrap().is_none());
}

/// As the agent before version 2 wrote it.
#[test]
fn an_older_agents_marker_is_read_and_a_newer_ones_is_refused() {
    let directory = tempfile::tempdir().unwrap();
    let data = directory.path().join("main");
    let old = r#"{"ticket":7,"task":"Rewind","phase":"Kept","may_clone":false,"why":"w","node":"srv1","primary":"srv2",
        "timeline":2,"host":null,"keep":3,"kept":"/k","outside":"","filled":"","percent":null,"failures":1,
        "last_failure":"f"}"#;
    fs::write(marker_path(&data), old).unwrap();
    let read = Marker::read(&data).unwrap().unwrap();
    assert_eq!((read.version, read.phase, read.first_fork()), (1, Phase::Kept, None));
    assert!(!read.is_untouched() && !read.apart);
    for (task, phase, untouched) in [("Rewind", "Planned", true), ("Clone", "Planned", false)] {
        fs::write(marker_path(&data), old.replace("Rewind", task).replace("Kept", phase)).unwrap();
        assert_eq!(Marker::read(&data).unwrap().unwrap().is_untouched(), untouched, "{task} {phase}");
    }
    for version in ["4", "\"2\"", "0"] {
        fs::write(marker_path(&data), old.replacen('{', &format!("{{\"version\":{version},"), 1)).unwrap();
        let error = Marker::read(&data).unwrap_err().to_string();
        assert!(error.contains("install the agent that wrote it"), "{error}");
    }
}

/// Agents that are already installed write and expect exactly these fields, with these names and types.
#[test]
fn versions_2_and_3_are_written_as_they_were_read() {
    let directory = tempfile::tempdir().unwrap();
    let data = directory.path().join("main");
    let usual = r#"{"version":2,"ticket":7,"task":"Clone","phase":"Kept","may_clone":true,"why":"w","node":"srv1",
        "primary":"srv2","timeline":2,"host":"h","keep":3,"worked_in":["/w"],"kept":"/k","outside":"pg_wal /wal\n",
        "kept_before":"/b","done":null,"was_empty":true,"apart":true,"nursery":".pgbaton-copy-1","whole":true,
        "filled":"7 /wal\n","system":"7","own":"1@0/0","fork":"0/500","redo":"0/300","touched":true,"planned_for":"1 2",
        "identity":"3 4","replayed":null,"restored":true,"spare":true,"crowded":true,"hopeless":"no","percent":5,
        "failures":1,"last_failure":"f"}"#;
    let replayed = usual.replace(r#""version":2"#, r#""version":3"#);
    let replayed = replayed.replace(r#""replayed":null"#, r#""replayed":"0/600 1@0/0""#);
    let nested = usual.replace(r#""done":null"#, &format!(r#""done":{replayed}"#));
    let json = |text: &str| text.parse::<serde_json::Value>().unwrap();
    for text in [usual, &replayed, &nested] {
        fs::write(marker_path(&data), text).unwrap();
        Marker::read(&data).unwrap().unwrap().write(&data).unwrap();
        assert_eq!(json(&fs::read_to_string(marker_path(&data)).unwrap()), json(text));
    }
}

/// An older agent that ignored it would do harm.
#[test]
fn what_was_replayed_has_a_version_of_its_own() {
    let directory = tempfile::tempdir().unwrap();
    let data = directory.path().join("main");
    let history: History = "1@0/0 2@0/500".parse().unwrap();
    let done = Plan::from(&Marker { phase: Phase::Done, ..marker() });
    let reopened = done.clone().reopened(Some((history.clone(), Lsn(0x600))));
    assert_eq!(reopened.work.rewound().unwrap().replayed, Replayed::UpTo { history, end: Lsn(0x600) });
    assert_eq!(reopened.clone().reopened(None), reopened);
    for (plan, version) in [(done.reopened(None), 2), (reopened, 3)] {
        Marker { version: 1, ..Marker::from(&plan) }.write(&data).unwrap();
        let read = Marker::read(&data).unwrap().unwrap();
        assert_eq!((read.version, read.phase, Plan::from(&read)), (version, Phase::Kept, plan));
    }
}

#[test]
fn what_is_untouched_may_be_started_as_it_is() {
    let with = |task, phase, kept: Option<&str>| {
        let kept = kept.map(PathBuf::from);
        Marker { task, phase, kept, was_empty: false, ..marker() }
    };
    for (task, phase, kept, untouched) in [
        (Task::Rewind, Phase::Planned, None, true),
        (Task::Rewind, Phase::Saved, None, true),
        (Task::Rewind, Phase::Kept, Some("/k"), false),
        (Task::Clone, Phase::Planned, None, true),
        (Task::Clone, Phase::Planned, Some("/k"), false),
        (Task::Clone, Phase::Kept, Some("/k"), false),
    ] {
        assert_eq!(with(task, phase, kept).is_untouched(), untouched, "{task:?} {phase:?}");
        assert!(!Marker { touched: true, ..with(task, phase, kept) }.is_untouched());
        let was_empty = Marker { was_empty: true, ..with(task, phase, kept) };
        assert!(task == Task::Rewind || !was_empty.is_untouched());
    }
}

/// A clone of what was rewound may be refused, or lose its primary.
#[test]
fn a_return_that_is_done_counts_again_when_nothing_has_come_of_the_next_one() {
    let directory = tempfile::tempdir().unwrap();
    let data = directory.path().join("main");
    let done = Marker { phase: Phase::Done, ..marker() };
    let planned = Marker { task: Task::Clone, was_empty: false, ..marker() };
    let again = Marker { done: Some(Box::new(done.clone())), ..planned };
    assert_eq!(again.done_before(), Some(&done));
    assert_eq!(Marker { touched: true, ..again.clone() }.done_before(), None);
    again.write(&data).unwrap();
    for left in [Some(done), None] {
        Marker::end(&data).unwrap();
        assert_eq!(Marker::read(&data).unwrap(), left);
    }
}

/// An older version left the new name on record when it had refused to move anything.
#[test]
fn a_name_that_nothing_was_moved_to_is_forgotten() {
    let home = tempfile::tempdir().unwrap();
    let root = fs::canonicalize(home.path()).unwrap();
    let (data, kept, wal) = (root.join("main"), root.join("main.kept-1"), root.join("wal"));
    let outside = Places::from(format!("pg_wal {}", wal.display()));
    let refused = Marker { task: Task::Clone, was_empty: false, kept: Some(kept.clone()), outside, ..marker() };
    refused.write(&data).unwrap();
    let is_untouched = || Marker::read(&data).unwrap().unwrap().is_untouched();
    assert!(!is_untouched(), "its volume may not be mounted");
    for directory in [&data, &wal] {
        fs::create_dir(directory).unwrap();
    }
    fs::write(data.join("PG_VERSION"), "15").unwrap();
    assert!(is_untouched());
    fs::rename(&wal, root.join("wal.kept-1")).unwrap();
    assert!(!is_untouched());
    fs::rename(root.join("wal.kept-1"), &wal).unwrap();
    fs::rename(&data, &kept).unwrap();
    assert!(!is_untouched());
}

#[test]
fn another_directory_in_the_place_of_a_half_rewound_one_is_told_apart() {
    let home = tempfile::tempdir().unwrap();
    let (data, away) = (home.path().join("main"), home.path().join("away"));
    fs::create_dir_all(data.join("global")).unwrap();
    let rewind = Marker { phase: Phase::Kept, touched: true, identity: identity(&data), ..marker() };
    let by_older_agent = Marker { identity: None, ..rewind.clone() };
    let clone = Marker { was_empty: false, ..rewind.clone().clone_instead() };
    let planned = Marker { phase: Phase::Planned, touched: false, ..rewind.clone() };
    let moving = Marker { kept: Some("/k".into()), ..clone.clone() };
    let of_empty = Marker { identity: None, ..clone.clone() };
    let all = [&rewind, &by_older_agent, &clone, &planned, &moving, &of_empty];
    let find = || all.map(|marker| marker.find(&data));
    assert_eq!(find(), [Found::Same; 6]);
    fs::rename(&data, &away).unwrap();
    assert_eq!(find(), [Found::Nothing, Found::Nothing, Found::Nothing, Found::Same, Found::Same, Found::Same]);
    fs::create_dir_all(data.join("global")).unwrap();
    assert_eq!(find(), [Found::Another, Found::Same, Found::Another, Found::Same, Found::Same, Found::Same]);
}

#[test]
fn an_array_is_refused_as_an_unknown_version() {
    let home = tempfile::tempdir().unwrap();
    let data = home.path().join("main");
    for text in ["[]", " [1]"] {
        fs::write(marker_path(&data), text).unwrap();
        assert_eq!(Marker::read(&data).unwrap_err().to_string(), Version::Newer(None).refusal().unwrap());
    }
}
