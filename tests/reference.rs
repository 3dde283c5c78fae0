//! README's table of parameters and the agent's manual page are made from the table in `src/parameters/table.rs`. These
//! tests compare the committed files with it; `make docs` rewrites them.

#![allow(clippy::unwrap_used, clippy::expect_used, reason = "a test that cannot go on fails")]

use std::path::{Path, PathBuf};
use std::{env, fs};

use pgbaton::ocf::{ADVISED, Advised, CLONE_ATTRIBUTES, DESCRIPTION, SUMMARY};
use pgbaton::parameters::{Entry, TABLE, Unset};

#[test]
fn the_readme_has_the_table_of_parameters() {
    let readme = fs::read_to_string(path("README.md")).unwrap();
    let (begin, end) = ("<!-- parameters -->\n", "<!-- /parameters -->\n");
    let (before, rest) = readme.split_once(begin).expect("the opening marker");
    let (_, after) = rest.split_once(end).expect("the closing marker");
    compare("README.md", &[before, begin, &markdown_table(), end, after].concat());
}

#[test]
fn the_manual_page_is_up_to_date() {
    compare("packaging/man/ocf_pgbaton_postgresql.7", &manual_page());
}

#[test]
fn prose_becomes_mdoc() {
    let expected = "Use\n.Ql a. \\&No ,\nor not.\n\\&'Tis \\e.\nSee\n.Xr pgbaton 8 .\n";
    assert_eq!(mdoc("Use `a. No`, or not. 'Tis \\. See pgbaton(8)."), expected);
}

fn path(file: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join(file)
}

fn compare(file: &str, expected: &str) {
    if env::var_os("PGBATON_REWRITE_DOCS").is_some() {
        fs::write(path(file), expected).unwrap();
    }
    let committed = fs::read_to_string(path(file)).unwrap();
    let difference = committed.lines().zip(expected.lines()).find(|(committed, expected)| committed != expected);
    assert!(committed == expected, "{file} is out of date; run `make docs`. First difference: {difference:?}");
}

fn markdown_table() -> String {
    let row = |entry: &Entry| {
        let default = match entry.default {
            Unset::Empty => String::new(),
            Unset::Value(value) => format!("`{value}` "),
            Unset::SameAs(other) => format!("same as `{other}` "),
        };
        format!("| `{}` | {default}| {} |\n", entry.name, entry.short.replace('|', "\\|"))
    };
    let rows: String = TABLE.iter().filter(|entry| !entry.deprecated).map(row).collect();
    format!("| Name | Default | Meaning |\n|---|---|---|\n{rows}")
}

fn manual_page() -> String {
    let description = mdoc(DESCRIPTION);
    let parameters: String = TABLE.iter().map(parameter).collect();
    let reloadable = TABLE.iter().filter(|entry| entry.reloadable).map(|entry| format!("`{}`", entry.name));
    let reloadable = mdoc(&format!("{}.", reloadable.collect::<Vec<_>>().join(", ")));
    let actions: String = ADVISED.iter().map(action).collect();
    let attributes = CLONE_ATTRIBUTES.map(|(attribute, why)| format!(".It Li {attribute}\n{}", mdoc(why))).concat();
    format!(
        r#".\" Generated from src/parameters/table.rs by "make docs". Do not edit.
.Dd December 26, 2026
.Dt OCF_PGBATON_POSTGRESQL 7
.Os
.Sh NAME
.Nm ocf_pgbaton_postgresql
.Nd {SUMMARY}
.Sh DESCRIPTION
The resource agent
.Ql ocf:pgbaton:postgresql .
.Pp
{description}.Sh PARAMETERS
All parameters are optional.
.Bl -tag -width 4n
{parameters}.El
.Pp
Pacemaker restarts the instances when a parameter changes, unless it is
reloadable; see
.Xr pgbaton-settings 7 .
These are reloadable:
{reloadable}.Sh OPERATIONS
These are the advised timeouts and intervals.
.Bl -column validate-all Timeout Interval Unpromoted
.It Sy Action Ta Sy Timeout Ta Sy Interval Ta Sy Role
{actions}.El
.Sh META ATTRIBUTES
The clone needs these meta attributes:
.Bl -tag -width 4n
{attributes}.El
.Sh SEE ALSO
.Xr pgbaton-election 7 ,
.Xr pgbaton-failures 7 ,
.Xr pgbaton-operations 7 ,
.Xr pgbaton-rejoin 7 ,
.Xr pgbaton-settings 7 ,
.Xr pgbaton-setup 7 ,
.Xr pgbaton-slots 7 ,
.Xr pgbaton-states 7 ,
.Xr pgbaton-sync 7 ,
.Xr pgbaton 8
"#
    )
}

fn parameter(entry: &Entry) -> String {
    let default = match entry.default {
        Unset::Value(value) => format!(" The default is `{value}`."),
        Unset::Empty | Unset::SameAs(_) => String::new(),
    };
    let unique = if entry.unique { " No two resources may have the same value." } else { "" };
    format!(".It Cm {}\n{}", entry.name, mdoc(&format!("{}{default}{unique}", entry.long)))
}

fn action(advised: &Advised) -> String {
    let recurring = advised.recurring.map(|(role, interval)| format!("{interval}s Ta {role}"));
    format!(".It Cm {} Ta {}s Ta {}\n", advised.action, advised.timeout, recurring.as_deref().unwrap_or(r"\& Ta \&"))
}

/// Prose as mdoc: every sentence starts a line, and literals and references to manual pages become macros.
fn mdoc(prose: &str) -> String {
    let mut lines: Vec<String> = Vec::new();
    for word in words(&prose.replace('\\', r"\e")) {
        let is_open = |line: &&mut String| !line.starts_with('.') && !line.ends_with('.');
        match (macro_line(word), lines.last_mut().filter(is_open)) {
            (Some(line), _) => lines.push(line),
            (None, Some(line)) if line.len() + word.len() < 78 => *line = format!("{line} {word}"),
            (None, _) if word.starts_with(['.', '\'']) => lines.push(format!(r"\&{word}")),
            (None, _) => lines.push(word.to_owned()),
        }
    }
    lines.join("\n") + "\n"
}

/// Splits at the spaces that are not between backticks.
fn words(prose: &str) -> impl Iterator<Item = &str> {
    let mut literal = false;
    prose.split(move |c| {
        literal ^= c == '`';
        c == ' ' && !literal
    })
}

/// The macro for a literal or for a reference like `pgbaton(8)`, with the punctuation that follows it.
fn macro_line(word: &str) -> Option<String> {
    let bare = word.trim_end_matches(['.', ',', ';', ':']);
    let punctuation: String = word[bare.len()..].chars().flat_map(|mark| [' ', mark]).collect();
    if let Some(literal) = bare.strip_prefix('`').and_then(|rest| rest.strip_suffix('`')) {
        // mdoc would call a short capitalized word as a macro.
        let could_be_macro = |word: &str| word.len() <= 3 && word.starts_with(char::is_uppercase);
        let words = literal.split(' ').map(|word| [if could_be_macro(word) { r"\&" } else { "" }, word].concat());
        return Some(format!(".Ql {}{punctuation}", words.collect::<Vec<_>>().join(" ")));
    }
    assert!(!word.contains('`'), "a literal must stand between spaces or before punctuation: {word}");
    let (page, section) = bare.strip_suffix(')')?.split_once('(')?;
    section.parse::<u8>().is_ok().then(|| format!(".Xr {page} {section}{punctuation}"))
}
