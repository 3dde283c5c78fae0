use std::fs;
use std::path::PathBuf;
use std::process::Command;

use serde_json::{Value, json};
use tempfile::TempDir;

use super::notebook::Notebook;
use super::*;
use crate::ocf::Operation;

fn notebook() -> (TempDir, Notebook, PathBuf) {
    let directory = tempfile::tempdir().unwrap();
    let (notebook, path) = (Notebook::new(directory.path(), "pgsql"), directory.path().join("pgbaton-pgsql.json"));
    (directory, notebook, path)
}

fn loaded(text: &str) -> Notes {
    let (_directory, notebook, path) = notebook();
    fs::write(path, text).unwrap();
    notebook.load()
}

fn get(notes: &Notes, name: &str) -> Value {
    serde_json::to_value(notes).unwrap()[name].take()
}

fn set(notes: &mut Notes, name: &str, value: Value) {
    let mut all = serde_json::to_value(&*notes).unwrap();
    all[name] = value;
    *notes = serde_json::from_value(all).unwrap();
}

/// The stored names whose values differ. A value that has become empty counts as one.
fn changed(before: &Value, after: &Value, prefix: &str) -> Vec<String> {
    let mut names = Vec::new();
    for (name, value) in before.as_object().unwrap().iter().filter(|(name, value)| after[name] != **value) {
        if after[name].as_object().is_some_and(|fields| !fields.is_empty()) {
            names.extend(changed(value, &after[name], &format!("{prefix}{name}.")));
        } else {
            names.push(format!("{prefix}{name}"));
        }
    }
    names.sort();
    names
}

const FORGOTTEN: [(Event, &str); 16] = [
    (Event::Probe, "about_published here slots.published_copies warnings.due_ms warnings.published_ms"),
    (
        Event::Start,
        "archiving.due_ms archiving.unpublished_since_ms by_hand cloned_behind fed_until_ms followed_timeline \
         handed_to here keep_size.read_at looks_without_stream next_start.digest replay_progress state_seen \
         state_shown",
    ),
    (Event::Recovered, "flushed"),
    (Event::Streaming { has_lasted: false }, "relaunch"),
    (Event::Streaming { has_lasted: true }, "cloned_behind relaunch"),
    (Event::Promoted, "promotion relaunch"),
    (
        Event::SteppedDown,
        "awaits_address_ms deep_interval_ms flush_progress handover_to missing promoted_at_ms published_timeline \
         roster scores unentered",
    ),
    (Event::StopForRestart, "deferred_start start_planned"),
    (
        Event::FinalStop,
        "candidate deferred_start picked relaunch seen_promoted start_planned undecided_seen_ms undecided_since_ms \
         undecided_voters",
    ),
    (
        Event::Completed(Operation::Start),
        "clients.query_due_ms degraded_unlisted_ms ignored roster slots.look_failed_ms slots.name_asked_ms \
         slots.nodes_asked_ms",
    ),
    (
        Event::Completed(Operation::Stop),
        "clients.query_due_ms degraded_unlisted_ms fed_until_ms slots.look_failed_ms slots.name_asked_ms \
         slots.nodes_asked_ms",
    ),
    (
        Event::Completed(Operation::Promote),
        "asked_for_claim_ms clients.query_due_ms degraded_unlisted_ms handed_to roster slots.look_failed_ms \
         slots.name_asked_ms slots.nodes_asked_ms",
    ),
    (Event::Completed(Operation::Demote), "degraded_unlisted_ms fed_until_ms stop_planned"),
    (
        Event::ParametersChanged { follows_promoted: true },
        "asked_for_claim_ms asked_whom_to_follow_ms deep_interval_ms settings_loaded_at slots.look_failed_ms \
         slots.name_asked_ms slots.nodes_asked_ms slots.refused sync.warning.checked",
    ),
    (
        Event::AttributesLost,
        "about_published archiving.due_ms archiving.published_extent clients.query_due_ms fed_until_ms here \
         published_lag published_oldest published_timeline roster scores slots.published slots.published_copies \
         state_shown warnings.due_ms warnings.published_ms",
    ),
    (Event::StateAttributeLost, "about_published fed_until_ms"),
];

#[test]
fn each_event_drops_its_notes_and_no_others() {
    let full = loaded(include_str!("every-name.json"));
    for (event, expected) in FORGOTTEN {
        let mut notes = full.clone();
        notes.forget_on(event);
        let names = changed(&serde_json::to_value(&full).unwrap(), &serde_json::to_value(notes).unwrap(), "");
        assert_eq!(names.join(" "), expected, "{event:?}");
    }
}

#[test]
fn a_probe_and_new_parameters_raise_doubts() {
    let mut notes = Notes::default();
    notes.forget_on(Event::ParametersChanged { follows_promoted: false });
    assert_eq!(notes, Notes::default());
    notes.forget_on(Event::ParametersChanged { follows_promoted: true });
    notes.forget_on(Event::Probe);
    assert_eq!([get(&notes, "follows_candidate"), get(&notes, "kept_in_doubt")], [true, true]);
}

/// The sample has every name of format 1, none with its default value.
#[test]
fn format_1_is_read_and_written_whole() {
    let sample = include_str!("format-1.json");
    let written = serde_json::to_value(loaded(sample)).unwrap();
    let mut stored: Value = serde_json::from_str(sample).unwrap();
    // Which placeholders are due shows in pg_wal, and a release that misses these names looks there again.
    stored.as_object_mut().unwrap().retain(|name, _| !name.starts_with("planted_"));
    // No archive holds up a start now, so none has to be left out.
    stored["relaunch"].as_object_mut().unwrap().remove("without_archive");
    assert_contains(&written, &stored, "notes");
}

/// An older release drops all notes if one has another shape, such as `null` for a number. So the samples only ever get
/// further names. They have those of 0.4.0 that are still written, and all that were added since.
#[test]
fn the_stored_names_and_shapes_stay() {
    let (full, empty) = (include_str!("every-name.json"), include_str!("empty.json"));
    let value = |text: &str| serde_json::from_str::<Value>(text).unwrap();
    assert_eq!(serde_json::to_value(loaded(full)).unwrap(), value(full));
    assert_eq!(serde_json::to_value(Notes::default()).unwrap(), value(empty));
}

fn assert_contains(written: &Value, stored: &Value, name: &str) {
    match stored {
        Value::Object(fields) => fields.iter().for_each(|(name, value)| assert_contains(&written[name], value, name)),
        _ => assert_eq!(written, stored, "{name}"),
    }
}

#[test]
fn no_two_parts_store_the_same_name() {
    let text = serde_json::to_string(&Notes::default()).unwrap();
    assert_eq!(serde_json::from_str::<Value>(&text).unwrap().to_string().len(), text.len());
}

#[test]
fn notes_in_another_format_are_dropped() {
    for (text, is_read) in [
        (r#"{"candidate":true}"#, true),
        (r#"{"candidate":true,"version":1,"added":[]}"#, true),
        (r#"{"candidate":true,"version":2}"#, false),
        (r#"{"candidate":true,"picked":7}"#, false),
        (r#"{"candidate":true"#, false),
    ] {
        let mut expected = Notes::default();
        set(&mut expected, "candidate", json!(is_read));
        assert_eq!(loaded(text), expected, "{text}");
    }
}

#[test]
fn notes_are_read_back_and_damaged_ones_are_empty() {
    let (directory, notebook, path) = notebook();
    fs::remove_dir(&directory).unwrap();
    assert_eq!(notebook.load(), Notes::default());
    notebook.change(|notes| set(notes, "candidate", json!(true)));
    assert_eq!(get(&notebook.load(), "candidate"), true);
    assert_eq!(loaded(&fs::read_to_string(&path).unwrap()), notebook.load());
    fs::write(&path, "{\"ignored\": 7").unwrap();
    assert_eq!(notebook.load(), Notes::default());
}

#[test]
#[ignore = "needs root"]
fn a_full_volume_leaves_safety_notes_current_or_absent() {
    let (directory, notebook, path) = notebook();
    let run = |command: &mut Command| assert!(command.arg(directory.path()).status().unwrap().success());
    let stored = || loaded(&fs::read_to_string(&path).unwrap());
    let too_long = "x".repeat(1 << 20);
    run(Command::new("mount").args(["-t", "tmpfs", "-o", "size=256k", "none"]));
    notebook.change(|notes| set(notes, "commits_wait_on", json!([4711, 123_456])));
    fs::write(directory.path().join("filler"), &too_long).unwrap_err();

    notebook.change(|notes| {
        set(notes, "commits_wait_on", Value::Null);
        set(notes, "by_hand", json!(true));
    });
    assert_eq!((get(&stored(), "commits_wait_on"), stored().origin.is_by_hand()), (Value::Null, true));
    notebook.change(|notes| set(notes, "refused", json!(too_long)));
    assert!(stored().origin.is_by_hand());
    notebook.change(|notes| set(notes, "close", json!(["srv2"])));
    notebook.change(|notes| set(notes, "close", json!([too_long])));
    assert!(stored().origin.is_by_hand() && stored().wal.close_standbys().is_empty());
    notebook.change(|notes| set(notes, "unfed", json!({"since_ms": 1, "words": {"srv2": too_long}})));
    assert_eq!(notebook.load(), Notes::default());
    assert_eq!(fs::read_dir(&directory).unwrap().count(), 1);
    run(Command::new("umount").arg("--lazy"));
}
