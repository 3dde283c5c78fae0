//! The result and the duration of every scenario that has run in this checkout, one line of JSON each.

use std::collections::BTreeSet;
use std::fmt;
use std::fs::{self, File};
use std::hash::{DefaultHasher, Hash, Hasher};
use std::io::{ErrorKind, Write};
use std::path::{Path, PathBuf};
use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::cluster::build::Wish;
use crate::error::{Doing, Result};
use crate::{paths, plan};

#[derive(Debug, Default, Serialize, Deserialize)]
pub(super) struct Entry {
    name: String,
    /// A hash of the packages and the lab's options. The lab's program is left out, so that a run can go on after a
    /// scenario was corrected.
    subject: String,
    passed: bool,
    seconds: f32,
    pub setup_seconds: f32,
    pub proof_seconds: f32,
    /// The machine's load average over the last minute.
    load: Option<f32>,
    /// The IDs of the issues that `status` has shown, if the scenario has passed.
    #[serde(default)]
    pub provoked: BTreeSet<String>,
    /// Those of them whose command it has typed.
    #[serde(default)]
    pub typed: BTreeSet<String>,
}

impl Entry {
    pub(super) fn begin(name: &str, wish: &Wish, released: Option<&Path>) -> Result<Self> {
        let mut hasher = DefaultHasher::new();
        let options = format!("{:?}", Wish { install: None, ..wish.clone() });
        (options, plan::suite()?, plan::token()?, std::env::var_os("LAB_PG")).hash(&mut hasher);
        for package in wish.install.as_deref().into_iter().chain(released) {
            fs::read(package).doing(|| format!("read {}", package.display()))?.hash(&mut hasher);
        }
        Ok(Self { name: name.to_owned(), subject: format!("{:016x}", hasher.finish()), ..Self::default() })
    }

    /// Appends it in one write, since other labs do so too.
    pub(super) fn end(&mut self, passed: bool, time: Duration) -> Result<()> {
        (self.passed, self.seconds, self.load) = (passed, time.as_secs_f32(), load());
        let line = serde_json::to_string(self).doing(|| "write a scenario's result".to_owned())? + "\n";
        let file = File::options().create(true).append(true).open(path());
        file.and_then(|mut file| file.write_all(line.as_bytes())).doing(|| format!("write {}", path().display()))
    }
}

impl fmt::Display for Entry {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:.1} s, setup {:.1} s, proof {:.1} s", self.seconds, self.setup_seconds, self.proof_seconds)
    }
}

/// Whether the last run of that scenario on the same subject has passed.
pub(super) fn has_passed(next: &Entry) -> Result<bool> {
    Ok(has_passed_in(&read()?, next))
}

pub(super) fn entries() -> Result<Vec<Entry>> {
    Ok(read()?.lines().filter_map(|line| serde_json::from_str(line).ok()).collect())
}

fn read() -> Result<String> {
    match fs::read_to_string(path()) {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(String::new()),
        read => read.doing(|| format!("read {}", path().display())),
    }
}

fn has_passed_in(journal: &str, next: &Entry) -> bool {
    let mut entries = journal.lines().filter_map(|line| serde_json::from_str::<Entry>(line).ok());
    entries.rfind(|entry| entry.name == next.name && entry.subject == next.subject).is_some_and(|last| last.passed)
}

fn load() -> Option<f32> {
    fs::read_to_string("/proc/loadavg").ok()?.split(' ').next()?.parse().ok()
}

fn path() -> PathBuf {
    paths::lab().join("scenarios.jsonl")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn entry(name: &str, subject: &str, passed: bool) -> Entry {
        Entry { name: name.to_owned(), subject: subject.to_owned(), passed, ..Entry::default() }
    }

    #[test]
    fn only_the_last_run_on_the_same_subject_counts() {
        let runs = [entry("a", "1", false), entry("a", "1", true), entry("b", "1", true), entry("b", "1", false)];
        let journal = runs.map(|run| serde_json::to_string(&run).unwrap()).join("\n") + "\n{\"name\":\"c";
        let asked = [("a", "1"), ("a", "2"), ("b", "1"), ("c", "1")];
        let answers = asked.map(|(name, subject)| has_passed_in(&journal, &entry(name, subject, false)));
        assert_eq!(answers, [true, false, false, false]);
    }
}
