//! The manual's transcripts: what a scenario's administrator has typed, and what the command has printed.
//!
//! A page asks for one by a comment before a `console` block, such as `<!-- transcript of the_guide: node drain -->`. It gets
//! the last command of that scenario that has those words, prompt included.

use std::collections::BTreeSet;
use std::fs;
use std::path::PathBuf;
use std::sync::{Mutex, PoisonError};

use serde::{Deserialize, Serialize};

use crate::error::{Doing, Result, unexpected};
use crate::paths;
use crate::run::Output;

const MARKER: &str = "<!-- transcript of ";
const BEGIN: &str = " -->\n```console\n";
const COLUMNS: usize = 120;
const END: &str = "```\n";

#[derive(Debug, Serialize, Deserialize)]
struct Typed {
    /// With the prompt.
    line: String,
    output: String,
}

impl Typed {
    fn for_people(mut self) -> Typed {
        // The lab sets the passwords that a person is asked for.
        if let Some((prompt, rest)) = self.line.split_once("export PGBATON_") {
            let command = rest.lines().filter(|line| !line.contains("_PASSWORD="));
            self.line = prompt.to_owned() + &command.collect::<Vec<_>>().join("\n");
        }
        // At a terminal, a command colours its output: "\x1b[1m".
        let mut parts = self.output.split('\x1b');
        let first = parts.next().unwrap_or_default().to_owned();
        self.output = parts.fold(first, |plain, part| plain + part.split_once('m').map_or(part, |(_, text)| text));
        // With `--json`, a command prints its usual text to standard error.
        let Some((_, text)) = self.output.split_once("\n}\n") else {
            return self;
        };
        if text.is_empty() || !self.line.contains(" --json ") {
            return self;
        }
        let words: Vec<_> = self.line.split_whitespace().filter(|word| *word != "--json").collect();
        Typed { line: words.join(" "), output: text.to_owned() }
    }
}

/// One process runs one scenario at a time, which may have several labs and threads.
static TYPED: Mutex<Vec<Typed>> = Mutex::new(Vec::new());

pub(crate) fn record(node: &str, commands: &str, output: &Output) {
    let lines: Vec<_> = commands.lines().filter(|line| !line.starts_with('#')).collect();
    let typed =
        Typed { line: format!("{node}# {}", lines.join("\n")), output: format!("{}{}", output.stdout, output.stderr) };
    TYPED.lock().unwrap_or_else(PoisonError::into_inner).push(typed);
}

/// Before a scenario.
pub(crate) fn forget() {
    TYPED.lock().unwrap_or_else(PoisonError::into_inner).clear();
}

/// After a scenario that has passed.
pub(crate) fn keep(scenario: &str) -> Result<()> {
    let text = serde_json::to_string_pretty(&*TYPED.lock().unwrap_or_else(PoisonError::into_inner));
    let text = text.doing(|| "write a scenario's commands".to_owned())?;
    let written = fs::create_dir_all(directory()).and_then(|()| fs::write(file_of(scenario), text));
    written.doing(|| format!("write {}", file_of(scenario).display()))
}

fn directory() -> PathBuf {
    paths::lab().join("transcripts")
}

fn file_of(scenario: &str) -> PathBuf {
    directory().join(format!("{scenario}.json"))
}

/// The scenarios that the manual has transcripts of.
pub(crate) fn scenarios() -> Result<BTreeSet<String>> {
    let mut names = BTreeSet::new();
    for (_, page) in pages()? {
        rewritten(&page, |scenario, _| {
            names.insert(scenario.to_owned());
            Ok(String::new())
        })?;
    }
    Ok(names)
}

/// Gives each page the output of the last run that has passed.
pub(crate) fn write_into_manual() -> Result<()> {
    for (path, page) in pages()? {
        let new = rewritten(&page, transcript)?;
        if new != page {
            fs::write(&path, new).doing(|| format!("write {}", path.display()))?;
        }
    }
    Ok(())
}

fn pages() -> Result<Vec<(PathBuf, String)>> {
    let docs = paths::repository().join("docs");
    let entries = fs::read_dir(&docs).doing(|| format!("read {}", docs.display()))?;
    let files = entries.flatten().map(|entry| entry.path()).chain([paths::repository().join("README.md")]);
    let mut pages = Vec::new();
    for path in files.filter(|path| path.extension().is_some_and(|extension| extension == "md")) {
        let page = fs::read_to_string(&path).doing(|| format!("read {}", path.display()))?;
        pages.push((path, page));
    }
    Ok(pages)
}

fn transcript(scenario: &str, words: &str) -> Result<String> {
    let text =
        fs::read_to_string(file_of(scenario)).doing(|| format!("read what {scenario} has typed; run it first"))?;
    let all: Vec<Typed> = serde_json::from_str(&text).doing(|| format!("read what {scenario} has typed"))?;
    match all.into_iter().map(Typed::for_people).rfind(|typed| typed.line.contains(words)) {
        Some(Typed { line, output }) => Ok(format!("{line}\n{output}").lines().map(wrapped).collect()),
        None => unexpected(format!("{scenario} has typed no command with '{words}'")),
    }
}

/// A line that is too long for the page is broken between words.
fn wrapped(line: &str) -> String {
    let (mut done, mut width) = (String::new(), 0);
    for word in line.split_inclusive(' ') {
        if width > 0 && width + word.trim_end().len() > COLUMNS {
            (done, width) = (done.trim_end().to_owned() + "\n", 0);
        }
        done += word;
        width += word.len();
    }
    done + "\n"
}

/// The page, in which `fill` has replaced the text of each marked block. It gets the scenario and the words.
fn rewritten(page: &str, mut fill: impl FnMut(&str, &str) -> Result<String>) -> Result<String> {
    let (mut done, mut rest) = (String::new(), page);
    while let Some((before, marked)) = rest.split_once(MARKER) {
        let parts = marked.split_once(BEGIN).filter(|(wish, _)| !wish.contains('\n'));
        let parts = parts.and_then(|(wish, block)| Some((wish.split_once(": ")?, block.split_once(END)?.1)));
        let Some(((scenario, words), after)) = parts else {
            let line = marked.lines().next().unwrap_or_default();
            return unexpected(format!(
                "'{MARKER}{line}' needs 'SCENARIO: WORDS', and a console block on the next line"
            ));
        };
        done += &format!("{before}{MARKER}{scenario}: {words}{BEGIN}{}{END}", fill(scenario, words)?);
        rest = after;
    }
    Ok(done + rest)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_marked_blocks_are_replaced() {
        let page = |output: &str| format!("```console\nown\n```\n\n{MARKER}a: node drain{BEGIN}{output}{END}\ntext\n");
        let fill = |scenario: &str, words: &str| Ok(format!("{words} in {scenario}\n"));
        assert_eq!(rewritten(&page("old\n"), fill).unwrap(), page("node drain in a\n"));
        assert!(rewritten(&format!("{MARKER}a: b -->\n\n{}", page("")), fill).is_err());
    }

    #[test]
    fn only_long_lines_are_broken() {
        let word = "x".repeat(COLUMNS - 2);
        assert_eq!(wrapped(&format!("{word} a")), format!("{word} a\n"));
        assert_eq!(wrapped(&format!("{word} ab  c")), format!("{word}\nab  c\n"));
    }

    #[test]
    fn the_manual_names_scenarios_that_exist() {
        let named = scenarios().unwrap();
        assert!(!named.is_empty());
        for name in named {
            assert!(crate::scenario::exists(&name), "{name}");
        }
    }
}
