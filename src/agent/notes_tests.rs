use super::*;

#[test]
fn scores_are_believed_for_a_while_and_while_the_same_processes_send() {
    let memory = ScoreMemory { read_ms: ms_since_boot(), senders: "7".to_owned(), ..ScoreMemory::default() };
    assert!(memory.is_fresh("7"));
    assert!(!memory.is_fresh("7 8"));
    assert!(!ScoreMemory { read_ms: 0, ..memory.clone() }.is_fresh("7") || ms_since_boot() < 10_000);
}

#[test]
fn what_is_told_again_is_still_to_be_withdrawn() {
    let mut notes = Notes { published_oldest: Some("0/1000000".to_owned()), ..Notes::default() };
    notes.publish_all_again();
    assert_eq!(notes.published_oldest.as_deref(), Some(""));
}

#[test]
fn notes_in_another_format_are_dropped() {
    for (text, is_read) in [
        (r#"{"candidate":true}"#, true),
        (r#"{"candidate":true,"version":1,"added":[]}"#, true),
        (r#"{"candidate":true,"version":2}"#, false),
        (r#"{"candidate":7}"#, false),
    ] {
        assert_eq!(parse(text), is_read.then(|| Notes { candidate: true, ..Notes::default() }), "{text}");
    }
}

#[test]
fn notes_are_read_back_and_damaged_ones_are_empty() {
    let directory = tempfile::tempdir().unwrap();
    let notebook = Notebook::new(&directory.path().join("run"), "pgsql");
    assert_eq!(notebook.load(), Notes::default());
    let notes = Notes { candidate: true, ..Notes::default() };
    notebook.save(&notes, &Notes::default());
    assert_eq!(parse(&fs::read_to_string(&notebook.path).unwrap()).as_ref(), Some(&notes));
    assert_eq!(notebook.load(), notes);
    fs::write(&notebook.path, "{\"ignored\": 7").unwrap();
    assert_eq!(notebook.load(), Notes::default());
}
