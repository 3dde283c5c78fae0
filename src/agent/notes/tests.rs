use std::fs;
use std::path::PathBuf;
use std::process::Command;

use serde_json::Value;
use tempfile::TempDir;

use super::notebook::Notebook;
use super::*;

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

#[test]
fn scores_are_believed_for_a_while_and_while_the_same_processes_send() {
    let memory = ScoreMemory { read_ms: ms_since_boot(), senders: "7".to_owned(), ..ScoreMemory::default() };
    assert!(memory.is_fresh("7"));
    assert!(!memory.is_fresh("7 8"));
    assert!(!ScoreMemory { read_ms: 0, ..memory.clone() }.is_fresh("7") || ms_since_boot() < 10_000);
}

#[test]
fn what_is_told_again_is_still_to_be_withdrawn() {
    let mut notes = Notes::default();
    notes.published.oldest = Some("0/1000000".to_owned());
    notes.publish_all_again();
    assert_eq!(notes.published.oldest.as_deref(), Some(""));
}

/// The sample has every name of format 1, none with its default value.
#[test]
fn format_1_is_read_and_written_whole() {
    let sample = include_str!("format-1.json");
    let written = serde_json::to_value(loaded(sample)).unwrap();
    let mut stored: Value = serde_json::from_str(sample).unwrap();
    // Which placeholders are due shows in pg_wal, and a release that misses these names looks there again.
    stored.as_object_mut().unwrap().retain(|name, _| !name.starts_with("planted_"));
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
        expected.election.candidate = is_read;
        assert_eq!(loaded(text), expected, "{text}");
    }
}

#[test]
fn notes_are_read_back_and_damaged_ones_are_empty() {
    let (directory, notebook, path) = notebook();
    fs::remove_dir(&directory).unwrap();
    assert_eq!(notebook.load(), Notes::default());
    notebook.change(|notes| notes.election.candidate = true);
    assert!(notebook.load().election.candidate);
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
    notebook.change(|notes| notes.checkpointer.commits_wait_on = Some((4711, 123_456)));
    fs::write(directory.path().join("filler"), &too_long).unwrap_err();

    notebook.change(|notes| (notes.checkpointer.commits_wait_on, notes.origin.by_hand) = (None, true));
    assert_eq!((stored().checkpointer.commits_wait_on, stored().origin.by_hand), (None, true));
    notebook.change(|notes| notes.logged.warning = Some(too_long.clone()));
    assert!(stored().origin.by_hand);
    notebook.change(|notes| notes.wal.close = vec!["srv2".to_owned()]);
    notebook.change(|notes| notes.wal.close = vec![too_long.clone()]);
    assert!(stored().origin.by_hand && stored().wal.close.is_empty());
    let words = [("srv2".to_owned(), too_long)].into();
    notebook.change(|notes| notes.presence.not_streaming = Some(NotStreamingNote { since_ms: 1, words }));
    assert_eq!(notebook.load(), Notes::default());
    assert_eq!(fs::read_dir(&directory).unwrap().count(), 1);
    run(Command::new("umount").arg("--lazy"));
}
