//! A wrong command line in one line: the cause, and what was probably meant.

use clap::error::{ContextKind, ContextValue};

/// Words from other tools, and what does that here.
const COUNTERPARTS: [(&[&str], &str); 6] = [
    (
        &["failover", "promote", "demote", "move"],
        "a failover is automatic, unless it needs 'accept-loss'; move the primary with: pgbaton switchover --to NODE",
    ),
    (&["list", "show", "topology"], "try 'status'"),
    (&["check"], "try 'doctor'"),
    (&["edit-config", "show-config", "config"], "try 'settings'"),
    (&["--candidate"], "name the new primary with: pgbaton switchover --to NODE"),
    (&["--force"], "--yes skips a confirmation, and --ignore ID overrules some refusals"),
];

/// clap's cause, without the usage. `words` are the arguments.
pub(super) fn in_one_line(error: &clap::Error, words: &[String]) -> String {
    let text = error.to_string();
    let cause = text.trim_start_matches("error: ").split("\n\n").next().unwrap_or_default();
    let cause = cause.split_whitespace().collect::<Vec<_>>().join(" ");
    let tip = || text.lines().find_map(|line| line.trim().strip_prefix("tip: ")).map(str::to_owned);
    match hint(error, words).or_else(tip) {
        Some(hint) => format!("{cause}; {hint}; see --help"),
        None => format!("{cause}; see --help"),
    }
}

fn hint(error: &clap::Error, words: &[String]) -> Option<String> {
    let wrong = error.get(ContextKind::InvalidSubcommand).or_else(|| error.get(ContextKind::InvalidArg))?.to_string();
    if let Some((_, hint)) = COUNTERPARTS.iter().find(|(others, _)| others.contains(&wrong.as_str())) {
        return Some((*hint).to_owned());
    }
    // The most similar one comes last.
    if let Some(ContextValue::Strings(similar)) = error.get(ContextKind::SuggestedSubcommand) {
        return similar.last().map(|command| format!("try '{command}'"));
    }
    let has = |word: &str| words.iter().any(|given| given.split('=').next() == Some(word));
    let lacks_option = |(command, option): &(&str, &str)| has(command) && !has(option) && !wrong.starts_with('-');
    let (command, option) = [("switchover", "--to"), ("pause", "--for")].into_iter().find(lacks_option)?;
    Some(format!("try '{command} {option} {wrong}'"))
}
