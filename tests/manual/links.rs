//! What the documents and the messages refer to exists.

use crate::{documents, files_below, internals, lines_outside_examples, manual, path, read};

/// The targets of the links within the repository.
fn links(markdown: &str) -> impl Iterator<Item = &str> {
    let rests = lines_outside_examples(markdown).flat_map(|line| line.split("](").skip(1));
    rests.filter_map(|rest| rest.split(')').next()).filter(|target| !target.contains("://"))
}

/// The anchor that GitHub gives a heading.
fn anchor_of(heading: &str) -> String {
    let words = heading.trim_start_matches('#').trim().to_lowercase().replace(' ', "-");
    words.chars().filter(|&c| c.is_alphanumeric() || c == '-' || c == '_').collect()
}

fn has_anchor(markdown: &str, anchor: &str) -> bool {
    lines_outside_examples(markdown).any(|line| line.starts_with('#') && anchor_of(line) == anchor)
}

#[test]
fn examples_have_neither_links_nor_anchors() {
    let text = "## The agent's `pg_ctl`\n[a](a.md#b), [c](https://example.org)\n```\n# comment [d](e)\n```\n";
    assert_eq!(links(text).collect::<Vec<_>>(), ["a.md#b"]);
    assert!(has_anchor(text, "the-agents-pg_ctl") && !has_anchor(text, "comment-de"));
}

#[test]
fn every_link_leads_to_a_file_and_its_heading() {
    let mut broken = Vec::new();
    for document in documents() {
        for link in links(&read(&document)) {
            let (name, anchor) = link.split_once('#').unwrap_or((link, ""));
            let file = if name.is_empty() { document.clone() } else { document.with_file_name(name) };
            if !(file.exists() && (anchor.is_empty() || has_anchor(&read(&file), anchor))) {
                broken.push(format!("{}: {link}", document.display()));
            }
        }
    }
    assert!(broken.is_empty(), "{broken:#?}");
}

#[test]
fn every_file_that_is_named_exists() {
    let is_ours = |word: &&str| ["src/", "tests/", "pcs-examples/", "packaging/"].iter().any(|d| word.starts_with(d));
    for file in documents() {
        for name in read(&file).split(|c: char| c.is_whitespace() || "`[](),;#".contains(c)).filter(is_ours) {
            assert!(path(name.trim_end_matches('.')).exists(), "{} names {name}", file.display());
        }
    }
}

#[test]
fn the_readme_links_to_every_page_and_says_how_to_test() {
    let readme = read(&path("README.md"));
    for page in manual() {
        assert!(links(&readme).any(|link| path(link) == page), "{}", page.display());
    }
    assert!(readme.contains("make test"));
}

#[test]
fn contributing_links_to_every_page_of_the_internals() {
    let contributing = read(&path("CONTRIBUTING.md"));
    for page in internals() {
        assert!(links(&contributing).any(|link| path(link) == page), "{}", page.display());
    }
}

/// The file names of the project's manual pages that a text refers to, as in `pgbaton(8)`.
fn pages_named_in(text: &str) -> Vec<String> {
    let is_of_a_name = |c: char| c.is_ascii_alphanumeric() || c == '-' || c == '_';
    let mut names = Vec::new();
    for section in 1..=8 {
        for (at, _) in text.match_indices(&format!("({section})")) {
            names.push(format!("{}.{section}", text[..at].rsplit(|c| !is_of_a_name(c)).next().unwrap()));
        }
    }
    names.retain(|name| name.contains("pgbaton"));
    names
}

#[test]
fn every_manual_page_that_is_named_exists() {
    assert_eq!(pages_named_in("see pgbaton-x(7), execve(2), pgbaton(8)"), ["pgbaton-x.7", "pgbaton.8"]);
    let directories = ["src", "pcs-examples", "packaging/examples", "packaging/systemd"];
    for file in directories.into_iter().flat_map(|name| files_below(&path(name))).chain(documents()) {
        for page in pages_named_in(&read(&file)) {
            assert!(path("packaging/man").join(&page).is_file(), "{} names {page}", file.display());
        }
    }
}

/// `make install` leaves the README out, so messages send the reader to a manual page.
#[test]
fn the_manual_has_the_sections_that_messages_name() {
    let sources: String = files_below(&path("src")).iter().map(|file| read(file)).collect();
    for (section, page, source) in [
        ("RIGHTS", "pgbaton-rejoin(7)", "docs/rejoin.md"),
        ("ABANDONING A REJOIN", "pgbaton-rejoin(7)", "docs/rejoin.md"),
        ("FILES", "pgbaton(8)", "docs/commands.md"),
        ("\"The agent's role\"", "pgbaton-setup(7)", "docs/setup.md"),
    ] {
        assert!(has_anchor(&read(&path(source)), &anchor_of(section)), "{section}");
        assert!(sources.contains(&format!("{section} in {page}")), "{section}");
    }
    for pointer in ["README lists", "(README, "] {
        assert!(!sources.contains(pointer), "{pointer}");
    }
}
