//! What systemd knows about a unit that starts a server.

use std::path::PathBuf;
use std::time::Duration;

use crate::sys::{Deadline, Program, read_text};

const PATIENCE: Duration = Duration::from_secs(30);

/// Empty if systemd does not tell.
pub(crate) fn property(unit: &str, name: &str) -> String {
    let show = Program::new("systemctl").args(["show", "--value", "-p", name, "--", unit]);
    show.run(Deadline::after(PATIENCE)).unwrap_or_default().trim().to_owned()
}

/// The data directory that the unit names, as those of the rpm packages do.
pub(super) fn data_directory(unit: &str) -> Option<PathBuf> {
    let (_, value) = variables(unit).into_iter().rfind(|(name, _)| name == "PGDATA")?;
    Some(PathBuf::from(value).components().collect())
}

/// The variables that the unit sets, itself or by files. The last of a name counts.
pub(crate) fn variables(unit: &str) -> Vec<(String, String)> {
    let mut assignments = words(&property(unit, "Environment"));
    for file in property(unit, "EnvironmentFiles").lines().filter_map(|line| line.rsplit_once(" (")) {
        assignments.extend(read_text(file.0).unwrap_or_default().lines().map(|line| words(line).join(" ")));
    }
    let pairs = assignments.iter().filter(|it| !it.starts_with(['#', ';'])).filter_map(|it| it.split_once('='));
    pairs.map(|(name, value)| (name.trim().to_owned(), value.to_owned())).collect()
}

/// systemd puts quotes around an assignment that has blanks.
fn words(text: &str) -> Vec<String> {
    let (mut words, mut word, mut quote) = (Vec::new(), String::new(), None);
    let mut characters = text.chars();
    while let Some(character) = characters.next() {
        match character {
            '\\' => word.extend(characters.next()),
            '"' | '\'' if quote.is_none() => quote = Some(character),
            _ if quote == Some(character) => quote = None,
            ' ' if quote.is_none() => words.push(std::mem::take(&mut word)),
            _ => word.push(character),
        }
    }
    words.push(word);
    words
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn quotes_hold_an_assignment_together() {
        assert_eq!(
            words(r#"A=1 "PGDATA=/my data" "B=it's \"x\"" C='2 3'"#),
            ["A=1", "PGDATA=/my data", "B=it's \"x\"", "C=2 3"]
        );
    }
}
