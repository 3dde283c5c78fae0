//! The README and the manual: generated parts are fresh, references lead somewhere, and the text stays readable.

#![allow(clippy::unwrap_used, reason = "a test that cannot go on fails")]

mod links;
mod pages;
mod prose;
mod reference;
mod troubleshooting;

use std::fs;
use std::path::{Path, PathBuf};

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

fn pages_in(directory: &str) -> Vec<PathBuf> {
    let entries = fs::read_dir(path(directory)).unwrap().map(|entry| entry.unwrap().path());
    entries.filter(|file| file.extension().is_some_and(|end| end == "md")).collect()
}

/// The pages for users, which are also those of `man` and of the web site.
fn manual() -> Vec<PathBuf> {
    pages_in("docs")
}

/// The pages for contributors.
fn internals() -> Vec<PathBuf> {
    pages_in("docs/internals")
}

/// The manual and the Markdown files around it.
fn documents() -> Vec<PathBuf> {
    let others = ["README.md", "CHANGELOG.md", "CONTRIBUTING.md", "SECURITY.md"];
    let of_tests = ["tests/README.md", "tests/lab/README.md", "tests/lab/BENCHMARK.md", "tests/lab/results/README.md"];
    manual().into_iter().chain(internals()).chain(others.map(path)).chain(of_tests.map(path)).collect()
}

fn lines_outside_examples(markdown: &str) -> impl Iterator<Item = &str> {
    markdown.split("```").step_by(2).flat_map(str::lines)
}
