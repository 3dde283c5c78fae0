//! The README and the manual pages stay readable, and what they or the messages refer to exists.

#![allow(clippy::unwrap_used, reason = "a test that cannot go on fails")]

use std::fs;
use std::path::{Path, PathBuf};

/// What the table of parameters is counted as while a placeholder stands for it.
const PARAMETER_LINES: usize = 19;
/// Markdown, with the links in it.
const DOCUMENTS: [&str; 3] = ["README.md", "CHANGELOG.md", "tests/lab/results/README.md"];

fn path(name: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join(name)
}

fn read(file: &Path) -> String {
    fs::read_to_string(file).unwrap_or_else(|error| panic!("{}: {error}", file.display()))
}

fn files_below(directory: &Path) -> Vec<PathBuf> {
    let entries = fs::read_dir(directory).unwrap().map(|entry| entry.unwrap().path());
    entries.flat_map(|entry| if entry.is_dir() { files_below(&entry) } else { vec![entry] }).collect()
}

fn pages() -> Vec<PathBuf> {
    files_below(&path("packaging/man"))
}

#[test]
fn the_readme_has_150_to_180_lines_of_ordinary_length() {
    let readme = read(&path("README.md"));
    let (_, rest) = readme.split_once("<!-- parameters -->\n").unwrap();
    let (table, _) = rest.split_once("<!-- /parameters -->\n").unwrap();
    let missing = if table.contains('|') { 0 } else { PARAMETER_LINES - table.lines().count() };
    let lines = readme.lines().count() + missing;
    assert!((150..=180).contains(&lines), "{lines} lines");
    for line in readme.lines().filter(|line| !line.starts_with('|')) {
        assert!(line.chars().count() <= 120, "{line}");
    }
    assert!(readme.contains("make test"));
}

/// The running text of Markdown: no commands, tables or headings.
fn prose_of_markdown(text: &str) -> String {
    let is_prose = |line: &&str| !["    ", "|", "#", "<!--"].iter().any(|start| line.starts_with(start));
    text.split("```").step_by(2).flat_map(str::lines).filter(is_prose).collect::<Vec<_>>().join(" ")
}

/// The running text of mdoc, with the words of the macros that stand within sentences.
fn prose_of_page(text: &str) -> String {
    let outside_displays = text.split("\n.Bd").map(|part| part.split_once("\n.Ed").map_or(part, |(_, rest)| rest));
    let words = outside_displays.flat_map(str::lines).filter_map(|line| match line.split_once(' ') {
        Some((".Ql" | ".Li" | ".Pa" | ".Xr" | ".Sx" | ".Cm" | ".Ar" | ".Sy" | ".Em", words)) => Some(words),
        _ => Some(line).filter(|line| !line.starts_with('.')),
    });
    words.collect::<Vec<_>>().join(" ")
}

/// The numbers of words and of sentences.
fn count(prose: &str) -> (usize, usize) {
    let words = prose.split_whitespace().filter(|word| word.contains(char::is_alphanumeric));
    let ends = prose.split_whitespace().filter(|word| word.trim_end_matches(['*', ')']).ends_with(['.', '?']));
    (words.count(), ends.count())
}

#[test]
fn sentences_have_at_most_25_words_on_average() {
    assert_eq!(count(&prose_of_markdown("# No.\n**It is 1.5 s.** Run\n```\nno.\n```\n| no. |\n`a.b`.")), (6, 2));
    assert_eq!(count(&prose_of_page(".Sh NO\nRun\n.Ql a b .\n.Bd -literal\nno.\n.Ed\nDone.")), (4, 2));
    let documents = DOCUMENTS.map(path).map(|file| (prose_of_markdown(&read(&file)), file));
    let pages = pages().into_iter().map(|file| (prose_of_page(&read(&file)), file));
    for (prose, file) in pages.chain(documents) {
        let (words, sentences) = count(&prose);
        assert!(sentences > 0 && words <= 25 * sentences, "{}: {words} words in {sentences}", file.display());
    }
}

/// The file names of the project's pages that a text refers to, as `pgbaton(8)` or as `.Xr pgbaton 8`.
fn pages_named_in(text: &str) -> Vec<String> {
    let is_of_a_name = |c: char| c.is_ascii_alphanumeric() || c == '-' || c == '_';
    let mut names = Vec::new();
    for section in 1..=8 {
        let before = text.match_indices(&format!("({section})")).map(|(at, _)| &text[..at]).collect::<Vec<_>>();
        let name = |before: &str| format!("{}.{section}", before.rsplit(|c| !is_of_a_name(c)).next().unwrap());
        names.extend(before.into_iter().map(name));
    }
    let references = text.lines().filter_map(|line| line.strip_prefix(".Xr "));
    names.extend(references.map(|words| words.split(' ').filter(|w| *w != "(").take(2).collect::<Vec<_>>().join(".")));
    names.retain(|name| name.contains("pgbaton"));
    names
}

#[test]
fn every_manual_page_that_is_named_exists() {
    assert_eq!(pages_named_in("see pgbaton-x(7), execve(2)\n.Xr pgbaton 8 ,"), ["pgbaton-x.7", "pgbaton.8"]);
    let sources = ["src", "pcs-examples", "packaging/man"].into_iter().flat_map(|name| files_below(&path(name)));
    for file in sources.chain(DOCUMENTS.map(path)) {
        for page in pages_named_in(&read(&file)) {
            assert!(path("packaging/man").join(&page).is_file(), "{} names {page}", file.display());
        }
    }
}

#[test]
fn the_readme_names_every_manual_page() {
    let named = pages_named_in(&read(&path("README.md")));
    for page in pages() {
        assert!(named.iter().any(|name| page.ends_with(name)), "{}", page.display());
    }
}

#[test]
fn every_file_that_is_linked_or_named_exists() {
    for document in DOCUMENTS.map(path) {
        let text = read(&document);
        let links = text.split("](").skip(1).map(|rest| rest.split([')', '#']).next().unwrap());
        for link in links.filter(|link| !link.contains("://")) {
            assert!(document.with_file_name(link).exists(), "{} links to {link}", document.display());
        }
    }
    for file in pages().into_iter().chain(DOCUMENTS.map(path)) {
        let text = read(&file);
        let is_ours =
            |word: &&str| ["src/", "tests/", "pcs-examples/", "packaging/"].iter().any(|d| word.starts_with(d));
        for name in text.split(|c: char| c.is_whitespace() || "`[](),;".contains(c)).filter(is_ours) {
            assert!(path(name.trim_end_matches('.')).exists(), "{} names {name}", file.display());
        }
    }
}

/// The README is not installed, so a message sends the reader to a manual page, and what it promises has to be there.
#[test]
fn the_manual_has_the_parts_that_the_messages_name() {
    let sources: String = files_below(&path("src")).iter().map(|file| read(file)).collect();
    let page = read(&path("packaging/man/pgbaton-rejoin.7"));
    for section in ["RIGHTS", "ABANDONING A REJOIN"] {
        assert!(page.contains(&format!("\n.Sh {section}\n")), "{section}");
        assert!(sources.contains(&format!("{section} in pgbaton-rejoin(7)")), "{section}");
    }
    for pointer in ["README lists", "(README, "] {
        assert!(!sources.contains(pointer), "{pointer}");
    }
}
