//! `docs/troubleshooting.md` has every finding of `src/policy/findings/table.rs`, and quotes real messages.

use std::collections::BTreeSet;

use crate::{files_below, path, read};

/// The table is private to the library, so its source is read. Of its strings, only the IDs are single words.
fn ids_in(source: &str) -> BTreeSet<&str> {
    let code = source.lines().filter(|line| !line.trim_start().starts_with("//"));
    let strings = code.flat_map(|line| line.split('"').skip(1).step_by(2));
    strings.filter(|string| string.chars().all(|c| c.is_ascii_alphanumeric() || c == '-')).collect()
}

/// The page's entries: each ID that is a heading, with the text up to the next heading.
fn entries(page: &str) -> impl Iterator<Item = (&str, &str)> {
    page.split("\n#").filter_map(|section| section.strip_prefix("## `")?.split_once("`\n"))
}

/// The words of messages that a text quotes, in the paragraphs that begin with a grade.
fn quoted_words(text: &str) -> impl Iterator<Item = &str> {
    let grades = ["Error: ", "Warning: ", "Error or warning: ", "Refusal: "];
    let paragraphs = text.split("\n\n").filter(move |it| grades.iter().any(|grade| it.starts_with(grade)));
    paragraphs.flat_map(|paragraph| paragraph.split('`').skip(1).step_by(2))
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
fn entries_are_read_from_headings() {
    let page = "\n### A `b`\n\n### `behind`\n\nRun `this`.\n\nWarning: `a`, `b c`\n\n## More\n\nError: `d`\n";
    let found: Vec<_> = entries(page).map(|(id, text)| (id, Vec::from_iter(quoted_words(text)))).collect();
    assert_eq!(found, [("behind", vec!["a", "b c"])]);
}

/// A heading is an ID's anchor, so each has only one.
#[test]
fn the_page_has_every_id_and_no_other() {
    let (table, page) = (read(&path("src/policy/findings/table.rs")), read(&path("docs/troubleshooting.md")));
    let (ids, mut listed) = (ids_in(&table), BTreeSet::new());
    assert!(ids.contains("no-primary"), "the table of findings has moved");
    for (id, _) in entries(&page) {
        assert!(listed.insert(id), "docs/troubleshooting.md has two headings for {id}");
    }

    let missing: Vec<_> = ids.difference(&listed).collect();
    assert!(missing.is_empty(), "give each of these a heading in docs/troubleshooting.md: {missing:?}");
    let unknown: Vec<_> = listed.difference(&ids).collect();
    assert!(unknown.is_empty(), "docs/troubleshooting.md lists IDs that no finding has: {unknown:?}");
}

/// A reader may search the page for the words of a message.
#[test]
fn the_quoted_words_are_in_the_rules() {
    let (sources, page) = (sources_of_the_rules(), read(&path("docs/troubleshooting.md")));
    let unknown: Vec<_> = quoted_words(&page).filter(|words| !sources.contains(words)).collect();
    assert!(unknown.is_empty(), "docs/troubleshooting.md quotes words that no message has: {unknown:?}");
}

/// A misspelt grade would hide its words from the test above.
#[test]
fn every_issue_and_refusal_quotes_its_message() {
    let page = read(&path("docs/troubleshooting.md"));
    let sections = page.split("\n## ").filter(|section| !section.starts_with("Checks: "));
    for (id, text) in sections.flat_map(entries) {
        assert!(quoted_words(text).next().is_some(), "{id} in docs/troubleshooting.md quotes no message");
    }
}
