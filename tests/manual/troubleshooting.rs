//! `docs/troubleshooting.md` has every finding of `src/policy/findings/table.rs`, and quotes real messages.

use std::collections::BTreeSet;

use crate::{files_below, path, read};

/// The table is private to the library, so its source is read. Of its strings, only the IDs are single words.
fn ids_in(source: &str) -> BTreeSet<&str> {
    let code = source.lines().filter(|line| !line.trim_start().starts_with("//"));
    let strings = code.flat_map(|line| line.split('"').skip(1).step_by(2));
    strings.filter(|string| string.chars().all(|c| c.is_ascii_alphanumeric() || c == '-')).collect()
}

/// What stands between backticks in one column of the page's tables. The first column is 1.
fn literals_in_column(page: &str, column: usize) -> BTreeSet<&str> {
    let rows = page.lines().filter(|line| line.starts_with('|'));
    let cells = rows.filter_map(|row| row.split('|').nth(column));
    cells.flat_map(|cell| cell.split('`').skip(1).step_by(2)).collect()
}

/// The rules and their messages, with the lines of each long string joined.
fn sources_of_the_rules() -> String {
    let mut sources = String::new();
    for file in files_below(&path("src/policy")) {
        if file.extension().is_some_and(|end| end == "rs") && !file.ends_with("tests.rs") {
            sources.extend(read(&file).split("\\\n").map(str::trim_start));
        }
    }
    sources
}

#[test]
fn ids_are_read_from_rows_and_checks() {
    let source = r#"
        // A "comment".
        const FENCING: Check = check("fencing", "stonith-enabled=true");
        issue("no-score", instances::score, "a promotion score"),
    "#;
    assert_eq!(ids_in(source), BTreeSet::from(["fencing", "no-score"]));
}

#[test]
fn the_page_has_every_id_and_no_other() {
    let (table, page) = (read(&path("src/policy/findings/table.rs")), read(&path("docs/troubleshooting.md")));
    let (ids, listed) = (ids_in(&table), literals_in_column(&page, 1));
    assert!(ids.contains("no-primary"), "the table of findings has moved");

    let missing: Vec<_> = ids.difference(&listed).collect();
    assert!(missing.is_empty(), "add these to docs/troubleshooting.md, under their symptom: {missing:?}");
    let unknown: Vec<_> = listed.difference(&ids).collect();
    assert!(unknown.is_empty(), "docs/troubleshooting.md lists IDs that no finding has: {unknown:?}");
}

/// A reader may search the page for the words of a message.
#[test]
fn the_quoted_words_are_in_the_rules() {
    let (sources, page) = (sources_of_the_rules(), read(&path("docs/troubleshooting.md")));
    let unknown: Vec<_> = literals_in_column(&page, 2).into_iter().filter(|words| !sources.contains(words)).collect();
    assert!(unknown.is_empty(), "docs/troubleshooting.md quotes words that no message has: {unknown:?}");
}
